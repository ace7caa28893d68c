package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/fakenode"
	"github.com/ha/doozer/internal/text/secretenv"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/store"
)

// saveFiles makes a snapshot of n files in dir.
func saveFiles(t *testing.T, n int, path func(i int) string) (snap string) {
	t.Helper()
	snap = filepath.Join(t.TempDir(), "x.snap")
	err := journal.SaveSnapshot(snap, &journal.Head{Rev: 1}, func(yield func(store.File, error) bool) {
		for i := range n {
			if !yield(store.File{Path: path(i), Value: []byte(fmt.Sprint(i)), Rev: 1}, nil) {
				return
			}
		}
	})
	assert.Equal(t, nil, err)
	return snap
}

func mustServe(t *testing.T) (n *fakenode.Node, addr string) {
	t.Helper()
	n, addr, end, err := fakenode.Serve()
	assert.Equal(t, nil, err)
	t.Cleanup(end)
	return n, addr
}

// matching is how many files a node has.
func matching(t *testing.T, n *fakenode.Node, glob string) (files int) {
	g, err := store.CompileGlob(glob)
	assert.Equal(t, nil, err)
	n.Store.View().Walk(g, func(string, []byte, int64) bool {
		files++
		return true
	})
	return files
}

// An interrupted import says exactly which files were written, and can be continued later.
func TestImportInterrupted(t *testing.T) {
	const all = 1000
	snap := saveFiles(t, all, func(i int) string { return fmt.Sprintf("/f/%d", i) })
	n, addr := mustServe(t)
	ctx, cancel := context.WithCancel(t.Context())
	n.Do(func() { n.Faults = fakenode.Faults{Cancel: 100, Stop: cancel} })
	var out, errs bytes.Buffer
	status := run(ctx, []string{"import", "-a", addr, "-from", snap}, nil, &out, &errs)
	assert.Equal(t, exitInterrupted, status, errs.String())
	assert.Equal(t, "doozer-backup: interrupted\n", errs.String())
	var written, there, conflicts, failed, left int
	_, err := fmt.Sscanf(out.String(), "%d written, %d there already, %d conflicts, %d failed, %d not tried\n",
		&written, &there, &conflicts, &failed, &left)
	assert.Equal(t, nil, err, out.String())
	assert.T(t, written >= 100 && written < all && there+conflicts+failed == 0 && written+left == all, out.String())
	assert.Equal(t, written, matching(t, n, "/f/*"))

	out.Reset()
	status = run(t.Context(), []string{"import", "-a", addr, "-from", snap}, nil, &out, io.Discard)
	assert.Equal(t, 0, status)
	assert.Equal(t, fmt.Sprintf("%d written, %d there already, 0 conflicts, 0 failed\n", left, written), out.String())
	assert.Equal(t, all, matching(t, n, "/f/*"))
}

// A path that would be too long is found before anything is written.
func TestImportChecksFirst(t *testing.T) {
	long := strings.Repeat("/"+strings.Repeat("long", 9), 108)
	snap := saveFiles(t, 2, func(i int) string { return []string{"/short", long}[i] })
	n, addr := mustServe(t)
	var errs bytes.Buffer
	status := run(t.Context(), []string{"import", "-a", addr, "-from", snap, "-to", strings.Repeat("/deep-enough", 9)},
		nil, io.Discard, &errs)
	assert.Equal(t, exitUsage, status)
	assert.T(t, strings.Contains(errs.String(), "a path has 4104 bytes"), errs.String())
	assert.Equal(t, 0, matching(t, n, all))
	assert.Equal(t, 0, run(t.Context(), []string{"import", "-a", addr, "-from", snap, "-to", "/deep"}, nil, io.Discard,
		&errs))
	assert.Equal(t, 2, matching(t, n, all))
}

// The status is that of a node that cannot be reached any more, and not every file is tried then.
func TestImportGivesUp(t *testing.T) {
	snap := saveFiles(t, 1000, func(i int) string { return fmt.Sprintf("/f/%d", i) })
	n, addr := mustServe(t)
	n.Do(func() { n.Faults.Forget = 1 })
	var out, errs bytes.Buffer
	status := run(t.Context(), []string{"import", "-a", addr, "-from", snap}, nil, &out, &errs)
	assert.Equal(t, 127, status, errs.String())
	assert.T(t, strings.Contains(out.String(), "not tried") && !strings.Contains(out.String(), "1000 failed"),
		out.String())
	assert.Equal(t, 0, matching(t, n, all))
}

func TestImportExposesOnlyOnRequest(t *testing.T) {
	snap := saveFiles(t, 2, func(i int) string { return []string{"/app/keys/tls", "/app/title"}[i] })
	const rules = "read /app/**\nread /old/**\nread /safe/**\nnone /app/keys\nnone /safe/app/keys"
	n, addr := serveWithUsers(t, map[string]string{"dev": rules})
	t.Setenv(secretenv.RWVariable, "write")
	for _, c := range []struct {
		flags         string
		status, files int
	}{
		{"-to /old", 5, 0},
		{"-to /unruled", 5, 0},
		{"-to /old -glob /app/title", 0, 1},
		{"-to /safe", 0, 1},
		{"-to /", 0, 1},
		{"-to /old -expose", 0, 2},
	} {
		var said bytes.Buffer
		args := append([]string{"import", "-a", addr, "-from", snap}, strings.Fields(c.flags)...)
		assert.Equal(t, c.status, run(t.Context(), args, nil, &said, &said), c.flags, said.String())
		assert.Equal(t, c.files, matching(t, n, "/old/**"), c.flags)
	}
}

func TestImportOfEmptyTree(t *testing.T) {
	_, addr := mustServe(t)
	var said bytes.Buffer
	args := []string{"import", "-a", addr, "-from", saveFiles(t, 0, nil), "-to", "/copy"}
	assert.Equal(t, 0, run(t.Context(), args, nil, &said, &said), said.String())
}
