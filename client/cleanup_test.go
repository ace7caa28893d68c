package client

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/virtual"
)

// release gives up something that a test has acquired.
type release = func(context.Context) error

// releases has each call that releases something. Each entry creates one file below /held.
var releases = map[string]func(t *testing.T, c *Client) release{
	"Session.Close": func(t *testing.T, c *Client) release {
		s := newSession(t, c)
		require.Value(s.Lock(t.Context(), "/held/session"))(t)
		return s.Close
	},
	"Lock.Unlock": func(t *testing.T, c *Client) release {
		return require.Value(newSession(t, c).Lock(t.Context(), "/held/lock"))(t).Unlock
	},
	"semaphore": func(t *testing.T, c *Client) release {
		return require.Value(newSession(t, c).Semaphore(t.Context(), "/held/semaphore", 2))(t).Unlock
	},
	"Leadership.Resign": func(t *testing.T, c *Client) release {
		return require.Value(c.Election("/held/election").Campaign(t.Context(), newSession(t, c), nil))(t).Resign
	},
	"Barrier.Hold": func(t *testing.T, c *Client) release {
		return require.Value(c.Barrier("/held/barrier").Hold(t.Context(), newSession(t, c)))(t)
	},
	"Registration.Close": func(t *testing.T, c *Client) release {
		return require.Value(c.Register(t.Context(), "/held/service", "a", nil))(t).Close
	},
	"Registration.Drain": func(t *testing.T, c *Client) release {
		r := require.Value(c.Register(t.Context(), "/held/service", "b", nil))(t)
		return func(ctx context.Context) error { return r.Drain(ctx, 0) }
	},
	"Election.Run": func(t *testing.T, c *Client) release {
		ctx, stop := context.WithCancel(t.Context())
		leads, ended := make(chan struct{}), make(chan struct{})
		go func() {
			defer close(ended)
			_ = c.Election("/held/run").Run(ctx, nil, func(ctx context.Context, _ *Leadership) error {
				close(leads)
				<-ctx.Done()
				return nil
			})
		}()
		<-leads
		return func(context.Context) error { stop(); <-ended; return nil }
	},
}

func countHeld(t *testing.T, c *Client) (n int) {
	for _, err := range c.Walk(t.Context(), "/held/**") {
		assert.Equal(t, nil, err)
		n++
	}
	return n
}

func cancelledContext() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}

func TestReleaseWorksAfterContextHasEnded(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		addr := clusterWithLease(t, 3, "60s")[0].Started.Addr
		other := dialClient(t, Config{}, addr)
		expired, cancel := context.WithTimeout(t.Context(), 0)
		defer cancel()
		for name, acquire := range releases {
			for _, ctx := range []context.Context{cancelledContext(), expired} {
				c := dialClient(t, Config{}, addr)
				release := acquire(t, c)
				assert.Equal(t, 1, countHeld(t, other), name)
				assert.Equal(t, nil, release(ctx), name)
				c.Close() // as a program does when it exits, so nothing continues in the background
				assert.Equal(t, 0, countHeld(t, other), name)
			}
		}
	})
}

// The signal can also arrive while a release waits for its answer.
func TestReleaseOutlastsCancellation(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		extended, stop := new(cleanupTimer).extend(ctx)
		defer stop()
		time.Sleep(time.Minute)
		cancel()
		begun := time.Now()
		<-extended.Done()
		assert.Equal(t, cleanupLimit, time.Since(begun))
	})
}

// A running program can release with ended contexts all the time, as with those of aborted requests.
func TestShortCleanupLimitEnds(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		var timer cleanupTimer
		var limits []time.Duration
		for range 4 {
			begun := time.Now()
			extended, stop := timer.extend(cancelledContext())
			<-extended.Done()
			stop()
			limits = append(limits, time.Since(begun))
			time.Sleep(700 * time.Millisecond)
		}
		assert.Equal(t, []time.Duration{cleanupLimit, shortCleanupLimit, shortCleanupLimit, cleanupLimit}, limits)
	})
}

func TestDeadClusterDelaysExitOnlyOnce(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := clusterWithLease(t, 1, "60s")
		c := dialClient(t, Config{}, nodes[0].Started.Addr)
		var all []release
		for _, acquire := range releases {
			all = append(all, acquire(t, c))
		}
		hurried := newSession(t, c)
		nodes[0].Kill(t)

		begun := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		defer cancel()
		assert.T(t, errors.Is(hurried.Close(ctx), context.DeadlineExceeded))
		assert.Equal(t, 10*time.Millisecond, time.Since(begun))

		for _, release := range all {
			_ = release(cancelledContext())
		}
		assert.T(t, time.Since(begun) > 2*time.Second && time.Since(begun) < 3*time.Second, time.Since(begun))
	})
}

func TestDrainWaitsAfterContextHasEnded(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		c := dialClient(t, Config{}, startNode(t, steadyConfig()).Started.Addr)
		r := require.Value(c.Register(t.Context(), "/held/service", "a", nil))(t)
		begun := time.Now()
		assert.Equal(t, nil, r.Drain(cancelledContext(), 5*time.Second))
		assert.Equal(t, 5*time.Second, time.Since(begun).Truncate(time.Second))
	})
}
