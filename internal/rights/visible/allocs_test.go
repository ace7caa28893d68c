//go:build !race && !msan && !asan

package visible

import (
	"context"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/alloctest"
	"github.com/ha/doozer/store"
)

// eager is a Receiver that never waits.
type eager struct{}

func (eager) AwaitShown(context.Context, *store.Event) error { return nil }
func (eager) AwaitRoom() error                               { return nil }
func (eager) Keep(store.Kept)                                {}
func (eager) Flush() error                                   { return nil }
func (eager) Idle() (<-chan time.Time, error)                { return nil, context.Canceled }

func TestReceiveAllocs(t *testing.T) {
	w := newWatched(t, "/a", "u")
	for range 6000 { // for all measurements
		w.commit(store.Step{Kind: store.Set, Path: "/a", Rev: store.Clobber})
	}
	watch, err := w.st.Watch(compile(t, "/a"), 1)
	assert.Equal(t, nil, err)
	defer watch.Close()

	changes, ctx := NewChanges(watch, compile(t, "/a"), nil), t.Context()
	alloctest.Check(t, "a change of a watch", 0, 0, func() {
		if _, err := changes.Receive(ctx, eager{}, 8); err != nil {
			t.Fatal(err)
		}
	})
}
