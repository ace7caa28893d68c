package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/snapshot"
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

// identity returns that of a new node of cluster "c".
func identity() *handshake.Identity {
	return &handshake.Identity{ID: handshake.NewID(), Cluster: "c", Alpha: 512, Addr: "127.0.0.1:8046", Release: "v1"}
}

// bootWith returns the first tree of a new cluster with saved files.
func bootWith(ctx context.Context, r *Restore) (*snapshot.State, error) {
	cfg, me := &Config{Restore: r, Log: slog.New(slog.DiscardHandler)}, identity()
	if err := cfg.CheckRestore(me.Alpha); err != nil {
		return nil, fmt.Errorf("restore: %w", err) // as peer.Config.Check does
	}
	found, err := FindTree(ctx, *cfg, me, nil)
	return found.Tree, err
}

// entry is a file in the notation of the tests.
type entry struct {
	path string
	rev  int64
}

// entries are the files of a view, but for the node's own name.
func entries(t *testing.T, v store.View) (list []entry) {
	all, err := store.CompileGlob("/**")
	assert.Equal(t, nil, err)
	v.Walk(all, func(path string, _ []byte, rev int64) bool {
		if strings.HasPrefix(path, ctl.Nodes) {
			path = ctl.Nodes + path[strings.LastIndexByte(path, '/'):]
		}
		list = append(list, entry{path, rev})
		return true
	})
	return list
}

// A restored one has all files at one revision, and its own entries above it.
func TestBootRestore(t *testing.T) {
	from := handshake.NewID()
	for _, rev := range []int64{1, 1000, 1 << 50, store.MaxRev - 2*512} {
		o, err := bootWith(t.Context(), &Restore{Rev: rev, FromID: from, FromRev: rev - 1,
			Files: saved("/b", "/ctl", "/a/x", "/ctl/id", "/ctl/cal/0", "/ctl/node/ABC/addr", "/ctlx/y",
				"/ctl/sess/s", "/ctl/gone/s", "/ctl/gone/t", "/ctl/deleted/a/-", "/ctl/link/a/x", "/ctl/link",
				"/ctl/lease", "/ctl/format", ctl.Served)})
		assert.Equal(t, nil, err)
		v := o.Store.View()
		assert.Equal(t, []entry{
			{"/a/x", rev},
			{"/b", rev},
			{"/ctl/cal/0", rev + 8},
			{"/ctl/deleted/a/-", rev},
			{"/ctl/format", rev + 11},
			{"/ctl/gone/s", rev},
			{"/ctl/gone/t", rev},
			{"/ctl/id", rev + 7},
			{"/ctl/lease", rev},
			{"/ctl/link/a/x", rev},
			{"/ctl/name", rev + 6},
			{"/ctl/node/addr", rev + 1},
			{"/ctl/node/format", rev + 3},
			{"/ctl/node/hostname", rev + 2},
			{"/ctl/node/user-format", rev + 4},
			{"/ctl/node/version", rev + 5},
			{"/ctl/origin", rev + 9},
			{"/ctl/recovery/inherited", rev + 10},
			{"/ctlx/y", rev},
		}, entries(t, v))
		value, _ := v.Get("/a/x")
		assert.Equal(t, "/a/x", string(value))
		id, _ := v.Get(ctl.ID)
		assert.T(t, handshake.ValidID(string(id)) && string(id) != from)
		was, _ := v.Get(ctl.Origin)
		assert.Equal(t, fmt.Sprintf("%s %d", from, rev-1), string(was))

		assert.Equal(t, rev+11+512, v.Applied())
		assert.T(t, v.Applied() <= store.MaxRev)
		assert.Equal(t, v.Applied(), o.Consensus.Applied)
		assert.Equal(t, rev+1, o.Consensus.Configs[0].From)
		_, err = consensus.New(consensus.Config{Self: o.Consensus.Configs[0].Members[0], Alpha: 512}, o.Consensus)
		assert.Equal(t, nil, err)

		at, err := o.Store.At(rev)
		assert.Equal(t, nil, err)
		assert.Equal(t,
			[]entry{
				{"/a/x", rev},
				{"/b", rev},
				{"/ctl/deleted/a/-", rev},
				{"/ctl/format", rev},
				{"/ctl/gone/s", rev},
				{"/ctl/gone/t", rev},
				{"/ctl/lease", rev},
				{"/ctl/link/a/x", rev},
				{"/ctlx/y", rev},
			},
			entries(t, at))
		_, err = o.Store.At(rev - 1)
		assert.T(t, errors.Is(err, store.ErrTooLate), err)
		glob, _ := store.CompileGlob("/**")
		_, err = o.Store.Watch(glob, rev)
		assert.T(t, errors.Is(err, store.ErrTooLate), err)
		_, err = o.Store.Watch(glob, rev+1)
		assert.Equal(t, nil, err)
	}
}

// A tree whose cluster had no id has no origin.
func TestBootRestoreNoOrigin(t *testing.T) {
	for _, from := range []string{"", "somebody's joke"} {
		o, err := bootWith(t.Context(), &Restore{Rev: 100, FromID: from, Files: saved()})
		assert.Equal(t, nil, err)
		_, rev := o.Store.View().Get(ctl.Origin)
		assert.Equal(t, store.Missing, rev)
		assert.Equal(t, int64(109+512), o.Store.View().Applied())
	}
}

// Files that cannot be a tree, or cannot be read, are an error before the node starts.
func TestBootRestoreBad(t *testing.T) {
	good := Restore{Rev: 100, Files: saved("/a")}
	broken := errors.New("the disk broke")
	for what, change := range map[string]func(r *Restore){
		"revision 0 ":               func(r *Restore) { r.Rev = 0 },
		"revision -1 ":              func(r *Restore) { r.Rev = -1 },
		"between 1 and 90071992547": func(r *Restore) { r.Rev = store.MaxRev - 2*512 + 1 },
		"up to revision 100":        func(r *Restore) { r.FromRev = 100 },
		"up to revision -1":         func(r *Restore) { r.FromRev = -1 },
		"no files":                  func(r *Restore) { r.Files = nil },
		`"bad": bad path`:           func(r *Restore) { r.Files = saved("/a", "bad") },
		`"/a//b": bad path`:         func(r *Restore) { r.Files = saved("/a//b") },
		`"/": is a directory`:       func(r *Restore) { r.Files = saved("/") },
		`"/a": duplicate path`:      func(r *Restore) { r.Files = saved("/a", "/b", "/a") },
		`"/a": not a directory`:     func(r *Restore) { r.Files = saved("/a", "/a/b") },
		`"/b": not a directory`:     func(r *Restore) { r.Files = saved("/b/a", "/b") },
		`"/a": value too large`: func(r *Restore) {
			r.Files = func(yield func(store.File, error) bool) {
				yield(store.File{Path: "/a", Value: make([]byte, store.MaxValue+1)}, nil)
			}
		},
		"the disk broke": func(r *Restore) {
			r.Files = func(yield func(store.File, error) bool) {
				_ = yield(store.File{Path: "/a"}, nil) && yield(store.File{}, broken)
			}
		},
	} {
		r := good
		change(&r)
		_, err := bootWith(t.Context(), &r)
		assert.T(t, err != nil && strings.HasPrefix(err.Error(), "restore: ") &&
			strings.Contains(err.Error(), what), what, err)
		assert.Equal(t, what == "the disk broke", errors.Is(err, broken))
	}

	ended, end := context.WithCancel(t.Context())
	end()
	_, err := bootWith(ended, &good)
	assert.T(t, errors.Is(err, context.Canceled), err)
}

// A backup can be restored whatever clients wrote under /ctl.
func TestRestoreOddSessions(t *testing.T) {
	files := []store.File{{Path: "/a", Value: []byte("mine")}, {Path: "/ctl/sess/s"}, {Path: "/ctl/gone/s/x"}}
	_, err := store.Restore(store.Config{}, 9, 9, func(yield func(store.File) bool) {
		for _, f := range files {
			f.Rev = 9
			if !yield(f) {
				return
			}
		}
	})

	assert.Equal(t, nil, err) // such a tree can be
	r := &Restore{Rev: 100, FromRev: 9, Files: func(yield func(store.File, error) bool) {
		for _, f := range files {
			if !yield(f, nil) {
				return
			}
		}
	}}

	st, _, _, err := r.buildTree(t.Context(), store.Config{})
	if err != nil {
		t.Fatal("restore:", err)
	}
	value, _ := st.View().Get("/a")
	assert.Equal(t, "mine", string(value))
}

// A restore keeps no lease of a session, and no instance that belongs to one. TTLs stay.
func TestRestoreLeavesOutLeasesAndInstances(t *testing.T) {
	const ttl = "for 1h0m0s"
	r := &Restore{Rev: 100, FromRev: 9, Files: func(yield func(store.File, error) bool) {
		for _, f := range [][2]string{
			{ctl.Drained + "/services/web/a", "new disk"},
			{ctl.Links + ctl.Drained + "/services/web/a", ttl},
			{ctl.SessionLease("s"), ttl},
			{ctl.Links + ctl.Unhealthy + "/services/web/d", "s"},
			{ctl.Links + "/services/web/a", "s"},
			{ctl.Links + "/services/web/b", ttl},
			{ctl.Sessions + "/s", ""},
			{"/services/web/a", "a:1"},
			{"/services/web/b", "b:1"},
			{"/services/web/c", "c:1"},
		} {
			if !yield(store.File{Path: f[0], Value: []byte(f[1]), Rev: 7}, nil) {
				return
			}
		}
	}}
	st, _, _, err := r.buildTree(t.Context(), store.Config{})
	assert.Equal(t, nil, err)
	assert.Equal(t, []entry{
		{ctl.Drained + "/services/web/a", 100},
		{ctl.Ended + "/s", 100},
		{ctl.Links + ctl.Drained + "/services/web/a", 100},
		{ctl.Links + "/services/web/b", 100},
		{"/services/web/b", 100},
		{"/services/web/c", 100},
	}, entries(t, st.View()))
}
