package client

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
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
		if view.Len() > 0 {
			assert.T(t, checkedHeight(t, view.files.root) <= 4)
		}
	}
}

// A view keeps its files while later views split, shrink and drop the branches that it shares with them.
func TestOldViewsStayUnchanged(t *testing.T) {
	r := rand.New(rand.NewPCG(5, 6))
	views, wanted := []*View{numberedFiles(250)}, [][]File{}
	for rev := int64(2); rev < 100; rev++ {
		old := views[len(views)-1]
		wanted = append(wanted, slices.Collect(old.All()))
		var changes []Event
		for i, del := r.IntN(500), r.IntN(2) == 0; len(changes) == 0 || r.IntN(30) > 0; i++ {
			changes = append(changes, Event{Path: fmt.Sprintf("/d/%06d", i), Rev: rev, Del: del})
		}
		views = append(views, old.withChanges(changes))
	}
	for i, want := range wanted {
		assert.T(t, reflect.DeepEqual(want, slices.Collect(views[i].All())) && views[i].Len() == len(want), i)
		checkedHeight(t, views[i].files.root)
	}
}

// checkedHeight checks the invariants of a branch, and returns its height.
func checkedHeight(t *testing.T, b *fileBranch) int {
	if b == nil {
		return 0
	}
	heights := map[int]bool{}
	for _, n := range b.children {
		if heights[checkedHeight(t, n.branch)] = true; n.branch != nil && n.first != n.branch.children[0].first {
			t.Fatalf("the node of %s begins with %s", n.first.Path, n.branch.children[0].first.Path)
		}
	}
	if len(heights) != 1 || len(b.children) > maxChildren {
		t.Fatalf("a branch has %d children of the heights %v", len(b.children), heights)
	}
	return 1 + slices.Collect(maps.Keys(heights))[0]
}

// numberedFiles returns a view of the files /d/000000, /d/000001 and so on.
func numberedFiles(n int) *View {
	files := make([]*File, n)
	for i := range files {
		files[i] = &File{Path: fmt.Sprintf("/d/%06d", i), Rev: 1}
	}
	return &View{rev: 1, files: newFileList(files...)}
}

// A change allocates two objects for each level of the tree, and a comparison finds only the changed files.
func TestChangeCopiesFewFiles(t *testing.T) {
	for _, n := range []int{1000, 100_000} {
		old := numberedFiles(n)
		changes := []Event{{Path: "/d/000777", Rev: 2}}
		allocs := testing.AllocsPerRun(10, func() { old.withChanges(changes) })
		assert.T(t, int(allocs) <= 2*checkedHeight(t, old.files.root)+4, allocs)

		view, looked := old.withChanges(append(changes, Event{Path: "/d/000777x", Rev: 2})), 0
		for range pairsThatDiffer(&old.files, &view.files) {
			looked++
		}
		assert.Equal(t, 2, looked)
	}
}

// A list shrinks to nothing, and can be read from any path meanwhile.
func TestFileListShrinks(t *testing.T) {
	const n = 600
	view := numberedFiles(n)
	all, want := view, slices.Collect(view.All())
	for r := rand.New(rand.NewPCG(1, 2)); len(want) > 0; {
		i := r.IntN(len(want))
		path := want[i].Path
		view, want = view.withChanges([]Event{{Path: path, Rev: 2, Del: true}}), slices.Delete(want, i, i+1)
		assert.T(t, slices.EqualFunc(want[i:], slices.Collect(view.files.from(path)), func(a, b File) bool {
			return a.Path == b.Path
		}), path)
		assert.Equal(t, n-len(want), len(view.ChangesSince(all)))
		assert.T(t, len(want) != 1 || checkedHeight(t, view.files.root) == 1)
	}
	assert.Equal(t, fileList{}, view.files)
}
