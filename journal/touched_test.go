package journal

import (
	"fmt"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/require"
)

// touchInTurns writes a revision and a snapshot for each list of paths. The first is begin+1.
func touchInTurns(t *testing.T, turns ...[]string) *Archive {
	dir := memoryDir(t)
	j := based(t, dir, Config{})
	for i, paths := range turns {
		rec := &Record{Rev: begin + 1 + int64(i)}
		for _, path := range paths {
			rec.Changes = append(rec.Changes, &Change{Path: path}, &Change{Path: path, Del: true})
		}
		assert.Equal(t, nil, j.Append(rec))
		assert.Equal(t, nil, j.Commit())
		a, err := Read(dir)
		assert.Equal(t, nil, err)
		head, files, err := a.StreamAt(rec.Rev, nil)
		assert.Equal(t, nil, err)
		require.Less(t, head.SizeVT(), 2*maxTouchedBytes)
		assert.Equal(t, nil, SaveSnapshot(SnapshotPath(dir, rec.Rev), head, files))
	}
	a, err := Read(dir)
	assert.Equal(t, nil, err)
	return a
}

func TestSnapshotsSayWhatIsUntouched(t *testing.T) {
	many := func(format string) (paths []string) {
		for i := range maxTouchedBytes / 8 {
			paths = append(paths, fmt.Sprintf(format, i))
		}
		return paths
	}
	a := touchInTurns(t,
		[]string{"/app/db/host"},
		[]string{"/ctl/node/A/applied"},
		[]string{"/ctl/user/ann"},
		append(many("/jobs/queue/%d"), "/app/db/port"),
		many("/directory%d/a"))

	for prefix, want := range map[string]string{ // x: that revision may have touched it
		"/app/db/host": "x..xx", "/app/db/port": "...xx", "/app/d": "x..xx", "/app/web": "....x",
		"/jobs/queue/7/a": "...xx", "/ctl/": "..x.x", "/": "x.xxx",
	} {
		isUntouched := a.Untouched(prefix)
		for from := range len(want) {
			for to := from + 1; to <= len(want); to++ {
				isQuiet := !strings.Contains(want[from:to], "x")
				assert.Equal(t, isQuiet, isUntouched(begin+int64(from), begin+int64(to)), prefix, from, to)
			}
		}
	}

	// Nothing is known before the first snapshot, or of one with a damaged head.
	assert.T(t, !a.Untouched("/none")(begin-1, begin+1))
	flip(t, a.Snapshots[2].Path, headerLen+1)
	assert.T(t, !a.Untouched("/none")(begin, begin+3))
}

func TestCopyOfATreeNamesNoTouchedPaths(t *testing.T) {
	a := touchInTurns(t, []string{"/deleted"})
	tree, err := a.At(begin+1, nil)
	assert.Equal(t, nil, err)
	assert.T(t, tree.Head.Touched == nil, tree.Head)

	salvaged, err := a.Salvage(begin+1, nil)
	assert.Equal(t, nil, err)
	assert.T(t, salvaged.Head.Touched == nil, salvaged.Head)

	latest, err := LoadLatest(a.Dir)
	assert.Equal(t, nil, err)
	assert.T(t, latest.Head.Touched == nil, latest.Head)
}
