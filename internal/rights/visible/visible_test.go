package visible

import (
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/rightstest"
	"github.com/ha/doozer/internal/test/kit/modeltest"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/store"
)

// TestUserSeesTheTreeWithoutHiddenFiles compares all methods of View and Events for random trees
// and rules.
func TestUserSeesTheTreeWithoutHiddenFiles(t *testing.T) {
	testenv.SkipIfRace(t)
	modeltest.Run(t, 150, func(t *testing.T, seed uint64) {
		r := rand.New(rand.NewPCG(seed, 1))
		who := randomUser(t, r)
		p := rightstest.NewPair(t, who)
		for range 40 {
			p.Commit(rightstest.RandomSteps(r)...)
		}

		compareHistory(t, New(t.Context(), p.All.View(), who), p.Own.View(), fmt.Sprintf("seed %d\n%s", seed, who.Text()))
		for _, rev := range []int64{p.All.View().Applied(), 1 + r.Int64N(40)} {
			all, err := p.All.At(rev)
			assert.Equal(t, nil, err)
			own, err := p.Own.At(rev)
			assert.Equal(t, nil, err)
			compareReads(t, New(t.Context(), all, who), own,
				fmt.Sprintf("seed %d, revision %d\n%s", seed, rev, who.Text()))
		}
		for _, glob := range rightstest.Globs() {
			compareWatches(t, p, who, glob, fmt.Sprintf("seed %d, glob %s\n%s", seed, glob, who.Text()))
		}
	})
}

// compareReads compares the view of a user with the store that has only the visible files.
func compareReads(t *testing.T, v View, own store.View, about string) {
	for _, path := range rightstest.Paths() {
		value, rev := v.Get(path)
		wantValue, wantRev := own.Get(path)
		assert.Equal(t, string(wantValue), string(value), path, about)
		assert.Equal(t, wantRev, rev, path, about)
		size, _ := v.Stat(path)
		wantSize, _ := own.Stat(path)
		assert.Equal(t, wantSize, size, path, about)
		f, ok := v.File(path)
		wantFile, wantOK := own.File(path)
		assert.Equal(t, wantOK, ok, path, about)
		assert.Equal(t, wantFile.Rev, f.Rev, path, about)

		for i := -1; i < 4; i++ {
			name, err := v.Entry(path, i)
			wantName, wantErr := own.Entry(path, i)
			assert.Equal(t, [2]any{wantName, wantErr}, [2]any{name, err}, path, i, about)
			assert.Equal(t, listOf(own.Entries(path, i)), listOf(v.Entries(path, i)), path, i, about)
		}

		assert.Equal(t, listOf(own.EntriesAfter(path, "d1")), listOf(v.EntriesAfter(path, "d1")), path, about)
		if rev != store.Missing {
			assert.Equal(t, nil, v.CheckPath(path), path, about)
		}
	}
	for _, glob := range rightstest.Globs() {
		g := compile(t, glob)
		want := walk(own.Search, g, "")
		assert.Equal(t, want, walk(v.Search, g, ""), glob, about)
		assert.Equal(t, walk(own.Search, g, "/d1/f1"), walk(v.Search, g, "/d1/f1"), glob, about)
		part := store.Search{Glob: g, From: "d1", To: "f"}
		assert.Equal(t, own.Count(part), v.Count(part), glob, about)
		for i := -1; i <= len(want); i++ {
			f, ok := v.WalkFileAt(g, i)
			wantPath, _, wantRev, wantOK := own.WalkAt(g, i)
			assert.Equal(t, []any{wantPath, wantRev, wantOK}, []any{f.Path, f.Rev, ok}, glob, i, about)
		}

		for _, limit := range []int{1, 3, 1000} {
			wantLog, log := own.Log(g, compile(t, "/d2/**"), v.Applied()+1, limit,
				1000), v.Log(g, compile(t, "/d2/**"), v.Applied()+1, limit, 1000)
			assert.Equal(t, describeOld(wantLog.Events), describeOld(log.Events), glob, limit, about)
		}
		if len(want) > 0 {
			assert.Equal(t, nil, v.CheckGlob(g), glob, about)
		}
	}
}

// compareHistory compares the deletions that a user sees, and the state before each of them.
func compareHistory(t *testing.T, v View, own store.View, about string) {
	deletions := slices.Collect(v.Deletions(func(string) bool { return true }))
	assert.Equal(t, describeOld(slices.Collect(own.Deletions())), describeOld(deletions), about)

	all := compile(t, "/**")
	for _, ev := range deletions {
		before, ok := v.Before(ev.Seqn)
		ownBefore, wantOK := own.Before(ev.Seqn)
		assert.T(t, ok && wantOK, ev.Seqn, about)
		assert.Equal(t, walk(ownBefore.Search, all, ""), walk(before.Search, all, ""), ev.Seqn, about)
	}
}

func compareWatches(t *testing.T, p *rightstest.Pair, who *rights.User, glob, about string) {
	read := func(st *store.Store) []store.Event {
		w, err := st.Watch(compile(t, glob), 1)
		assert.Equal(t, nil, err)
		defer w.Close()
		events, err := w.Next(nil, 1000)
		assert.Equal(t, nil, err)
		return events
	}
	assert.Equal(t, describe(read(p.Own)), describe(Events(who, compile(t, glob), read(p.All))), about)
}

func compile(t *testing.T, glob string) store.Glob {
	g, err := store.CompileGlob(glob)
	assert.Equal(t, nil, err)
	return g
}

func listOf(names iter.Seq[string], err error) string {
	if err != nil {
		return err.Error()
	}
	return strings.Join(slices.Collect(names), " ")
}

func walk(search func(store.Search, func(*store.File) bool), g store.Glob, after string) (found []string) {
	search(store.Search{Glob: g, After: after}, func(f *store.File) bool {
		found = append(found, fmt.Sprint(f.Path, f.Rev, string(f.Value)))
		return true
	})
	return found
}

func describe(events []store.Event) (lines []string) {
	for _, ev := range events {
		lines = append(lines, fmt.Sprintf("%s %d del=%t more=%t", ev.Path, ev.Seqn, ev.Del, ev.More))
	}
	return lines
}

// describeOld is describe for a store.Log, whose More also counts changes that the glob does not
// match.
func describeOld(events []store.Event) (lines []string) {
	for i := range events {
		events[i].More = false
	}
	return describe(events)
}

func randomUser(t *testing.T, r *rand.Rand) *rights.User {
	if r.IntN(20) == 0 {
		return rights.Reader()
	}
	u, err := rights.Parse("deploy", []byte(rightstest.RandomRules(r)))
	assert.Equal(t, nil, err)
	return u
}

// TestHiddenEntriesAreSearchedOnce reads a directory with many hidden entries after changes
// elsewhere, and counts the entries that the filter is asked for again.
func TestHiddenEntriesAreSearchedOnce(t *testing.T) {
	st, err := store.New(store.Config{})
	assert.Equal(t, nil, err)
	rev := int64(0)
	write := func(path string) {
		m, err := store.EncodeSet(path, nil, store.Clobber)
		assert.Equal(t, nil, err)
		rev++
		st.Apply([]store.Entry{{Seqn: rev, Mutation: m}}, rev, nil)
	}

	for i := range 10_000 {
		write(fmt.Sprintf("/all/%05d", i))
	}
	write("/all/seen")
	who, err := rights.Parse("u", []byte("read /all/se*"))
	assert.Equal(t, nil, err)
	for i := range 5 {
		write("/other")
		looked := 0
		shows := func(all store.View, path string) bool { looked++; return View{all, who, nil}.lists(path) }
		v := New(t.Context(), st.View(), who)
		size, seen := v.Stat("/all")
		assert.Equal(t, [2]int64{1, store.Dir}, [2]int64{int64(size), seen})
		assert.Equal(t, 1, st.View().CountFiltered("/all", &store.Filter{Key: who, ShowsIn: shows}))
		assert.Equal(t, 0, looked, i)
	}
}

// A search between bounds within which the user may read everything needs no filter, and so its count does
// not examine the files.
func TestReadableRangeIsNotFiltered(t *testing.T) {
	who, err := rights.Parse("u", []byte("read /all/a**\nread /all/b*\nnone /all/bx*"))
	assert.Equal(t, nil, err)
	for _, tc := range []struct {
		glob, from, to string
		isFiltered     bool
	}{
		{"/all/*", "a", "b", false},
		{"/all/**", "a1", "a2", false},
		{"/all/*", "b1", "b2", false},
		{"/all/**", "b1", "b2", true},
		{"/all/*", "b", "c", true},
		{"/all/*", "a", "", true},
		{"/all/*", "", "b", true},
	} {
		s := View{who: who}.visible(store.Search{Glob: compile(t, tc.glob), From: tc.from, To: tc.to})
		assert.Equal(t, tc.isFiltered, s.Filter != nil, tc)
	}
}
