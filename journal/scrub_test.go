package journal

import (
	"errors"
	"os"
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

// threeSnapshots returns a folder with three snapshots, and a segment of ten records after each.
func threeSnapshots(t *testing.T) *Archive {
	t.Helper()
	dir := memoryDir(t)
	j := based(t, dir, Config{})
	for n := 0; n < 30; n += 10 {
		saveModel(t, dir, n)
		j.Rotate()
		put(t, j, n+1, n+11, 1)
	}
	assert.Equal(t, nil, j.Close())
	a, err := Read(dir)
	assert.Equal(t, nil, err)
	return a
}

func TestScrubFindsDamageInEachFile(t *testing.T) {
	for name, damage := range map[string]func(path string){
		"a bit in the middle": func(path string) { flip(t, path, len(mustRead(t, path))/2) },
		"the last bit":        func(path string) { flip(t, path, -1) },
		"cut off":             func(path string) { assert.Equal(t, nil, os.Truncate(path, 60)) },
		"zeros":               func(path string) { mustWrite(t, path, make([]byte, 500)) },
	} {
		for i, from := range []int{10, 10, 0, 20, 0, 0} { // a snapshot and a segment by turns
			a := threeSnapshots(t)
			damage([]string{a.Snapshots[i/2].Path, a.Segments[i/2].Path}[i%2])
			err := a.ScrubNewest(revision(30), nil)
			if i >= 4 {
				assert.T(t, errors.Is(err, ErrLost), name, i, err)
				continue
			}
			assert.Equal(t, nil, err, name, i)

			found, err := a.ScrubHistory(revision(30), nil)
			assert.T(t, err == nil && len(found.Damage) == 1, name, i, found, err)
			assert.Equal(t, revision(from), a.Reach(found.From).Rev, name, i)
		}
	}
}

func TestScrubOfDroppedFiles(t *testing.T) {
	a := threeSnapshots(t)
	_, err := a.Prune(Retention{Rev: revision(10)}, time.Time{})
	assert.Equal(t, nil, err)
	found, err := a.ScrubHistory(revision(30), nil)
	assert.Equal(t, nil, err)
	assert.Equal(t, Scrubbed{From: revision(10)}, found)

	err = a.ScrubNewest(revision(5), nil)
	assert.T(t, errors.Is(err, ErrMissing) && !errors.Is(err, ErrLost), err)
}

// A damaged snapshot stays after a repair. It must not keep a journal above its limit of size.
func TestPruneBySizeSkipsDamagedSnapshot(t *testing.T) {
	a := threeSnapshots(t)
	flip(t, a.Snapshots[1].Path, -1)
	removed, err := a.Prune(Retention{Bytes: a.bytesFrom(1)}, time.Time{})
	assert.Equal(t, nil, err)
	assert.Equal(t, []string{a.Segments[0].Path, a.Segments[1].Path, a.Snapshots[0].Path, a.Snapshots[1].Path}, removed)
}
