package writer

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"time"

	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/internal/text/quantity"
	"github.com/ha/doozer/journal"
)

// A member's journal must be able to replace its snapshot at any time, since only that makes room. The
// new snapshot is complete before the old one is removed, so a power cut in between does no harm.
// Therefore the newest tree and its changes take at most half of the space that other programs leave on
// the disk, and history is removed to make room for them.
//
// The nodes keep the tree below that at a majority of the journals (room.go). If it is larger here, the
// journal waits. It begins again with a snapshot of its node as soon as the tree fits.
//
// The journal cannot tell whether a loss of space lasts: a removed file that is still open looks like a
// smaller disk. So it never fills a disk on which no snapshot fits now. Its own changes would keep the
// snapshot out when the space returns, and it may not drop them.
//
// A backup removes nothing early: its history is what it is for.

// disk is the state of the file system that a journal is on, in bytes.
type disk struct {
	size, free int64 // the total and the free space; size is 0 if unknown
	usable     int64 // the free space plus the size of the journal's files, except the reserve file
	reserved   int64 // the size of the reserve file, which holds disk space for a recovery
	history    int64 // the bytes of the journal's files that the newest tree does not need
	snapshot   int64 // the bytes of the newest snapshot
	changes    int64 // the bytes of the segments after the newest snapshot

	hasDiscarded bool // The directory has discarded-* entries.
}

// measureDisk returns the state of the file system with a journal.
func (f *tailer) measureDisk(a *journal.Archive) (disk, error) {
	size, free, err := f.storage.FS().Space(a.Dir)
	if err != nil {
		return disk{}, err
	}

	own, hasDiscarded, err := f.folderBytes()
	if err != nil {
		return disk{}, err
	}

	reserved := f.reserved()
	d := disk{size: size, free: free, usable: free + own - reserved, reserved: reserved, hasDiscarded: hasDiscarded}
	var newest journal.Snapshot
	if n := len(a.Snapshots); n > 0 {
		newest = a.Snapshots[n-1]
	}
	d.snapshot, d.changes = newest.Size, changeBytesAfter(a, newest.Rev)
	d.history = a.Bytes() - d.snapshot - d.changes
	return d, nil
}

// folderBytes returns the size of all files of the journal, including an unfinished snapshot.
// Discarded trees count like the files of other programs, because only an operator frees their space.
func (f *tailer) folderBytes() (n int64, hasDiscarded bool, err error) {
	entries, err := f.storage.FS().ReadDir(f.dir)
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), discardedPrefix) {
			hasDiscarded = true
		} else if info, err := e.Info(); err == nil { // An error means that the file was just removed.
			n += info.Size()
		}
	}
	return n, hasDiscarded, err
}

// readDisk opens the journal, and measures its disk.
func (f *tailer) readDisk() (a *journal.Archive, d disk, err error) {
	if a, err = f.storage.Read(f.dir); err == nil {
		d, err = f.measureDisk(a)
	}
	return a, d, err
}

// changeBytesAfter returns the size of the segments with changes after a revision.
func changeBytesAfter(a *journal.Archive, rev int64) (n int64) {
	for _, s := range a.Segments {
		if s.UpTo > rev {
			n += s.Size
		}
	}
	return n
}

// needed returns the size of the files that the newest tree needs. The next snapshot is hardly
// larger.
func (d disk) needed() int64 { return d.snapshot + d.changes }

// mayAdd reports whether a member's journal may write n bytes of changes. Normally half of the usable
// space stays free for the next snapshot. To outlast a shortage, changes may always take an eighth of the
// snapshot's size. That is well within half of any disk that has room for the tree: see roomFor. They
// never take the space that is about to be reserved for a recovery.
func (d disk) mayAdd(n int64) bool {
	if growth := d.reserveGrowth(); growth > 0 && n > d.free-growth {
		return false
	}
	return d.size == 0 || d.needed()+n <= max(d.usable/2, d.snapshot+d.snapshot/8)
}

// excess returns by how much the history has to shrink, so that n bytes and the next snapshot fit.
func (d disk) excess(n int64) int64 {
	if d.size == 0 {
		return 0
	}
	return min(d.history, max(0, d.needed()+n+d.usable/16-d.free))
}

// isCrowded reports whether a new snapshot is due only because the changes take much of a small
// disk.
func (d disk) isCrowded() bool {
	return d.changes > d.usable/32 && d.needed() > roomFor(d.usable) && d.needed() <= d.free
}

// maxMargin limits the free space that counts as too little, so that a large disk is not reported
// while gigabytes are free.
const maxMargin = 256 << 20

// warning returns an error if space runs low, well before the disk is full. For a member's journal, old
// history counts as free space, because the writer removes it when needed. A backup does not remove
// history early.
func (d disk) warning(member bool) error {
	if d.size == 0 {
		return nil
	}
	var hint string
	if d.hasDiscarded {
		hint = "; move " + discardedPrefix + "* out of the directory first, since no limit prunes it"
	}

	margin := min(d.size/16, maxMargin)
	if !member && d.free < max(d.snapshot, margin) {
		return fmt.Errorf("the disk is nearly full: %s are free, and the next snapshot takes about %s: free some space, or keep less (-keep-size)%s",
			quantity.FormatSize(d.free), quantity.FormatSize(d.snapshot), hint)
	}

	if member && (d.usable < 3*d.snapshot || d.usable-d.needed() < margin) {
		return fmt.Errorf("the disk is nearly full: a tree of %s needs twice its size, and the journal can use %s: make the disk larger, or delete files from the tree%s",
			quantity.FormatSize(d.snapshot), quantity.FormatSize(d.usable), hint)
	}
	return nil
}

func isFull(err error) bool { return isAny(err, syscall.ENOSPC, syscall.EDQUOT) }

// fewBytes is a negligible amount of journal data. It covers the pulses of two idle syncs, and a small
// write.
const fewBytes = 32 << 10

// mustMeasureDisk reports whether the last measurement of the disk is a second old, or 1/64 of the
// usable space was written since. To keep its latency low, the first client write after an idle period
// accepts an older measurement: the commit of the reports that follow it measures instead.
func (w *committer) mustMeasureDisk() bool {
	maxAge := time.Second
	if w.written <= fewBytes && !isRoutine(w.recs) {
		maxAge += status.IdleSyncEvery
	}
	return time.Since(w.measured) >= maxAge || w.written > w.disk.usable/64
}

// outrunsBase is called before n bytes are written. It reports whether they have to wait for the snapshot
// that precedes them. checkRoom cannot measure that snapshot yet, so the changes get only the eighth of
// the disk that the largest tree leaves them.
func (w *committer) outrunsBase(n int) bool {
	if w.base == nil || w.saved == nil {
		return false
	}
	w.written += int64(n)
	room := w.saved.measuredRoom()
	return room > 0 && w.written > room/3
}

// checkRoom returns an error if a member's journal must not write n more bytes. Until a recovery ends,
// nobody can delete files. So the recovery's own few changes are always allowed, and so are a few missed
// changes of the previous cluster.
func (w *committer) checkRoom(n int) error {
	recovering := w.recovering.Load()
	if w.saved == nil || w.base != nil || recovering && !w.backlog && !anyChange(w.recs, isOutsideCtl) {
		return nil
	}
	if w.written += int64(n); w.mustMeasureDisk() {
		_, d, err := w.readDisk()
		if errors.Is(err, journal.ErrNotJournal) {
			return nil // checkFiles reports the missing files.
		}
		if err != nil {
			return err
		}
		w.disk, w.measured, w.written = d, time.Now(), int64(n)
	}

	if w.disk.mayAdd(w.written) {
		return nil
	}
	// Missed changes may take half of the space reserved for a recovery. The recovery's own changes need
	// the rest.
	allowed := max(w.released, w.disk.reserve()) / 2
	if recovering && w.backlog && w.overdrawn+int64(n) <= allowed {
		w.overdrawn += int64(n)
		return nil
	}
	w.measured = time.Time{}
	return fmt.Errorf("the tree and its changes take half of the disk (%s of %s), and the other half is for the next snapshot: %w",
		quantity.FormatSize(w.disk.needed()), quantity.FormatSize(w.disk.usable), syscall.ENOSPC)
}

// limitSegment is called before n bytes are written. In a member's journal, it begins a new segment if
// the current one would exceed 1/32 of the usable space. Small segments free space sooner, since a
// segment can be removed only when a snapshot has all its changes.
func (w *committer) limitSegment(n int) {
	if w.segment += int64(n); w.disk.size > 0 && w.segment > w.disk.usable/32 {
		w.j.Rotate()
		w.segment = int64(n)
	}
}

// makeRoom makes room for n bytes in a member's journal: it removes the oldest history, or replaces
// changes by a snapshot. It returns false if it can do neither. full is whether the disk itself has
// refused to take more.
func (f *tailer) makeRoom(ctx context.Context, n int64, full bool) (bool, error) {
	f.tidying.Lock()
	defer f.tidying.Unlock()

	// Remove history before Split begins a new segment. After a failed write, the new segment's file name
	// says that all earlier segments may also contain the revision in that name. They could then not be
	// removed until the next snapshot.
	if made, err := f.removeHistory(n, full); made || err != nil {
		return made, err
	}
	splitErr := f.j.Split() // End the current segment, so that it can be removed too.
	if made, err := f.removeHistory(n, full); made || err != nil {
		return made, err
	}

	a, d, err := f.readDisk()
	if err != nil {
		return false, err
	}
	rev, last := f.j.Rev(), len(a.Snapshots)-1
	if last < 0 || a.Snapshots[last].Rev >= rev || d.free < d.needed() {
		return false, splitErr
	}
	return true, f.runLong(func() error { return f.saveSnapshot(ctx, a, rev) })
}

// removeHistory is the part of makeRoom that removes the oldest history.
func (f *tailer) removeHistory(n int64, full bool) (bool, error) {
	a, d, err := f.readDisk()
	if err != nil {
		return false, err
	}

	excess := d.excess(n)
	if full {
		excess = d.history // Remove all history: a disk quota can be lower than the free space.
	}
	if excess == 0 {
		return false, nil
	}
	removed, err := a.Prune(journal.Retention{Bytes: max(1, a.Bytes()-excess)}, time.Time{})
	if len(removed) > 0 {
		f.log.Info("removed history to make room", "files", len(removed), "last", removed[len(removed)-1])
		f.updateReach()
	}
	return len(removed) > 0, err
}

// treeFits reports whether there is room for a snapshot of the node's present tree, next to the old
// files.
func (f *tailer) treeFits(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	s, err := f.c.Status(ctx)
	if err != nil {
		return false
	}
	_, d, err := f.readDisk()
	return err == nil && s.Bytes+s.Bytes/8+d.usable/64 <= d.free
}
