package journal

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

// committed is a journal with the file offset after each commit.
type committed struct {
	dir  string
	path string  // of its only segment
	ends []int64 // ends[i] is where the segment ended when record i was durable
}

func commit(t *testing.T, n int) *committed {
	t.Helper()
	c := &committed{dir: memoryDir(t), ends: []int64{0}}
	j := based(t, c.dir, Config{})
	for i := 1; i <= n; i++ {
		put(t, j, i, i+1, 1)
		c.ends = append(c.ends, j.size)
	}
	c.path = j.path
	assert.Equal(t, nil, j.Close())
	return c
}

// whole returns how many records end at or before an offset.
func (c *committed) whole(size int64) (n int) {
	for n+1 < len(c.ends) && c.ends[n+1] <= size {
		n++
	}
	return n
}

// A process that is killed during a write may leave any part of it. For each possible length of a
// segment, Open must find exactly the complete records, and continue after them.
func TestCutAnywhere(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	c := commit(t, 12)
	all := mustRead(t, c.path)
	for size := range len(all) {
		dir := copyOf(t, c.dir)
		assert.Equal(t, nil, os.Truncate(filepath.Join(dir, filepath.Base(c.path)), int64(size)))
		n := c.whole(int64(size))
		revs, damage, gaps := contents(t, dir)
		assert.Equal(t, revisions(n), revs, size)
		assert.Equal(t, 0, len(gaps), size)
		for _, d := range damage {
			assert.T(t, d.Tail && d.Offset+d.Len == int64(size), size, d)
		}
		j := open(t, dir, Config{})
		assert.Equal(t, revision(n), j.Rev(), size)
		put(t, j, n+1, 15, 2)
		assert.Equal(t, nil, j.Close())
		revs, damage, gaps = contents(t, dir)
		assert.Equal(t, revisions(14), revs, size)
		assert.Equal(t, 0, len(damage)+len(gaps), size)
		sound(t, dir)
		assert.Equal(t, nil, os.RemoveAll(dir))
	}
}

// headLen returns the length of a segment's head.
func headLen(b []byte) int64 {
	n, _ := new(sumBuffer).frameLen(place{seq: 1}, b)
	return int64(n)
}

// sound checks that the last tree is available, and that Verify finds no loss.
func sound(t *testing.T, dir string) {
	t.Helper()
	a, err := Read(dir)
	assert.Equal(t, nil, err)
	end, _, err := a.End()
	assert.Equal(t, nil, err)
	tree, err := a.At(end, nil)
	assert.Equal(t, nil, err)
	sameTree(t, model(int(end-begin)/3), tree)
	for f, err := range a.Verify(nil) {
		assert.Equal(t, nil, err)
		assert.T(t, f.Harmless, f.Err)
	}
}

// A damaged byte affects nothing else, and is reported with its position. A reopened journal
// continues before the damage, because the cluster may still have the lost changes.
func TestFlipAnywhere(t *testing.T) {
	testenv.SkipIfRace(t)
	t.Parallel()
	c := commit(t, 9)
	all := mustRead(t, c.path)
	for at := range all {
		b := bytes.Clone(all)
		b[at] ^= 1 << (at % 8)
		dir := copyOf(t, c.dir)
		path := filepath.Join(dir, filepath.Base(c.path))
		mustWrite(t, path, b)
		hit := c.whole(int64(at)) + 1 // the record
		inHead := int64(at) < headLen(all)

		revs, _, gaps := contents(t, dir)
		want := revisions(9)
		if !inHead {
			want = append(revisions(hit-1), want[hit:]...)
		}
		assert.Equal(t, want, revs, at)
		assert.Equal(t, !inHead && hit < 9, len(gaps) == 1, at, gaps)
		told := damageIn(t, dir)
		assert.T(t, len(told) == 1 && told[0].Path == path && told[0].Offset <= int64(at) &&
			int64(at) < told[0].Offset+told[0].Len, at, told)
		if inHead {
			continue
		}
		var log bytes.Buffer
		j := open(t, dir, Config{Log: slog.New(slog.NewTextHandler(&log, nil))})
		assert.Equal(t, revision(hit-1), j.Rev(), at)
		assert.T(t, strings.Contains(log.String(), "offset") && strings.Contains(log.String(), "durable"), log.String())
		put(t, j, hit, 12, 1) // the cluster had it
		assert.Equal(t, nil, j.Close())
		revs, damage, gaps := contents(t, dir)
		assert.Equal(t, revisions(11), revs, at)
		assert.Equal(t, 0, len(damage)+len(gaps), at)
		sound(t, dir)
		assert.Equal(t, nil, os.RemoveAll(dir))
	}
}

// damageIn returns all damage that Verify finds.
func damageIn(t *testing.T, dir string) (found []*Damage) {
	t.Helper()
	a, err := Read(dir)
	assert.Equal(t, nil, err)
	for f, err := range a.Verify(nil) {
		assert.Equal(t, nil, err)
		if d, ok := f.Err.(*Damage); ok {
			found = append(found, d)
		}
	}
	return found
}

// Damage in an older segment is permanent. All revisions before it, and all from the next snapshot
// on, stay available.
func TestFlipInTheMiddle(t *testing.T) {
	testenv.SkipIfRace(t)
	t.Parallel()
	testenv.SkipIfShort(t)
	dir := memoryDir(t)
	j := based(t, dir, Config{SegmentBytes: 150})
	put(t, j, 1, 31, 1)
	saveModel(t, dir, 25)
	assert.Equal(t, nil, j.Close())
	for i, path := range segments(t, dir)[:4] {
		all := mustRead(t, path)
		for at := range all {
			b := bytes.Clone(all)
			b[at] ^= 0x10
			mustWrite(t, path, b)
			a, err := Read(dir)
			assert.Equal(t, nil, err)
			revs, _, gaps := contents(t, dir)
			inHead := int64(at) < headLen(all)
			lost := 1
			if inHead {
				lost = 0
			}

			assert.Equal(t, 30-lost, len(revs), i, at)
			assert.Equal(t, lost, len(gaps), i, at)
			for n := at % 5; n <= 30; n += 5 {
				tree, err := a.At(revision(n), nil)
				if err == nil {
					sameTree(t, model(n), tree)
				}
				ok := inHead || n >= 25 || revision(n) <= gaps[0].After
				assert.Equal(t, ok, err == nil, i, at, n, err)
			}

			harm := 0
			for f, err := range a.Verify(nil) {
				assert.Equal(t, nil, err)
				if !f.Harmless {
					harm++
				}
			}
			assert.Equal(t, 2*lost, harm, i, at) // the damage and the gap
		}
		mustWrite(t, path, all)
	}
}

// A snapshot that is damaged or cut anywhere is not used. An older one takes its place.
func TestDamagedSnapshot(t *testing.T) {
	testenv.SkipIfRace(t)
	dir := memoryDir(t)
	j := based(t, dir, Config{})
	put(t, j, 1, 31, 1)
	saveModel(t, dir, 20)
	assert.Equal(t, nil, j.Close())
	path := SnapshotPath(dir, revision(20))
	all := mustRead(t, path)
	a, err := Read(dir)
	assert.Equal(t, nil, err)
	check := func(b []byte) {
		t.Helper()
		mustWrite(t, path, b)
		_, err := LoadSnapshot(path)
		assert.NotEqual(t, nil, err)
		tree, err := a.At(revision(25), nil)
		assert.Equal(t, nil, err)
		sameTree(t, model(25), tree)
		harm := 0
		for f, err := range a.Verify(nil) {
			assert.Equal(t, nil, err)
			if !f.Harmless {
				harm++
			}
		}
		assert.Equal(t, 1, harm)
	}

	for at := range all {
		b := bytes.Clone(all)
		b[at] ^= 4
		check(b)
		check(all[:at])
	}
	check(append(bytes.Clone(all), 0))
	check(append(bytes.Clone(all), all...))
}
