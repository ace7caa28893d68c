package store

import (
	"fmt"
	"slices"
)

// Fork returns a store with the newest files of s, except for those at the paths of changes. Each
// element of changes replaces the file at its path, or deletes it if the element's revision is 0.
// applied becomes the new store's revision, and rev that of its last mutation. Its history begins empty,
// as after Restore. Both stores share the unchanged files, so this takes no longer for a large tree.
// Nothing may be applied to s after the first Fork. Errors: ErrBadConfig, and ErrBadSnapshot if no view
// can have exactly these files.
func (s *Store) Fork(cfg Config, applied, rev int64, changes []File) (*Store, error) {
	next, err := New(cfg)
	if err != nil {
		return nil, err
	}

	old := s.now.Load()
	if rev < old.rev || rev > applied {
		return nil, fmt.Errorf("%w: revision %d, whose last mutation is at %d, cannot follow revision %d",
			ErrBadSnapshot, applied, rev, old.rev)
	}

	next.ids = &pathIDs{next: s.ids.next, free: slices.Clone(s.ids.free)}
	w := writer{tree: old.tree.beginEdit(), hist: old.hist, ids: next.ids, cfg: next.cfg}
	w.tree.quotas = quotas{} // readQuotas recounts the usage of the quotas
	w.dropHistory(old.rev)
	if err := w.replaceFiles(rev, changes); err != nil {
		return nil, err
	}

	w.dropHistory(rev)
	st := &state{w.tree, w.hist, applied, rev, noOutcomes(&w.tree, applied)}
	next.readQuotas(st)
	next.now.Store(st)
	return next, nil
}

// replaceFiles deletes the files at the paths of changes, and then creates those that are to exist.
// In this order a directory can replace a file.
func (w *writer) replaceFiles(rev int64, changes []File) error {
	for _, f := range changes {
		if !w.tree.newestVersion(f.Path).isFile() {
			continue
		}
		if err := w.applyOp(rev, op{makeRecord(kindDel, f.Path, nil, nil), f.Path, Clobber}); err != nil {
			return snapshotError(f.Path, err)
		}
	}

	for _, f := range changes {
		if f.Rev == 0 {
			continue
		}
		if f.Rev < 0 || f.Rev > rev {
			return fmt.Errorf("%w: %.80q has revision %d, want 1 to %d", ErrBadSnapshot, f.Path, f.Rev, rev)
		}
		rec, err := f.toRecord()
		if len(f.Value) > maxValueIn(w.tree.format) {
			err = ErrValueTooLarge
		}
		if err == nil {
			err = w.applyOp(f.Rev, op{rec, f.Path, Clobber})
		}
		if err != nil {
			return snapshotError(f.Path, err)
		}
		w.tree.newestVersion(f.Path).setOrigin(f.Created, f.Writes)
	}
	return nil
}

// dropHistory drops all changes, and begins a history after revision rev. Its entries are in chunks
// of their own, because another store may still use the last chunk.
func (w *writer) dropHistory(rev int64) {
	for w.hist.first < w.hist.next {
		w.hist.dropOldest()
	}
	w.removeTombstones(w.hist.next - w.hist.tidied)
	w.hist = emptyHistory(w.hist.next, rev)
}

// Totals returns the number of files in the newest tree, and the tree's size as Sizes.Bytes counts it.
func (v View) Totals() (files int, bytes int64) { return v.st.tree.files, v.st.tree.bytes }
