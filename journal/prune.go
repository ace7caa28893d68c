package journal

import (
	"fmt"
	"time"
)

// Retention defines what Prune keeps. Each limit that is not zero removes what exceeds it. The
// newest snapshot and all changes after it are always kept.
type Retention struct {
	// Age keeps what is needed to go back this far in time, by the clock of the machine that wrote the
	// journal. A wrong clock can cause too much to be removed.
	Age   time.Duration
	Revs  int64 // keep what is needed to go back this many revisions from the latest change
	Bytes int64 // keep at most this many bytes of segments and snapshots
	Rev   int64 // keep what is needed to go back to this revision
}

// Prune removes the files that r does not keep, and returns their names. The remaining journal begins
// with a snapshot. Prune reads that snapshot first, and removes nothing if it is damaged, unless r.Bytes
// is exceeded and a later one is intact.
func (a *Archive) Prune(r Retention, now time.Time) (removed []string, err error) {
	last, err := a.newest()
	if err != nil {
		return nil, err
	}

	first := a.firstKept(r, now, last.rev)
	if first == 0 && !a.hasRest(r) {
		return nil, nil
	}
	first, err = a.firstWhole(first, r)
	if err != nil {
		// The verb is %v, not %w, so that callers do not mistake this error for damage of the kept files.
		return nil, fmt.Errorf("no old journal files were deleted: %v", err)
	}
	if first < 0 {
		return nil, nil
	}

	snap := a.Snapshots[first]
	for _, s := range a.Segments {
		if s.UpTo > snap.Rev {
			break
		}
		removed = append(removed, s.Path)
	}

	for _, s := range a.Snapshots[:first] {
		removed = append(removed, s.Path)
	}
	for _, path := range removed { // oldest first, so an interruption leaves the newest files
		if err := a.disk.FS().Remove(path); err != nil {
			return nil, err
		}
	}
	return removed, a.disk.syncDir(a.Dir)
}

// firstWhole returns the index of the oldest snapshot to keep: i if that snapshot is intact, and
// otherwise a later one. If snapshot i is damaged and r has room for all files, it returns -1, because
// the older files can stand in for the damaged snapshot.
func (a *Archive) firstWhole(i int, r Retention) (int, error) {
	for ; ; i++ {
		err := a.Snapshots[i].checkWhole(nil)
		if !isContentError(err) || i == len(a.Snapshots)-1 {
			return i, err
		}
		if r.Bytes == 0 || a.Bytes() <= r.Bytes {
			return -1, nil
		}
	}
}

// hasRest reports whether the journal exceeds r.Bytes and has segments from before its first snapshot.
// No tree needs those segments. They remain if they were still being written when the snapshots before
// them were removed.
func (a *Archive) hasRest(r Retention) bool {
	all := a.Bytes()
	return len(a.Snapshots) > 0 && r.Bytes > 0 && all > r.Bytes && all > a.bytesFrom(0)
}

// firstKept returns the index of the first snapshot to keep. 0 means that no snapshot can be removed.
// end is the latest revision.
func (a *Archive) firstKept(r Retention, now time.Time, end int64) (first int) {
	aged := r.Age > 0
	for i, snap := range a.Snapshots {
		old, known := snap.olderThan(r.Age, now)
		// Once a snapshot is younger than r.Age, no later snapshot counts as old, even if a wrong clock
		// gave it an earlier time.
		aged = aged && (old || !known)
		far := r.Revs > 0 && end-snap.Rev >= r.Revs || snap.Rev <= r.Rev
		last := i == len(a.Snapshots)-1
		fits := r.Bytes > 0 && (last || a.bytesFrom(i) <= r.Bytes) && a.bytesFrom(first) > r.Bytes
		if aged && known || far || fits {
			first = i
		}
	}
	return first
}

// olderThan reports whether the snapshot is at least age old. known is false if its time cannot be read.
func (s Snapshot) olderThan(age time.Duration, now time.Time) (older, known bool) {
	h, err := s.Head()
	if err != nil || h.Time <= 0 {
		return false, false
	}
	return now.Sub(time.Unix(0, h.Time)) >= age, true
}

// bytesFrom returns the size of the files that are kept if snapshot i is the first.
func (a *Archive) bytesFrom(i int) (n int64) {
	for _, s := range a.Snapshots[i:] {
		n += s.Size
	}
	for _, s := range a.Segments {
		if s.UpTo > a.Snapshots[i].Rev {
			n += s.Size
		}
	}
	return n
}
