package e2e

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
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

// dial opens a client that is closed at the end of the test.
func dial(t *testing.T, addr string) *client.Client {
	t.Helper()
	c, err := client.Config{Pinned: true}.Dial(timed(t), addr)
	assert.Equal(t, nil, err)
	t.Cleanup(func() { c.Close() })
	return c
}

// set writes a file. On a busy machine a write can take longer than nodes wait for its outcome,
// which is 4.5 s. Then set finds that out as programs do.
func set(t *testing.T, c *client.Client, path string, rev int64, value string) int64 {
	t.Helper()
	ctx := timed(t)
	got, err := c.Set(ctx, path, rev, []byte(value))
	for rev == client.Clobber && errors.Is(err, client.ErrOutcomeUnknown) && ctx.Err() == nil {
		got, err = c.Set(ctx, path, rev, []byte(value))
	}
	if errors.Is(err, client.ErrOutcomeUnknown) {
		got, err = c.Settle(ctx, path, rev, []byte(value))
	}
	if err != nil {
		t.Fatalf("%s: %v", c.Addr(), err)
	}
	return got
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
