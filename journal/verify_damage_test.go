package journal

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/bmizerany/assert"
)

// Verify reports a lost end, also if there is a snapshot at the same revision.
func TestVerifyEndBelowASnapshot(t *testing.T) {
	dir := t.TempDir()
	j := based(t, dir, Config{})
	put(t, j, 1, 11, 1)
	saveModel(t, dir, 10)
	path := j.path
	j.Close()
	b := mustRead(t, path)
	os.Truncate(path, int64(len(b)/2))
	a, _ := Read(dir)
	if _, err := a.At(revision(9), nil); err == nil {
		t.Fatal("nothing is lost")
	}

	if n, all := harms(t, dir); n == 0 {
		t.Errorf("half of what was durable is lost, and verify: %q", all)
	}

	// the restarted journal infers a gap, which must not hide the loss
	j = open(t, dir, Config{})
	put(t, j, 11, 13, 1)
	j.Close()
	if n, all := harms(t, dir); n == 0 {
		t.Errorf("and once it went on: %q", all)
	}
}

// Verify reports durable records that were lost directly before a recorded gap.
func TestVerifyLossBeforeAStatedGap(t *testing.T) {
	dir := t.TempDir()
	j := based(t, dir, Config{})
	put(t, j, 1, 11, 1)
	path := j.path
	j.Begin("local", "ID", 500)
	emptyAt(t, dir, 500)
	j.Keep()
	j.Append(record(501))
	j.Commit()
	j.Close()
	if n, all := harms(t, dir); n != 0 {
		t.Fatal(all)
	}

	flip(t, path, -3)
	if n, all := harms(t, dir); n == 0 {
		t.Errorf("revision %d was durable and is lost, and verify: %q", revision(10), all)
	}

	os.Remove(path)
	if n, all := harms(t, dir); n == 0 {
		t.Errorf("a whole segment is lost, and verify: %q", all)
	}
}

// Verify reports that no tree is available without a snapshot.
func TestVerifyNoSnapshot(t *testing.T) {
	dir := t.TempDir()
	j := based(t, dir, Config{})
	put(t, j, 1, 11, 1)
	j.Close()
	os.Remove(SnapshotPath(dir, begin))
	a, _ := Read(dir)
	if _, err := a.At(revision(10), nil); err == nil {
		t.Fatal("nothing is lost")
	}
	if n, all := harms(t, dir); n == 0 {
		t.Errorf("nothing can be had, and verify: %q", all)
	}
}

// Verify reports damage in either of two segments with the same records.
func TestDamageInACopy(t *testing.T) {
	dir := t.TempDir()
	j := based(t, dir, Config{})
	put(t, j, 1, 11, 1)
	first := j.path
	j.Close()
	b := mustRead(t, first)
	h := append([]byte(nil), b...)
	h[len(h)/2] ^= 1
	mustWrite(t, first, h)
	j = open(t, dir, Config{})
	from := 0

	for i := 1; i <= 10; i++ {
		if revision(i) == j.Rev() {
			from = i + 1
		}
	}

	put(t, j, from, 11, 1)
	second := j.path
	j.Close()
	mustWrite(t, first, b) // repaired, say: now both are whole
	if n, all := harms(t, dir); n != 0 || len(all) != 0 {
		t.Fatal(all)
	}

	flip(t, second, len(mustRead(t, second))/2)
	if _, all := harms(t, dir); len(all) == 0 {
		t.Errorf("a bit was flipped in %s, and verify says nothing", second)
	}
}

// If the cluster no longer has the next changes, the journal records a gap, and continues with a
// snapshot.
func TestGap(t *testing.T) {
	dir := t.TempDir()
	j := based(t, dir, Config{})
	put(t, j, 1, 5, 1)
	assert.Equal(t, nil, j.Begin("local", "ID", revision(9)))
	put(t, j, 10, 13, 1)
	assert.Equal(t, nil, j.Close())

	// Without the snapshot the records after the gap are useless, so the journal
	// continues before the gap.
	j = open(t, dir, Config{})
	assert.Equal(t, revision(4), j.Rev())
	assert.Equal(t, nil, j.Close())
	full := model(9)
	saveModel(t, dir, 9)
	j = open(t, dir, Config{})
	assert.Equal(t, revision(12), j.Rev())
	assert.Equal(t, nil, j.Close())

	revs, damage, gaps := contents(t, dir)
	assert.Equal(t, append(revisions(4), revision(10), revision(11), revision(12)), revs)
	assert.Equal(t, 0, len(damage))
	assert.Equal(t, []*Gap{{After: revision(4), UpTo: revision(9), Stated: true}}, gaps)
	a, err := Read(dir)
	assert.Equal(t, nil, err)
	for rev := begin; rev <= int(revision(12)); rev++ {
		tree, err := a.At(int64(rev), nil)
		switch {
		case rev > int(revision(4)) && rev < int(revision(9)):
			assert.T(t, errors.Is(err, ErrMissing), rev, err)
		case rev == int(revision(9)):
			sameTree(t, full, tree)
		default:
			assert.Equal(t, nil, err, rev)
			sameTree(t, model((rev-begin)/3), tree)
		}
	}
}

// An unfinished write before a gap is no loss.
func TestTornTailBeforeAGap(t *testing.T) {
	dir := t.TempDir()
	j := based(t, dir, Config{})
	put(t, j, 1, 5, 1)
	path := j.path
	j.Close()
	f, _ := os.OpenFile(path, os.O_APPEND|os.O_WRONLY, 0)
	f.Write([]byte("dzjr\x00\x00"))
	f.Close()
	j = open(t, dir, Config{})
	j.Begin("local", "ID", 500)
	emptyAt(t, dir, 500)
	j.Append(record(501))
	j.Commit()
	j.Close()
	a, _ := Read(dir)
	for f := range a.Verify(nil) {
		if !f.Harmless {
			t.Error(f.Err)
		}
	}
}

// The process is killed after Begin, while it creates the first segment and before the snapshot
// exists. The journal must not continue as if no change were missing.
func TestCrashAfterBegin(t *testing.T) {
	dir := t.TempDir()
	j := based(t, dir, Config{})
	put(t, j, 1, 5, 1) // up to 112
	j.Begin("local", "ID", 500)

	// killed during the first Commit: the file exists, but is empty
	mustWrite(t, filepath.Join(dir, fmt.Sprintf(segmentName, 2, 500)), nil)
	j.lock.Unlock()
	j = open(t, dir, Config{})
	t.Log("Rev after reopen:", j.Rev())
	if j.Rev() == 0 {
		return // begins anew
	}

	a, _ := Read(dir)
	if _, err := a.At(j.Rev(), nil); err != nil {
		t.Errorf("Rev() says %d is durable, and: %v", j.Rev(), err)
	}

	// the next commit must be readable
	r := record(j.Rev() + 1)
	j.Append(r)
	if err := j.Commit(); err != nil {
		t.Fatal(err)
	}

	a, _ = Read(dir)
	if _, err := a.At(j.Rev(), nil); err != nil {
		t.Errorf("committed, but: %v", err)
	}
	j.Close()
}

// The process is killed during the first Commit after Begin, when the snapshot exists. The gap is
// still recorded, so Verify reports no loss.
func TestCrashInFirstCommit(t *testing.T) {
	for _, headOnly := range []bool{false, true} {
		dir := t.TempDir()
		j := based(t, dir, Config{})
		put(t, j, 1, 5, 1)
		j.Begin("local", "ID", 500)
		emptyAt(t, dir, 500)
		var b []byte
		if headOnly { // head is whole, the first record torn
			b = appendFrame(b, place{seq: 2}, kindHead, &Head{
				Version: 1,
				Cluster: "local",
				Id:      "ID",
				Rev:     500,
				Gap:     true,
			})
			b = append(b, "dzjr"...)
		}

		mustWrite(t, filepath.Join(dir, fmt.Sprintf(segmentName, 2, 500)), b)
		j.lock.Unlock()
		j = open(t, dir, Config{})
		j.Append(record(501))
		if err := j.Commit(); err != nil {
			t.Fatal(err)
		}

		j.Close()
		a, _ := Read(dir)
		for f := range a.Verify(nil) {
			if !f.Harmless {
				t.Errorf("headOnly=%v: nothing is wrong, but verify: %v", headOnly, f.Err)
			}
		}
	}
}
