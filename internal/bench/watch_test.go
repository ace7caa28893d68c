package main

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"
)

// writeFor lets all writers write for a time. Each change reaches some watchers a millisecond
// later.
func (f *fanout) writeFor(t *testing.T, span time.Duration, reached int) error {
	c := &fakeClient{answer: func(_ context.Context, _ int32, value []byte) error {
		for range reached {
			if err := f.receive(value); err != nil {
				return err
			}
		}
		return nil
	}}

	g := newGroup(t.Context())
	for i := range f.writers {
		g.start(func(ctx context.Context) error { return f.write(ctx, c, i) })
	}
	time.AfterFunc(span, func() { f.ending.Store(true) })
	return g.wait()
}

func TestFanout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFanout(10)
		assert.Equal(t, nil, f.writeFor(t, 100*time.Millisecond+time.Microsecond, 10))
		assert.Equal(t, int64(101*watchWriters*10), f.received.Load())
		value := fileValue(0)
		assert.T(t, errors.Is(f.receive(value), errWrong)) // an old change
	})
}

func TestFanoutMissesChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		assert.NotEqual(t, nil, newFanout(10).writeFor(t, time.Second, 9))
	})
}
