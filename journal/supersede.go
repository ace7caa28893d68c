package journal

import (
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/ha/doozer/store"
)

// The revisions in a journal must only rise. An interrupted recovery can break that rule: it leaves an
// unfinished cluster in a few journals, and the next recovery uses the same revisions, or lower ones.
// Readers would mix the two clusters, so the files of the unfinished one have to go.
//
// Every tree of the unfinished cluster counts as the state from which that cluster was recovered. The
// steps of Supersede keep one of these trees, or that state itself, until the new snapshot is durable.
// The journal is therefore usable for a recovery after a power cut at any moment.

// Highest returns the highest revision in the journal. That includes records which are unusable because
// the snapshot before them is missing.
func (j *Journal) Highest() int64 { return max(j.last, j.highest) }

// Supersede continues the journal with a snapshot of a new cluster whose revisions overlap those in the
// journal. The argument began is that cluster's first revision. Supersede removes the files with that
// revision or a higher one. The caller has to know that those files belong to clusters which never
// served clients, and that for a recovery the journal's newest tree stands for the tree at the revision
// "kept". After an error, Supersede can be repeated.
func (j *Journal) Supersede(kept, began int64, h *Head, files iter.Seq2[store.File, error]) error {
	if kept >= began || began > h.Rev {
		return fmt.Errorf("%s: revisions are out of order: the new cluster began at %d, the journal keeps up to %d, and the snapshot is at %d",
			j.dir, began, kept, h.Rev)
	}
	j.closeSegment()
	j.clearPending()
	err := j.replaceFiles(kept, began, h, files)
	return errors.Join(err, j.findStateAgain())
}

// findStateAgain reads the directory again after its files were replaced, to find the revision after
// which the journal continues.
func (j *Journal) findStateAgain() error {
	j.head, j.chain, j.provisional = Head{}, chain{}, false
	j.last, j.lastTime, j.highest = 0, 0, 0
	err := j.findState()
	if err != nil {
		j.last, j.highest = 0, store.MaxRev // the state is unknown, so make Append and Begin fail
	}
	return err
}

// replaceFiles replaces the files of an interrupted recovery by the new cluster's snapshot. The
// arguments are those of Supersede. Each step is durable before the next one begins.
func (j *Journal) replaceFiles(kept, began int64, h *Head, files iter.Seq2[store.File, error]) error {
	segs, snaps, err := j.disk.listFiles(j.dir)
	if err != nil {
		return err
	}
	void, end, err := segmentsFrom(segs, kept, began)
	if err != nil {
		return err
	}
	// Lower the durable mark first: a journal that ends below it counts as damaged.
	if err := j.mark.lower(j.dir, end); err != nil {
		return err
	}
	// Remove the old segments first, or readers would apply them to the new snapshot.
	if err := j.removeInOrder(void); err != nil {
		return err
	}
	if err := j.disk.SaveSnapshotAs(SnapshotPath(j.dir, h.Rev), j.cfg.Mode, h, files); err != nil {
		return err
	}

	void = nil
	for _, s := range snaps {
		if s.Rev >= began && s.Rev != h.Rev {
			void = append(void, s.Path)
		}
	}
	return j.removeInOrder(void)
}

// FinishSupersede removes the obsolete snapshots that remain if Supersede was interrupted after saving
// the new one. Readers would mistake them for trees of the journal's cluster. began is that cluster's
// first revision.
func (j *Journal) FinishSupersede(began int64) error {
	if j.last == 0 || j.chain.snapshot <= began {
		return nil
	}
	_, snaps, err := j.disk.listFiles(j.dir)
	if err != nil {
		return err
	}
	var void []string
	for _, s := range snaps {
		if s.Rev < began || s.Rev >= j.chain.snapshot {
			continue
		}
		h, err := s.Head()
		if d, ok := errors.AsType[*Damage](err); ok && d.unread || err != nil && !isContentError(err) {
			return err
		}
		if err == nil && h.Id != j.head.Id { // a snapshot without a valid head can stay: no reader uses it
			void = append(void, s.Path)
		}
	}
	return j.removeInOrder(void)
}

// segmentsFrom returns the paths of the segments that have revisions >= began, the newest first, and the
// highest revision in the other segments. For segments that begin after the revision kept, it relies on
// the file names, because a read error would hide their records.
func segmentsFrom(segs []Segment, kept, began int64) (paths []string, end int64, err error) {
	for _, s := range slices.Backward(segs) {
		last := s.UpTo
		if s.UpTo > end && (s.After < kept || s.UpTo < began) {
			if last, _, err = s.End(); err != nil && !isContentError(err) {
				return nil, 0, err
			}
		}
		if last >= began {
			paths = append(paths, s.Path)
		} else {
			end = max(end, last)
		}
	}
	return paths, end, nil
}

// removeInOrder removes files one by one, and syncs the directory after each. So even after a power cut,
// a file is gone only if all files before it in paths are gone.
func (j *Journal) removeInOrder(paths []string) error {
	for _, path := range paths {
		if err := j.disk.FS().Remove(path); err != nil {
			return err
		}
		if err := j.disk.syncDir(j.dir); err != nil {
			return err
		}
	}
	return nil
}
