package server

import (
	"context"
	"testing"

	"github.com/bmizerany/assert"
)

// shutdown shuts the server down.
func (h *testServer) shutdown(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	assert.Equal(t, nil, h.srv.Shutdown(ctx))
	assert.Equal(t, 0, len(h.conns()))
}

// TestShutdownOfAFullConnection: the connection has the maximum number of outstanding requests, and
// more have arrived.
func TestShutdownOfAFullConnection(t *testing.T) {
	const limit = 10
	h := start(t, func(cfg *Config) { cfg.MaxOutstanding, nodeOf(cfg).Most.ConnWatches = limit, 5 })
	c := dial(t, h)
	c.expectQuiet()
	h.hold()
	for range 3 {
		c.send(times(limit, a(nop))...)
	}
	c.expectSlots(h, limit)
	h.shutdown(t)
}

// times returns a request n times.
func times(n int, q *ask) (all []*ask) {
	for range n {
		all = append(all, q)
	}
	return all
}
