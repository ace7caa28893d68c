package e2e

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/test/kit/poll"
)

// patience limits the wait for anything that must happen. On an idle machine, all tests need only a
// fraction of it.
const patience = time.Minute

// pause waits. Tests use it only where the passing of time is what they test, or between two
// checks.
func pause(d time.Duration) { <-time.After(d) }

// timed returns a context for one request, which must end by itself well before.
func timed(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	return ctx
}

// dial opens a client that is closed at the end of the test. It waits for the node, because a busy
// machine can use up the time of one attempt to connect.
func dial(t *testing.T, addr string) *client.Client {
	t.Helper()
	c, err := client.Config{Pinned: true, Patient: true}.Dial(timed(t), addr)
	assert.Equal(t, nil, err)
	t.Cleanup(func() { c.Close() })
	return c
}

// set writes a file. If the node gives up on the write and has an excuse, set continues as programs
// do: it settles an unknown outcome, and sends a write again that had no effect. A refusal before
// the node's time limit is always a failure.
func set(t *testing.T, c *client.Client, path string, rev int64, value string) int64 {
	t.Helper()
	ctx, send, first := timed(t), c.Set, time.Now()
	for {
		began := time.Now()
		got, err := send(ctx, path, rev, []byte(value))
		unknown := errors.Is(err, client.ErrOutcomeUnknown)
		expired := errors.Is(err, client.ErrReadonly) && time.Since(began) >= consensus.DefaultTimeout
		switch {
		case err == nil:
			return got
		case !unknown && !expired || ctx.Err() != nil:
			t.Fatalf("%s: %v", c.Addr(), err)
		}

		requireExcuse(t, first, consensus.DefaultTimeout, err)
		if unknown && rev != client.Clobber {
			send = c.Settle
			pause(10 * time.Millisecond)
		}
	}
}

// repeatExpired calls ask, and returns its error. It calls ask again only after a failure that came
// when a node's time limit had passed, and that has an excuse. ask reports whether its error is the
// documented answer to that limit.
func repeatExpired(t *testing.T, limit time.Duration, ask func() (expired bool, err error)) error {
	t.Helper()
	first := time.Now()
	for {
		began := time.Now()
		expired, err := ask()
		if !expired || time.Since(began) < limit || time.Since(first) > patience {
			return err
		}
		requireExcuse(t, first, limit, err)
	}
}

// get reads a file. It repeats a read that found no majority, as far as repeatExpired allows.
func get(t *testing.T, c *client.Client, path string, opts ...client.ReadOption) (_ string, rev int64) {
	t.Helper()
	var value []byte
	err := repeatExpired(t, consensus.DefaultTimeout, func() (_ bool, err error) {
		value, rev, err = c.Get(timed(t), path, opts...)
		return errors.Is(err, client.ErrNoQuorum), err
	})
	if err != nil {
		t.Fatalf("%s: %v", c.Addr(), err)
	}
	return string(value), rev
}

// getAfterOutage waits until a cluster that has lost its majority serves again, and reads a file. A
// survivor that gives up its cluster refuses open reads at once.
func getAfterOutage(t *testing.T, c *client.Client, path string) string {
	t.Helper()
	var value []byte
	poll.UntilNil(t, "the cluster has a majority again", func() (err error) {
		value, _, err = c.Get(timed(t), path)
		if err != nil && !errors.Is(err, client.ErrNoQuorum) {
			t.Fatalf("%s: %v", c.Addr(), err)
		}
		return err
	})
	return string(value)
}

// expect checks that a file has the value of an acknowledged write.
func expect(t *testing.T, c *client.Client, path, want string) {
	t.Helper()
	got, _ := get(t, c, path)
	assert.Equal(t, want, got, path)
}

// awaitValue waits until a file has a value that the nodes write by themselves.
func awaitValue(t *testing.T, c *client.Client, path, want string) {
	t.Helper()
	poll.UntilNil(t, fmt.Sprintf("%s is %q", path, want), func() error {
		got, _, err := c.Get(timed(t), path)
		if err == nil && string(got) != want {
			err = fmt.Errorf("it is %q", got)
		}
		return err
	})
}

// extendLeases gives sessions a lease that outlasts the stalls of a busy machine. A client gives up
// its session if it stands still for almost half of the lease.
func extendLeases(t *testing.T, c *client.Client) {
	t.Helper()
	set(t, c, "/ctl/lease", client.Missing, (2 * patience).String())
}

// ms rounds a duration for printing.
func ms(d time.Duration) time.Duration { return d.Round(time.Millisecond) }
