package server

import (
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/internal/api"
	syswait "github.com/ha/doozer/internal/sys/wait"
)

const (
	// stallTimeout is the time between two checks for stalled connections. So a client that makes
	// no progress is disconnected after once to twice this time.
	stallTimeout = 10 * time.Second

	// memoryCheck is the time between two checks of the memory that unread responses take: it can
	// fill up in seconds.
	memoryCheck = time.Second

	// minProgress is how many bytes a client has to send or to read between two checks.
	minProgress = 64 << 10
)

// reaper ends connections that would otherwise stay without limit. Each call of runReapers has two of
// them:
//
//   - One checks for stalled connections, with endStalled: clients that have closed their sending half
//     and do not read their responses, and clients that have sent a part of a request and hardly send
//     the rest. While responses wait, the server does not read a connection, so it does not notice by
//     itself that the client has closed that half.
//   - One reports to api.Ledger what waits for clients to read, with limitMemory.
type reaper struct {
	srv     *Server
	samples map[*conn]connSample // the connections' states at the latest check
}

// connSample is the state of a connection at a check.
type connSample struct {
	progress uint64 // grows with the bytes that the client sends or reads
	unread   int    // bytes of responses that wait for the client to read; 0: none
	owed     uint64 // identifies a request that has arrived only in part, or is 0: see proto.Conn.Owed

	delivered uint64    // grows while the client reads its waiting responses
	movedAt   time.Time // the first of the checks in a row that have seen this value of delivered
}

// readsNothing reports whether the client has read none of its waiting responses since an earlier
// sample.
func (s connSample) readsNothing(since connSample) bool {
	return s.unread > 0 && since.unread > 0 && s.progress == since.progress
}

// readsSlowly reports whether the client has read less than minProgress of its waiting responses. A
// client that does not read at all makes some progress too: the kernel enlarges its buffers with
// time.
func (s connSample) readsSlowly(since connSample) bool {
	return s.unread > 0 && since.unread > 0 && s.progress-since.progress < minProgress
}

// hasStalled reports whether the client has read none of its waiting responses for api.StallTime.
func (s connSample) hasStalled() bool { return s.unread > 0 && time.Since(s.movedAt) >= api.StallTime }

// sendsSlowly reports whether less than minProgress has arrived of the rest of a request.
func (s connSample) sendsSlowly(since connSample) bool {
	return s.owed != 0 && s.owed == since.owed && s.progress-since.progress < minProgress
}

// runReapers periodically disconnects stalled clients, and slow readers whose responses take too much
// memory, until ended is closed.
func (s *Server) runReapers(ended <-chan struct{}) {
	stalled, memory := reaper{srv: s}, reaper{srv: s}
	slow := time.Tick(stallTimeout)
	for {
		select {
		case <-ended:
			return
		case <-slow:
			stalled.endStalled()
		case <-time.After(syswait.UntilTick(time.Now(), memoryCheck)):
			memory.limitMemory()
		}
	}
}

// takeSamples samples the connections with unread responses or an incomplete request, and returns
// the samples of the check before.
func (r *reaper) takeSamples() (before map[*conn]connSample) {
	before, r.samples = r.samples, make(map[*conn]connSample)
	for _, c := range r.srv.allConns() {
		now := connSample{owed: c.pc.Owed(), progress: c.pc.Progress()}
		if c.pc.Stuck() {
			now.unread, now.delivered, now.movedAt = c.pc.Pending(), c.pc.Delivered(), time.Now()
			if earlier := before[c]; earlier.unread > 0 && earlier.delivered == now.delivered {
				now.movedAt = earlier.movedAt
			}
		}
		if now.unread > 0 || now.owed != 0 {
			r.samples[c] = now
		}
	}
	return before
}

// endStalled ends the connections that have stalled since the last check: see reaper. Idle connections
// stay open.
func (r *reaper) endStalled() {
	ends, before := &r.srv.cfg.Counts.Ended, r.takeSamples()
	for c, now := range r.samples {
		switch {
		case now.sendsSlowly(before[c]):
			r.endConn(c, &ends.Slow)
		case now.readsNothing(before[c]) && c.pc.Silent():
			r.endConn(c, &ends.Unread)
		}
	}
}

// limitMemory brings the charges of all connections up to date, and lets api.Ledger end the readers that
// keep too much.
func (r *reaper) limitMemory() {
	var readers []api.Backlog
	before := r.takeSamples()
	for _, c := range r.srv.allConns() {
		buffers, now := c.rechargeBuffers(), r.samples[c]
		if now.unread > 0 || c.memory.Keeps() {
			readers = append(readers, api.Backlog{
				Holder: &c.memory, Unread: max(0, now.unread-buffers-c.memory.Reading()),
				IsSlow: now.readsSlowly(before[c]), IsStalled: now.hasStalled(), Disconnect: c.endReader,
			})
		}
	}
	r.srv.limits.Ledger.Relieve(api.TCP, readers, r.srv.cfg.Store)
}

// endReader ends a connection whose unread responses keep too much memory.
func (c *conn) endReader(why error) {
	c.cfg.Counts.Ended.Unread.Add(1)
	c.cfg.Warn("connection ended", "client", c.pc.RemoteAddr(), "err", why)
	c.pc.Close()
}

func (r *reaper) endConn(c *conn, counter *atomic.Int64) {
	counter.Add(1)
	c.pc.Close()
	delete(r.samples, c)
}

// allConns returns the connections that are served.
func (s *Server) allConns() []*conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.conns))
}
