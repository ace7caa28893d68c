package journal

import (
	"fmt"
	"io/fs"
	"iter"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/sys/fsenv"
	"github.com/ha/doozer/store"
)

func flip(t *testing.T, path string, at int) {
	t.Helper()
	b := mustRead(t, path)
	if at < 0 {
		at += len(b)
	}
	b[at] ^= 1
	mustWrite(t, path, b)
}

func harms(t *testing.T, dir string) (n int, all []string) {
	t.Helper()
	a, err := Read(dir)
	if err != nil {
		t.Fatal(err)
	}

	for f, err := range a.Verify(nil) {
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, fmt.Sprint(f.Harmless, " ", f.Err))
		if !f.Harmless {
			n++
		}
	}
	return n, all
}

// begin is the revision after which the journals of tests begin.
const begin = 100

var quiet = slog.New(slog.DiscardHandler)

// record returns the record of revision rev. Every third one deletes a file.
func record(rev int64) *Record {
	c := &Change{Path: fmt.Sprintf("/d/%d", rev%7)}
	if rev%3 == 0 {
		c.Del = true
	} else {
		c.Value = []byte(strings.Repeat(fmt.Sprint(rev, " "), int(rev%5)))
	}
	return &Record{Rev: rev, Time: rev * int64(time.Second), Changes: []*Change{c}}
}

// revision returns the revision of the i-th record. There are unused revisions in between, as in a
// cluster.
func revision(i int) int64 { return begin + 3*int64(i) }

// filesOf returns the files of a snapshot.
func filesOf(files ...store.File) iter.Seq2[store.File, error] {
	return func(yield func(store.File, error) bool) {
		for _, f := range files {
			if !yield(f, nil) {
				return
			}
		}
	}
}

// unsynced is a file without fsync. Tests that cut or change files do not need it.
type unsynced struct{ *os.File }

func (unsynced) Sync() error { return nil }

func create(path string) (fsenv.File, error) {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	return unsynced{f}, err
}

// hooks is the machine's file system, on which a test replaces two operations.
type hooks struct {
	fsenv.OS
	create func(path string) (fsenv.File, error) // creates a segment; nil: one without fsync
	sync   func(path string) error               // syncs a file or folder that is open for reading; nil: fsync
}

func (h hooks) OpenFile(path string, flag int, mode fs.FileMode) (fsenv.File, error) {
	switch {
	case flag&os.O_EXCL != 0 && h.create != nil:
		return h.create(path)
	case flag&os.O_EXCL != 0:
		return create(path)
	}
	f, err := h.OS.OpenFile(path, flag, mode)
	if err != nil || h.sync == nil {
		return f, err
	}
	return hookedFile{f, h.sync}, nil
}

type hookedFile struct {
	fsenv.File
	sync func(path string) error
}

func (f hookedFile) Sync() error { return f.sync(f.Name()) }

// open opens a folder's journal. The test has to close it.
func open(t *testing.T, dir string, cfg Config) *Journal {
	t.Helper()
	if cfg.Disk == (Disk{}) && !cfg.Ahead { // tests of Ahead are about the real system calls
		cfg.Disk = Disk{hooks{}}
	}
	if cfg.Log == nil {
		cfg.Log = quiet
	}
	j, err := Open(dir, cfg)
	assert.Equal(t, nil, err)
	return j
}

// based returns a journal that begins after a snapshot of one file.
func based(t *testing.T, dir string, cfg Config) *Journal {
	t.Helper()
	j := open(t, dir, cfg)
	assert.Equal(t, nil, j.Begin("local", "ID", begin))
	h := &Head{Cluster: "local", Id: "ID", Rev: begin, Time: begin * int64(time.Second)}
	assert.Equal(t, nil, SaveSnapshot(SnapshotPath(dir, begin), h,
		filesOf(store.File{Path: "/old", Value: []byte("x"), Rev: 7})))
	j.Keep()
	return j
}

// put appends and commits the records with numbers in [from, to), in batches of n.
func put(t *testing.T, j *Journal, from, to, n int) {
	t.Helper()
	for i := from; i < to; i++ {
		assert.Equal(t, nil, j.Append(record(revision(i))))
		if (i-from)%n == n-1 || i == to-1 {
			assert.Equal(t, nil, j.Commit())
		}
	}
}

// contents returns the revisions in a folder, and its problems.
func contents(t *testing.T, dir string) (revs []int64, damage []*Damage, gaps []*Gap) {
	t.Helper()
	a, err := Read(dir)
	assert.Equal(t, nil, err)
	for r, err := range a.Records(begin+1, math.MaxInt64) {
		switch e := err.(type) {
		case nil:
			revs = append(revs, r.Rev)
			assert.Equal(t, string(record(r.Rev).Changes[0].Value), string(r.Changes[0].Value))
		case *Damage:
			damage = append(damage, e)
		case *Gap:
			gaps = append(gaps, e)
		default:
			t.Fatal(err)
		}
	}
	return revs, damage, gaps
}

// revisions returns the revisions of the first n records.
func revisions(n int) (revs []int64) {
	for i := 1; i <= n; i++ {
		revs = append(revs, revision(i))
	}
	return revs
}

// segments returns the paths of a folder's segments.
func segments(t *testing.T, dir string) (paths []string) {
	t.Helper()
	segs, _, err := Disk{}.listFiles(dir)
	assert.Equal(t, nil, err)
	for _, s := range segs {
		paths = append(paths, s.Path)
	}
	return paths
}

func mustRead(t *testing.T, path string) []byte {
	t.Helper()
	b, err := os.ReadFile(path)
	assert.Equal(t, nil, err)
	return b
}

func mustWrite(t *testing.T, path string, b []byte) {
	t.Helper()
	assert.Equal(t, nil, os.WriteFile(path, b, 0o600))
}

// memoryDir is t.TempDir in memory, if the system has a place for that. It is for tests that write
// thousands of files, and need no disk because they simulate its faults.
func memoryDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("/dev/shm", "journal-test-")
	if err != nil {
		return t.TempDir()
	}
	t.Cleanup(func() { assert.Equal(t, nil, os.RemoveAll(dir)) })
	return dir
}

// copyOf copies a folder's files into a new folder. A test that makes many copies removes them
// early, since a container has little room in /dev/shm.
func copyOf(t *testing.T, dir string) string {
	t.Helper()
	to := memoryDir(t)
	paths, err := filepath.Glob(filepath.Join(dir, "*"))
	assert.Equal(t, nil, err)
	for _, path := range paths {
		mustWrite(t, filepath.Join(to, filepath.Base(path)), mustRead(t, path))
	}
	return to
}

// model returns the tree after the first n records.
func model(n int) map[string]store.File {
	files := map[string]store.File{"/old": {Path: "/old", Value: []byte("x"), Rev: 7}}
	for i := 1; i <= n; i++ {
		r := record(revision(i))
		if c := r.Changes[0]; c.Del {
			delete(files, c.Path)
		} else {
			files[c.Path] = store.File{Path: c.Path, Value: c.Value, Rev: r.Rev}
		}
	}
	return files
}

func sameTree(t *testing.T, want map[string]store.File, got *Tree) {
	t.Helper()
	assert.Equal(t, len(want), len(got.Files))
	for path, f := range want {
		g := got.Files[path]
		assert.Equal(t, f.Rev, g.Rev, path)
		assert.Equal(t, string(f.Value), string(g.Value), path)
	}
}

// saveModel saves the snapshot after the first n records.
func saveModel(t *testing.T, dir string, n int) {
	t.Helper()
	var files []store.File
	for _, f := range model(n) {
		files = append(files, f)
	}
	h := &Head{Cluster: "local", Id: "ID", Rev: revision(n), Time: revision(n) * 1e9}
	assert.Equal(t, nil, SaveSnapshot(SnapshotPath(dir, revision(n)), h, filesOf(files...)))
}

func emptyAt(t *testing.T, dir string, rev int64) {
	t.Helper()
	h := &Head{Cluster: "local", Id: "ID", Rev: rev, Time: rev * 1e9}
	if err := SaveSnapshot(SnapshotPath(dir, rev), h,
		filesOf(store.File{Path: "/fresh", Value: []byte("y"), Rev: rev})); err != nil {
		t.Fatal(err)
	}
}
