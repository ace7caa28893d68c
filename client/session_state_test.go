package client

import (
	"context"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/proto"
)

// A doubt that is over at once still ends the lock. Its file stays for the rest of the lease, so
// that the holder can stop its work.
func TestShortDoubt(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		node, n := startNode(t, steadyConfig()), newNetwork(t)
		c := dialClient(t, Config{DialContext: n.dial, Persistent: true, Pinned: true}, node.Started.Addr)
		s, err := c.NewSession(t.Context())
		assert.Equal(t, nil, err)
		l, err := s.Lock(t.Context(), "/lock")
		assert.Equal(t, nil, err)
		expectChange := func(from, to SessionState) {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			got, err := s.AwaitChange(ctx, from)
			assert.Equal(t, nil, err)
			assert.Equal(t, to, got)
		}

		n.stall(node.Started.Addr)
		expectChange(SessionAlive, SessionInDoubt)
		n.resume(node.Started.Addr)
		expectChange(SessionInDoubt, SessionAlive)
		assert.Equal(t, ErrSessionLost, l.Err())
		time.Sleep(proto.DefaultLease / 6)
		assert.T(t, node.hasFile(l.Path()))
		again, err := s.Lock(t.Context(), "/lock")
		assert.Equal(t, nil, err)
		assert.T(t, again.Token() > l.Token())

		node.Kill(t) // a pinned client would never leave the doubt
		time.Sleep(proto.DefaultLease)
		expectChange(SessionInDoubt, SessionEnded)
		assert.Equal(t, ErrSessionLost, s.Err())
	})
}
