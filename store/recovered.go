package store

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/ha/doozer/internal/ctl"
)

// Succeed advances the replay across a recovery. The new cluster was recovered from the state at the
// revision "from", and has now reached rev. files are all that cluster's files below /ctl, in any order.
// The other files stay as they are, because such a cluster takes no writes from clients at first. All
// changes up to "from" must have been added.
//
// The history gets a Gap between the two revisions. It loses any changes above "from", which belong to a
// recovery that was interrupted. If the history cannot be continued so that it ends with these files, it
// begins again at rev.
func (r *Replayer) Succeed(from, rev int64, files []File) error {
	if err := r.checkWhole(); err != nil {
		return err
	}
	if r.err = r.checkSuccessor(from, rev, files); r.err != nil {
		return r.err
	}

	w := &r.w
	keeps := w.canGoBackTo(from)
	if keeps {
		if r.err = w.goBackTo(from); r.err != nil {
			return r.err
		}
	}
	if r.err = w.takeRenewals(files); r.err != nil {
		return r.err
	}
	deleted, set := w.ctlDifference(files)
	r.at, r.kept = rev, w.hist.next
	if keeps && (len(set) == 0 || set[0].Rev > from) {
		r.err = w.addSuccessor(from, rev, deleted, set)
		return r.err
	}

	w.dropHistory(rev)
	r.err = w.replaceFiles(rev, append(deleted, set...))
	w.dropHistory(rev)
	r.kept = w.hist.next
	return r.err
}

// checkSuccessor validates the arguments of Succeed. The recovered cluster's revision must lie above the
// replayed ones, and its files must be distinct files below /ctl.
func (r *Replayer) checkSuccessor(from, rev int64, files []File) error {
	if from < 0 || rev <= max(from, r.at) || rev > MaxRev {
		return fmt.Errorf("%w: revision %d of a cluster recovered from revision %d cannot follow revision %d",
			ErrBadSnapshot, rev, from, r.at)
	}
	paths := make(map[string]bool, len(files))
	for _, f := range files {
		switch {
		case !ctl.Contains(f.Path) || f.Rev < 1 || f.Rev > rev:
			return fmt.Errorf("%w: got %.80q with revision %d, want a file below %s with a revision from 1 to %d",
				ErrBadSnapshot, f.Path, f.Rev, ctl.Dir, rev)
		case paths[f.Path]:
			return snapshotError(f.Path, errTwice)
		}
		paths[f.Path] = true
	}
	return nil
}

// canGoBackTo reports whether the history has the state of a revision, and only files below /ctl
// have changed since.
func (w *writer) canGoBackTo(rev int64) bool {
	h := &w.hist
	if _, in := h.gapAt(rev); in || rev < h.floor {
		return false
	}
	for i := h.firstEntryFrom(rev + 1); i < h.next; i++ {
		if !ctl.Contains(h.entry(i).cur.record().path()) {
			return false
		}
	}
	return true
}

// EarliestReturn returns a revision such that Replayer.GoBack can roll this store back to it, or to any
// later one: the history has no later gap, and only files below /ctl have changed since.
func (s *Store) EarliestReturn() int64 {
	v := s.View()
	changes, earliest := v.ChangedPaths()
	for _, g := range v.st.hist.gaps {
		earliest = max(earliest, g.Before)
	}
	for rev, path := range changes {
		if !ctl.Contains(path) {
			return max(earliest, rev)
		}
	}
	return earliest
}

// GoBack removes the changes above a revision, which a recovery has dropped. Call it before the first
// change. If there are changes to remove, it takes the time and the memory to build the tree again.
func (r *Replayer) GoBack(rev int64) error {
	if err := r.checkWhole(); err != nil {
		return err
	}
	if rev > r.at || !r.w.canGoBackTo(rev) {
		r.err = fmt.Errorf("%w: cannot rewind the tree from revision %d to %d", ErrBadSnapshot, r.at, rev)
		return r.err
	}
	r.err = r.w.goBackTo(rev)
	r.at, r.kept = rev, r.w.hist.next
	return r.err
}

// goBackTo removes the changes above a revision from the tree and the history. If there are any, it
// builds both again: that is rare, and no other code has to know how to undo a change.
func (w *writer) goBackTo(rev int64) error {
	st := &state{tree: w.tree, hist: w.hist}
	gaps := slices.DeleteFunc(slices.Clone(st.hist.gaps), func(g Gap) bool { return g.Before > rev })
	if floor := st.hist.floor; st.hist.last > rev {
		first := &Store{cfg: w.cfg}
		err := first.loadFiles(0, floor, floor, func(yield func(File) bool) {
			View{st: st, at: floor}.FilesWithFields(func(f *File) bool { return yield(*f) })
		})
		if err != nil {
			return err
		}

		old := first.now.Load()
		*w = writer{tree: old.tree.beginEdit(), hist: old.hist, ids: first.ids, cfg: w.cfg}
		w.tree.quotas = quotas{}
		changes, _, err := View{st: st, at: rev}.Changes(floor)
		if err != nil {
			return err
		}
		for e := range changes {
			if err := w.replayChange(NewChange(&e)); err != nil {
				return snapshotError(e.Path, err)
			}
		}
	}
	w.hist.gaps = gaps
	return nil
}

// takeRenewals overwrites the tree's session files with the recovered cluster's, for the sessions that
// exist in both. Either side can have renewals that the other lacks.
func (w *writer) takeRenewals(files []File) error {
	if w.tree.format < RenewalsFormat {
		return nil
	}
	for i := range files {
		if f := &files[i]; IsSession(f.Path) {
			if old := w.tree.newestVersion(f.Path); !old.isFile() || old.created != f.Created {
				continue
			}
			if err := w.setSession(f); err != nil {
				return err
			}
		}
	}
	return nil
}

var ctlFiles = compileGlob(ctl.Dir + "/**")

// ctlDifference compares the given files with the tree's files below /ctl. deleted lists the paths that
// only the tree has. set lists the given files that are new or differ, in the order of their revisions.
func (w *writer) ctlDifference(files []File) (deleted, set []File) {
	v := w.newest()
	present := make(map[string]bool, len(files))
	for _, f := range files {
		present[f.Path] = true
		if old, ok := v.File(f.Path); !ok || !old.equals(&f) {
			set = append(set, f)
		}
	}
	slices.SortStableFunc(set, func(f, g File) int { return cmp.Compare(f.Rev, g.Rev) })

	if !present[ctl.Dir] && v.versionOf(ctl.Dir).isFile() {
		deleted = append(deleted, File{Path: ctl.Dir})
	}
	v.Walk(ctlFiles, func(path string, _ []byte, _ int64) bool {
		if !present[path] {
			deleted = append(deleted, File{Path: path})
		}
		return true
	})
	return deleted, set
}

func (f *File) equals(g *File) bool {
	return f.Rev == g.Rev && f.Created == g.Created && f.Writes == g.Writes &&
		bytes.Equal(f.Value, g.Value) && bytes.Equal(f.Fields, g.Fields)
}

// addSuccessor adds the changes of a recovered cluster, and the gap before them. The revisions of
// the deletions are unknown. They come first, so that a directory can replace a file.
func (w *writer) addSuccessor(from, rev int64, deleted, set []File) error {
	first := rev
	if len(set) > 0 {
		first = set[0].Rev
	}
	for _, f := range deleted {
		if err := w.replayChange(NewChange(&Event{Seqn: first, Path: f.Path, Del: true})); err != nil {
			return snapshotError(f.Path, err)
		}
	}
	for _, f := range set {
		e := Event{Seqn: f.Rev, Path: f.Path, Value: f.Value, Fields: f.Fields, Created: f.Created, Writes: f.Writes}
		if err := w.replayChange(NewChange(&e)); err != nil {
			return snapshotError(f.Path, err)
		}
	}
	return w.hist.addGap(Gap{After: from, Before: rev, Summary: first < rev}, rev)
}
