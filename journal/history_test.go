package journal

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/store"
)

// journaled is a store with a journal that follows it.
type journaled struct {
	tb  testing.TB
	st  *store.Store
	j   *Journal
	dir string
	id  string
	rng *rand.Rand
}

// newJournaled returns a store of format 1, whose journal begins with a snapshot.
func newJournaled(tb testing.TB, dir string, cfg store.Config) *journaled {
	n := &journaled{tb: tb, dir: dir, id: "ID", rng: rand.New(rand.NewPCG(1, 2))}
	var err error
	files := []store.File{{Path: ctl.Format, Value: []byte("1"), Rev: 7}}
	n.st, err = store.Restore(cfg, begin, begin, slices.Values(files))
	n.must(err)
	j, err := Open(dir, Config{Disk: Disk{hooks{}}, Log: quiet})
	n.must(err)
	tb.Cleanup(func() { _ = j.Close() })
	n.j = j
	n.beginAgain()
	return n
}

func (n *journaled) must(err error) {
	n.tb.Helper()
	if err != nil {
		n.tb.Fatal(err)
	}
}

func (n *journaled) rev() int64 { return n.st.View().Applied() }

// beginAgain lets the journal continue with a snapshot from the cluster.
func (n *journaled) beginAgain() {
	n.must(n.j.Begin("local", n.id, n.rev()))
	n.saveSnapshot()
	n.j.Keep()
}

// saveSnapshot returns the revision of a new snapshot. A new segment follows it.
func (n *journaled) saveSnapshot() int64 {
	n.must(n.j.Commit())
	h := &Head{Version: formatsVersion, Cluster: "local", Id: n.id, Rev: n.rev(), Time: n.rev()}
	n.must(SaveSnapshot(SnapshotPath(n.dir, h.Rev), h, func(yield func(store.File, error) bool) {
		n.st.View().Walk(store.MustCompileGlob("/**"), func(path string, _ []byte, _ int64) bool {
			f, _ := n.st.View().File(path)
			return yield(f, nil)
		})
	}))
	n.j.Rotate()
	return h.Rev
}

// write applies a transaction, and appends its changes.
func (n *journaled) write(steps ...store.Step) {
	m, err := store.EncodeTxn(steps)
	n.must(err)
	rec := &Record{Rev: n.rev() + 2, Time: n.rev() + 2}
	n.must(n.st.Apply([]store.Entry{{Seqn: rec.Rev, Mutation: m}}, rec.Rev, nil)[0])
	for _, e := range n.st.Events(rec.Rev, rec.Rev, nil) {
		rec.Changes = append(rec.Changes,
			&Change{Path: e.Path, Value: e.Value, Del: e.Del, Fields: e.Fields, Created: e.Created, Writes: e.Writes})
	}
	n.must(n.j.Append(rec))
}

// writeSome makes so many revisions, each with one or two changes.
func (n *journaled) writeSome(revs int) {
	for range revs {
		n.write(
			store.Step{Kind: store.Set, Path: fmt.Sprint("/a/", n.rng.IntN(9)), Rev: store.Clobber,
				Value: fmt.Appendf(nil, "%0200d", n.rev()), Fields: fmt.Append(nil, "by ", n.rev())},
			store.Step{Kind: store.Set + store.StepKind(n.rng.IntN(2)), Path: fmt.Sprintf("/b/%d/c", n.rng.IntN(3)),
				Rev: store.Clobber})
	}
	n.must(n.j.Commit())
}

func filesIn(v store.View) (files []store.File) {
	v.FilesWithFields(func(f *store.File) bool { files = append(files, *f); return true })
	return files
}

// loadBoth loads a journal with its history, and checks that LoadLatest has the same result.
func loadBoth(t *testing.T, dir string, cfg store.Config) *Loaded {
	t.Helper()
	l, err := Disk{}.LoadStore(dir, cfg)
	latest, wantErr := LoadLatest(dir)
	assert.Equal(t, fmt.Sprint(wantErr), fmt.Sprint(err))
	if err != nil {
		return nil
	}
	want, err := store.Restore(cfg, latest.Head.Rev, latest.Head.Rev, latest.Files())
	assert.Equal(t, nil, err)
	assert.Equal(t, latest.Head.String(), l.Head.String())
	assert.Equal(t, filesIn(want.View()), filesIn(l.Store.View()))
	assert.Equal(t, []int64{l.Head.Rev, l.Head.Rev}, []int64{l.Store.View().Applied(), l.Store.View().Rev()})
	return l
}

// checkHistory checks that a store has the changes and the states of n, as far as it has any.
func (n *journaled) checkHistory(t *testing.T, st *store.Store) {
	t.Helper()
	first, last := st.FirstKept(), st.View().Applied()
	assert.Equal(t, n.st.Events(first+1, last, nil), st.Events(0, last, nil))
	for _, rev := range []int64{first, (first + last) / 2} {
		want, err := n.st.At(rev)
		assert.Equal(t, nil, err)
		got, err := st.At(rev)
		assert.Equal(t, nil, err)
		assert.Equal(t, filesIn(want), filesIn(got))
	}
}

// A store from the journal has the history of one that has run all the time, with any limits.
func TestLoadStoreHasTheHistory(t *testing.T) {
	for _, cfg := range []store.Config{{}, {History: 1}, {History: 30}, {History: 100}, {HistoryBytes: 15_000}} {
		n := newJournaled(t, t.TempDir(), cfg)
		for range 5 {
			n.writeSome(20)
			n.saveSnapshot()
			l := loadBoth(t, n.dir, cfg)
			assert.Equal(t, nil, l.Shortened)
			assert.Equal(t, n.st.FirstKept(), l.Store.FirstKept(), cfg)
			assert.Equal(t, n.st.Sizes().Changes, l.Store.Sizes().Changes)
			n.checkHistory(t, l.Store)
		}
	}
}

func TestLoadStoreReadsNoMoreThanTheHistoryNeeds(t *testing.T) {
	n := newJournaled(t, t.TempDir(), store.Config{})
	for range 4 {
		n.write(store.Step{Kind: store.Set, Path: "/x", Value: make([]byte, 10_000), Rev: store.Clobber})
		n.write(store.Step{Kind: store.Set, Path: "/x", Value: make([]byte, 10_000), Rev: store.Clobber})
		n.saveSnapshot()
	}
	first := func(changes int, bytes int64) int {
		a, err := Read(n.dir)
		assert.Equal(t, nil, err)
		return a.firstForHistory(store.Sizes{MaxChanges: changes, MaxHistoryBytes: bytes})
	}
	assert.Equal(t, []int{3, 2, 0}, []int{first(2, 1e6), first(3, 1e6), first(100, 1e6)})
	assert.Equal(t, []int{3, 2}, []int{first(100, 20_000), first(100, 30_000)})

	n.write(store.Step{Kind: store.Del, Path: "/x", Rev: store.Clobber})
	n.saveSnapshot()
	assert.Equal(t, 5, first(100, 1000)) // the tree before was much larger
}

// New files replace nothing, and pulses replace little.
func TestLargeNewFilesDoNotFillTheHistory(t *testing.T) {
	cfg := store.Config{HistoryBytes: 50_000}
	n := newJournaled(t, t.TempDir(), cfg)
	n.writeSome(3)
	n.saveSnapshot()
	for i := range 10 {
		n.write(store.Step{Kind: store.Set, Path: fmt.Sprint("/new/", i), Value: make([]byte, 10_000)})
	}
	for range 100 {
		n.write(store.Step{Kind: store.Set, Path: "/pulse", Rev: store.Clobber})
	}
	n.must(n.j.Commit())
	assert.Equal(t, int64(begin), loadBoth(t, n.dir, cfg).Store.FirstKept())
}

func TestHistoryBeginsAtASnapshotFromTheCluster(t *testing.T) {
	for name, between := range map[string]func(n *journaled){
		"the same revision": func(n *journaled) {},
		"missed changes": func(n *journaled) {
			m, _ := store.EncodeSet("/missed", nil, store.Clobber)
			n.st.Apply([]store.Entry{{Seqn: n.rev() + 1, Mutation: m}}, n.rev()+1, nil)
		},
		"another past": func(n *journaled) {
			n.st, _ = store.Restore(store.Config{}, n.rev(), n.rev(), slices.Values([]store.File{
				{Path: ctl.Format, Value: []byte("1"), Rev: n.rev()}}))
			n.id = "ID2"
		},
	} {
		n := newJournaled(t, t.TempDir(), store.Config{})
		n.writeSome(10)
		between(n)
		n.beginAgain()
		first := n.rev()
		if l := loadBoth(t, n.dir, store.Config{}); name != "the same revision" { // no segment notes the gap yet
			assert.Equal(t, first, l.Store.FirstKept(), name)
		}

		n.writeSome(10)
		n.saveSnapshot()
		l := loadBoth(t, n.dir, store.Config{})
		assert.Equal(t, nil, l.Shortened)
		assert.Equal(t, first, l.Store.FirstKept(), name)
		n.checkHistory(t, l.Store)
	}
}

// Any file can be missing, cut or damaged. If the newest snapshot and the segment after it are
// intact, the history reaches back at least to that snapshot.
func TestDamageOnlyShortensTheHistory(t *testing.T) {
	n := newJournaled(t, t.TempDir(), store.Config{})
	var newest int64
	for range 3 {
		n.writeSome(8)
		newest = n.saveSnapshot()
	}
	n.writeSome(8)
	paths, err := filepath.Glob(filepath.Join(n.dir, "*.s[en]*"))
	assert.T(t, err == nil && len(paths) == 8, paths, err)

	shortened := 0
	for _, path := range paths {
		whole := mustRead(t, path)
		for _, spoil := range []func(){
			func() { assert.Equal(t, nil, os.Remove(path)) },
			func() { mustWrite(t, path, whole[:len(whole)/2]) },
			func() { flip(t, path, headerLen+1) },
			func() { flip(t, path, len(whole)/2) },
			func() { flip(t, path, -1) },
		} {
			spoil()
			l := loadBoth(t, n.dir, store.Config{})
			if path != SnapshotPath(n.dir, newest) && path != n.j.path {
				assert.T(t, l != nil && l.Store.FirstKept() <= newest, path)
			}
			if l != nil {
				n.checkHistory(t, l.Store)
				if l.Shortened != nil {
					shortened++
				}
			}
			mustWrite(t, path, whole)
		}
	}
	assert.T(t, shortened >= 10, shortened)
}

func TestChangeThatCannotFollowCostsOnlyTheHistory(t *testing.T) {
	n := newJournaled(t, t.TempDir(), store.Config{})
	n.writeSome(3)
	n.must(n.j.Append(&Record{Rev: n.rev() + 1, Changes: []*Change{{Path: "/missing", Del: true}}}))
	n.must(n.j.Commit())
	l := loadBoth(t, n.dir, store.Config{})
	assert.T(t, errors.Is(l.Shortened, store.ErrBadSnapshot), l.Shortened)
	assert.Equal(t, n.rev()+1, l.Store.FirstKept())
}

// The records take more batches than are read ahead. A failed replay ends the reading, too.
func TestLongReplay(t *testing.T) {
	testenv.SkipIfRace(t)
	n := newJournaled(t, t.TempDir(), store.Config{})
	steps := make([]store.Step, 100)
	fill := func() {
		for range 3 * maxBatches * batchSteps / 2 / len(steps) {
			for i := range steps {
				steps[i] = store.Step{Kind: store.Set, Path: fmt.Sprint("/", i), Rev: store.Clobber}
			}
			n.write(steps...)
		}
		n.must(n.j.Commit())
	}
	fill()
	l := loadBoth(t, n.dir, store.Config{})
	assert.Equal(t, nil, l.Shortened)
	assert.Equal(t, int64(begin), l.Store.FirstKept())
	n.checkHistory(t, l.Store)

	n.must(n.j.Append(&Record{Rev: n.rev() + 1, Changes: []*Change{{Path: "/missing", Del: true}}}))
	fill()
	l = loadBoth(t, n.dir, store.Config{})
	assert.T(t, errors.Is(l.Shortened, store.ErrBadSnapshot), l.Shortened)
}

// succeed lets the journal continue with a recovered cluster, whose first revision is the next
// multiple of 1000. lost is the content of its file ctl.Lost.
func (n *journaled) succeed(id, lost string) {
	first := (n.rev()/1000 + 1) * 1000
	format, _ := n.st.View().File(ctl.Format)
	files := []store.File{format, {Path: ctl.ID, Value: []byte(id), Rev: first + 1},
		{Path: ctl.Lost, Value: []byte(lost), Rev: first + 2}}
	rec := &Record{Rev: first + 5, Id: id}
	for _, f := range files {
		rec.Changes = append(rec.Changes, &Change{Path: f.Path, Value: f.Value, Rev: f.Rev})
	}
	n.must(n.j.Append(rec))
	n.must(n.j.Commit())

	var err error
	n.st, err = n.st.Fork(store.Config{}, rec.Rev, rec.Rev, append(files, store.File{Path: "/ctl/node/a/addr"}))
	n.must(err)
	n.id = id
}

// The history goes through recoveries, also from a snapshot before them, without the changes of an
// interrupted one.
func TestHistoryGoesThroughRecoveries(t *testing.T) {
	n := newJournaled(t, t.TempDir(), store.Config{})
	n.writeSome(5)
	want := n.st.Events(0, n.rev(), nil)
	n.succeed("B", "110 1000")
	n.writeSome(5)
	want = append(want, n.st.Events(0, n.rev(), nil)...)
	n.saveSnapshot()
	n.succeed("INTERRUPTED", "110 1000\n1015 2000")
	n.write(store.Step{Kind: store.Set, Path: "/ctl/node/a/addr", Rev: store.Clobber})
	n.succeed("C", "110 1000\n1015 3000")
	n.saveSnapshot()

	l := loadBoth(t, n.dir, store.Config{})
	assert.Equal(t, nil, l.Shortened)
	var own []int64
	got := slices.DeleteFunc(l.Store.Events(0, n.rev(), nil), func(e store.Event) bool {
		if ctl.Contains(e.Path) {
			own = append(own, e.Seqn)
		}
		return ctl.Contains(e.Path)
	})
	assert.Equal(t, want, got)
	assert.Equal(t, []int64{1001, 1002, 3001, 3002}, own)
	for rev, has := range map[int64]bool{
		100: true, 110: true, 111: false, 1004: false, 1005: true, 1015: true, 1016: false, 2007: false, 3005: true,
	} {
		_, err := l.Store.At(rev)
		assert.Equal(t, has, err == nil, rev, err)
	}
}

// The last revision of a cluster may have changed nothing, so that no journal has a record of it.
func TestHistoryReachesAnOriginWithoutAChange(t *testing.T) {
	n := newJournaled(t, t.TempDir(), store.Config{})
	n.writeSome(5)
	n.succeed("B", "113 1000")
	st := loadBoth(t, n.dir, store.Config{}).Store
	_, err := st.WatchUntil(store.MustCompileGlob("/**"), 105, 113)
	assert.Equal(t, nil, err)
	for rev, has := range map[int64]bool{110: true, 113: true, 114: false} {
		_, err := st.At(rev)
		assert.Equal(t, has, err == nil, rev, err)
	}
}

// A borrowed record has all fields of the generated one, also those of a later release.
func TestBorrowedRecord(t *testing.T) {
	full := &Record{Rev: 9, Time: -8, Step: 7, Id: "id", Changes: []*Change{
		{Path: "/a", Value: []byte("v"), Del: true, Rev: 6, Fields: []byte("f"), Created: 5, Writes: 4}, {Path: "/b"},
	}}
	var b borrowedRecord
	for _, want := range []*Record{full, {Rev: 10, Changes: []*Change{{Path: "/c"}}}, full} {
		msg, err := want.MarshalVT()
		assert.Equal(t, nil, err)
		assert.Equal(t, nil, b.decode(append(msg, 0x7d, 1, 2, 3, 4))) // field 15, of 32 bits
		assert.Equal(t, want.String(), b.String())
		assert.NotEqual(t, nil, b.decode(msg[:len(msg)-1]))
	}
}

// BenchmarkLoadStore loads a member's journal with and without its history. A snapshot follows when
// the changes are as large as the last one, and at least 16 MB.
func BenchmarkLoadStore(b *testing.B) {
	for _, c := range []struct {
		name                        string
		files, writes, size, perTxn int
	}{
		{"100MB", 100_000, 100_000, 825, 250},
		{"1GB", 1_000_000, 1_000_000, 825, 250},
		{"100MB-overwritten", 100_000, 550_000, 825, 1},
		{"small-values", 1000, 1_000_000, 50, 1},
	} {
		b.Run(c.name, func(b *testing.B) {
			dir := b.TempDir()
			writeMemberJournal(b, dir, c.files, c.writes, c.size, c.perTxn)
			b.Run("tree", func(b *testing.B) {
				for b.Loop() {
					l, err := LoadLatest(dir)
					if err == nil {
						_, err = store.Restore(store.Config{}, l.Head.Rev, l.Head.Rev, l.Files())
					}
					if err != nil {
						b.Fatal(err)
					}
				}
			})
			b.Run("history", func(b *testing.B) {
				for b.Loop() {
					l, err := Disk{}.LoadStore(dir, store.Config{})
					if err != nil || l.Shortened != nil {
						b.Fatal(l, err)
					}
					b.ReportMetric(float64(l.Store.Sizes().Changes), "changes")
				}
			})
		})
	}
}

// writeMemberJournal writes the files in turn, so many in each transaction.
func writeMemberJournal(b *testing.B, dir string, files, writes, size, perTxn int) {
	n := newJournaled(b, dir, store.Config{History: 1})
	value, since, due := make([]byte, size), 0, 16<<20
	fields := (&origin.Origin{Time: time.Now(), Author: "someone"}).AppendFields(nil)
	steps := make([]store.Step, perTxn)
	for i := 0; i < writes; i += perTxn {
		for k := range steps {
			steps[k] = store.Step{Kind: store.Set, Path: fmt.Sprint("/large/", (i+k)%files), Value: value,
				Fields: fields, Rev: store.Clobber}
		}
		n.write(steps...)
		if i%1000 == 0 {
			n.must(n.j.Commit())
		}
		if since += perTxn * (size + 60); since >= due {
			n.saveSnapshot()
			since, due = 0, max(due, min(i, files)*(size+60))
		}
	}
	n.must(n.j.Commit())
	n.st = nil
}
