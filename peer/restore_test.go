package peer

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/store"
)

// saved yields files with these paths, each with its path for a value.
func saved(paths ...string) iter.Seq2[store.File, error] {
	return func(yield func(store.File, error) bool) {
		for _, path := range paths {
			if !yield(store.File{Path: path, Value: []byte(path), Rev: 7}, nil) {
				return
			}
		}
	}
}

// A cluster that begins with an old tree, however high its revisions are, is one like any
// other: nodes attach and become members, and it survives them.
func TestRestoredCluster(t *testing.T) {
	for _, rev := range []int64{1, 1e15, store.MaxRev - 2*512} {
		t.Run(fmt.Sprint(rev), func(t *testing.T) {
			virtual.Run(t, func(t *testing.T) { restoredCluster(t, rev) })
		})
	}
}

func restoredCluster(t *testing.T, rev int64) {
	from := handshake.NewID()
	quick := func(attach ...string) Config {
		cfg := testConfig(attach...)
		cfg.Timeout, cfg.Pulse = 700*time.Millisecond, 10*time.Millisecond
		if len(attach) == 0 {
			cfg.Restore = &Restore{Rev: rev, FromID: from, FromRev: rev - 1, Files: saved("/a/x", "/b", "/ctl/name")}
		}
		return cfg
	}
	nodes := cluster(t, 3, quick)
	spare := start(t, quick(nodes[1].Started.Addr))
	nodes = append(nodes, spare)
	for _, r := range nodes {
		assert.Equal(t, "/a/x", r.file("/a/x"))
		assert.Equal(t, nodes[0].file(ctl.ID), r.file(ctl.ID))
		assert.Equal(t, from+fmt.Sprintf(" %d", rev-1), r.file(ctl.Origin))
		goesOn(t, r, nodes)
	}
	compares(t, nodes[0].dial(t), "/b", rev)
	compares(t, nodes[1].dial(t), "/a/x", rev)

	gone := nodes[0]
	gone.kill(t)
	nodes = nodes[1:]
	replaced(t, nodes, gone.ID)
	for _, r := range nodes {
		goesOn(t, r, nodes)
		assert.Equal(t, "", r.file("/b"))
	}
}

// goesOn has a client of r write, and all see it, whether they read or watch.
func goesOn(t *testing.T, r *running, all []*running) {
	t.Helper()
	c := r.dial(t)
	path := "/by/" + r.ID
	before, err := c.Rev(t.Context())
	assert.Equal(t, nil, err)
	rev, err := c.Set(t.Context(), path, client.Clobber, []byte("hello"))
	assert.Equal(t, nil, err)
	assert.T(t, rev > before)

	for _, other := range all {
		d := other.dial(t)
		value, at, err := d.Get(t.Context(), path)
		assert.Equal(t, nil, err)
		assert.Equal(t, "hello", string(value))
		assert.Equal(t, rev, at)
		w, err := d.Watch(t.Context(), "/by/*", rev)
		assert.Equal(t, nil, err)
		ev, err := w.Next()
		assert.Equal(t, nil, err)
		assert.Equal(t, []any{path, "hello", rev, false}, []any{ev.Path, string(ev.Value), ev.Rev, ev.Del})
		w.Close()
	}
}

// compares deletes a restored file, which takes the revision that it has now: no other
// that anybody may remember will do.
func compares(t *testing.T, c *client.Client, path string, rev int64) {
	t.Helper()
	for _, old := range []int64{0, rev / 2, rev - 1} {
		_, err := c.Set(t.Context(), path, old, nil)
		assert.T(t, errors.Is(err, client.ErrRevMismatch), old, err)
		err = c.Del(t.Context(), path, old)
		assert.T(t, errors.Is(err, client.ErrRevMismatch), old, err)
	}
	at, err := c.Set(t.Context(), path, rev, []byte("new"))
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, c.Del(t.Context(), path, at))
}

// Sessions end with their cluster: what they left is deleted, and nothing else.
func TestRestoredSessionsEnded(t *testing.T) {
	files := func(yield func(store.File, error) bool) {
		for path, value := range map[string]string{
			"/ctl/sess/s": "123", "/ctl/link/e/f": "s", "/e/f": "v", "/lock/l": "s", "/lock/m": "other", "/e/g": "s",
		} {
			if !yield(store.File{Path: path, Value: []byte(value), Rev: 7}, nil) {
				return
			}
		}
	}

	cfg := testConfig()
	cfg.Restore = &Restore{Rev: 1000, FromID: handshake.NewID(), FromRev: 999, Files: files}
	r := start(t, cfg)
	poll.Until(t, "what the session left is deleted", func() bool {
		return !here(r, "/e/f") && !here(r, "/lock/l") && !here(r, "/ctl/link") && !here(r, "/ctl/gone")
	})
	assert.Equal(t, "other", r.file("/lock/m"))
	assert.Equal(t, "s", r.file("/e/g"))
}

// An operator who restores a cluster finds out at once that it is still there.
func TestRestoreFindsACluster(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		cfg := testConfig()
		cfg.Restore = &Restore{Rev: 1000, Files: saved("/a")}
		cfg.Locate = func(context.Context, string, string) ([]string, error) { return []string{"127.0.0.1:1"}, nil }
		cfg.Log = slog.New(slog.DiscardHandler)
		err := Run(t.Context(), cfg)
		assert.T(t, err != nil && strings.Contains(err.Error(), "only a new cluster can be restored"), err)
	})
}
