package store

import (
	"fmt"
	"iter"
)

// File is a file of a snapshot.
type File struct {
	Path  string
	Value []byte // a store that is built from the file copies the value
	Rev   int64

	Fields []byte // the metadata of the file's last change (see Step.Fields); copied like Value

	Created int64 // the revision that created the file; 0 if unknown, as for files from before format 1
	Writes  int64 // how often the file has been set, including its creation; 0 if Created is 0
}

// toRecord returns the record that sets the file, or an error if no tree can have the file.
func (f *File) toRecord() (record, error) {
	if err := f.check(); err != nil {
		return nil, err
	}
	return makeRecord(kindSet, f.Path, f.Fields, f.Value), nil
}

// check returns an error if no tree can have the file.
func (f *File) check() error {
	switch err := CheckStoredPath(f.Path); {
	case err != nil:
		return err
	case len(f.Value) > MaxValue, len(f.Fields) > MaxFields:
		return ErrValueTooLarge
	case f.Path == "/":
		return ErrIsDir
	case f.Created < 0, f.Created > f.Rev, f.Writes < 0, f.Writes > maxWrites, (f.Created == 0) != (f.Writes == 0):
		return fmt.Errorf("inconsistent metadata: created at revision %d, written %d times, last at revision %d",
			f.Created, f.Writes, f.Rev)
	}
	return nil
}

// Restore returns a store with the files of another store's view at revision applied, whose
// View.Rev was rev. The files may come in any order; that of View.Files is the fastest. The new
// store can be read from revision rev on, and watched from rev+1 on. Errors: ErrBadConfig, and
// ErrBadSnapshot if no view can have exactly these files.
func Restore(cfg Config, applied, rev int64, files iter.Seq[File]) (*Store, error) {
	s, err := New(cfg)
	if err != nil {
		return nil, err
	}
	return s, s.loadFiles(0, applied, rev, files)
}

// Successor prepares the replacement of this store by another store's view. The arguments are those
// of Restore. It may be called from any goroutine while this store is in use. Call Replace when the
// successor is ready.
func (s *Store) Successor(applied, rev int64, files iter.Seq[File]) (*Store, error) {
	next := &Store{cfg: s.cfg}
	return next, next.loadFiles(s.now.Load().hist.next+leap, applied, rev, files)
}

// leap is how far a successor's history entry numbers begin ahead of the current store's. The current
// store uses the numbers in between until the successor replaces it, and never needs that many.
const leap = 1 << 40

// Replace makes this store show the tree and the history of a Successor, including everything that
// was applied to it since. It takes the same time for any number of files. Watches get ErrTooLate
// if they wait for a revision that the successor already has. Replace must be called on Apply's
// goroutine, and next must not be used afterwards. Error: ErrBadSnapshot if next is behind this
// store, which does not change then.
func (s *Store) Replace(next *Store) error {
	old, st := s.now.Load(), next.now.Load()
	if st.applied < old.applied || st.hist.first < old.hist.next {
		return fmt.Errorf("%w: a snapshot at revision %d cannot replace the tree at revision %d",
			ErrBadSnapshot, st.applied, old.applied)
	}
	s.ids = next.ids
	st = new(*st)
	st.hist.dropped = old.hist.dropped + old.size() // older views now keep their whole tree alone
	s.now.Store(st)
	s.watchers.endBefore(st.rev, st.hist.first)
	s.watchers.offered.Store(st.applied)
	s.wakeMatcher()
	s.waiters.wakeUpTo(st.applied)
	return nil
}

// loadFiles sets the first state of a store: only files, and a history that begins at entry at. Entry
// numbers continue from a store to its successor, because watches that wait for later revisions
// stay open.
func (s *Store) loadFiles(at, applied, rev int64, files iter.Seq[File]) error {
	if rev < 0 || rev > applied {
		return fmt.Errorf("%w: a tree at revision %d cannot have its last mutation at %d", ErrBadSnapshot, applied, rev)
	}
	var p bulkLoader
	for f := range files {
		if f.Rev < 1 || f.Rev > rev {
			return fmt.Errorf("%w: %.80q has revision %d, want 1 to %d", ErrBadSnapshot, f.Path, f.Rev, rev)
		}
		if err := p.addFile(f); err != nil {
			return snapshotError(f.Path, err)
		}
	}

	s.ids = new(pathIDs)
	t, err := p.build(s.ids)
	if err != nil {
		return err
	}

	st := &state{t, emptyHistory(at, rev), applied, rev, noOutcomes(&t, applied)} // all revisions above rev are nops
	s.readQuotas(st)
	s.now.Store(st)
	return nil
}

func snapshotError(path string, err error) error {
	return fmt.Errorf("%w: %.80q: %w", ErrBadSnapshot, path, err)
}
