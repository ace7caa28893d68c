package writer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/lineage"
	"github.com/ha/doozer/journal"
)

// This file lets a journal continue after recoveries without a snapshot, and without a gap. No watch of
// all files crosses a recovery. But a recovered cluster keeps the history of the clusters before it. For
// each recovery, the journal takes the last changes of the old cluster from there. Then it continues
// with one record, which has all files below /ctl. All other files are unchanged, because that record is
// from before the recovered cluster accepted clients.
//
// A journal needs a snapshot instead in these cases:
//
//   - The node's history lacks some of these changes, or a restore lies in between.
//   - The journal has a change outside of /ctl that the recovery has dropped.
//   - It ends with a cluster whose recovery was interrupted, and lacks changes of the cluster before. If
//     it has the revisions of the next cluster, too, see interrupted.go.
//   - It is a member's, and lacks revisions that were durable, or its node has found it to be wrong.
//   - It is a member's, and has no room for the changes that it has missed, or its disk fails.
//   - It is a backup of a tree whose /ctl/format is 0.

var (
	errNoRecovery  = errors.New("there was no recovery: the node still serves the journal's cluster")
	errNewSnapshot = errors.New("the journal needs a new snapshot to follow the new cluster")
)

// crossRecoveries lets the journal follow all recoveries since its last revision. After an error it
// may have followed some of them. Errors: errNoRecovery if there was none, and those of
// needsSnapshot. After others, a further attempt may succeed.
func (f *tailer) crossRecoveries(ctx context.Context) error {
	now, err := f.clusterRev(ctx)
	if err != nil {
		return err
	}
	missed, err := f.missedClusters(ctx, now)
	if err != nil {
		return err
	}
	if f.j.Pending() > 0 { // A recovery may have dropped the unwritten changes.
		return fmt.Errorf("%w: the last changes are not on disk", errNewSnapshot)
	}
	// The journal lacks revisions that it once had, so no recovery may use it. Continuing it would hide
	// that.
	if f.saved != nil && f.j.EndsEarly() {
		return fmt.Errorf("%w: the journal has lost revisions, so it does not count in a recovery", errNewSnapshot)
	}

	for _, next := range slices.Backward(missed) {
		if err := f.reachOrigin(ctx, next.FromRev); err != nil {
			return err
		}
		if err := f.commitSuccessor(ctx, next.ID, next.closed); err != nil {
			return err
		}
		f.who.addRoot(next.Root)
		f.state.setDurable(next.closed, nil)
	}
	return nil
}

// isOutage reports whether a read has failed because the cluster does not serve, or has ended
// again.
func isOutage(err error) bool {
	return isAny(err, client.ErrNoQuorum, client.ErrUnreachable, client.ErrReadonly, client.ErrOtherCluster,
		client.ErrLost)
}

// needsSnapshot reports whether an error of crossRecoveries means that the journal cannot get the
// changes which it has missed.
func needsSnapshot(err error) bool {
	return !isOutage(err) && isAny(err, errNewSnapshot, client.ErrTooLate, client.ErrPermission)
}

// missedCluster is a cluster that began with a recovery, and of which the journal has no changes yet.
type missedCluster struct {
	lineage.Cluster
	closed int64 // its last revision before it served clients
}

// missedClusters returns the clusters that have succeeded the journal's cluster up to revision rev, the
// newest first. It returns errNewSnapshot unless recoveries alone lead there.
func (f *tailer) missedClusters(ctx context.Context, rev int64) (missed []missedCluster, err error) {
	_, own := f.j.Cluster()
	for want := ""; ; {
		c, err := f.clusterAt(ctx, client.At(rev))
		if err != nil {
			return nil, err
		}
		if c.ID == own && missed == nil {
			return nil, errNoRecovery
		}
		if !c.Recovered || want != "" && c.ID != want || c.Began <= max(f.j.Rev(), c.FromRev) {
			return nil, fmt.Errorf("%w: the cluster %q does not descend from %q through recoveries alone", errNewSnapshot, c.ID, own)
		}
		closed, err := f.lastClosedRev(ctx, c, rev)
		if err != nil {
			return nil, err
		}
		missed = append(missed, missedCluster{c, closed})
		if c.From == own || f.hasInterruptedBefore(c) {
			return missed, nil
		}
		want, rev = c.From, c.FromRev
	}
}

// hasInterruptedBefore reports whether the journal ends with an interrupted recovery, and next was
// recovered from the same cluster, at the same or an earlier revision. The journal's changes after
// next.FromRev were then dropped. If next was recovered at a later revision, the journal lacks changes
// that it can no longer insert.
func (f *tailer) hasInterruptedBefore(next lineage.Cluster) bool {
	if next.FromRev >= f.j.Rev() { // This cheap check avoids loading the tree.
		return false
	}
	own := f.who.load()
	return own.isWhole && own.cluster.Unrecorded && own.cluster.From == next.From && next.FromRev <= own.cluster.FromRev
}

// lastClosedRev returns the last revision at which a recovered cluster did not serve clients yet. c
// is that cluster as of the revision rev.
func (f *tailer) lastClosedRev(ctx context.Context, c lineage.Cluster, rev int64) (int64, error) {
	for began := c.Began; c.Serves; {
		_, written, err := f.c.Get(ctx, ctl.Begun, client.At(rev))
		if err != nil {
			return 0, err
		}
		if rev = written - 1; rev < began {
			return 0, fmt.Errorf("%w: the cluster %q has served clients from its first revision", errNewSnapshot, c.ID)
		}
		if c, err = f.clusterAt(ctx, client.At(rev)); err != nil {
			return 0, err
		}
	}
	return rev, nil
}

// commitSuccessor commits the record with which the journal continues with the cluster id: the
// files below /ctl at a revision. Error: errNewSnapshot if the journal does not take it.
func (f *tailer) commitSuccessor(ctx context.Context, id string, rev int64) error {
	rec := &journal.Record{Rev: rev, Time: f.wall.Time().UnixNano(), Id: id}
	for file, err := range f.c.Walk(ctx, ctl.Dir+"/**", client.At(rev)) {
		if err != nil {
			return err
		}
		rec.Changes = append(rec.Changes, &journal.Change{
			Path:    file.Path,
			Value:   file.Value,
			Rev:     file.Rev,
			Fields:  file.Fields,
			Created: file.Created,
			Writes:  file.Writes,
		})
	}

	if err := f.j.Append(rec); err != nil {
		return fmt.Errorf("%w: %w", errNewSnapshot, err)
	}
	var err error
	// A member's journal does not retry: the cluster may be waiting for it, and it can fall back to a
	// snapshot.
	if f.saved != nil {
		err = f.j.Commit()
	} else {
		err = (&committer{tailer: f, recs: []*journal.Record{rec}}).commitRetrying(ctx)
		f.j.SaveMark()
	}
	if errors.Is(err, errFresh) {
		return fmt.Errorf("%w: %v", errNewSnapshot, err)
	}
	if err != nil {
		return err
	}

	name, _ := f.j.Cluster()
	f.who.setCluster(name, id, rev)
	f.state.setCluster(name, id, rev)
	f.log.Info("continuing with the recovered cluster", "id", id, "rev", rev, "files", len(rec.Changes))
	return nil
}

// clusterAt asks the connected node for its cluster.
func (f *tailer) clusterAt(ctx context.Context, when client.ReadOption) (lineage.Cluster, error) {
	return readCluster(func(path string) ([]byte, int64, error) { return f.c.Get(ctx, path, when) })
}

// reachOrigin ensures that the journal's files outside /ctl are as of the revision origin, from which
// the next cluster was recovered.
func (f *tailer) reachOrigin(ctx context.Context, origin int64) error {
	switch rev := f.j.Rev(); {
	case rev < origin:
		return f.commitPast(ctx, rev+1, origin)
	case rev > origin:
		return f.checkOnlyCtl(origin+1, rev)
	}
	return nil
}

var errPastEnds = errors.New("all changes up to the last requested revision have arrived")

// commitPast commits the changes of a range of revisions. Error: errNewSnapshot if the journal has
// no room for them, or cannot take them.
func (f *tailer) commitPast(ctx context.Context, from, to int64) error {
	ctx, cancel := context.WithCancel(ctx)
	var reading sync.WaitGroup
	defer reading.Wait()
	defer cancel()

	q := newChangeQueue()
	reading.Go(func() { q.end(f.readPast(ctx, q, from, to)) })
	wr := committer{tailer: f, q: q, backlog: true}
	switch err := wr.run(ctx); {
	case errors.Is(err, errPastEnds):
		return nil
	case isAny(err, errFresh, errStopped):
		return fmt.Errorf("%w: %v", errNewSnapshot, err) // err is not wrapped, because errStopped would end the writer.
	default:
		return err
	}
}

// readPast reads the changes of a range of past revisions from the node, and puts them into q as
// records. At the end of the range it returns errPastEnds.
func (f *tailer) readPast(ctx context.Context, q *changeQueue, from, to int64) error {
	var g grouper
	for ev, err := range f.c.PastChanges(ctx, all, from, to) {
		if err != nil {
			return err
		}
		if recs := g.groupEvents([]client.Event{ev}, f.wall.Time()); len(recs) > 0 {
			if err := q.put(ctx, recs); err != nil {
				return err
			}
		}
	}
	return errPastEnds
}

// checkOnlyCtl returns errNewSnapshot unless the journal has all changes of a range of revisions, and
// these are below /ctl. commitSuccessor replaces all files below /ctl anyway.
func (f *tailer) checkOnlyCtl(from, to int64) error {
	a, err := f.storage.Read(f.dir)
	if isJournalDefect(err) {
		return fmt.Errorf("%w: %w", errNewSnapshot, err)
	}
	if err != nil {
		return err
	}
	var reached int64
	for r, err := range a.Records(from, to) {
		if err != nil && !isJournalDefect(err) && !errors.As(err, new(*journal.Gap)) {
			return err
		}
		if err != nil || slices.ContainsFunc(r.Changes, isOutsideCtl) {
			break
		}
		reached = r.Rev
	}
	if reached < to {
		return fmt.Errorf("%w: the recovery has dropped changes after revision %d", errNewSnapshot, from-1)
	}
	return nil
}

func isOutsideCtl(c *journal.Change) bool { return !ctl.Contains(c.Path) }
