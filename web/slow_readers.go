package web

import (
	"time"

	"github.com/ha/doozer/internal/api"
)

// An answer stays in memory until its client has read it. api.Ledger decides which readers are
// disconnected when the memory is short. A reader is slow if it takes more than memoryCheck for chunk
// bytes, as over TCP. A large change is in memory once, so the watches that send it share its bytes.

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

// reportReaders passes the connections with unread answers, or with a state of the store, to api.Ledger.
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
		unread := int(c.unread.Load())
		readers = append(readers, api.Backlog{
			Holder: &c.memory,
			Unread: unread / sharers[sources[i]],
			IsSlow: unread > 0 && now-time.Duration(c.partBegan.Load()) >= memoryCheck,
			Disconnect: func(why error) {
				s.cfg.Counts.Ended.Unread.Add(1)
				s.cfg.Warn("connection ended", "client", c.nc.RemoteAddr(), "by", "HTTP", "err", why)
				c.cut()
			},
		})
	}
	s.limits.Ledger.Relieve(api.HTTP, readers, s.cfg.Store)
}
