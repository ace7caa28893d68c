package writer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/lineage"
	"github.com/ha/doozer/journal"
)

// No watch of all files crosses a recovery, so the watch of a backup ends at each one. But a
// recovered cluster keeps the history of the clusters before it. For each recovery, the backup takes
// the last changes of the old cluster from there, and then continues with one record, as the journal
// of a member does. So it notes a gap only if that history lacks something, or if the backup has a
// change outside of /ctl that the recovery has dropped.

var errNoRecovery = errors.New("the cluster is the same")

// crossRecoveries lets a backup follow all recoveries since its last revision. Errors:
// errNoRecovery if there was none, and those of isOutage if it is worth another attempt.
func (f *follower) crossRecoveries(ctx context.Context) error {
	now, err := f.c.Rev(ctx)
	if err != nil {
		return err
	}
	head, err := HeadOf(ctx, f.c, now, f.wall.Time())
	if err != nil {
		return err
	}
	if _, own := f.j.Cluster(); head.Id == own {
		return errNoRecovery
	}
	if head.Version == journal.VersionFor(0) { // all releases read such a backup, and not all know successors
		return fmt.Errorf("%w: %s is 0", errNewSnapshot, ctl.Format)
	}

	missed, err := f.missedClusters(ctx, now)
	if err != nil {
		return err
	}
	for _, next := range slices.Backward(missed) {
		if err := f.reachOrigin(ctx, next.FromRev); err != nil {
			return err
		}
		if err := f.commitSuccessor(ctx, next.ID, next.closed, f.wall.Time()); err != nil {
			return err
		}
		f.setDurable(nil)
	}
	return nil
}

// isOutage reports whether a read has failed because the cluster does not serve, or has ended again.
func isOutage(err error) bool {
	return isAny(err, client.ErrNoQuorum, client.ErrUnreachable, client.ErrReadonly, client.ErrOtherCluster)
}

// missedCluster is a recovered cluster that the journal has nothing of.
type missedCluster struct {
	lineage.Cluster
	closed int64 // its last revision before it served clients
}

// missedClusters returns the clusters after the journal's, from the one with a revision backwards.
// Error: errNewSnapshot if something else than recoveries lies in between.
func (f *follower) missedClusters(ctx context.Context, rev int64) (missed []missedCluster, err error) {
	_, own := f.j.Cluster()
	for want := ""; want != own; {
		c, err := f.clusterAt(ctx, client.At(rev))
		if err != nil {
			return nil, err
		}
		if !c.Recovered || want != "" && c.ID != want || c.Began <= max(f.j.Rev(), c.FromRev) {
			return nil, fmt.Errorf("%w: %q does not continue %q by recoveries alone", errNewSnapshot, c.ID, own)
		}
		closed, err := f.lastClosedRev(ctx, c, rev)
		if err != nil {
			return nil, err
		}
		missed = append(missed, missedCluster{c, closed})
		want, rev = c.From, c.FromRev
	}
	return missed, nil
}

// lastClosedRev returns the last revision at which a recovered cluster did not serve clients yet. c
// is that cluster as of the revision rev.
func (f *follower) lastClosedRev(ctx context.Context, c lineage.Cluster, rev int64) (int64, error) {
	for began := c.Began; c.Serves; {
		_, written, err := f.c.Get(ctx, ctl.Begun, client.At(rev))
		if err != nil {
			return 0, err
		}
		if rev = written - 1; rev < began {
			return 0, fmt.Errorf("%w: %q has served clients from its start", errNewSnapshot, c.ID)
		}
		if c, err = f.clusterAt(ctx, client.At(rev)); err != nil {
			return 0, err
		}
	}
	return rev, nil
}

// reachOrigin ensures that the journal's files outside of /ctl are those of a revision of its
// cluster, which the next one has recovered.
func (f *follower) reachOrigin(ctx context.Context, origin int64) error {
	switch rev := f.j.Rev(); {
	case rev < origin:
		return f.commitPast(ctx, rev+1, origin)
	case rev > origin:
		return f.checkOnlyCtl(origin+1, rev)
	}
	return nil
}

var errPastEnds = errors.New("all changes up to the revision have arrived")

// commitPast commits the changes of a range of revisions.
func (f *follower) commitPast(ctx context.Context, from, to int64) error {
	ctx, cancel := context.WithCancel(ctx)
	var reading sync.WaitGroup
	defer reading.Wait()
	defer cancel()

	q := newChangeQueue()
	reading.Go(func() { q.end(f.readPast(ctx, q, from, to)) })
	wr := committer{follower: f, q: q}
	if err := wr.run(ctx); !errors.Is(err, errPastEnds) {
		return err
	}
	return nil
}

// readPast is readWatch for a range of revisions. At its end it returns errPastEnds.
func (f *follower) readPast(ctx context.Context, q *changeQueue, from, to int64) error {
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

// checkOnlyCtl returns errNewSnapshot unless the journal has all changes of a range of revisions,
// and these are below /ctl. The record of a successor replaces such files.
func (f *follower) checkOnlyCtl(from, to int64) error {
	a, err := f.storage.Read(f.dir)
	if err != nil {
		return err
	}
	var reached int64
	for r, err := range a.Records(from, to) {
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
