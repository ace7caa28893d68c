package main

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/peer"
	"github.com/ha/doozer/store"
)

// saved is a snapshot of one file, as of some time.
func saved(t *testing.T, at time.Time) (path string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "x.snap")
	h := &journal.Head{
		Cluster:  "prod",
		Id:       "AAAAAAAAAAAAAAAA",
		Rev:      500,
		Time:     at.UnixNano(),
		Last:     700,
		LastTime: at.UnixNano(),
	}

	err := journal.SaveSnapshot(path, h, func(yield func(store.File, error) bool) {
		_ = yield(store.File{Path: "/a", Value: []byte("x"), Rev: 300}, nil) &&
			yield(store.File{Path: "/ctl/name", Value: []byte("prod"), Rev: 4}, nil)
	})
	assert.Equal(t, nil, err)
	return path
}

// A node that begins with a snapshot has its files, all at the revision at which a new cluster
// begins, and keeps the cluster's name.
func TestRestore(t *testing.T) {
	for _, c := range []struct {
		age   time.Duration
		flags string
		name  string
	}{
		{0, "", "prod"},
		{time.Hour, "-c other", "other"},
		{-time.Hour, "-restore-above 1", "prod"},
		{-300 * time.Millisecond, "", "prod"},
	} {
		begun := store.FirstRev(time.Now())
		path := saved(t, time.Now().Add(-c.age))
		n := startNode(t, append([]string{"-restore", path}, strings.Fields(c.flags)...)...)
		cl, err := client.Dial(t.Context(), n.addr())
		assert.Equal(t, nil, err)
		value, rev, err := cl.Get(t.Context(), "/a")
		assert.Equal(t, nil, err)
		assert.Equal(t, "x", string(value))
		assert.T(t, begun <= rev && rev <= store.FirstRev(time.Now()), begun, rev)
		name, _, err := cl.Get(t.Context(), "/ctl/name")
		assert.Equal(t, nil, err)
		assert.Equal(t, c.name, string(name))
		cl.Close()
		n.stop()
	}
}

// A file that is no snapshot is an error before the node begins.
func TestRestoreBad(t *testing.T) {
	path := saved(t, time.Now())
	for args, says := range map[string]string{
		"-restore " + t.TempDir():              "is a directory: use -restore-journal, or make a snapshot of it",
		"-restore " + path + "x":               "no such file",
		"-restore-above 7":                     "needs -restore or -restore-journal",
		"-restore-above -1 -restore " + path:   "is not between 0 and",
		"-restore restore_test.go":             "not a file of a journal",
		"-a 127.0.0.1:1 -restore " + path:      "give only one of them",
		"-c a/b -restore " + path:              "the cluster's name",
		"-l 127.0.0.1:0 -w x -restore " + path: "-http",
	} {
		status, out := exit(t, strings.Fields(args)...)
		assert.T(t, status == 1 || status == 2, args, out)
		assert.T(t, strings.Contains(out, says), args, out)
		assertOneLine(t, args, out)
	}
}

// -check reports the same error of a snapshot as the node that begins with it.
func TestCheckReadsTheSnapshot(t *testing.T) {
	good := saved(t, time.Now())
	whole, err := os.ReadFile(good)
	assert.Equal(t, nil, err)
	cut, flipped := filepath.Join(t.TempDir(), "cut.snap"), filepath.Join(t.TempDir(), "flipped.snap")
	assert.Equal(t, nil, os.WriteFile(cut, whole[:len(whole)-1], 0o600))
	whole[len(whole)-30] ^= 1
	assert.Equal(t, nil, os.WriteFile(flipped, whole, 0o600))
	odd := filepath.Join(t.TempDir(), "odd.snap")
	assert.Equal(t, nil, journal.SaveSnapshot(odd, &journal.Head{Rev: 5}, func(yield func(store.File, error) bool) {
		_ = yield(store.File{Path: "/a"}, nil) && yield(store.File{Path: "/a/b"}, nil)
	}))
	begin := "-l 127.0.0.1:0 -w false -restore "
	status, out := exit(t, strings.Fields("-check "+begin+good)...)
	assert.Equal(t, 0, status, out)
	assert.Equal(t, "", out)

	for _, args := range []string{begin + cut, begin + flipped, begin + odd} {
		status, out := exit(t, strings.Fields(args)...)
		assert.Equal(t, 1, status, args, out)
		checked, said := exit(t, strings.Fields("-check "+args)...)
		assert.Equal(t, status, checked, args, said)
		assert.Equal(t, out, said)
	}
}

// -restore-above puts a restored cluster above one that was ahead of the clock.
func TestRestoreAbove(t *testing.T) {
	above := store.FirstRev(time.Now().Add(24 * time.Hour))
	n := startNode(t, "-restore", saved(t, time.Now()), "-restore-above", fmt.Sprint(above))
	defer n.stop()
	cl, err := client.Dial(t.Context(), n.addr())
	assert.Equal(t, nil, err)
	defer cl.Close()
	_, rev, err := cl.Get(t.Context(), "/a")
	assert.Equal(t, []any{above + 1, nil}, []any{rev, err})
}

func TestRestoreWaitsForTheSnapshotsTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)))
		at := time.Now().Add(clockTimeout)
		opt := &options{peer: peer.Config{Addr: "127.0.0.1:0"}, restore: saved(t, at)}
		p := &prepared{cfg: opt.peer}
		defer p.close()
		assert.Equal(t, nil, p.openSnapshot(opt))
		var said strings.Builder
		log := slog.New(slog.NewTextHandler(&said, nil))

		interrupted, stop := context.WithTimeout(t.Context(), time.Second)
		defer stop()
		assert.Equal(t, nil, p.awaitSnapshotTime(interrupted, opt, log))
		assert.Equal(t, clockTimeout-time.Second, time.Until(at))
		assert.T(t, strings.Contains(said.String(), "the restore waits"), said.String())

		assert.Equal(t, nil, p.awaitSnapshotTime(t.Context(), opt, log))
		assert.T(t, p.cfg.Restore.Rev >= store.FirstRev(at), p.cfg.Restore.Rev)
	})
}

// A restore does not wait for a wrong clock, and -check finds that too.
func TestRestoreRefusesSnapshotOfTheFuture(t *testing.T) {
	path := saved(t, time.Now().AddDate(3, 0, 0))
	for _, mode := range []string{"", "-check"} {
		status, out := exit(t, strings.Fields(mode+" -l 127.0.0.1:0 -w false -restore "+path)...)
		assert.Equal(t, 1, status, mode, out)
		assert.T(t, strings.Contains(out, "set the clock, or add -restore-above"), mode, out)
	}
}
