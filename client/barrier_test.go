package client

import (
	"context"
	"errors"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/virtual"
)

// A barrier opens when its last holder has released it.
func TestBarrier(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := startCluster(t, 1, steadyConfig())
		c := dialClient(t, Config{}, nodes[0].Started.Addr)
		b := c.Barrier("/barrier")
		assert.Equal(t, nil, b.Wait(shortContext(t)))
		s := newSession(t, c)
		release, err := b.Hold(shortContext(t), newSession(t, c))
		assert.Equal(t, nil, err)
		_, err = b.Hold(shortContext(t), s)
		assert.Equal(t, nil, err)
		ctx, cancel := context.WithCancel(t.Context())
		cancelled, opened := make(chan error), make(chan error)
		go func() { cancelled <- b.Wait(ctx) }()
		go func() { opened <- b.Wait(shortContext(t)) }()
		cancel()
		err = <-cancelled
		assert.T(t, errors.Is(err, context.Canceled), err)
		assert.Equal(t, nil, release(shortContext(t)))
		select {
		case err := <-opened:
			t.Fatalf("it opened too early: %v", err)
		default:
		}

		assert.Equal(t, nil, s.Close(shortContext(t)))
		assert.Equal(t, nil, <-opened)
		_, err = b.Hold(shortContext(t), s)
		assert.T(t, errors.Is(err, ErrSessionClosed), err)
	})
}
