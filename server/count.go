package server

import (
	"errors"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/tally"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// verbRun counts consecutive requests with the same verb, to add them to the counters together.
type verbRun struct {
	verb proto.Request_Verb
	n    int64
}

// countRequest counts the current request in c.counted, which it first flushes if the verb has changed.
func (c *conn) countRequest() {
	if c.call.Verb != c.counted.verb {
		c.flushCounts()
	}
	c.counted.verb = c.call.Verb
	c.counted.n++
}

// flushCounts adds the requests in c.counted to the node's and the client's counters. Requests with a
// verb number out of range count only for the client.
func (c *conn) flushCounts() {
	r := &c.counted
	if r.n == 0 {
		return
	}
	if uint32(r.verb) < tally.Verbs {
		c.cfg.Counts.Requests[r.verb].Add(r.n)
	}
	c.meter.Requests.Add(r.n)
	r.n = 0
}

// countLocked adds a response to the error counters if it reports an error. The caller must have filled
// c.scratch with that response.
func (c *conn) countLocked(r *reply) {
	if r.err != nil {
		c.countErrorLocked(r.err)
	}
}

func (c *conn) countErrorLocked(err error) {
	counts := c.cfg.Counts
	switch {
	case errors.Is(err, api.ErrNoQuorum):
		counts.NoQuorum.Add(1)
	case errors.Is(err, api.ErrFull):
		counts.Crowded.Add(1)
	case errors.Is(err, api.ErrOutcomeUnknown):
		counts.Unknown.Add(1)
	case errors.Is(err, store.ErrQuota):
		counts.Full.Add(1)
	default:
		counts.Errors[c.scratch.code].Add(1)
	}
}
