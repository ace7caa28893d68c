package store

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

// filesIn returns the files in the range of a step, in the order of a walk.
func (s *refStore) filesIn(st Step, at int64) (paths []string) {
	for _, path := range s.walk("/", toRegexp("/**"), at) {
		rest, ok := strings.CutPrefix(path, dirPrefix(st.Path))
		name, _, _ := strings.Cut(rest, "/")
		top, _, _ := strings.Cut(path[1:], "/")
		if ok && top != "ctl" && name >= st.From && (st.To == "" || name < st.To) {
			paths = append(paths, path)
		}
	}
	return paths
}

func (s *refStore) checkComparison(seqn int64, st Step) error {
	if st.Is&Not == 0 {
		return s.compareFiles(seqn, st)
	}
	st.Is &^= Not
	switch err := s.compareFiles(seqn, st); err {
	case nil:
		return ErrRevMismatch
	case ErrRevMismatch:
		return nil
	default:
		return err
	}
}

func (s *refStore) compareFiles(seqn int64, st Step) error {
	files := []string{st.Path}
	if st.Kind != Compare {
		files = s.filesIn(st, seqn)
	} else if _, rev := s.get(st.Path, seqn); rev == Dir {
		return ErrIsDir
	}
	if st.Of == Files {
		return refCompare(st, int64(len(files)))
	}
	if len(files) == 0 {
		files = []string{"/none"}
	}

	for _, path := range files {
		if err := s.compareFile(seqn, st, path); err != nil {
			return err
		}
	}
	return nil
}

func (s *refStore) compareFile(seqn int64, st Step, path string) error {
	value, rev := s.get(path, seqn)
	created, writes := s.originOf(path, seqn)
	switch {
	case st.Kind == DelRange:
		if st.Rev != Clobber && rev > st.Rev {
			return ErrRevMismatch
		}
		return nil
	case st.Of == Value && rev == Missing, (st.Of == Created || st.Of == Writes) && rev != Missing && created == 0:
		return ErrRevMismatch
	case st.Of == Value:
		st.Rev = 0
		return refCompare(st, int64(cmp.Compare(string(value), string(st.Value))))
	}
	return refCompare(st, map[Property]int64{Rev: rev, Created: created, Writes: writes}[st.Of])
}

func refCompare(st Step, n int64) error {
	if n < st.Rev && st.Is&Less != 0 || n == st.Rev && st.Is&Equal != 0 || n > st.Rev && st.Is&Greater != 0 {
		return nil
	}
	return ErrRevMismatch
}

// comparison returns a random step of a kind that format 1 has added. Most succeed.
func (p *modelTest) comparison(at int64) Step {
	st := Step{
		Kind: Compare + StepKind(p.r.IntN(3)),
		Path: p.path(),
		Of:   Rev + Property(p.r.IntN(5)),
		Is:   Order(1+p.r.IntN(6)) | Not*Order(p.r.IntN(2)),
	}
	if st.Kind != Compare {
		st.Path = parentDir(st.Path + "/x"[:2*p.r.IntN(2)])
		st.From, st.To = p.bound(), p.bound()
	}

	switch {
	case st.Kind == DelRange:
		st.Of, st.Is, st.Rev, st.Fields = 0, 0, Clobber, p.fields()
		if p.r.IntN(2) == 0 {
			st.Rev = p.r.Int64N(at)
		}
		return st
	case st.Of == Value:
		st.Value = []byte(fmt.Sprint("v", at))[:p.r.IntN(3)]
	case st.Of == Rev || st.Of == Created:
		st.Rev = p.r.Int64N(at)
		if files := p.ref.filesIn(st, at); len(files) > 0 {
			_, st.Rev = p.ref.get(files[p.r.IntN(len(files))], at)
		}
	default:
		st.Rev = p.r.Int64N(4)
	}

	if p.ref.checkStep(at, st) != nil && p.r.IntN(8) > 0 {
		st.Is ^= Not
	}
	return st
}

// bound returns a limit for the names of a range, in most cases none.
func (p *modelTest) bound() string {
	if p.r.IntN(3) > 0 {
		return ""
	}
	return p.names[p.r.IntN(len(p.names))]
}

// raiseFormat gives both trees format 1, which they keep.
func (p *modelTest) raiseFormat() {
	m, _ := EncodeSet("/ctl/format", []byte("1"), Clobber)
	p.log = append(p.log, Entry{1, m})
	p.s.Apply(p.log, 1, nil)
	p.ref.apply(1, Step{Kind: Set, Path: "/ctl/format", Value: []byte("1"), Rev: Clobber})
	p.raised = true
}

// TestModelRanges is TestModel for a tree of format 1, whose transactions often compare and delete
// ranges.
func TestModelRanges(t *testing.T) {
	testenv.SkipIfRace(t)
	var compared [3]int
	for seed := range uint64(12) {
		p := newPair(t, 900+seed, Config{History: 5 + int(seed)*20, HistoryBytes: 1 << 20})
		p.names = p.names[:3+p.r.IntN(5)]
		p.raiseFormat()
		for range 60 {
			p.batch()
			p.compareEvents()
			checkTree(t, p.s)
			p.compare(p.s.View())
		}
		for i, n := range p.compared {
			compared[i] += n
		}
	}
	assert.T(t, slices.Min(compared[:]) > 20, compared)
}

// rangeTest is a store whose tree has format 1, with some files.
func rangeTest(t *testing.T, paths ...string) (s *Store, apply func(steps ...Step) error) {
	s, err := New(Config{})
	assert.Equal(t, nil, err)
	apply = func(steps ...Step) error {
		m, err := EncodeTxn(steps)
		assert.Equal(t, nil, err)
		at := s.View().Applied() + 1
		return s.Apply([]Entry{{at, m}}, at, nil)[0]
	}
	assert.Equal(t, nil, apply(Step{Kind: Set, Path: "/ctl/format", Value: []byte("1")}))
	for _, path := range paths {
		assert.Equal(t, nil, apply(Step{Kind: Set, Path: path, Rev: Clobber}))
	}
	return s, apply
}

func walkAll(s *Store) (paths []string) {
	s.View().Walk(compileGlob("/**"), func(path string, _ []byte, _ int64) bool {
		paths = append(paths, path)
		return true
	})
	return paths
}

func TestDelRange(t *testing.T) {
	s, apply := rangeTest(t, "/ctl/link/k/b/x", "/ctl/link/k/c", "/ctl/sess/s", "/k/a", "/k/b", "/k/b-1", "/k/c",
		"/l/b")
	assert.T(t, errors.Is(apply(Step{Kind: DelRange, Path: "/k", From: "b", To: "d", Rev: 7}), ErrRevMismatch))
	assert.Equal(t, nil, apply(Step{Kind: DelRange, Path: "/k", From: "b", To: "d", Rev: s.View().Applied()}))
	assert.Equal(t, []string{"/ctl/err", "/ctl/format", "/ctl/link/k/b/x", "/ctl/sess/s", "/k/a", "/l/b"}, walkAll(s))
	at := s.View().Applied()
	var deleted []string

	for _, ev := range s.Events(at, at, nil) {
		assert.T(t, ev.Del, ev)
		deleted = append(deleted, ev.Path)
	}

	assert.Equal(t, []string{"/k/b", "/k/b-1", "/k/c", "/ctl/link/k/c"}, deleted)
	assert.Equal(t, nil, apply(Step{Kind: DelRange, Path: "/", Rev: Clobber}))
	assert.Equal(t, []string{"/ctl/err", "/ctl/format", "/ctl/link/k/b/x", "/ctl/sess/s"}, walkAll(s))
	assert.Equal(t, nil, apply(Step{Kind: DelRange, Path: "/none", Rev: 0}))
}

// A transaction that lists a range can check that nothing in it has changed since, not even by a
// deletion.
func TestRangeIsUnchanged(t *testing.T) {
	s, apply := rangeTest(t, "/k/a", "/k/b", "/k/sub/c")
	at := s.View().Applied()
	unchanged := func(r Range, files int64) bool {
		err := apply(Step{Kind: CompareRange, Path: r.Dir, From: r.From, To: r.To, Of: Rev, Is: Less | Equal, Rev: at},
			Step{Kind: CompareRange, Path: r.Dir, From: r.From, To: r.To, Of: Files, Is: Equal, Rev: files})
		assert.T(t, err == nil || errors.Is(err, ErrRevMismatch), err)
		return err == nil
	}

	all := Range{Dir: "/k"}
	assert.T(t, unchanged(all, 3))
	assert.Equal(t, nil, apply(Step{Kind: Set, Path: "/k/z"}))
	assert.T(t, !unchanged(all, 3) && !unchanged(all, 4))
	assert.T(t, unchanged(Range{"/k", "", "z"}, 3))
	assert.Equal(t, nil, apply(Step{Kind: Del, Path: "/k/z", Rev: Clobber}))
	assert.T(t, unchanged(all, 3), "the file came and went")
	assert.Equal(t, nil, apply(Step{Kind: Del, Path: "/k/sub/c", Rev: Clobber}))
	assert.T(t, !unchanged(all, 3))
}

// A tree of format 0 is the same on nodes that do not know these steps.
func TestRangeStepsNeedTheFormat(t *testing.T) {
	s, _ := New(Config{})
	m, err := EncodeTxn([]Step{{Kind: DelRange, Path: "/a", Rev: Clobber}})
	assert.Equal(t, nil, err)
	assert.Equal(t, []error{ErrBadMutation}, s.Apply([]Entry{{1, m}}, 1, nil))
	_, plain, _ := cutFormat(m)
	assert.Equal(t, ErrBadMutation.Error(), errors.Unwrap(s.Apply([]Entry{{2, plain}}, 2, nil)[0]).Error())
}

// A watch gets the events of a large range in parts.
func TestWatchLargeRange(t *testing.T) {
	const files = 3*maxWhole + 5
	s, apply := rangeTest(t)
	var entries []Entry
	for i := range int64(files) {
		entries = append(entries, Entry{2 + i, set(fmt.Sprintf("/k/%05d", i))})
	}

	s.Apply(entries, files+1, nil)
	before, err := s.Watch(compileGlob("/k/*"), 0)
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, apply(Step{Kind: DelRange, Path: "/k", Rev: Clobber}))
	assert.Equal(t, nil, apply(Step{Kind: Set, Path: "/k/last"}))
	after, err := s.Watch(compileGlob("/k/*"), files+2)
	assert.Equal(t, nil, err)

	for _, w := range []*Watch{before, after} {
		var all []Event
		for len(all) < files+1 {
			events, err := w.Next(nil, 10)
			assert.Equal(t, nil, err)
			assert.T(t, len(events) > 0 && len(events) <= maxWhole+10, len(events))
			all = append(all, events...)
		}
		for i, ev := range all[:files] {
			assert.T(t, ev.Del && ev.Path == fmt.Sprintf("/k/%05d", i) && ev.More == (i < files-1), ev)
		}
		assert.Equal(t, "/k/last", all[files].Path)
		w.Close()
	}
}

// Larger values and longer transactions than released nodes know need format 1. Trees with them can
// be copied.
func TestLargeNeedsFormat(t *testing.T) {
	s, _ := rangeTest(t)
	value, err := EncodeSet("/a", make([]byte, MaxValueOfFormat0+1), Clobber)
	assert.Equal(t, nil, err)
	half := Step{Kind: Set, Path: "/h", Value: make([]byte, MaxValueOfFormat0/2+1)}
	values, err := EncodeTxn([]Step{half, {Kind: Set, Path: "/i", Value: half.Value}})
	assert.Equal(t, nil, err)
	steps := make([]Step, MaxSteps)
	for i := range steps {
		steps[i] = Step{Kind: Set, Path: fmt.Sprint("/b/", i)}
	}
	many, err := EncodeTxn(steps)
	assert.Equal(t, nil, err)
	guarded, err := encodeCheckedTxn(append([]Step{{Kind: Check, Path: "/b", Rev: Missing}}, steps...))
	assert.Equal(t, nil, err)
	var entries []Entry
	for i, m := range [][]byte{value, values, guarded, many} {
		assert.Equal(t, 1, FormatOf(m), i)
		entries = append(entries, Entry{int64(i + 2), m})
	}
	assert.Equal(t, []error{nil, nil, nil, &StepError{0, ErrRevMismatch}}, s.Apply(entries, 5, nil))
	copied, err := Restore(Config{}, 5, 5, snapshot(t, s.View()))
	assert.Equal(t, nil, err)
	assert.Equal(t, s.Sizes().Bytes, copied.Sizes().Bytes)

	for _, m := range [][]byte{value, values, many} {
		_, plain, _ := cutFormat(m)
		err := s.Apply([]Entry{{s.View().Applied() + 1, plain}}, s.View().Applied()+1, nil)[0]
		assert.T(t, errors.Is(err, ErrValueTooLarge) ||
			errors.Is(err, ErrTxnSteps) && err.Error() == "a transaction has 1 to 128 steps", err)
	}
	plain, err := EncodeTxn(steps[:MaxStepsOfFormat0])
	assert.T(t, err == nil && FormatOf(plain) == 0, err)
	for i := range steps {
		steps[i].Path = fmt.Sprintf("/%03d%s", i, strings.Repeat("a", MaxPath-4))
	}
	steps[0].Value = make([]byte, MaxValue)
	_, err = EncodeTxn(steps)
	assert.T(t, errors.Is(err, ErrValueTooLarge), "no frame between nodes could have it", err)
}

func TestBadRangeSteps(t *testing.T) {
	for _, tt := range []struct {
		want  error
		steps []Step
	}{
		{ErrBadStep, []Step{{Kind: DelRange, Path: "/ctl"}}},
		{ErrBadStep, []Step{{Kind: CompareRange, Path: "/ctl/node", Of: Rev, Is: Less}}},
		{ErrBadPath, []Step{{Kind: DelRange, Path: "/a", From: "b/c"}}},
		{ErrBadPath, []Step{{Kind: DelRange, Path: "/a", To: "b c"}}},
		{ErrBadStep, []Step{{Kind: DelRange, Path: "/a", Value: []byte("x")}}},
		{ErrBadStep, []Step{{Kind: Compare, Path: "/a", Of: Files, Is: Equal}}},
		{ErrBadStep, []Step{{Kind: Compare, Path: "/a", Of: Rev}}},
		{ErrBadStep, []Step{{Kind: Compare, Path: "/a", Of: Rev, Is: 7}}},
		{ErrBadStep, []Step{{Kind: Compare, Path: "/a", Of: Rev, Is: Not}}},
		{ErrBadStep, []Step{{Kind: Compare, Path: "/a", Of: Rev, Is: 17}}},
		{ErrBadStep, []Step{{Kind: Compare, Path: "/a", Of: Rev, Is: Less, Rev: -1}}},
		{ErrBadStep, []Step{{Kind: Compare, Path: "/a", Of: Value, Is: Less, Rev: 1}}},
		{ErrBadStep, []Step{{Kind: Compare, Path: "/a", Is: Less}}},
		{ErrBadStep, []Step{{Kind: DelRange + 1, Path: "/a"}}},
		{ErrBadStep, []Step{{Kind: Set, Path: "/a/b/c"}, {Kind: DelRange, Path: "/a", From: "b"}}},
	} {
		_, err := EncodeTxn(tt.steps)
		assert.T(t, errors.Is(err, tt.want), tt.steps, err)
	}
}

// The files of a snapshot keep their origin, and transactions compare it.
func TestOriginOfRestoredFiles(t *testing.T) {
	s, apply := rangeTest(t, "/k/a", "/k/a", "/k/a")
	f, _ := s.View().File("/k/a")
	assert.T(t, f.Created == 2 && f.Writes == 3, f)
	copied, err := Restore(Config{}, 4, 4, slices.Values(collectFiles(t, s.View())))
	assert.Equal(t, nil, err)
	again, _ := copied.View().File("/k/a")
	assert.T(t, again.Created == 2 && again.Writes == 3, again)
	assert.Equal(t, nil, apply(Step{Kind: Compare, Path: "/k/a", Of: Created, Is: Equal, Rev: 2},
		Step{Kind: Compare, Path: "/k/a", Of: Writes, Is: Equal, Rev: 3}))

	for _, f := range []File{
		{Created: 3, Writes: 1},
		{Created: 1},
		{Writes: 1},
		{Created: -1, Writes: 1},
		{Created: 1, Writes: 1 << 50},
	} {
		f.Path, f.Rev = "/a", 2
		_, err := Restore(Config{}, 2, 2, slices.Values([]File{f}))
		assert.T(t, errors.Is(err, ErrBadSnapshot), f)
	}
}

// compareSearch searches a range, from its beginning and after some path. all has all files that
// match g.
func (p *modelTest) compareSearch(v View, g Glob, all []string) {
	r := rand.New(rand.NewPCG(uint64(v.Applied()), uint64(len(all)))) // of its own, so that the mutations stay the same
	name := func() string { return append(modelNames, "", "", "")[r.IntN(len(modelNames)+3)] }
	s := Search{Glob: g, From: name(), To: name()}
	var want []string
	for _, path := range all {
		name, _, _ := strings.Cut(path[len(dirPrefix(g.Dir())):], "/")
		if name >= s.From && (s.To == "" || name < s.To) {
			want = append(want, path)
		}
	}

	if n := v.Count(s); n != len(want) {
		p.t.Fatalf("at %d: %d files of %s from %q to %q; want %q", v.Applied(), n, g, s.From, s.To, want)
	}
	if r.IntN(2) == 0 {
		s.After = "/" + name()
		want = slices.DeleteFunc(want, func(path string) bool { return compareNames(path, s.After) <= 0 })
	}

	var got []string
	v.Search(s, func(f *File) bool { got = append(got, f.Path); return true })
	if !slices.Equal(want, got) || v.Count(s) != len(want) {
		p.t.Fatalf("at %d: %s from %q to %q after %q: %q; want %q", v.Applied(), g, s.From, s.To, s.After, got, want)
	}
}

// TestCountOfFlatDirectory counts a directory whose subdirectories were deleted since.
func TestCountOfFlatDirectory(t *testing.T) {
	s, err := New(Config{})
	assert.Equal(t, nil, err)
	w := applier{s: s, batch: 1}
	write := func(kind StepKind, path string) {
		m, err := EncodeStep(&Step{Kind: kind, Path: path, Rev: Clobber})
		assert.Equal(t, nil, err)
		w.apply(m)
	}

	set := func(path string) { write(Set, path) }
	for i := range 200 {
		set(fmt.Sprintf("/d/%03d", i))
	}

	set("/d/150-/below")
	at := s.View().Applied()
	write(Del, "/d/150-/below")
	write(Del, "/d/120")
	set("/d/120-")
	set("/d/121")
	then, err := s.At(at)
	assert.Equal(t, nil, err)
	count := func(v View, glob string) int { return v.Count(Search{Glob: mustGlob(t, glob), From: "100", To: "160"}) }
	assert.Equal(t, []int{60, 61, 60, 60}, []int{
		count(then, "/d/*"),
		count(then, "/d/**"),
		count(s.View(), "/d/*"),
		count(s.View(), "/d/**"),
	})
	assert.T(t, then.CountsQuickly(Search{Glob: mustGlob(t, "/d/*")}), "without a search")
}

// TestHoldsForAllReadsTheRange compares the files that holdsForAll reads with the range. The names
// begin with each other, and are followed by bytes below and above that of a slash.
func TestHoldsForAllReadsTheRange(t *testing.T) {
	testenv.SkipIfRace(t)
	names := []string{"a", "a+", "a-", "a-b", "a-b-c", "a.", "a0", "ab", "b", "ctl", "ctl-", "ctm"}
	var paths []string
	for _, one := range names {
		for _, two := range names {
			paths = append(paths, "/"+one+"/"+two, "/d/"+one+"/"+two, "/e/"+one+two)
		}
	}

	s, _ := rangeTest(t, paths...)
	v, all := View{st: s.View().st, at: math.MaxInt64}, walkAll(s)
	for _, dir := range []string{"/", "/d", "/e", "/a-", "/none"} {
		for _, from := range append(names, "") {
			for _, to := range append(names, "") {
				r := Range{dir, from, to}
				var want, got []string
				for _, path := range all {
					if r.Contains(path) {
						want = append(want, path)
					}
				}
				v.holdsForAll(r, func(f *version) bool {
					got = append(got, f.record().path())
					return true
				})
				slices.Sort(want)
				slices.Sort(got)
				assert.Equal(t, want, got, r)
			}
		}
	}
}

// A comparison reads large ranges in another order than small ones. It tests each file of the range
// once, and no other.
func TestHoldsForAllOfLargeRange(t *testing.T) {
	testenv.SkipIfRace(t)
	s, err := New(Config{})
	assert.Equal(t, nil, err)
	w := applier{s: s, batch: 1000}
	const dirs = 1000
	for _, i := range shuffled(3 * dirs) {
		w.apply(set(fmt.Sprintf("/dir/%d/%d", i%dirs, i/dirs)))
		w.apply(set(fmt.Sprintf("/other/%d/%d", i%dirs, i/dirs)))
	}
	w.flush()

	v := View{st: s.View().st, at: math.MaxInt64}
	for _, r := range []Range{{Dir: "/"}, {Dir: "/dir"}, {"/dir", "2", "8"}, {"/dir", "2", "3"}} {
		var want, got []string
		v.st.tree.eachFile(r, func(path string, _ uint32) { want = append(want, path) })
		assert.T(t, v.holdsForAll(r, func(f *version) bool { got = append(got, f.record().path()); return true }))
		slices.Sort(want)
		slices.Sort(got)
		assert.T(t, len(want) > 300 && slices.Equal(want, got), r)

		for _, wrong := range []string{want[0], want[len(want)/2], want[len(want)-1]} {
			assert.T(t, !v.holdsForAll(r, func(f *version) bool { return f.record().path() != wrong }), r, wrong)
		}
	}
}

// BenchmarkCompareRange compares the files of a directory with others below it, three files in
// each: their number, and the revision that created each.
func BenchmarkCompareRange(b *testing.B) {
	for _, dirs := range []int{10_000, 100_000} {
		s, err := New(Config{})
		if err != nil {
			b.Fatal(err)
		}

		w := applier{s: s, batch: 1000}
		w.apply(formatOne())
		for _, i := range shuffled(3 * dirs) {
			w.apply(set(fmt.Sprintf("/bench/%d/%d", i%dirs, i/dirs)))
		}

		w.flush()
		v := View{st: s.View().st, at: math.MaxInt64}
		for name, step := range map[string]Step{
			"files":   {Of: Files, Is: Equal, Rev: int64(3 * dirs)},
			"created": {Of: Created, Is: Greater, Rev: 1},
		} {
			step.Kind, step.Path = CompareRange, "/bench"
			b.Run(fmt.Sprintf("of=%s/dirs=%d", name, dirs), func(b *testing.B) {
				start := cpuTime()
				for b.Loop() {
					if !step.holds(v) {
						b.Fatal("the comparison fails")
					}
				}
				b.ReportMetric(float64(cpuTime()-start)/float64(b.N*3*dirs), "cpu-ns/file")
			})
		}
	}
}

// BenchmarkDelRangeBetweenDirs deletes 300,000 files at once. Between any two files of the
// directory is another directory, with one file.
func BenchmarkDelRangeBetweenDirs(b *testing.B) {
	m, err := EncodeTxn([]Step{{Kind: DelRange, Path: "/bench", Rev: Clobber}})
	if err != nil {
		b.Fatal(err)
	}

	const files = 300_000
	var took int64
	for b.Loop() {
		b.StopTimer()
		s, err := New(Config{})
		if err != nil {
			b.Fatal(err)
		}
		w := applier{s: s, batch: 1000}
		w.apply(formatOne())
		for i := range files / 2 {
			w.apply(set(fmt.Sprintf("/bench/%06d", i)))
			w.apply(set(fmt.Sprintf("/bench/%06d-/x", i)))
		}
		w.flush()
		w.batch = 1
		start := cpuTime()
		b.StartTimer()
		w.apply(m)
		took += cpuTime() - start
	}
	b.ReportMetric(float64(took)/float64(b.N*files), "cpu-ns/file")
}
