package store

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/store/internal/btree"
)

// modelTest applies the same random mutations to a store and to the reference, and compares the
// two.
type modelTest struct {
	t        *testing.T
	r        *rand.Rand
	s        *Store
	ref      *refStore
	names    []string
	done     int    // transactions that did not fail
	compared [3]int // their steps of each kind that needs format 1
	raised   bool   // the tree keeps format 1
	quotas   int    // whose directories were compared
	last     int    // events of the last batch
	log      []Entry
}

var modelNames = []string{"a", "b", "a-b", "a.b", "ctl", "err", "c0", "zz", "A", "_", "a:b", "ä", "漢字"}

func newPair(t *testing.T, seed uint64, cfg Config) *modelTest {
	s, err := New(cfg)
	assert.Equal(t, nil, err)
	p := &modelTest{t: t, r: rand.New(rand.NewPCG(seed, 1)), s: s, ref: newRefStore()}
	p.names = slices.Clone(modelNames)
	for i := range p.r.IntN(60) {
		p.names = append(p.names, fmt.Sprintf("name-%d", i))
	}
	return p
}

func (p *modelTest) path() string {
	path := ""
	for range 1 + p.r.IntN(3) {
		path += "/" + p.names[p.r.IntN(len(p.names))]
	}

	switch p.r.IntN(50) {
	case 0:
		return "/"
	case 1, 2, 3:
		return "/ctl/sess" + path
	case 4, 5, 6:
		return "/ctl/link" + path
	case 7:
		return ctl.Quotas + path
	case 8:
		return ctl.Quotas + path + "/."
	case 11, 12, 13:
		return "/ctl/deleted" + strings.TrimSuffix(parentDir(path), "/") + "/-"
	case 9, 10:
		if !p.raised {
			return "/ctl/format"
		}
	}
	return path
}

// value returns a random value for a path.
func (p *modelTest) value(path, text string) []byte {
	if path == "/ctl/format" {
		return []byte([]string{"0", "1", "1", "1", "x"}[p.r.IntN(5)])
	}
	return []byte(text)[:p.r.IntN(3)]
}

// fields returns the fields for a change, in most cases none.
func (p *modelTest) fields() []byte {
	return []byte("fields")[:max(0, p.r.IntN(20)-13)]
}

// isPersistent returns whether a step is to delete the link of its file. Few do before the tree has
// format 1, because they fail.
func (p *modelTest) isPersistent(st *Step) bool {
	return st.Kind == Set && p.r.IntN(3) == 0 && (p.raised || p.r.IntN(8) == 0)
}

// numbered returns a mutation with these steps, and the format that it needs. Some mutations need a
// higher format than their steps do.
func (p *modelTest) numbered(m []byte, steps ...Step) ([]byte, int) {
	format := 0
	p.ref.fields = map[string][]byte{}
	for _, st := range steps {
		if !pathRegexp.MatchString(st.Path) || len(st.Fields) > 0 || st.Persistent || st.Kind > Del {
			format = 1
		}
		if st.Kind == Set || st.Kind == Del {
			p.ref.fields[st.Path] = st.Fields
		}
	}

	assert.Equal(p.t, format, FormatOf(m))
	if p.r.IntN(20) == 0 {
		format = max(format, 1+p.r.IntN(2))
		m = requireFormat(m, format)
	}
	return m, format
}

// batch applies some random mutations to both, with nops in between.
func (p *modelTest) batch() {
	at := p.s.View().Applied()
	p.last = len(p.ref.events)
	var entries []Entry
	var want []error
	for range p.r.IntN(12) {
		at += 1 + int64(p.r.IntN(3))
		m, err := p.mutation(at)
		entries = append(entries, Entry{at, m})
		want = append(want, err)
	}

	p.log = append(p.log, entries...)
	got := p.s.Apply(entries, at+int64(p.r.IntN(2)), nil)
	p.last = len(p.ref.events) - p.last
	assert.Equal(p.t, len(want), len(got))
	for i := range got {
		if fmt.Sprint(got[i]) != fmt.Sprint(want[i]) {
			p.t.Fatalf("result of %d is %v, want %v", entries[i].Seqn, got[i], want[i])
		}
	}
}

func (p *modelTest) mutation(at int64) ([]byte, error) {
	if p.r.IntN(20) == 0 {
		p.ref.rev = at
		return EncodeNop(), nil
	}
	if p.r.IntN(4) == 0 {
		return p.txn(at)
	}

	path, del := p.path(), p.r.IntN(3) == 0
	value := p.value(path, fmt.Sprint("v", at))
	rev := Clobber
	if p.r.IntN(3) == 0 {
		rev = int64(p.r.IntN(int(at) + 1))
	}

	st := Step{Kind: Set, Path: path, Value: value, Rev: rev, Fields: p.fields()}
	if del {
		st.Kind, st.Value = Del, nil
	}

	st.Persistent = p.isPersistent(&st)
	m, err := EncodeStep(&st)
	assert.Equal(p.t, nil, err)
	m, format := p.numbered(m, st)
	return m, p.ref.within(at, format, func() error { return p.ref.apply(at, st) })
}

// txn returns a random transaction that can be encoded. Most succeed.
func (p *modelTest) txn(at int64) ([]byte, error) {
	for {
		steps := make([]Step, 1+p.r.IntN(5))
		for i := range steps {
			st := Step{Kind: StepKind(p.r.IntN(3)), Path: p.path(), Rev: Clobber}
			_, st.Rev = p.ref.get(st.Path, at)
			if st.Rev = max(st.Rev, Clobber); p.r.IntN(8) == 0 {
				st.Rev = p.r.Int64N(at+2) - 1
			}
			if st.Kind == Set {
				st.Value = p.value(st.Path, fmt.Sprint("t", at))
			}
			if st.Kind != Check {
				st.Fields = p.fields()
			}
			st.Persistent = p.isPersistent(&st)
			if steps[i] = st; p.raised && p.r.IntN(3) == 0 {
				steps[i] = p.comparison(at)
			}
		}

		if m, err := EncodeTxn(steps); err == nil {
			m, format := p.numbered(m, steps...)
			err := p.ref.within(at, format, func() error { return p.ref.txn(at, steps) })
			if err == nil {
				p.done++
				for _, st := range steps {
					if st.Kind > Del {
						p.compared[st.Kind-Compare]++
					}
				}
			}
			return m, err
		} else if !errors.Is(err, ErrBadStep) && !errors.Is(err, ErrNotDir) {
			p.t.Fatal(err)
		}
	}
}

var modelGlobs = []string{
	"/**", "/?:*", "/**/?", "/ä/*", "/*", "/a*/**", "/*/a", "/**b", "/ctl/*", "/a/b", "/name-?/**/a", "/?", "/**-b/*",
	"/a**/*b",
}

// compare compares a view with the reference at the same revision.
func (p *modelTest) compare(v View) {
	at := v.Applied()
	paths := []string{"/", "/none", "/a/none"}
	for path := range p.ref.files {
		paths = append(paths, path, parentDir(path), path+"/x")
	}

	slices.Sort(paths)
	for _, path := range slices.Compact(paths) {
		value, rev := v.Get(path)
		wantValue, wantRev := p.ref.get(path, at)
		if rev != wantRev || string(value) != string(wantValue) {
			p.t.Fatalf("at %d: Get(%s) = %q, %d; want %q, %d", at, path, value, rev, wantValue, wantRev)
		}
		p.compareDir(v, path, rev, len(value))
		if f, ok := v.File(path); ok != (rev > 0) || string(f.Fields) != string(p.ref.fieldsOf(path, at)) {
			p.t.Fatalf("at %d: File(%s) = %v, %v; want the fields %q", at, path, f, ok, p.ref.fieldsOf(path, at))
		} else if created, writes := p.ref.originOf(path, at); f.Created != created || f.Writes != writes {
			p.t.Fatalf("at %d: File(%s) was created at %d and written %d times; want %d and %d",
				at, path, f.Created, f.Writes, created, writes)
		}
	}

	if at == p.s.View().Applied() {
		assert.Equal(p.t, len(p.ref.walk("/", toRegexp("/**"), at)), p.s.Sizes().Files)
		p.compareBytes()
	}
	glob := modelGlobs[p.r.IntN(len(modelGlobs))]
	p.compareWalk(v, glob)
}

func (p *modelTest) compareDir(v View, path string, rev int64, size int) {
	n, statRev := v.Stat(path)
	assert.Equal(p.t, rev, statRev)
	if rev != Dir {
		assert.Equal(p.t, size, n)
		_, err := v.Entry(path, 0)
		want := map[bool]error{true: ErrNoEnt, false: ErrNotDir}[rev == Missing]
		assert.Equal(p.t, want, err)
		_, err = v.Entries(path, 0)
		assert.Equal(p.t, want, err)
		return
	}

	want := p.ref.list(path, v.Applied())
	assert.Equal(p.t, len(want), n)
	for i, name := range want {
		got, err := v.Entry(path, i)
		if got != name || err != nil {
			p.t.Fatalf("at %d: Entry(%s, %d) = %q, %v; want %q", v.Applied(), path, i, got, err, name)
		}
	}

	for _, i := range []int{-1, n, n + 70} {
		_, err := v.Entry(path, i)
		assert.Equal(p.t, ErrRange, err)
	}

	from := p.r.IntN(n + 2)
	seq, err := v.Entries(path, from)
	assert.Equal(p.t, nil, err)
	got := slices.Collect(seq)
	assert.T(p.t, slices.Equal(want[min(from, n):], got), path, got)
	p.compareEntriesAfter(v, path, want)
}

func (p *modelTest) compareEntriesAfter(v View, dir string, want []string) {
	after := append(modelNames, "")[p.r.IntN(len(modelNames)+1)]
	seq, err := v.EntriesAfter(dir, after)
	assert.Equal(p.t, nil, err)
	for len(want) > 0 && want[0] <= after {
		want = want[1:]
	}
	got := slices.Collect(seq)
	assert.T(p.t, slices.Equal(want, got), dir, after, got)
}

func (p *modelTest) compareWalk(v View, glob string) {
	g, err := CompileGlob(glob)
	assert.Equal(p.t, nil, err)
	want := p.ref.walk("/", toRegexp(glob), v.Applied())
	var got []string
	v.Walk(g, func(path string, value []byte, rev int64) bool {
		wantValue, wantRev := p.ref.get(path, v.Applied())
		assert.Equal(p.t, string(wantValue), string(value))
		assert.Equal(p.t, wantRev, rev)
		got = append(got, path)
		return true
	})

	if !slices.Equal(want, got) {
		p.t.Fatalf("at %d: Walk(%s) = %q; want %q", v.Applied(), glob, got, want)
	}
	p.compareWalkAfter(v, g, want)
	p.compareSearch(v, g, want)
	for range 3 {
		i := p.r.IntN(len(want)+2) - 1
		path, value, rev, ok := v.WalkAt(g, i)
		assert.Equal(p.t, i >= 0 && i < len(want), ok)
		if ok {
			wantValue, wantRev := p.ref.get(path, v.Applied())
			assert.Equal(p.t, want[i], path)
			assert.T(p.t, wantRev == rev && string(wantValue) == string(value), path)
		}
	}
}

// compareWalkAfter continues a walk after a file, after a path that never was a file, and after a
// deleted one.
func (p *modelTest) compareWalkAfter(v View, g Glob, want []string) {
	after := "/" + modelNames[p.r.IntN(len(modelNames))]
	if p.r.IntN(2) == 0 {
		after += after
	}
	if len(want) > 0 && p.r.IntN(2) == 0 {
		after = want[p.r.IntN(len(want))]
	}

	for len(want) > 0 && slices.Compare(strings.Split(want[0], "/"), strings.Split(after, "/")) <= 0 {
		want = want[1:]
	}
	var got []string
	v.Search(Search{Glob: g, After: after}, func(f *File) bool {
		path := f.Path
		got = append(got, path)
		return true
	})
	if !slices.Equal(want, got) {
		p.t.Fatalf("at %d: Search(%s) after %s = %q; want %q", v.Applied(), g, after, got, want)
	}
}

func (p *modelTest) compareEvents() {
	v := p.s.View()
	from := p.s.FirstKept() + 1
	want := p.ref.since("/**", from, v.Applied()-2)
	got := p.s.Events(from, v.Applied()-2, nil)
	if !slices.EqualFunc(want, got, sameEvent) {
		p.t.Fatalf("events from %d: %v; want %v", from, got, want)
	}
	assert.Equal(p.t, p.ref.rev, v.Rev())
}

// TestModel compares all kinds of reads with the reference: at the newest revision, at all older
// ones that are kept, and for views that are used long after their changes were trimmed.
//
// Promise: compare-and-set
//
// Promise: atomic-transactions
//
// Promise: same-tree-at-revision
func TestModel(t *testing.T) {
	testenv.SkipIfRace(t)
	raised := 0
	for seed := range uint64(8) {
		cfg := Config{History: 1 + int(seed)*10, HistoryBytes: 1 << 20}
		if seed%4 == 3 {
			cfg.HistoryBytes = 5000
		}

		p := newPair(t, seed, cfg)
		var held []View
		for i := range 40 {
			p.batch()
			p.compareEvents()
			checkTree(t, p.s)
			p.compare(p.s.View())
			first, applied := p.s.FirstKept(), p.s.View().Applied()
			if applied >= first {
				v, err := p.s.At(first + p.r.Int64N(applied-first+1))
				assert.Equal(t, nil, err)
				p.compare(v)
				if i%8 == 0 {
					held = append(held, v, p.s.View())
				}
			}
		}

		for _, v := range held {
			p.compare(v)
		}
		p.compareKept(cfg)
		raised += p.ref.raised
	}
	assert.T(t, raised > 20, raised)
}

func (p *modelTest) compareKept(cfg Config) {
	first, applied := p.s.FirstKept(), p.s.View().Applied()
	for at := first; at <= applied; at++ {
		v, err := p.s.At(at)
		assert.Equal(p.t, nil, err)
		p.compare(v)
	}

	_, err := p.s.At(first - 1)
	assert.T(p.t, errors.Is(err, ErrTooLate), err)
	_, err = p.s.At(applied + 1)
	assert.T(p.t, errors.Is(err, ErrFuture), err)
	kept := len(p.ref.since("/**", first+1, applied))
	assert.T(p.t, kept <= max(cfg.History, p.last), kept)
	assert.T(p.t, p.done > 5, p.done)
	assert.T(p.t, p.quotas > 5, p.quotas)
	h := &p.s.now.Load().hist
	assert.T(p.t, kept >= min(cfg.History, 50) || h.bytes > 4000, kept)
}

// checkTree checks that the B-trees have the paths of all versions, and that no two paths have the
// same id.
func checkTree(t *testing.T, s *Store) {
	tr := &s.now.Load().tree
	used := map[uint32]bool{}
	for d, root := range tr.levels {
		var count btree.Count
		var c btree.Cursor
		for c.Seek(root, ""); c.SkipToEntry(); c.Next() {
			path, id := c.Entry()
			v := tr.versions.get(id)
			assert.Equal(t, path, v.record().path())
			assert.Equal(t, d+1, nameCount(path))
			assert.Equal(t, v.entryKind(), c.Kind())
			assert.T(t, !used[id], id)
			used[id] = true
			if v.isLiving() {
				count.Living++
			}
			if v.isFile() {
				count.Files++
			}
		}
		if root != nil {
			assert.Equal(t, count, root.Count())
		}
	}

	assert.Equal(t, s.ids.countUsed(), len(used))
	for _, id := range s.ids.free {
		assert.T(t, !used[id] && tr.versions.get(id) == nil, id)
	}
}
