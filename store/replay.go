package store

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/ha/doozer/internal/ctl"
)

// Changes returns the changes above revision after, up to that of the view, in order, and the gaps
// among them. A Replayer needs both. Error: ErrTooLate if the history does not have the state of
// revision after. Renewals are not among the changes: see Replayer.SetSession.
func (v View) Changes(after int64) (iter.Seq[Event], []Gap, error) {
	h := &v.st.hist
	if after < h.floor {
		return nil, nil, fmt.Errorf("%w: changes after revision %d were requested, but only those after %d are kept",
			ErrTooLate, after, h.floor)
	}
	if err := h.checkNoGap(after); err != nil {
		return nil, nil, err
	}

	gaps := slices.DeleteFunc(slices.Clone(h.gaps), func(g Gap) bool { return g.Before <= after || g.Before > v.at })
	return func(yield func(Event) bool) {
		for i, end := h.firstEntryFrom(after+1), h.firstEntryFrom(v.at+1); i < end; i++ {
			if s := h.entry(i); s.event && !yield(s.toEvent()) {
				return
			}
		}
	}, gaps, nil
}

// Replayer builds a store from another one and later changes, as watches and journals have them. The
// result equals a store that has applied their mutations. Only one goroutine may use it.
//
// Its errors are ErrBadSnapshot. An error from any method but Store is final: all later calls return the
// same one.
type Replayer struct {
	w    writer
	at   int64 // the latest revision that has been replayed
	more bool  // further changes of the latest revision are still to come
	kept int64 // the first entry of the latest revision; trimming stops there
	err  error

	renewed int64 // the highest revision of a file passed to SetSession
}

// Replay returns a Replayer that begins with the newest tree and the history of s. It shares them
// with s, so this takes no longer for a large tree. s does not change, whatever is replayed, but
// nothing may be applied to it after the first Replay. Error: ErrBadConfig.
func (s *Store) Replay(cfg Config) (*Replayer, error) {
	cfg, err := cfg.check()
	if err != nil {
		return nil, err
	}
	old := s.now.Load()
	ids := &pathIDs{next: s.ids.next, free: slices.Clone(s.ids.free)}
	w := writer{tree: old.tree.beginEdit(), hist: old.hist.clone(), ids: ids, cfg: cfg}
	w.tree.quotas = quotas{} // readQuotas recounts the usage of the quotas
	return &Replayer{w: w, at: old.applied, kept: old.hist.next}, nil
}

// Change is a checked copy of an event. Making it is half of the work of a replay, and needs no
// Replayer, so another goroutine can do that.
type Change struct {
	v               *version // nil if err is set
	err             error
	created, writes int64
	more            bool
}

// NewChange copies an event. Event.More must be set if another change of the same revision follows.
// Event.Rev and Event.Previous are ignored. If the event is invalid, AddChange returns the error.
func NewChange(e *Event) Change {
	f := File{Path: e.Path, Value: e.Value, Rev: e.Seqn, Fields: e.Fields, Created: e.Created, Writes: e.Writes}
	if err := f.check(); err != nil {
		return Change{err: changeError(e.Seqn, e.Path, err)}
	}
	kind, value := kindSet, e.Value
	if e.Del {
		kind, value = kindDel, nil
	}
	v := newVersion(e.Seqn, makeRecord(kind, e.Path, e.Fields, value))
	return Change{v: v, created: e.Created, writes: e.Writes, more: e.More}
}

func changeError(rev int64, path string, err error) error {
	return fmt.Errorf("revision %d: %w", rev, snapshotError(path, err))
}

// Add adds the next change. It is short for AddChange(NewChange(e)).
func (r *Replayer) Add(e *Event) error { return r.AddChange(NewChange(e)) }

// AddChange adds the next change. The store keeps it, so it can be added only once.
func (r *Replayer) AddChange(c Change) error {
	if r.err = cmp.Or(r.err, c.err); r.err != nil {
		return r.err
	}
	if err := r.addChange(c); err != nil {
		r.err = changeError(c.v.seqn, c.v.record().path(), err)
	}
	return r.err
}

func (r *Replayer) addChange(c Change) error {
	seqn := c.v.seqn
	switch {
	case r.more && seqn != r.at:
		return fmt.Errorf("changes of revision %d are missing", r.at)
	case !r.more && seqn <= r.at, seqn > MaxRev:
		return fmt.Errorf("the change cannot follow revision %d", r.at)
	case !r.more:
		r.kept = r.w.hist.next
	}

	if err := r.w.replayChange(c); err != nil {
		return err
	}
	if r.at, r.more = seqn, c.more; !r.more {
		r.w.trimHistory(r.kept)
	}
	return nil
}

var errMissed = errors.New("an earlier change of the file is missing")

// replayChange applies one change. It does not cascade, for example to a deleted file's link, because
// cascaded changes are replayed as events of their own.
func (w *writer) replayChange(c Change) error {
	if c.err != nil {
		return c.err
	}
	path, value, _ := c.v.record().split()
	old := w.tree.newestVersion(path)
	if !c.v.isFile() {
		if !old.isFile() {
			return ErrNoEnt
		}
		return w.applyOp(c.v.seqn, op{c.v.record(), path, Clobber})
	}

	if !c.followsOrigin(old) && !ctl.Contains(path) { // a recovery can omit changes below /ctl: see Gap.Summary
		return errMissed
	}
	if len(value) > maxValueIn(w.tree.format) {
		return ErrValueTooLarge
	}
	if err := w.putFile(c.v, old); err != nil {
		return err
	}
	c.v.setOrigin(c.created, c.writes)
	return nil
}

// putFile stores the file version v without checking a revision, and creates missing parent directories.
// The caller passes the path's newest version as old, which saves a search.
func (w *writer) putFile(v, old *version) error {
	path := v.record().path()
	if old.isDir() {
		return ErrIsDir
	}
	if !old.isFile() {
		dirs, err := w.missingDirs(path)
		if err != nil {
			return err
		}
		for _, dir := range dirs {
			w.putVersion(dir, newVersion(v.seqn, makeRecord(kindDir, dir, nil, nil)))
		}
	}
	w.putVersion(path, v)
	return nil
}

// followsOrigin reports whether the change's creation revision and count of writes fit the write that
// directly follows old. It returns true if either creation revision is unknown.
func (c Change) followsOrigin(old *version) bool {
	switch {
	case c.created == 0:
		return true
	case !old.isFile():
		return c.created == c.v.seqn && c.writes == 1
	}
	return old.created == 0 || c.created == old.created && c.writes == min(old.writes()+1, maxWrites)
}

// Store ends the replay, and returns the resulting store. applied becomes its revision, and rev the
// revision of its last mutation. gaps are those that View.Changes has returned with the changes. The
// Replayer must not be used afterwards.
func (r *Replayer) Store(applied, rev int64, gaps ...Gap) (*Store, error) {
	if err := r.checkWhole(); err != nil {
		return nil, err
	}
	w := &r.w
	if rev < max(w.hist.last, r.renewed) || rev > applied || applied < r.at {
		return nil, fmt.Errorf("%w: revision %d (last mutation at %d) cannot follow revision %d (last change at %d)",
			ErrBadSnapshot, applied, rev, r.at, w.hist.last)
	}
	for _, g := range gaps {
		if err := w.hist.addGap(g, rev); err != nil {
			return nil, err
		}
	}
	w.trimHistory(r.kept)

	s := &Store{cfg: w.cfg, ids: w.ids}
	s.maxBytes.Store(w.cfg.MaxBytes)
	st := &state{w.tree, w.hist, applied, rev, noOutcomes(&w.tree, applied)}
	s.readQuotas(st)
	s.now.Store(st)
	r.err = fmt.Errorf("%w: the replay has ended", ErrBadSnapshot)
	return s, nil
}

// checkWhole returns an error if the replay has failed, or has stopped in the middle of a revision's
// changes.
func (r *Replayer) checkWhole() error {
	if r.err == nil && r.more {
		r.err = fmt.Errorf("%w: changes of revision %d are missing", ErrBadSnapshot, r.at)
	}
	return r.err
}
