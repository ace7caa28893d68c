package journal

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/store"
)

// saveInOrder saves files as the snapshot of a revision, in the order of a walk.
func saveInOrder(t *testing.T, dir string, rev int64, files map[string]store.File) string {
	t.Helper()
	path, tree := SnapshotPath(dir, rev), &Tree{Head: &Head{Cluster: "local", Rev: rev}, Files: files}
	var b strings.Builder
	assert.Equal(t, nil, WriteSnapshot(&b, tree.Head, tree.Match(store.MustCompileGlob("/**"))))
	mustWrite(t, path, []byte(b.String()))
	return path
}

// filesAt returns files of a revision, each given as path or path=value.
func filesAt(rev int64, texts ...string) map[string]store.File {
	files := make(map[string]store.File)
	for _, text := range texts {
		path, value, _ := strings.Cut(text, "=")
		files[path] = store.File{Path: path, Value: []byte(value), Rev: rev}
	}
	return files
}

// flipAt damages the frame with a text.
func flipAt(t *testing.T, path, text string) {
	t.Helper()
	flip(t, path, strings.Index(string(mustRead(t, path)), text))
}

func salvageAt(t *testing.T, dir string, rev int64) *Salvaged {
	t.Helper()
	a, err := Read(dir)
	assert.Equal(t, nil, err)
	s, err := a.Salvage(rev, nil)
	assert.Equal(t, nil, err)
	return s
}

// A damaged byte costs one file at most, and a hole names its place.
func TestSalvageSnapshotWithEachByteDamaged(t *testing.T) {
	want, dir := filesAt(7, "/a/x=1", "/a-b=2", "/ctl/name=local", "/z=3"), memoryDir(t)
	for at := range mustRead(t, saveInOrder(t, dir, 7, want)) {
		path := saveInOrder(t, dir, 7, want)
		flip(t, path, at)
		s, err := SalvageSnapshot(path)
		assert.Equal(t, nil, err, at)
		assert.T(t, len(s.Files) >= len(want)-1 && s.Head.Rev == 7 && s.Head.Cluster == "local", at, s.Tree)
		for name, f := range want {
			hole, found := errors.AsType[*Hole](errors.Join(s.Losses...))
			assert.Equal(t, found && hole.contains(name), string(s.Files[name].Value) != string(f.Value), at, name)
		}
	}
}

// With random damage in all files of a folder, the losses explain each difference from the real
// tree. Without losses there is none.
func TestSalvageExplainsEachDifference(t *testing.T) {
	testenv.SkipIfRace(t)
	const n = 30
	good := memoryDir(t)
	put(t, based(t, good, Config{}), 1, n+1, 1)
	assert.Equal(t, nil, os.Remove(SnapshotPath(good, begin)))
	want := filesAt(1, "/never/a", "/never/b", "/never/c", "/never/d")
	for _, i := range []int{10, 20} {
		files := model(i)
		maps.Copy(files, want)
		saveInOrder(t, good, revision(i), files)
	}
	maps.Copy(want, model(n))

	whole := 0
	for seed := range uint64(200) {
		r, dir := rand.New(rand.NewPCG(seed, 0)), copyOf(t, good)
		paths, err := filepath.Glob(dir + "/*.snap")
		assert.Equal(t, nil, err)
		for _, path := range append(paths, segments(t, dir)[:seed%2]...) {
			flip(t, path, r.IntN(strings.LastIndex(string(mustRead(t, path)), frameMark)))
		}
		s := salvageAt(t, dir, revision(n))
		losses := errors.Join(s.Losses...)
		if losses == nil {
			whole++
		}
		for d := range Differences(&Tree{Files: want}, s.Tree) {
			hole, isHole := errors.AsType[*Hole](losses)
			gap, isGap := errors.AsType[*Gap](losses)
			assert.T(t, isHole && hole.contains(d.Path) || isGap && d.After.Rev <= gap.After, seed, d, losses)
		}
	}
	assert.T(t, whole > 50 && whole < 200, "damaged snapshots complete each other", whole)
}

// An older snapshot fills a hole. Files that the newer one proves to be deleted do not come back.
func TestSalvageAcrossGap(t *testing.T) {
	dir := memoryDir(t)
	saveInOrder(t, dir, 10, filesAt(10, "/a", "/b/below", "/c=old", "/d"))
	flipAt(t, saveInOrder(t, dir, 20, filesAt(20, "/b", "/c=new", "/d/below")), "new")
	s := salvageAt(t, dir, 20)
	assert.Equal(t, []string{"/b", "/c", "/d/below"}, slices.Sorted(maps.Keys(s.Files)))
	assert.Equal(t, "old", string(s.Files["/c"].Value))
	for _, want := range []string{"between /b and /d/below", "after revision 10, up to 20", "/d is left out"} {
		assert.T(t, strings.Contains(fmt.Sprint(s.Losses), want), want, s.Losses)
	}
}

func TestSalvageReplacesFormatAndSessions(t *testing.T) {
	path := saveInOrder(t, memoryDir(t), 7, filesAt(7, "/a:b", ctl.Format+"=3", ctl.Links+"/held=s",
		ctl.Links+"/a:b=for 1h", ctl.Sessions+"/s", "/held"))
	flipAt(t, path, ctl.Format)
	flipAt(t, path, ctl.Sessions)
	s, err := SalvageSnapshot(path)
	assert.Equal(t, nil, err)
	assert.Equal(t, 6, len(s.Files))
	assert.Equal(t, fmt.Sprint(store.Format), string(s.Files[ctl.Format].Value))
	assert.Equal(t, int64(7), s.Files[ctl.Sessions+"/s"].Rev)
}
