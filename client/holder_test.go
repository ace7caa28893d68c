package client

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/virtual"
)

// atOnce returns a context whose writes take a lock without time for its holder to stop.
func atOnce(t *testing.T) context.Context { return WithHolder(shortContext(t), HolderStopped) }

// The holder and the writer have the same user, so only the library's requests tell the node who is who.
//
// Promise: holder-has-time-to-stop
func TestHolderGetsTimeToStop(t *testing.T) {
	const lease, refused = 6 * time.Second, -1
	type write func(ctx context.Context, c *Client, s *Session, l *Lock) error
	endSession := func(ctx context.Context, c *Client, s *Session, _ *Lock) error {
		return c.Del(ctx, s.filePath(), Clobber)
	}
	deleteEntry := func(ctx context.Context, c *Client, _ *Session, l *Lock) error {
		return c.Del(ctx, l.Path(), l.Token())
	}
	overwrite := func(ctx context.Context, c *Client, _ *Session, l *Lock) error {
		_, err := c.Set(ctx, l.Path(), Clobber, nil)
		return err
	}
	deleteAll := func(ctx context.Context, c *Client, _ *Session, _ *Lock) error {
		_, err := c.Commit(ctx, new(Txn).DelRange(Range{Dir: "/jobs"}, Clobber))
		return err
	}
	unlock := func(ctx context.Context, _ *Client, _ *Session, l *Lock) error { return l.Unlock(ctx) }
	closeSession := func(ctx context.Context, _ *Client, s *Session, _ *Lock) error { return s.Close(ctx) }

	virtual.Run(t, func(t *testing.T) {
		c := dialClient(t, Config{}, startNode(t, steadyConfig()).Started.Addr)
		for name, way := range map[string]struct {
			write
			holder Holder
			wait   time.Duration
		}{
			"end the session":        {endSession, HolderUnknown, lease},
			"end a running session":  {endSession, HolderRuns, lease},
			"end a stopped session":  {endSession, HolderStopped, 0},
			"delete the entry":       {deleteEntry, HolderUnknown, lease},
			"delete a stopped entry": {deleteEntry, HolderStopped, 0},
			"overwrite the entry":    {overwrite, HolderUnknown, refused},
			"delete the directory":   {deleteAll, HolderRuns, refused},
			"delete a stopped lock":  {deleteAll, HolderStopped, 0},
			"unlock":                 {unlock, HolderRuns, 0},
			"close the session":      {closeSession, HolderRuns, 0},
		} {
			ctx := WithHolder(t.Context(), way.holder)
			first, err := c.NewSession(ctx)
			assert.Equal(t, nil, err)
			l, err := first.Lock(ctx, "/jobs/lock")
			assert.Equal(t, nil, err)
			time.Sleep(lease) // each renewal has to repeat that the holder identifies itself

			began := time.Now()
			if err = way.write(ctx, c, first, l); way.wait == refused {
				assert.T(t, errors.Is(err, ErrLockHeld) && l.Err() == nil, name, err)
				assert.Equal(t, nil, first.Close(ctx))
				continue
			}
			assert.Equal(t, nil, err, name)
			assert.Equal(t, way.wait, LockWait(ctx), name)
			next, err := c.NewSession(ctx)
			assert.Equal(t, nil, err)
			_, err = next.Lock(ctx, "/jobs/lock")
			assert.Equal(t, nil, err, name)
			waited := time.Since(began)
			assert.T(t, waited >= way.wait && waited < way.wait+lease/2, name, waited)
			assert.Equal(t, nil, errors.Join(first.Close(ctx), next.Close(ctx)), name)
		}
	})
}
