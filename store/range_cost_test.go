package store

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/sys/work"
	"github.com/ha/doozer/internal/test/kit/worktest"
)

// A bound with many separators costs only as much as the directories that it begins with.
func TestLongBoundsTakeFewSteps(t *testing.T) {
	s, apply := rangeTest(t, "/d/a/x", "/d/a.a/x", "/d/b/x", "/d/b.b/x", "/deep"+strings.Repeat("/x", MaxNames-1))
	search := Search{Glob: mustGlob(t, "/d/**"), From: strings.Repeat("a.", 2000), To: strings.Repeat("b.", 2000)}
	steps := worktest.Measure(func() {
		assert.Equal(t, 2, s.View().Count(search))
		assert.Equal(t, nil, apply(Step{Kind: DelRange, Path: "/d", From: search.From, To: search.To, Rev: MaxRev}))
	})
	assert.T(t, steps.All < len(search.From)+len(search.To), steps)
	assert.Equal(t, []string{"/d/a/x", "/d/a.a/x"}, walkAll(s)[1:3])
	assert.T(t, !s.View().CountsQuickly(search))

	search.Glob = mustGlob(t, "/d/*")
	assert.T(t, s.View().CountsQuickly(search))
}

func rangeCostOf(t *testing.T, s *Store, n int, step Step) (int, error) {
	m, err := EncodeTxn(slices.Repeat([]Step{step}, n))
	assert.Equal(t, nil, err)
	return s.RangeCost(m)
}

func TestRangeCostLimitsTransactions(t *testing.T) {
	const files = 5000
	s := storeOfFormat(t, Config{}, 1)
	setAll(t, s, "/d/%04d", files)
	setAll(t, s, "/ctl/link/gone/%04d", files)
	commit(t, s, overwrite("/deep"+strings.Repeat("/x", MaxNames-1)))
	commit(t, s, Step{Kind: Set, Path: "/large", Value: make([]byte, MaxValue), Rev: Clobber})
	compare := Step{Kind: CompareRange, Path: "/d", Of: Created, Is: Greater}
	count := Step{Kind: CompareRange, Path: "/d", Of: Files, Is: Greater}
	dots := Step{Kind: DelRange, Path: "/none", From: strings.Repeat("a.", 2000), To: "b"}

	for name, c := range map[string]struct {
		step Step
		most int
	}{
		"comparisons":    {compare, MaxRangeFiles/files + rangePasses},
		"counts":         {count, MaxSteps},
		"deletions":      {Step{Kind: DelRange, Path: "/d"}, MaxRangeFiles/files + rangePasses},
		"leftover links": {Step{Kind: DelRange, Path: "/gone"}, MaxRangeFiles/files + rangePasses + usualScans},
		"deep ranges":    {Step{Kind: CompareRange, Path: "/deep", Of: Files, Is: Greater}, MaxRangeSearches / (MaxNames - 1)},
		"separators":     {dots, 4},
		"long values": {
			Step{Kind: CompareRange, Path: "/d", Of: Value, Is: Less, Value: make([]byte, 2*comparedPerFile)},
			MaxRangeFiles/(3*files) + rangePasses,
		},
	} {
		_, err := rangeCostOf(t, s, c.most, c.step)
		assert.Equal(t, nil, err, name)
		if c.most < MaxSteps {
			_, err = rangeCostOf(t, s, c.most+1, c.step)
			assert.T(t, errors.Is(err, ErrRanges), name, err)
		}
	}

	cost, _ := rangeCostOf(t, s, 1, compare)
	assert.Equal(t, (files+1)*EntryWeight, cost)
	compare.Path = "/none" // open writes may fill it
	cost, _ = rangeCostOf(t, s, MaxSteps, compare)
	assert.T(t, cost > 30<<20, cost)
}

// checkRange compares what a tree with the given names finds for a range with Range.Contains, now and in an
// older view. It also bounds the steps.
func checkRange(t *testing.T, names []string, r Range) {
	s := storeOfFormat(t, Config{}, 1)
	for i, name := range names {
		path := dirPrefix(r.Dir) + name + strings.Repeat("/x", i%3)
		if m, err := EncodeSet(path, nil, Clobber); err == nil && !strings.Contains(name, "/") {
			rev := s.View().Applied() + 1
			s.Apply([]Entry{{rev, m}}, rev, nil)
		}
	}
	rev := s.View().Applied()
	want := slices.DeleteFunc(walkAll(s), func(path string) bool { return !r.Contains(path) })

	var got []string
	var count int
	steps := worktest.Measure(func() {
		count = s.View().countFiles(r)
		s.View().holdsForAll(r, func(f *version) bool { got = append(got, f.record().path()); return true })
	})
	slices.SortFunc(got, compareNames)
	assert.T(t, count == len(want) && slices.Equal(want, got), r, want, got, count)
	search := work.Search + work.Bytes(len(r.Dir)+len(r.From)+len(r.To)+2)
	assert.T(t, steps.All <= 64*search*(4+len(names)), r, steps)

	if r.Dir != "/" {
		deleteDir(t, s, r.Dir)
		then, err := s.At(rev)
		assert.Equal(t, nil, err)
		assert.Equal(t, len(want), then.Count(Search{Glob: mustGlob(t, r.Dir+"/**"), From: r.From, To: r.To}), r)
	}
	assert.Equal(t, plainCommonStart(r), r.commonStart(), r)
}

// plainCommonStart is the reference for Range.commonStart.
func plainCommonStart(r Range) string {
	for n := len(r.From); n > 0 && r.To != ""; n-- {
		next := r.From[n-1] + 1
		if next == '/' {
			next++
		}
		if next > 0 && r.To <= r.From[:n-1]+string([]byte{next}) {
			return r.From[:n]
		}
	}
	return ""
}

func TestRangesOfRandomNames(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	name := func() (s string) {
		for range rng.IntN(6) {
			s += string("aa.-0"[rng.IntN(5)])
		}
		return s
	}
	for i := range 400 {
		r := Range{[]string{"/", "/d"}[i%2], name(), name()}
		var names []string
		for range 12 {
			names = append(names, name(), r.From[:rng.IntN(len(r.From)+1)], r.To[:rng.IntN(len(r.To)+1)], name())
		}
		checkRange(t, names, r)
	}
}

// FuzzRange takes any bounds, and a list of names with spaces between them.
func FuzzRange(f *testing.F) {
	f.Add("b a a-b a-b-c a. ctl- a0", "a-b-c", "b", true)
	f.Add("a a a.a b b.b", strings.Repeat("a.", 500), strings.Repeat("b.", 500), false)
	f.Add("x ä ä-", "ä\x00", "\xff", false)
	f.Fuzz(func(t *testing.T, names, from, to string, isRoot bool) {
		if max(len(names), len(from), len(to)) > MaxPath || strings.Contains(from+to, "/") {
			return
		}
		r := Range{"/d", from, to}
		if isRoot {
			r.Dir = "/"
		}
		checkRange(t, strings.Fields(names), r)
	})
}
