package writer

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/journal"
)

// committer moves records from a queue to the journal.
type committer struct {
	*tailer
	q *changeQueue
	// base delivers the result of saving the snapshot that precedes the records. It is nil once that
	// snapshot is on disk.
	base <-chan error
	lags <-chan struct{} // signals that a backup is behind its cluster, and so has to commit its delayed records now
	recs []*journal.Record

	backlog bool // The records are missed changes of a cluster that has ended.

	disk     disk      // the last measurement of a member's disk
	measured time.Time // when the disk was last measured
	written  int64     // the bytes written since the disk was last measured
	segment  int64     // the bytes since limitSegment began a segment

	// unmarked is true if the file that records how far the journal is synced may lag behind a change
	// that matters, as opposed to a routine change such as a pulse.
	unmarked bool

	idChecked time.Time // when keepID last read the id
	idLost    bool      // The journal's id was missing or damaged at the last check.
}

// newCommitter returns the committer of an empty queue, and sets how long the queue's records wait.
func (f *tailer) newCommitter(q *changeQueue, base <-chan error) *committer {
	w := &committer{tailer: f, q: q, base: base}
	if f.saved != nil {
		q.wait = f.saved.mayWait
	} else {
		q.wait, w.lags = f.backupMayWait, f.state.lags
	}
	return w
}

// errFresh ends the current watch, so that the journal continues with a new snapshot of the cluster.
var errFresh = errors.New("the journal needs a new snapshot of the cluster")

// run commits all records, in batches of about maxTake at most, until the queue ends. Then it returns
// the queue's error. It returns earlier if the journal cannot continue, or needs a new snapshot
// (errFresh).
func (w *committer) run(ctx context.Context) error {
	for {
		fresh := w.fresh
		if w.base != nil {
			fresh = nil // A snapshot is already being saved.
		}

		var recheck <-chan time.Time
		if w.idLost || w.unmarked { // In an idle cluster, the next commit may be seconds away.
			recheck = time.After(idEvery)
		}

		select {
		case <-recheck:
			if err := w.finishChecks(); err != nil {
				return err
			}
		case <-w.q.some:
			if err := w.commitBatch(ctx); err != nil {
				return err
			}
		case <-w.lags:
			wakeReader(w.q.some)
		case err := <-w.base:
			if err := w.finishBase(err); err != nil {
				return err
			}
		case <-fresh:
			return errFresh
		}
	}
}

// finishBase takes the result of saving the snapshot that precedes the records.
func (w *committer) finishBase(err error) error {
	w.base = nil
	if err != nil {
		return fmt.Errorf("%w: %w", status.ErrNoSnapshot, err)
	}
	w.baseSaved()
	return nil
}

// commitBatch commits the records that are waiting.
func (w *committer) commitBatch(ctx context.Context) (err error) {
	begun, more := time.Now(), false
	if w.recs, more, err = w.q.take(w.recs); err != nil {
		return err
	}
	if len(w.recs) == 0 {
		return nil
	}

	for _, r := range w.recs {
		if err := w.j.Append(r); err != nil {
			return fmt.Errorf("%w: %w", errStopped, err)
		}
	}

	if w.outrunsBase(w.j.Pending()) {
		if err := w.finishBase(<-w.base); err != nil {
			return err
		}
	}
	if err := w.commitRetrying(ctx); err != nil {
		return err
	}
	err = w.reportBatch(begun)
	// saveMark records how far the journal is synced. It follows the report, since it can take as long as
	// the sync.
	w.saveMark()
	if err != nil {
		return err
	}

	clear(w.recs)
	if left := w.every - time.Since(begun); !more && left > 0 { // Pause to gather a batch, unless records already wait.
		wait.Sleep(ctx, left)
	}
	return nil
}

// routineMarkEvery is how often the file that records the synced revision is rewritten while only
// routine changes, such as pulses, arrive.
const routineMarkEvery = time.Minute

// saveMark updates the durable mark, the file that records how far the journal is synced. The mark helps
// to recognize damage. Losing routine changes does no harm, so it is written less often for them.
func (w *committer) saveMark() {
	if w.unmarked = w.unmarked || !isRoutine(w.recs); w.unmarked {
		w.j.SaveMark()
	} else {
		w.j.SaveMarkEvery(routineMarkEvery)
	}
}

// finishChecks checks the journal's files and id, and records how far the journal is synced. The next
// commit would do so, but an idle journal may have none for seconds.
func (w *committer) finishChecks() error {
	if w.base != nil {
		return nil
	}
	if err := w.checkFiles(); err != nil {
		return err
	}
	w.keepID(time.Now())
	if w.unmarked {
		w.j.SaveMarkEvery(0)
		w.unmarked = false
	}
	return nil
}

// reportBatch reports the synced records as durable, unless the snapshot before them is not saved yet,
// or files of the journal were removed.
func (w *committer) reportBatch(now time.Time) error {
	if w.base != nil {
		return nil // The snapshot that precedes the records is not saved yet.
	}
	if err := w.checkFiles(); err != nil {
		return err
	}
	w.setDurable(w.recs)
	w.keepID(now)
	return nil
}

// checkFiles returns errFresh if files of the journal were removed. Then nothing in it is durable.
func (w *committer) checkFiles() error {
	err := w.j.CheckFiles()
	if errors.Is(err, journal.ErrLost) {
		return fmt.Errorf("%w: files of the journal were removed: %w", errFresh, err)
	}
	return err
}

// idEvery is the shortest time between two checks of a journal's id.
const idEvery = time.Second

// keepID writes the id of a member's journal again if it is missing or damaged. The caller has checked
// the other files. keepID acts only after two failed checks in a row, since a directory that is being
// emptied must not get its id back.
func (w *committer) keepID(now time.Time) {
	if w.saved == nil || now.Sub(w.idChecked) < idEvery {
		return
	}
	lostBefore := w.idLost
	w.idChecked, w.idLost = now, !w.j.HasID(w.saved.journal)
	if !w.idLost {
		w.state.markWorking(status.ID)
	}
	if !w.idLost || !lostBefore {
		return
	}

	err := w.j.RewriteID(w.saved.journal)
	if err == nil {
		w.idLost = false
		w.log.Warn("the id of the journal was removed or damaged, and is written again", "dir", w.dir)
	} else if w.state.markFailing(status.ID, fmt.Errorf("the journal's id is lost, and cannot be written again: %w", err)) {
		w.log.Error("cannot write the id of the journal again; trying again", "err", err)
	}
}

// commitRetrying commits the appended records. It retries while the disk is full or fails, so that no
// record is lost. The caller records how far the journal is synced, with saveMark.
func (w *committer) commitRetrying(ctx context.Context) error {
	if w.rotate.Swap(false) {
		w.j.Rotate()
	}
	w.limitSegment(w.j.Pending())
	for failed := false; ; failed = true {
		begun, bytes := time.Now(), w.j.Pending()
		err := w.checkRoom(bytes)
		refused := err != nil
		if err == nil {
			err = w.j.Sync()
		}
		if err == nil {
			w.state.markWorking(status.Disk)
			w.state.countCommit(len(w.recs), bytes, time.Since(begun))
			if failed {
				w.log.Info("writes to the disk succeed again", "durable", w.j.Rev())
			}
			return nil
		}

		w.state.markFailing(status.Disk, err)
		if !failed {
			w.log.Error("cannot write to the disk; trying again", "durable", w.j.Rev(), "err", err)
		}
		if err := w.checkFiles(); errors.Is(err, errFresh) {
			return err
		}
		if w.saved != nil && isFull(err) {
			if w.base != nil {
				return err // The snapshot that is still being saved has no room either.
			}
			made, roomErr := w.makeRoom(ctx, int64(bytes), !refused)
			if made && roomErr == nil {
				continue
			}
			// Begin again with a snapshot if the tree fits. Also do so if missed changes do not fit during
			// a recovery: no client can delete files then, so waiting would not help.
			if w.backlog && w.recovering.Load() || w.treeFits(ctx) {
				return fmt.Errorf("%w: %w", errFresh, err)
			}
		}
		if !wait.Sleep(ctx, retryPause) {
			w.log.Warn("exiting with unwritten changes; the next start fetches them from the cluster",
				"durable", w.j.Rev(), "err", err)
			return fmt.Errorf("the changes after revision %d are not written: %w", w.j.Rev(), err)
		}
	}
}
