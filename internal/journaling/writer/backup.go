package writer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/journal"
)

// backup follows a cluster through any of its nodes. Its client automatically moves to a recovered
// cluster that has all of the backup's durable data: see admitNode. The backup moves to any other
// cluster of the same origin only if most configured addresses serve that cluster, or if that cluster
// supersedes the present one. Such a move needs a new client, because a client never returns to an
// earlier cluster.
type backup struct {
	*tailer // tailer.c is nil between two connections.
	cfg     *Config
}

// surveyEvery is how often a backup asks all its addresses which cluster they serve, unless it refuses a
// node sooner. Such a survey detects that the backup follows a cluster which most nodes have left.
const surveyEvery = 10 * time.Second

// run follows the cluster until ctx ends, or until an error occurs that a retry cannot fix.
func (b *backup) run(ctx context.Context) error {
	b.checkRights = func(ctx context.Context) error { return b.checkComplete(ctx, true) }
	err := b.dial(ctx, b.cfg)
	switch {
	case err == nil:
		defer b.c.Close()
		b.pollRev(ctx)
	case b.cfg.Retry || errors.Is(err, errLacksData):
		b.state.markFailing(status.Watch, err)
	default:
		return err
	}
	return b.runWith(ctx, ctx, b.cfg, b.followClusters)
}

// followClusters follows the cluster until ctx ends, and reconnects whenever the backup has to move to
// another cluster.
func (b *backup) followClusters(ctx context.Context) error {
	var pause backoff
	var logged string
	for wait.Sleep(ctx, time.Duration(pause)) {
		if b.c != nil {
			err := b.followUntilOutvoted(ctx)
			if err != nil {
				return err
			}
		}

		err := b.reconnect(ctx)
		switch {
		case ctx.Err() != nil:
		case err == nil:
			b.state.markWorking(status.Watch)
			pause, logged = 0, ""
		case errors.Is(err, errStopped):
			return err
		default:
			b.state.markFailing(status.Watch, err)
			if err.Error() != logged {
				logged = err.Error()
				b.log.Error("cannot follow; trying again", "err", err)
			}
			// No costly snapshot was tried, so the pause need not grow.
			if isAny(err, errLacksData, client.ErrUnreachable) {
				pause = 0
			}
			pause.double()
		}
	}
	if b.c != nil {
		b.c.Close()
	}
	return nil
}

// followUntilOutvoted follows with the present client until ctx ends, or most addresses serve a
// cluster to which the client does not move. Then it closes the client.
func (b *backup) followUntilOutvoted(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	defer b.closeClient()
	defer running.Wait()
	defer cancel()
	if err := b.checkComplete(ctx, false); err != nil {
		return err
	}

	hidden := make(chan error, 1)
	running.Go(func() {
		hidden <- b.awaitHiddenFiles(ctx)
		cancel()
	})
	running.Go(func() {
		b.awaitOutvoted(ctx)
		cancel()
	})
	running.Go(func() { b.keepPolling(ctx) })
	running.Go(func() { b.reportLosses(ctx) })
	if b.cfg.Report != "" {
		running.Go(func() { b.sendReports(ctx) })
		running.Go(func() { b.reportRotation(ctx) })
	}

	b.log.Info("follows", "node", b.c.Addr(), "dir", b.dir, "after", b.j.Rev())
	err := b.tailer.run(ctx)
	cancel()
	return cmp.Or(<-hidden, err)
}

func (b *backup) closeClient() {
	b.c.Close()
	b.c = nil
}

// awaitOutvoted returns when the backup has to move to another cluster, or ctx has ended. Meanwhile the
// status has an error if the backup's cluster does not answer, and the backup may not follow the other
// cluster yet.
func (b *backup) awaitOutvoted(ctx context.Context) {
	due, waits := time.Now().Add(surveyEvery), false
	for awaitTick(ctx, statusEvery) {
		if !b.who.refused.Swap(false) && !waits && time.Now().Before(due) {
			continue
		}
		r := b.findRival(ctx)
		lacksData := r.addrs != nil && b.who.checkCoverage(r.nodeCluster) != nil
		if r.wins() && (lacksData || b.isServedBy(ctx, r.own)) {
			return
		}

		refused := lacksData && !b.isServedBy(ctx, r.own)
		if refused {
			b.state.markFailing(status.Watch, r.whyWait())
		} else if waits {
			b.state.markWorking(status.Watch)
		}
		due, waits = time.Now().Add(surveyEvery), refused
	}
}

// isServedBy reports whether the client gets an answer from the quorum of a cluster.
func (b *backup) isServedBy(ctx context.Context, cluster string) bool {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	id, _, err := b.c.Get(ctx, ctl.ID)
	return err == nil && string(id) == cluster
}

// reconnect moves the journal to the cluster that most addresses serve, if there is one, and dials
// the journal's cluster.
func (b *backup) reconnect(ctx context.Context) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	// Remove changes whose snapshot was never saved, and commit any other pending changes.
	err := errors.Join(b.j.Withdraw(), b.j.Commit())
	if err != nil {
		return err
	}
	b.state.update(func(h *status.Journal) { h.Durable = b.j.Rev() })

	r := b.findRival(ctx)
	if r.wins() {
		err = b.moveTo(ctx, r)
		if err != nil {
			return fmt.Errorf("switch the backup to the cluster %s: %w", r.ID, err)
		}
	}
	err = b.dial(ctx, b.cfg)
	if errors.Is(err, errLacksData) && r.addrs != nil && !r.wins() {
		return r.whyWait()
	}
	return err
}

// moveTo switches the journal to the rival cluster r. The last state of the previous cluster stays
// readable, whatever the retention settings are.
func (b *backup) moveTo(ctx context.Context, r rival) (err error) {
	b.c, err = dialOneNode(ctx, r.dialing, r.addrs[0])
	if err != nil {
		return err
	}
	defer b.closeClient()
	head, err := b.currentHead(ctx)
	if err != nil {
		return err
	}
	if head.Id != r.ID {
		return fmt.Errorf("%s serves the cluster %q now", r.addrs[0], head.Id)
	}
	b.who.addRoot(r.Root)
	b.state.setClusterRev(head.Rev, b.c.Addr(), time.Now())

	isAbove := r.Began > b.j.Highest()
	// Try to continue without a snapshot. The rival's history can prove that no write was dropped, even
	// if its lineage cannot.
	if isAbove && b.j.Rev() > 0 {
		err = b.crossRecoveries(ctx)
		if !needsSnapshot(err) {
			return err
		}
	}
	why := "most of its addresses serve"
	if r.supersedes {
		why = "supersedes its own"
	}
	b.log.Warn("moves to another cluster, which "+why, "id", r.ID, "from", r.own)
	if err := b.noteLoss(r.nodeCluster); err != nil {
		return err
	}
	if !isAbove || b.who.load().isDamaged() {
		return b.replaceJournal(ctx, head, true)
	}
	return b.continueAfterGap(ctx, head)
}

// continueAfterGap switches the journal to another cluster, whose revisions are above the journal's. It
// saves a copy of the old tree, and continues with a snapshot of the new cluster, which leaves a gap.
func (b *backup) continueAfterGap(ctx context.Context, head *journal.Head) error {
	b.tidying.Lock()
	defer b.tidying.Unlock()
	err := b.saveDiscarded()
	if err == nil {
		err = <-b.takeBase(ctx, head)
	}
	if err != nil {
		return err
	}
	after := b.j.Rev()
	err = b.j.Begin(head.Cluster, head.Id, head.Rev)
	if err != nil {
		return fmt.Errorf("%w: %w", errStopped, err)
	}

	b.log.Warn(gapWarning, "after", after, "why", "another cluster has begun")
	b.state.addGap()
	b.who.setCluster(head.Cluster, head.Id, head.Rev)
	b.state.setCluster(head.Cluster, head.Id, head.Rev)
	b.baseSaved()
	return nil
}
