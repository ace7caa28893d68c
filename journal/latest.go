package journal

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"
	"sync"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// Latest is the newest complete state of a journal.
type Latest struct {
	Head *Head // Rev is the revision of the tree, and Last the highest revision that the journal mentions

	base    *packedSnapshot
	changes map[string]int // maps a path to its index in changed
	changed []store.File   // the files that were set after base; those with revision 0 were deleted
	time    int64          // the time of the last record, or 0 if unknown
	// successor is the id of a recovered cluster that began after the snapshot base, or "". Its files
	// below /ctl replace those in base.
	successor string
}

// Files yields all files. Most of them are in the order of a walk. Their paths and values are parts
// of a large buffer, so copy what is kept for longer.
func (l *Latest) Files() iter.Seq[store.File] {
	return func(yield func(store.File) bool) {
		seen := make([]bool, len(l.changed))
		for f := range l.base.files() {
			if i, ok := l.changes[f.Path]; ok {
				f, seen[i] = l.changed[i], true
			} else if l.successor != "" && ctl.Contains(f.Path) {
				continue
			}
			if f.Rev > 0 && !yield(f) {
				return
			}
		}

		var added []store.File
		for i, f := range l.changed {
			if f.Rev > 0 && !seen[i] {
				added = append(added, f)
			}
		}
		slices.SortFunc(added, func(f, g store.File) int { return ComparePaths(f.Path, g.Path) })
		slices.Values(added)(yield)
	}
}

// LoadLatest returns the newest complete state of the journal in a directory, also while another process
// writes to it. If the newest part of the journal still lacks its snapshot, that is the state before
// this part. Errors: ErrNoSnapshot if the journal is empty, and ErrLost if it lacks revisions that were
// durable, or if a read error hides whether it does.
func LoadLatest(dir string) (*Latest, error) { return Disk{}.LoadLatest(dir) }

// LoadLatest returns the newest complete state of the journal in dir, like the package-level LoadLatest,
// but on the file system d.
func (d Disk) LoadLatest(dir string) (*Latest, error) {
	return retryWhileWritten(d, dir, func() (*Latest, error) { return d.loadLatest(dir) })
}

// retryWhileWritten calls load, and retries a few times if a concurrent writer of the journal may have
// caused the error.
func retryWhileWritten[T any](d Disk, dir string, load func() (T, error)) (T, error) {
	const attempts, lostAttempts = 10, 3
	for i := 1; ; i++ {
		before, _ := d.Stamp(dir) // load reports any such error itself
		l, err := load()
		after, _ := d.Stamp(dir)
		switch {
		case errors.Is(err, ErrMissing) && i < attempts: // files were dropped meanwhile
		case errors.Is(err, ErrLost) && i < lostAttempts && before != after:
			// Retry: a directory listing can miss files that were just created.
		default:
			return l, err
		}
	}
}

func (d Disk) loadLatest(dir string) (*Latest, error) {
	a, err := d.Read(dir)
	if errors.Is(err, ErrNotJournal) {
		if rev, err := d.loadMark(dir); err != nil {
			return nil, err
		} else if rev > 0 {
			return nil, fmt.Errorf("%s: revision %d was durable, but the directory is empty: %w", dir, rev, ErrLost)
		}
		return nil, fmt.Errorf("%s: %w", dir, ErrNoSnapshot)
	}
	if err != nil {
		return nil, err
	}

	if a.unread != nil {
		return nil, a.unread
	}

	durable := a.durable
	var unusable error
	for _, snap := range slices.Backward(a.Snapshots) {
		durable = max(durable, snap.Rev) // a snapshot gets its final name only once it is durable
		l, err := a.loadFrom(&snap, durable)
		if !isContentError(err) || errors.Is(err, ErrLost) {
			return l, err
		}
		unusable = errors.Join(unusable, err)
	}

	if durable > 0 {
		return nil, fmt.Errorf("%s: revision %d was durable, and no snapshot is complete: %w",
			dir, durable, errors.Join(ErrLost, unusable))
	}
	return nil, fmt.Errorf("%s: %w", dir, ErrNoSnapshot)
}

// loadFrom returns the state that follows from a snapshot and the changes after it. It reads both
// at the same time.
func (a *Archive) loadFrom(snap *Snapshot, durable int64) (*Latest, error) {
	l := &Latest{changes: make(map[string]int)}
	var failure error
	var reading sync.WaitGroup
	reading.Go(func() { l.base, failure = snap.loadPacked() })

	end, err := a.readAfter(snap.Rev, durable, false, func(r *Record) error {
		l.applyRecord(r)
		return nil
	})
	reading.Wait()
	if err := cmp.Or(failure, err); err != nil {
		return nil, err
	}
	l.Head = l.base.head
	end.updateHead(l.Head, l.successor, l.time)
	return l, nil
}

// recordsEnd is where the records after a snapshot end.
type recordsEnd struct {
	rev     int64    // no change up to this revision is missing
	last    lastSeen // the highest revision that the journal mentions
	changed int64    // the time of the change at rev; 0: unknown
}

// readAfter calls apply for the records after a revision, up to the first gap. If borrows is set, each
// is valid until apply returns. Error: ErrLost if they end before revision durable, before a revision
// that a later record or head proves to have been durable, or at a read error.
func (a *Archive) readAfter(rev, durable int64, borrows bool, apply func(*Record) error) (recordsEnd, error) {
	var last lastSeen // the highest revision of any record, also beyond a gap
	var changed int64
	var failure error
	lost := ErrLost
	c := &cursor{from: rev + 1, to: math.MaxInt64, borrows: borrows}
	c.yield = func(r *Record, err error) bool {
		if r != nil {
			last.update(r.Rev, r.Time)
			durable = max(durable, r.durableBefore())
			if !c.broken {
				changed = r.changedAfter(changed)
				failure = apply(r)
			}
		} else if isDamage(err) {
			if lost = errors.Join(lost, err); !c.broken {
				failure = hidesEnd(err)
			}
		}
		return failure == nil
	}
	rev, err := a.readRecords(c)
	if err := cmp.Or(failure, err); err != nil {
		return recordsEnd{}, err
	}
	durable = max(durable, a.durableInHeads(rev))
	if rev < durable {
		return recordsEnd{}, fmt.Errorf("%s: revision %d was durable, but the journal ends at revision %d: %w",
			a.Dir, durable, rev, lost)
	}
	return recordsEnd{rev, a.endOf(last), changed}, nil
}

// updateHead changes a snapshot's head so that it describes the state after the records that end at e.
// id and time are the cluster id and the time from those records. A zero value keeps what the head has.
func (e recordsEnd) updateHead(h *Head, id string, time int64) {
	h.Id, h.Rev, h.Time = cmp.Or(id, h.Id), e.rev, cmp.Or(time, h.Time)
	h.Changed, h.Touched = cmp.Or(e.changed, h.Changed), nil
	if e.last.rev > h.Last {
		h.Last, h.LastTime = e.last.rev, e.last.time
	}
}

// applyRecord keeps the latest change of each file.
func (l *Latest) applyRecord(r *Record) {
	l.time = r.Time
	if r.Id != "" {
		l.successor = r.Id
		for i, f := range l.changed {
			if ctl.Contains(f.Path) {
				l.changed[i].Rev = 0
			}
		}
	}

	for _, ch := range r.Changes {
		f := r.fileOf(ch)
		if ch.Del {
			f.Rev = 0
		}
		if i, ok := l.changes[ch.Path]; ok {
			l.changed[i] = f
			continue
		}
		l.changes[ch.Path] = len(l.changed)
		l.changed = append(l.changed, f)
	}
}

// endOf returns the highest revision that the journal mentions. last is the highest revision in its
// records.
func (a *Archive) endOf(last lastSeen) lastSeen {
	for _, s := range a.Segments {
		last.update(max(s.After, s.beyond), 0)
	}
	for _, s := range a.Snapshots {
		last.update(s.Rev, 0)
	}
	return last
}

// LatestID returns the id of the cluster whose tree is the newest, as far as the heads of the files
// say. It is "" if there is no snapshot, or it cannot be read.
func (a *Archive) LatestID() string {
	if len(a.Snapshots) == 0 {
		return ""
	}
	snap := a.Snapshots[len(a.Snapshots)-1]
	h, err := snap.Head()
	if err != nil {
		return ""
	}

	id := h.Id
	for _, s := range a.Segments {
		if s.After < snap.Rev {
			continue
		}
		if h, err := s.Head(); err == nil && !h.Gap {
			id = h.Id
		}
	}
	return id
}

// Stamp returns a text that changes whenever the journal in a directory grows. It reads hardly any
// content, so callers can compare stamps to find out whether LoadLatest would return a newer state. Take
// it before LoadLatest.
func (d Disk) Stamp(dir string) (string, error) {
	segs, snaps, err := d.listFiles(dir)
	if err != nil {
		return "", err
	}

	var text []byte
	for _, s := range segs {
		if s.newest {
			if s.Size, err = d.contentSize(s.Path, s.Size); err != nil {
				return "", err
			}
		}
		text = fmt.Appendf(text, "%d:%d ", s.Seq, s.Size)
	}

	for _, s := range snaps {
		text = fmt.Appendf(text, "%d ", s.Rev)
	}
	return string(text), nil
}
