package writer

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/journal"
)

// retryPause is the time between two attempts after a failure. Attempts that copy the whole tree from
// the cluster are costly, so their pause grows up to maxRetryPause.
const (
	retryPause    = time.Second
	maxRetryPause = 30 * time.Second
)

// gapWarning is logged when a journal gets a gap.
const gapWarning = "changes are missing in the journal from here on; continuing with a snapshot"

// backoff is a pause that doubles after each failure. It is 0 after a success.
type backoff time.Duration

func (b *backoff) double() {
	*b = min(max(2**b, backoff(retryPause)), backoff(maxRetryPause))
}

// tailer appends a cluster's changes to a journal. It follows the cluster in stretches, with one
// watch for each. A stretch continues after the last change in the journal. If no node has the next
// change any longer, it begins with a new snapshot.
type tailer struct {
	storage journal.Disk // the disk that holds dir
	wall    origin.Clock // for the times of records and snapshots
	dir     string
	mode    fs.FileMode // the file mode of snapshots
	j       *journal.Journal
	c       *client.Client
	who     *clusterIdentity
	state   *state
	log     *slog.Logger
	every   time.Duration // the shortest time between two commits
	saved   *savedReport  // reports a member's commits; nil for a backup
	fresh   chan struct{} // cap 1: a snapshot is wanted from the cluster

	long func(task func() error) error // wraps each CPU-heavy task; may be nil. It is Config.RunLong.

	// checkRights returns an error if a backup must end because its user's permissions have changed. It is
	// nil for a member, which reads all files.
	checkRights func(context.Context) error

	tidying wait.Mutex // held while files are replaced by a snapshot, or removed

	received atomic.Int64 // the revision of the latest change from the node
	// receivedWrite is the revision of the latest received change, except for routine changes such as
	// pulses.
	receivedWrite atomic.Int64

	rotate atomic.Bool  // the next commit is to begin a segment
	bases  atomic.Int64 // counts the saved snapshots of the cluster; after each, older files may be removed

	recovering atomic.Bool // the cluster of a member waits for its journals before it serves
	released   int64       // the bytes of reserved disk space that were last freed for a recovery
	// overdrawn counts the bytes of missed changes that were written beyond the space limit during the
	// latest recovery.
	overdrawn int64

	precedence precedence
}

// runLong calls a task that needs the processor for more than a few milliseconds.
func (f *tailer) runLong(task func() error) error {
	if f.long == nil {
		return task()
	}
	return f.long(task)
}

// run follows the cluster until ctx ends, or until an error occurs that a retry cannot fix.
func (f *tailer) run(ctx context.Context) error {
	err := f.followStretches(ctx, f.j.Rev())
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// followStretches follows the cluster after a revision, until ctx ends or the client cannot be used
// any longer.
func (f *tailer) followStretches(ctx context.Context, after int64) error {
	var pause backoff
	for {
		err := f.followStretch(ctx, after)
		// New rights can hide or reveal files. If the backup may go on, it takes a new snapshot below.
		if errors.Is(err, client.ErrRightsChanged) && f.checkRights != nil {
			if err := f.checkRights(ctx); err != nil {
				return err
			}
		}
		if f.saved == nil && f.state.durableRev() > 0 && errors.Is(err, client.ErrTooLate) {
			switch failure := f.crossRecoveries(ctx); {
			case failure == nil:
				after, pause = f.j.Rev(), 0
				continue
			case needsSnapshot(failure):
				err = fmt.Errorf("%w: another cluster has begun: %v", client.ErrTooLate, failure)
			// failure is not wrapped, because it could match ErrTooLate, which would cause a gap.
			case !errors.Is(failure, errNoRecovery):
				err = fmt.Errorf("it is not known yet whether changes are missing: %v", failure)
			}
		}

		durable := f.state.durableRev()
		lost := errors.Is(err, client.ErrLost) // A member's client does not reconnect by itself.
		switch {
		case ctx.Err() != nil, isAny(err, errStopped, client.ErrClosed):
			return err
		case durable == 0:
			f.baseFailed(ctx, err)
			after = 0
			pause.double()
		case lost:
		case isAny(err, client.ErrTooLate, errFresh):
			f.state.addGap()
			// This gap is expected: a node that has copied the tree has no earlier changes.
			if f.saved != nil && !errors.Is(err, errFresh) {
				f.log.Info("the node's history lacks the next changes: the journal continues with a snapshot",
					"after", f.j.Rev())
			} else {
				f.log.Warn(gapWarning, "after", f.j.Rev(), "why", err)
			}
			after, pause = 0, 0
		default:
			f.state.markFailing(status.Watch, err)
			f.log.Error("cannot follow; trying again", "err", err)
			after, pause = durable, backoff(retryPause)
		}
		if lost || !wait.Sleep(ctx, time.Duration(pause)) {
			return err
		}
	}
}

// followStretch follows the changes after a revision. If the revision is 0, it begins with a
// snapshot.
func (f *tailer) followStretch(ctx context.Context, after int64) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var head *journal.Head
	if after == 0 {
		var err error
		if head, err = f.beginJournal(ctx); err != nil {
			return err
		}
		after = head.Rev
	}

	w, err := f.c.Watch(ctx, all, after+1)
	if err != nil {
		return err
	}

	var base <-chan error
	if head != nil { // the watch comes first, since the history can move on while the snapshot is read
		base = f.takeBase(ctx, head)
	}
	return f.pumpChanges(ctx, cancel, w, base)
}

// pumpChanges commits the events of a watch until the watch or the journal fails. If base is not nil, it
// delivers the result of saving the first snapshot, without which the changes are useless.
func (f *tailer) pumpChanges(ctx context.Context, cancel func(), w *client.Watch, base <-chan error) error {
	q := newChangeQueue()
	wr := f.newCommitter(q, base)

	var reading sync.WaitGroup
	reading.Go(func() { q.end(f.readWatch(ctx, w, q)) })

	err := wr.run(ctx)
	cancel()
	w.Close()
	reading.Wait()
	if wr.base != nil && <-wr.base == nil { // The snapshot was completed before the cancellation.
		f.baseSaved()
	}
	return err
}

// beginJournal begins a new part of the journal after the cluster's current revision.
func (f *tailer) beginJournal(ctx context.Context) (*journal.Head, error) {
	head, err := f.currentHead(ctx)
	if err != nil {
		return nil, err
	}
	rev := head.Rev
	cluster, err := f.clusterAt(ctx, client.At(rev))
	if err != nil {
		return nil, err
	}
	if err := f.j.Begin(head.Cluster, head.Id, rev); err != nil {
		if f.saved != nil { // A member's journal retries, since its node may still be catching up.
			return nil, err
		}
		return nil, fmt.Errorf("%w: %w", errStopped, err)
	}

	f.log.Info("copying a snapshot of the cluster", "cluster", head.Cluster, "id", head.Id, "rev", rev)
	f.who.setCluster(head.Cluster, head.Id, rev)
	f.who.addRoot(cluster.Root)
	f.state.setCluster(head.Cluster, head.Id, 0)
	return head, nil
}

// errStopped marks errors after which the writer ends.
var errStopped = errors.New("cannot continue")

// takeBase copies a snapshot from the cluster in the background, so that the changes after it can be
// written meanwhile. The channel delivers the result.
func (f *tailer) takeBase(ctx context.Context, head *journal.Head) <-chan error {
	done := make(chan error, 1)
	go func() {
		err := f.runLong(func() error {
			return f.storage.SaveSnapshotAs(journal.SnapshotPath(f.dir, head.Rev), f.mode, head,
				FilesAt(ctx, f.c, head.Rev))
		})
		if err == nil {
			f.log.Info("saved a snapshot of the cluster", "rev", head.Rev)
			f.state.addSnapshot(head)
		}
		done <- err
	}()
	return done
}

// baseSaved is called when a snapshot that was copied from the cluster is on disk. It reports the
// changes since that snapshot as durable.
func (f *tailer) baseSaved() {
	select {
	case <-f.fresh: // This snapshot satisfies any pending request for a snapshot.
	default:
	}
	f.j.Keep()
	f.bases.Add(1)
	if f.saved != nil {
		if err := f.storage.KeepID(f.dir, f.saved.journal, f.mode); err != nil {
			f.log.Error("cannot write the id of the journal again, which was removed", "err", err)
		}
	}
	f.setDurable(nil)
}

// setDurable reports the journal's last revision as durable. recs are the latest records; nil
// stands for a snapshot.
func (f *tailer) setDurable(recs []*journal.Record) {
	rev := f.j.Rev()
	if f.saved != nil { // Tell the node first, because clients may be waiting.
		_, cluster := f.j.Cluster()
		f.saved.reportCommit(rev, cluster, recs)
	}
	f.state.setDurable(rev, recs)
}

// baseFailed reports that a snapshot could not be copied from the cluster, which makes the changes after
// it unusable. If the disk of a member was full, baseFailed removes history to make room for the next
// attempt.
func (f *tailer) baseFailed(ctx context.Context, err error) {
	f.state.markFailing(status.Watch, err)
	f.log.Error("cannot begin with a snapshot of the cluster; trying again", "err", err)
	if err := f.j.Withdraw(); err != nil {
		f.log.Warn("cannot remove an unfinished snapshot; it does no harm", "err", err)
	}
	if f.saved == nil || !isFull(err) {
		return
	}
	if _, err := f.makeRoom(ctx, 0, true); err != nil && !errors.Is(err, journal.ErrNotJournal) {
		f.log.Warn("cannot remove history to make room", "err", err)
	}
}

// isAny reports whether errors.Is matches err with any of the kinds.
func isAny(err error, kinds ...error) bool {
	return slices.ContainsFunc(kinds, func(kind error) bool { return errors.Is(err, kind) })
}
