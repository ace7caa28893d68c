package visible

import (
	"context"
	"io"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/store"
)

// calls is a Receiver that notes its calls, and ends the watch when that is idle.
type calls []string

func (c *calls) AwaitShown(_ context.Context, ev *store.Event) error {
	*c = append(*c, "await "+ev.Path)
	return nil
}

func (c *calls) Flush() error {
	*c = append(*c, "flush")
	return nil
}

func (c *calls) AwaitRoom() error                { return nil }
func (c *calls) Keep(store.Kept)                 {}
func (c *calls) Idle() (<-chan time.Time, error) { return nil, io.EOF }

// Receive waits for each visible change before it returns it, and flushes after each batch.
func TestReceive(t *testing.T) {
	w := newWatched(t, "/*", "u")
	w.setRules("read /a\nread /c\nread /d")
	w.begin("/*")
	w.commit(store.Step{Kind: store.Set, Path: "/a"}, store.Step{Kind: store.Set, Path: "/b"},
		store.Step{Kind: store.Set, Path: "/c"})
	w.commit(store.Step{Kind: store.Set, Path: "/d"})

	var got calls
	ev, err := w.changes.Receive(t.Context(), &got, 1)
	for ; err == nil; ev, err = w.changes.Receive(t.Context(), &got, 1) {
		got = append(got, ev.Path)
	}
	assert.Equal(t, io.EOF, err)
	assert.Equal(t, calls{"await /a", "/a", "await /c", "/c", "flush", "await /d", "/d", "flush"}, got)

	w.commit(store.Step{Kind: store.Del, Path: rights.FilePath("u"), Rev: store.Clobber})
	_, err = w.changes.Receive(t.Context(), &got, 1)
	assert.Equal(t, rights.ErrDenied, err)
}

// An idle watch does not keep the memory for a large revision.
func TestIdleWatchDropsLargeBatch(t *testing.T) {
	w := newWatched(t, "/*", "u")
	w.setRules("read /*")
	w.begin("/*")
	var steps []store.Step
	for _, name := range "abcdefgh" {
		steps = append(steps, store.Step{Kind: store.Set, Path: "/" + string(name)})
	}
	w.commit(steps...)

	for range steps {
		_, err := w.changes.Receive(t.Context(), new(calls), 1)
		assert.Equal(t, nil, err)
	}
	_, err := w.changes.Receive(t.Context(), new(calls), 1)
	assert.Equal(t, io.EOF, err)
	assert.Equal(t, 0, cap(w.changes.batch))
}
