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
)

// patience limits the wait for anything that must happen. On an idle machine, all tests need only a
// fraction of it.
const patience = time.Minute

// eventually calls try until it returns nil. It rests for longer after a try that takes long, as
// one does that starts a program.
func eventually(t *testing.T, what string, try func() error) {
	t.Helper()
	deadline := time.Now().Add(patience)
	for {
		began := time.Now()
		err := try()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("not within %v: %s: %v", patience, what, err)
		}
		pause(min(10*time.Millisecond+5*time.Since(began), 250*time.Millisecond))
	}
}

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

// set writes a file. On a busy machine a write can take longer than nodes wait for it, which is
// 4.5 s. Then set continues as programs do: it settles an unknown outcome, and sends a write again
// that had no effect. A refusal before that time is a failure.
func set(t *testing.T, c *client.Client, path string, rev int64, value string) int64 {
	t.Helper()
	ctx, send := timed(t), c.Set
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
		case unknown && rev != client.Clobber:
			send = c.Settle
			pause(10 * time.Millisecond)
		}
	}
}

// get reads a file. It asks again if the other members do not answer in time.
func get(t *testing.T, c *client.Client, path string, opts ...client.ReadOption) (string, int64) {
	t.Helper()
	ctx := timed(t)
	value, rev, err := c.Get(ctx, path, opts...)
	for errors.Is(err, client.ErrNoQuorum) && ctx.Err() == nil {
		value, rev, err = c.Get(ctx, path, opts...)
	}
	if err != nil {
		t.Fatalf("%s: %v", c.Addr(), err)
	}
	return string(value), rev
}

// expect waits until a file has a value.
func expect(t *testing.T, c *client.Client, path, want string) {
	t.Helper()
	eventually(t, fmt.Sprintf("%s is %q", path, want), func() error {
		got, _, err := c.Get(timed(t), path)
		if err == nil && string(got) != want {
			err = fmt.Errorf("it is %q", got)
		}
		return err
	})
}

// fails checks that err is of a given kind.
func fails(t *testing.T, want, err error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("got %v, want %v", err, want)
	}
}

// ms rounds a duration for printing.
func ms(d time.Duration) time.Duration { return d.Round(time.Millisecond) }
