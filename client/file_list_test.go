package client

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

// TestFileList applies random changes to a view, and compares it with a map.
func TestFileList(t *testing.T) {
	testenv.SkipIfRace(t)
	r := rand.New(rand.NewPCG(8, 23))
	view, want := new(View), map[string]int64{}
	for rev := int64(1); rev < 1500; rev++ {
		old, last := view, map[string]Event{}
		var changes []Event
		for range 1 + r.IntN(1+r.IntN(30)) {
			path := fmt.Sprintf("/d%c%d", "/-"[r.IntN(2)], r.IntN(3000))
			ev := Event{Path: path, Rev: rev, Del: r.IntN(1500) < int(rev)-600}
			if _, ok := want[path]; !ok {
				ev.Del = false
			}
			changes = append(changes, ev)
			last[path] = ev
			want[path] = rev
		}

		for path, ev := range last {
			if ev.Del {
				delete(want, path)
			}
		}

		view = view.withChanges(changes)
		assert.Equal(t, len(want), view.Len())
		files, before := 0, ""
		for f := range view.All() {
			if f.Rev != want[f.Path] || comparePaths(before, f.Path) >= 0 {
				t.Fatalf("at revision %d, %v follows %q; its revision is to be %d", rev, f, before, want[f.Path])
			}
			files, before = files+1, f.Path
		}

		assert.Equal(t, len(want), files)
		for path := range last {
			f, ok := view.Get(path)
			assert.Equal(t, want[path], f.Rev)
			assert.Equal(t, want[path] > 0, ok)
		}

		diff := view.ChangesSince(old)
		assert.T(t, slices.IsSortedFunc(diff, func(a, b Event) int { return comparePaths(a.Path, b.Path) }))
		for _, ev := range diff {
			assert.Equal(t, last[ev.Path].Del, ev.Del)
			delete(last, ev.Path)
		}

		for path := range last { // created and deleted at once
			_, had := old.Get(path)
			assert.T(t, !had && want[path] == 0, path)
		}
		for _, part := range view.files.parts {
			assert.T(t, len(part) > 0 && len(part) <= maxPart)
		}
	}
	assert.T(t, len(view.files.parts) < 20+len(want)/(maxPart/8), len(view.files.parts), len(want))
}

// TestChangeCopiesFewFiles counts the parts that a change does not share.
func TestChangeCopiesFewFiles(t *testing.T) {
	for _, n := range []int{10_000, 100_000} {
		var files []File
		for i := range n {
			files = append(files, File{Path: fmt.Sprintf("/d/%06d", i), Rev: 1})
		}
		old := &View{rev: 1, files: newFileList(files)}
		view := old.withChanges([]Event{{Path: "/d/000777", Rev: 2}, {Path: "/d/000777x", Rev: 2}})
		looked := 0
		for range pairsThatDiffer(&old.files, &view.files) {
			looked++
		}
		assert.T(t, looked <= maxPart+1, looked)
		assert.Equal(t, 2, len(view.ChangesSince(old)))
	}
}
