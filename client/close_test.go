package client

import (
	"context"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/virtual"
)

// Programs end, also while there is no majority, and though they give no deadline: what is to be
// given up goes with the session anyway.
func TestCloseWithoutMajority(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := clusterWithLease(t, 3, "8s")
		c := dialClient(t, Config{}, nodes[0].Started.Addr)
		lost, s := newSession(t, c), newSession(t, c)
		l, err := s.Lock(shortContext(t), "/locks/x")
		assert.Equal(t, nil, err)
		r, err := c.Register(shortContext(t), "/services/x/", "a", nil)
		assert.Equal(t, nil, err)
		_, rev, err := c.Get(shortContext(t), "/services/x/a")
		assert.T(t, rev > 0 && err == nil, err)

		for _, n := range nodes[1:] {
			n.Kill(t)
		}
		waitForEnd(t, "a session", lost.Done())
		begun := time.Now()
		assert.Equal(t, nil, lost.Close(context.Background()))

		// a node without a majority answers after 4.5 s
		assert.T(t, time.Since(begun) < 4*time.Second, time.Since(begun))
		for _, end := range []func(context.Context) error{l.Unlock, s.Close, r.Close} {
			ended := make(chan struct{})
			go func() { end(context.Background()); close(ended) }()
			waitForEnd(t, "what is to end", ended)
		}
	})
}
