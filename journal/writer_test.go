package journal

import (
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/sys/fsenv"
	"github.com/ha/doozer/store"
)

// If Withdraw is interrupted, the remaining segments must not look like a loss.
func TestWithdrawInterrupted(t *testing.T) {
	dir := t.TempDir()
	j := based(t, dir, Config{SegmentBytes: 1})
	put(t, j, 1, 4, 1)
	j.Keep()
	j.Begin("local", "ID", 500)
	for rev := int64(501); rev < 505; rev++ {
		j.Append(record(rev))
		j.Commit()
	}

	second := j.chain.parts[1].path
	os.Remove(second)
	os.MkdirAll(filepath.Join(second, "x"), 0o700) // stands for one that cannot be removed, or a kill there
	if j.Withdraw() == nil {
		t.Fatal("it was removed")
	}

	j.Close()
	if n, all := harms(t, dir); n != 0 {
		t.Errorf("nothing durable is lost, and verify: %q", all)
	}
}

// All committed records can be read, across segments and restarts, and each revision has its tree.
func TestAppend(t *testing.T) {
	dir := t.TempDir()
	j := based(t, dir, Config{SegmentBytes: 500})
	put(t, j, 1, 40, 3)
	assert.Equal(t, revision(39), j.Rev())
	assert.Equal(t, nil, j.Close())
	j = open(t, dir, Config{SegmentBytes: 500})
	assert.Equal(t, revision(39), j.Rev())
	name, id := j.Cluster()
	assert.Equal(t, "local ID", name+" "+id)
	put(t, j, 40, 61, 1)
	assert.Equal(t, nil, j.Close())

	revs, damage, gaps := contents(t, dir)
	assert.Equal(t, revisions(60), revs)
	assert.Equal(t, 0, len(damage)+len(gaps))
	assert.T(t, len(segments(t, dir)) > 4)
	a, err := Read(dir)
	assert.Equal(t, nil, err)
	for i := 0; i <= 60; i++ {
		for between := int64(0); between < 3 && (i < 60 || between == 0); between++ {
			tree, err := a.At(revision(i)+between, nil)
			assert.Equal(t, nil, err)
			sameTree(t, model(i), tree)
			assert.Equal(t, revision(i)+between, tree.Head.Rev)
		}
	}
	end, at, err := a.End()
	assert.Equal(t, nil, err)
	assert.Equal(t, revision(60), end)
	assert.Equal(t, revision(60), at.Unix())
	for _, rev := range []int64{0, begin - 1, revision(60) + 1, math.MaxInt64} {
		_, err := a.At(rev, nil)
		assert.T(t, errors.Is(err, ErrMissing), rev, err)
	}
}

// Invalid records are rejected, and do no harm.
func TestBadRecords(t *testing.T) {
	dir := t.TempDir()
	j := based(t, dir, Config{})
	put(t, j, 1, 2, 1)
	big := make([]byte, store.MaxValue+1)
	for _, r := range []*Record{
		record(revision(1)), record(revision(1) - 1), record(0), record(-5), {Rev: 1000},
		{Rev: 1000, Changes: []*Change{nil}},
		{Rev: 1000, Changes: []*Change{{Path: "a"}}}, {Rev: 1000, Changes: []*Change{{Path: "/a", Value: big}}},
	} {
		assert.NotEqual(t, nil, j.Append(r), r.Rev)
	}

	many := &Record{Rev: 1000}
	for range maxMessage/len(big) + 1 {
		many.Changes = append(many.Changes, &Change{Path: "/a", Value: big[1:]})
	}

	assert.NotEqual(t, nil, j.Append(many))
	put(t, j, 2, 3, 1)
	assert.NotEqual(t, nil, j.Begin("local", "ID", revision(1)))
	assert.Equal(t, nil, j.Close())
	revs, _, _ := contents(t, dir)
	assert.Equal(t, revisions(2), revs)
}

func TestRecordOutOfOrderNamesTheRevisions(t *testing.T) {
	for want, r := range map[string]*Record{
		"record 9 expects the previous revision 5, but that is 7": {Rev: 9, Step: 4},
		"record 6 is not above the previous revision 7":           {Rev: 6, Step: 1},
		"record 9 is not above the previous revision 9":           {Rev: 9},
	} {
		assert.Equal(t, want, fmt.Sprint(r.check(7)))
	}
}

// Either all changes of a record are stored, or none.
func TestManyChanges(t *testing.T) {
	dir := t.TempDir()
	j := based(t, dir, Config{})
	r := &Record{Rev: 200, Time: 1}
	for i := range 128 {
		r.Changes = append(r.Changes, &Change{Path: fmt.Sprintf("/t/%d", i), Value: []byte("v")})
	}

	r.Changes = append(r.Changes, &Change{Path: "/old", Del: true})
	assert.Equal(t, nil, j.Append(r))
	assert.Equal(t, nil, j.Commit())
	assert.Equal(t, nil, j.Close())
	a, err := Read(dir)
	assert.Equal(t, nil, err)
	tree, err := a.At(200, nil)
	assert.Equal(t, nil, err)
	assert.Equal(t, 128, len(tree.Files))
	tree, err = a.At(199, nil)
	assert.Equal(t, nil, err)
	assert.Equal(t, 1, len(tree.Files))
}

// When Open returns, the folder and all its parents are durable, no matter which process created
// them.
func TestNewFoldersLast(t *testing.T) {
	top, err := filepath.EvalSymlinks(t.TempDir())
	assert.Equal(t, nil, err)
	for range 2 { // the second time as after a process that was killed before it synced
		synced := map[string]bool{}
		j := open(t, filepath.Join(top, "a", "b", "c"), Config{Disk: Disk{hooks{sync: func(path string) error {
			synced[path] = true
			return Disk{}.syncFile(path)
		}}}})
		assert.Equal(t, nil, j.Close())
		for _, dir := range []string{"", "a", "a/b"} {
			assert.T(t, synced[filepath.Join(top, dir)], dir)
		}
	}
}

// The create call may fail after it created the file, for example on a network disk. The journal
// must recover.
func TestCreateMadeIt(t *testing.T) {
	dir := t.TempDir()
	fail := true
	j := based(t, dir, Config{Disk: Disk{hooks{create: func(path string) (fsenv.File, error) {
		f, err := create(path)
		if fail && err == nil {
			fail = false
			return nil, syscall.EIO
		}
		return f, err
	}}}})

	j.Append(record(revision(1)))
	j.Commit()
	for range 3 {
		if err := j.Commit(); err == nil {
			return
		} else {
			t.Log(err)
		}
	}
	t.Error("goes on failing")
}

// A journal cannot begin below its last revision, and accepts no records before Begin.
func TestBeginBelow(t *testing.T) {
	dir := t.TempDir()
	j := open(t, dir, Config{})
	if err := j.Append(record(5)); err == nil {
		t.Error("it has not begun")
	}

	j.Close()
	j = based(t, dir, Config{})
	put(t, j, 1, 5, 1)
	j.Begin("local", "ID", 500)
	j.Append(record(501))
	j.Commit()
	j.lock.Unlock()
	j = open(t, dir, Config{})

	for _, rev := range []int64{50, revision(5), 500} {
		if j.Begin("local", "ID", rev) == nil {
			t.Error("it took", rev)
		}
	}

	if err := j.Begin("local", "ID", 501); err != nil {
		t.Error(err)
	}
	j.Close()
}

// Withdraw removes everything since a Begin whose snapshot failed.
func TestWithdraw(t *testing.T) {
	dir := t.TempDir()
	j := based(t, dir, Config{SegmentBytes: 100})
	put(t, j, 1, 5, 1)
	files := len(segments(t, dir))
	assert.Equal(t, nil, j.Begin("local", "ID", 500))
	for rev := int64(501); rev < 510; rev++ {
		assert.Equal(t, nil, j.Append(record(rev)))
		assert.Equal(t, nil, j.Commit())
	}

	assert.T(t, len(segments(t, dir)) > files+2)
	assert.Equal(t, nil, j.Withdraw())
	assert.Equal(t, files, len(segments(t, dir)))
	assert.Equal(t, int64(0), j.Rev())
	assert.NotEqual(t, nil, j.Begin("local", "ID", 505))
	assert.Equal(t, nil, j.Begin("local", "ID", 600))
	emptyAt(t, dir, 600)
	j.Keep()
	assert.Equal(t, nil, j.Append(record(601)))
	assert.Equal(t, nil, j.Commit())
	assert.Equal(t, nil, j.Withdraw()) // there is nothing to take back
	assert.Equal(t, int64(601), j.Rev())
	assert.Equal(t, nil, j.Close())
	_, damage, gaps := contents(t, dir)
	assert.Equal(t, 0, len(damage))
	assert.Equal(t, []*Gap{{After: revision(4), UpTo: 600, Stated: true}}, gaps)
}
