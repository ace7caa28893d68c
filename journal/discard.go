package journal

import (
	"fmt"
	"path/filepath"

	"github.com/ha/doozer/store"
)

// discardedName is the name of a snapshot that is no part of the journal, with the id of its
// cluster and its revision. Only an operator deletes such a file.
const discardedName = "discarded-%s-%v.snap"

// DiscardedPattern returns the glob for the snapshots that SaveDiscarded has written to a folder.
func DiscardedPattern(dir string) string {
	return filepath.Join(dir, fmt.Sprintf(discardedName, "*", "*"))
}

// SaveDiscarded saves the journal's newest tree in its folder, before the tree of another cluster
// replaces it. It returns the path of that snapshot.
func (j *Journal) SaveDiscarded() (path string, err error) {
	latest, err := j.disk.LoadLatest(j.dir)
	if err != nil {
		return "", err
	}
	path = filepath.Join(j.dir, filepath.Base(fmt.Sprintf(discardedName, latest.Head.Id, latest.Head.Rev)))
	return path, j.disk.SaveSnapshotAs(path, j.cfg.Mode, latest.Head, func(yield func(store.File, error) bool) {
		for f := range latest.Files() {
			if !yield(f, nil) {
				return
			}
		}
	})
}
