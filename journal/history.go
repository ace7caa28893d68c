package journal

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/lineage"
	"github.com/ha/doozer/store"
)

// This file loads a journal into a store with a history. It begins with a snapshot that is old
// enough for the history, and replays all later records. So it reads one snapshot, as LoadLatest
// does, and keeps nothing in memory but the store.

// Loaded is the newest complete state of a journal, in a store.
type Loaded struct {
	Store     *store.Store
	Head      *Head // describes the loaded state: see Latest.Head
	Shortened error // why the history lacks changes that the journal should have, or nil
}

// LoadStore loads the newest complete state of a journal into a store. The store also gets the latest
// changes of the journal as its history, within the limits of cfg. The history begins after the last gap
// or damage. Gaps and damage in the history never change the tree, nor cause an error that LoadLatest
// does not have.
func (d Disk) LoadStore(dir string, cfg store.Config) (*Loaded, error) {
	empty, err := store.New(cfg)
	if err != nil {
		return nil, err
	}
	l, shortened := retryWhileWritten(d, dir, func() (*Loaded, error) { return d.loadStore(dir, cfg, empty.Sizes()) })
	if shortened == nil {
		return l, nil
	}

	latest, err := d.LoadLatest(dir) // the replay failed, so let LoadLatest decide what is usable
	if err != nil {
		return nil, err
	}
	st, err := store.Restore(cfg, latest.Head.Rev, latest.Head.Rev, latest.Files())
	if err != nil {
		return nil, fmt.Errorf("%s: %w", dir, err)
	}
	return &Loaded{st, latest.Head, shortened}, nil
}

// loadStore replays the journal from the snapshot that the history needs, or else from a later one.
func (d Disk) loadStore(dir string, cfg store.Config, limits store.Sizes) (*Loaded, error) {
	a, err := d.Read(dir)
	if err != nil {
		return nil, err
	}
	if a.unread != nil || len(a.Snapshots) == 0 {
		return nil, cmp.Or(a.unread, ErrNoSnapshot)
	}

	var shortened error
	for i := a.firstForHistory(limits); ; {
		l, reached, err := a.replayFrom(&a.Snapshots[i], cfg)
		if err == nil {
			l.Shortened = shortened
			return l, nil
		}
		shortened = errors.Join(shortened, err)
		i = slices.IndexFunc(a.Snapshots, func(s Snapshot) bool { return s.Rev > reached })
		if i < 0 || errors.Is(err, ErrMissing) {
			return nil, shortened
		}
	}
}

// firstForHistory returns the index of the snapshot from which to replay: the newest one that is
// followed by enough changes to fill the store's history. If there is none, it returns the oldest
// snapshot from which the records lead to the newest.
func (a *Archive) firstForHistory(limits store.Sizes) int {
	i := len(a.Snapshots) - 1
	// If a snapshot is larger than this, more data has been deleted or replaced since then than the
	// history can hold.
	most := a.bytesFrom(i) + limits.MaxHistoryBytes
	var count changeCount
	for upTo := int64(math.MaxInt64); i > 0; i-- {
		snap := &a.Snapshots[i]
		if a.Snapshots[i-1].Size > most || a.beginsAgainAt(snap.Rev) {
			break
		}
		c := &cursor{from: snap.Rev + 1, to: upTo, borrows: true, skims: true}
		c.yield = func(r *Record, _ error) bool {
			count.add(r)
			return !count.fills(limits)
		}
		if _, err := a.readRecords(c); err != nil || count.fills(limits) {
			break
		}
		upTo = snap.Rev
	}
	return i
}

// beginsAgainAt reports whether the snapshot of rev may have been fetched from the cluster, and not
// built from the records before it. In that case the earlier records can belong to a different history,
// or be incomplete.
func (a *Archive) beginsAgainAt(rev int64) bool {
	return slices.ContainsFunc(a.Segments, func(s Segment) bool {
		if s.After != rev {
			return false
		}
		h, err := s.Head()
		return err != nil || h.Gap
	})
}

// changeCount estimates how much of a history some records fill.
type changeCount struct {
	changes     int
	sets        int64
	setBytes    int64
	overwritten int64 // bytes of the sets that overwrite a file, or may do so
}

// add counts a record, which may be nil.
func (c *changeCount) add(r *Record) {
	if r.GetId() != "" {
		return // a recovered cluster's first record lists mostly unchanged files
	}
	for _, ch := range r.GetChanges() {
		c.changes++
		if ch.Del {
			continue
		}
		size := int64(len(ch.Path) + len(ch.Value))
		c.sets++
		c.setBytes += size
		if ch.Writes != 1 {
			c.overwritten += size
		}
	}
}

// fills reports whether the changes reach a limit of the history. The history's size is that of the
// replaced values, which records do not contain, so it is estimated. An overwritten file counts as large
// as its new value, and a deleted one as large as the average file that was set.
func (c *changeCount) fills(limits store.Sizes) bool {
	deleted := (int64(c.changes) - c.sets) * (c.setBytes / max(c.sets, 1))
	return c.changes >= limits.MaxChanges || c.overwritten+deleted >= limits.MaxHistoryBytes
}

// replayFrom loads a snapshot and all records after it. If that fails, it also returns a revision. The
// caller should then try only snapshots above that revision.
func (a *Archive) replayFrom(snap *Snapshot, cfg store.Config) (l *Loaded, reached int64, err error) {
	newest := a.Snapshots[len(a.Snapshots)-1]
	head, err := newest.Head()
	if err == nil {
		err = newest.checkName(head)
	}
	if err != nil {
		return nil, newest.Rev, err
	}

	var end recordsEnd
	// id is the id of the latest recovered cluster that begins in the records, or "". idAtNewest is its
	// value at the revision of the newest snapshot.
	var id, idAtNewest string
	var time int64
	ahead := beginReadAhead(func(add func(*Record) error) (err error) {
		end, err = a.readAfter(snap.Rev, max(a.durable, newest.Rev), true, func(rec *Record) error {
			if id = cmp.Or(rec.Id, id); rec.Rev <= newest.Rev {
				idAtNewest = id
			} else {
				time = rec.Time
			}
			return add(rec)
		})
		return err
	})
	defer ahead.stop()

	r, err := snap.beginReplay(cfg)
	if err != nil {
		return nil, snap.Rev, err
	}
	for steps := range ahead.batches {
		if err := r.addSteps(steps); err != nil {
			return nil, r.rev, fmt.Errorf("%s: %w", a.Dir, err)
		}
	}
	if ahead.err != nil {
		return nil, r.rev, ahead.err
	}
	if cmp.Or(idAtNewest, r.id) != head.Id {
		err := fmt.Errorf("%s belongs to a different cluster than the changes before it", newest.Path)
		return nil, max(snap.Rev, newest.Rev-1), err
	}

	st, err := r.Store(end.rev, end.rev)
	if err != nil {
		return nil, r.rev, err
	}
	end.updateHead(head, cmp.Or(id, r.id), time)
	return &Loaded{Store: st, Head: head}, r.rev, nil
}

// replay is a store to which records are added.
type replay struct {
	*store.Replayer
	id  string // the id of the snapshot's cluster
	rev int64  // the latest revision that was added
}

// beginReplay loads a snapshot, and checks all of it.
func (s *Snapshot) beginReplay(cfg store.Config) (*replay, error) {
	f, err := s.disk.openFile(s.Path)
	if err != nil {
		return nil, asMissing(err)
	}
	defer f.Close()

	files, err := NewSnapshotReader(&blockSkipper{src: f}, s.Path)
	if err != nil {
		return nil, err
	}
	files.borrows = true
	unread := s.checkName(files.Head)
	st, err := store.Restore(cfg, s.Rev, s.Rev, func(yield func(store.File) bool) {
		for f, err := range files.Files() {
			if unread = cmp.Or(unread, err); unread != nil || !yield(f) {
				return
			}
		}
	})
	if err := cmp.Or(unread, err); err != nil {
		return nil, err
	}

	r, err := st.Replay(cfg)
	return &replay{r, files.Head.Id, s.Rev}, err
}

// addSteps adds the next changes.
func (r *replay) addSteps(steps []replayStep) (err error) {
	for _, s := range steps {
		if s.successor != nil {
			err = r.addSuccessor(s.successor)
		} else {
			err = r.AddChange(s.change)
		}
		if err != nil {
			return err
		}
		r.rev = max(r.rev, s.ends)
	}
	return nil
}

// addSuccessor adds the first record of a recovered cluster. Its files say which of the revisions
// before it are lost.
func (r *replay) addSuccessor(rec *Record) error {
	from := r.rev
	var files []store.File
	for _, c := range rec.Changes {
		if c.Del && ctl.Contains(c.Path) {
			continue
		}
		files = append(files, rec.fileOf(c))
		if c.Path == ctl.Lost {
			from = lineage.OriginBetween(c.Value, r.rev, rec.Rev)
		}
	}
	return r.Succeed(from, rec.Rev, files)
}
