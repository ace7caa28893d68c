package store

import (
	"fmt"
	"slices"
	"testing"

	"github.com/bmizerany/assert"
)

// Each read that passes a whole directory stops within a few steps once its caller has given up, at
// whichever step that is. A later reader gets the right result, so no cache keeps a partial one.
func TestReadsEndWithTheirReaders(t *testing.T) {
	const files = 2000
	all, visible := mustGlob(t, "/d/*"), &Filter{Key: 1, Shows: func(string) bool { return true }}
	// This filter reads the view, so it answers wrongly once the caller has given up.
	reading := &Filter{Key: 2, ShowsIn: func(v View, _ string) bool { _, ok := v.WalkFileAt(all, 0); return !ok }}
	for name, c := range map[string]struct {
		read func(v View) any
		want any
	}{
		"Stat":  {func(v View) any { n, _ := v.Stat("/d"); return n }, files},
		"Entry": {func(v View) any { name, _ := v.Entry("/d", files-1); return name }, "1999"},
		"Entries": {func(v View) any {
			names, _ := v.Entries("/d", 0)
			return len(slices.Collect(names))
		}, files},
		"CountFiltered": {func(v View) any { return v.CountFiltered("/d", visible) }, files},
		"ShowsIn": {func(v View) any {
			names, _ := v.FilteredEntries("/d", reading, 0)
			return len(slices.Collect(names))
		}, 0},
		"Count":           {func(v View) any { return v.Count(Search{Glob: all}) }, files},
		"Count of a glob": {func(v View) any { return v.Count(Search{Glob: mustGlob(t, "/d/*7")}) }, files / 10},
		"WalkFileAt":      {func(v View) any { f, _ := v.WalkFileAt(all, files-1); return f.Path }, "/d/1999"},
		"Oldest": {func(v View) any {
			n := 0
			v.Oldest("/d", func(string, int64) bool { n++; return true })
			return n
		}, files},
	} {
		for _, patience := range []int{0, 100, files - 100} {
			s := storeOfFormat(t, Config{}, 1)
			setAll(t, s, "/d/%04d", files)
			v, err := s.At(deleteDir(t, s, "/d") - 1)
			assert.Equal(t, nil, err)

			steps, about := 0, fmt.Sprint(name, " after ", patience)
			c.read(v.EndingIf(func() bool { steps++; return steps > patience }))
			assert.T(t, patience < steps && steps <= patience+10, about, steps)
			assert.Equal(t, c.want, c.read(v), about)
		}
	}
}

// A read that ends while it brings a cache up to date leaves that cache right.
func TestEndedReadsKeepCaches(t *testing.T) {
	const files = 4 * fewChanges
	sevens := Search{Glob: mustGlob(t, "/d/*7")}
	for _, patience := range []int{0, 50, 150, fewChanges + 100, files - 100} {
		s := storeOfFormat(t, Config{}, 1)
		setAll(t, s, "/d/%04d", files)
		before := s.View().Count(sevens)
		s.View().LastChange("/d")
		setAll(t, s, "/d/new-%03d", 100)
		changed := s.View().Applied()
		setAll(t, s, "/other/%04d", files)

		for _, read := range []func(View){func(v View) { v.Count(sevens) }, func(v View) { v.LastChange("/d") }} {
			steps := 0
			read(s.View().EndingIf(func() bool { steps++; return steps > patience }))
			assert.T(t, patience < steps && steps <= patience+10, patience, steps)
		}
		assert.Equal(t, before+10, s.View().Count(sevens), patience)
		assert.Equal(t, changed, s.View().LastChange("/d"), patience)
	}
}
