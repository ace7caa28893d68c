//go:build !race && !msan && !asan

package store

import (
	"fmt"
	"slices"
	"testing"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/alloctest"
)

const allocFiles = 1_000

// TestWriteAllocs checks the mutations that the benchmarks measure. A batch shares the allocations
// of its pages.
func TestWriteAllocs(t *testing.T) {
	s, paths, sets := filled(t, Config{}, allocFiles)
	one := applier{s: s, batch: 1}
	one.apply(formatOne())
	one.apply(set(ctl.Links + "/other")) // so that each persistent set looks for a link
	for _, tt := range []struct {
		name                 string
		batch, allocs, bytes int
		mutations            [][]byte
	}{
		{"set", 1, 4, 325, sets},
		{"set", 256, 1, 86, sets},
		{
			"persistent set",
			256,
			1,
			104,
			eachPath(paths, func(i int) ([]byte, error) { return persistentSet(paths[i]) }),
		},
		{"refused set", 1, 5, 352, eachPath(paths, func(i int) ([]byte, error) { return EncodeSet(paths[i], nil, 0) })},
		{
			"transaction of 2",
			1,
			11,
			960,
			eachPath(paths, func(i int) ([]byte, error) { return EncodeTxn(benchSteps(paths, i, 2)) }),
		},
		{
			"transaction of 16",
			256,
			39,
			4762,
			eachPath(paths, func(i int) ([]byte, error) { return EncodeTxn(benchSteps(paths, i, 16)) }),
		},
	} {
		w := &applier{s: s, batch: tt.batch}
		alloctest.Check(t, fmt.Sprintf("%s, in batches of %d", tt.name, tt.batch), tt.allocs, tt.bytes,
			eachInTurn(tt.mutations, w.apply))
		w.flush()
	}

	short, _, sets := filled(t, Config{History: 1_000}, allocFiles)
	w := &applier{s: short, batch: 16}
	alloctest.Check(t, "set with a full history", 1, 112, eachInTurn(sets, w.apply))
	w.flush()
	alloctest.Check(t, "create and delete", 7, 432, func() {
		w.apply(set("/bench/new"))
		w.apply(del("/bench/new"))
	})
}

// eachInTurn returns a function that calls op with the next item each time.
func eachInTurn[T any](items []T, op func(T)) func() {
	i := -1
	return func() {
		i = (i + 1) % len(items)
		op(items[i])
	}
}

func TestReadAllocs(t *testing.T) {
	s, paths, sets := filled(t, Config{}, allocFiles)
	then := s.View().Applied()
	w := &applier{s: s, batch: 1}
	for _, m := range sets {
		w.apply(m)
	}

	past := func() View {
		v, err := s.At(then)
		if err != nil {
			t.Fatal(err)
		}
		return v
	}

	usual := map[string][4]int{ // allocations and bytes, of the newest tree and of an old one
		"get": {}, "missing": {}, "stat": {2, 16, 2, 56}, "entry": {2, 16, 7, 192}, "entries100": {6, 128, 11, 304},
	}
	for _, r := range reads {
		n := usual[r.of]
		alloctest.Check(t, r.of, n[0], n[1], func() { r.read(t, s.View(), paths[17], 17) })
		alloctest.Check(t, r.of+" of an old tree", n[2], n[3], func() { r.read(t, past(), paths[17], 17) })
	}

	all, tenth := compileGlob("/**"), compileGlob("/bench/*7")
	visit := func(string, []byte, int64) bool { return true }
	alloctest.Check(t, "walk", 5, 80, func() { s.View().Walk(all, visit) })
	alloctest.Check(t, "walk with a glob", 3, 40, func() { s.View().Walk(tenth, visit) })
	alloctest.Check(t, "match a glob", 0, 0, func() { tenth.Match(paths[7]) })
	alloctest.Check(t, "log", 1, 64, func() { s.View().Log(all, Glob{}, s.View().Applied()+1, 1, 100) })
	alloctest.Check(t, "claims", 0, 0, func() { s.Claims(sets[0]) })
}

// TestWatchAllocs: a set costs no more for a thousand watches, whether they follow its file or
// others.
func TestWatchAllocs(t *testing.T) {
	for _, form := range append(otherGlobs, struct{ form, glob string }{"of the file", "/bench/*"}) {
		s, _, sets := filled(t, Config{}, 1)
		watches, w, i := watchAll(t, s, form.glob, 1_000), &applier{s: s, batch: 1}, 0
		var events []Event
		alloctest.Check(t, "set with watches: "+form.form, 4, 324, func() {
			w.apply(sets[0])
			for _, watch := range watches {
				events, _ = watch.Next(events[:0], 256)
			}
		})
		alloctest.Check(t, "open a watch: "+form.form, 7, 504, func() {
			g := watches[i].glob
			watches[i].Close()
			watches[i], _ = s.Watch(g, 0)
			i = (i + 1) % len(watches)
		})
	}
}

func TestRestoreAllocs(t *testing.T) {
	var files []File
	for i := range allocFiles {
		files = append(files, File{Path: fmt.Sprintf("/bench/%07d", i), Value: make([]byte, 64), Rev: int64(i + 1)})
	}
	alloctest.Check(t, "restore 1,000 files", 2326, 242_876, func() {
		if _, err := Restore(Config{}, allocFiles, allocFiles, slices.Values(files)); err != nil {
			t.Fatal(err)
		}
	})
}
