package web

import (
	"syscall"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/sys/socket"
)

// An answer stays in memory until its client has read it. api.Ledger decides which readers are
// disconnected when the memory is short. A reader is slow if it takes more than memoryCheck for chunk
// bytes, and stalled if it reads nothing for api.StallTime, as over TCP. A large change is in memory once, so
// the watches that send it share its bytes.

// memoryCheck is the time between two checks of the memory that unread answers take. It is short,
// because that memory can fill up in seconds.
const memoryCheck = time.Second

// writeCounted passes p to the function write, at most chunk bytes at a time. Meanwhile len(p) counts
// toward the memory limit for unread answers. write must write to this connection, and may call
// writeCounted itself. c may be nil.
func (c *conn) writeCounted(p []byte, write func([]byte) (int, error)) (written int, err error) {
	counts := c != nil && c.unread.Load() == 0 && len(p) > 0
	if counts {
		c.source.Store(&p[0])
		defer c.source.Store(nil)
		defer c.unread.Store(0)
	}
	for written < len(p) && err == nil {
		if counts {
			c.partBegan.Store(int64(time.Since(c.set.began)))
			c.unread.Store(int64(len(p))) // All of p stays in memory until its last part is written.
		}
		var n int
		n, err = write(p[written:min(len(p), written+chunk)])
		written += n
	}
	return written, err
}

// lastProgress returns when the client last took bytes of the answer. That time and now count from
// connSet.began. A blocked write returns only when a large part of the socket's buffer is free, so lastProgress
// also asks the system.
func (c *conn) lastProgress(now time.Duration) time.Duration {
	var raw socket.Conn
	if sc, ok := c.withoutTLS().(syscall.Conn); ok {
		raw.Init(sc)
	}
	if acked := raw.Acked(); c.acked.Swap(acked) != acked {
		c.ackedAt.Store(int64(now))
	}
	return time.Duration(max(c.partBegan.Load(), c.ackedAt.Load()))
}

// reportReaders passes the connections with unread answers, or with a state of the store, to api.Ledger. It
// closes those that have read nothing for writeTimeout.
func (s *Server) reportReaders() {
	conns := s.conns.list(func(c *conn) bool { return c.unread.Load() > 0 || c.memory.Keeps() })
	sources, sharers := make([]*byte, len(conns)), make(map[*byte]int)
	for i, c := range conns {
		sources[i] = c.source.Load()
		sharers[sources[i]]++
	}

	var readers []api.Backlog
	now := time.Since(s.conns.began)
	for i, c := range conns {
		unread, stalledFor := int(c.unread.Load()), time.Duration(0)
		isSlow := unread > 0 && now-time.Duration(c.partBegan.Load()) >= memoryCheck
		if isSlow {
			stalledFor = now - c.lastProgress(now)
		}
		if stalledFor >= writeTimeout {
			c.cut()
			continue
		}
		if c.memory.Reading() > 0 || c.sendsContent.Load() { // A turn has reserved the answer, or it needs no memory.
			unread = 0
		}
		readers = append(readers, api.Backlog{
			Holder: &c.memory, Unread: unread / sharers[sources[i]], IsSlow: isSlow, IsStalled: stalledFor >= api.StallTime,
			Disconnect: func(why error) {
				s.cfg.Counts.Ended.Unread.Add(1)
				s.cfg.Warn("connection ended", "client", c.nc.RemoteAddr(), "by", "HTTP", "err", why)
				c.cut()
			},
		})
	}
	s.limits.Ledger.Relieve(api.HTTP, readers, s.cfg.Store)
}
