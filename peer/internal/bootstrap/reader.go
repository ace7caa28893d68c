package bootstrap

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/proto"
)

// offerReader reads a node's journal in the background, to build the state that the node offers for a
// recovery. It reads again whenever the journal has grown. Only the goroutine that looks for the cluster
// uses it.
type offerReader struct {
	cfg     *Config
	cluster string // the cluster's name

	id      string          // the journal's id; "" until the journal exists
	stamp   string          // the journal's Disk.Stamp at the last read, to detect changes
	results chan *offer     // receives the result of the pending read; nil: no read is pending
	retry   chan *offer     // like results, for rereading an unusable journal while current is kept
	begun   *atomic.Bool    // set once the pending read has begun or was cancelled
	wake    chan<- struct{} // signalled whenever a read finishes
	current *offer          // the result of the latest read; nil: not read yet
	inside  string          // the id of the journal's cluster, known before the full read ends
}

// readDelay is how long a node waits for a running cluster to answer before it reads its journal. The
// answer may show that reading is pointless, because the journal is older than the cluster's history.
const readDelay = 100 * time.Millisecond

// retryDelay returns the time until an unusable journal is read again. Read errors can end while the
// files stay the same. The delay grows with the duration of the last read, since a large journal costs
// CPU time, and memory for a second tree.
func retryDelay(took time.Duration) time.Duration {
	return min(max(5*time.Second, 10*took), 10*time.Minute)
}

// readsJournal says what a node waits for while its journal is being read.
const readsJournal = "its journal to load"

// update begins to read the journal if that is necessary, and returns the progress.
func (r *offerReader) update(ctx context.Context) ownState {
	disk, dir := journal.DiskOf(ctx), r.cfg.Recover
	if dir == "" {
		if r.current == nil {
			r.current = &offer{}
			r.current.addTree(r.cfg.Memory, 0)
		}
		return ownState{state: journalNone}
	}

	id, err := r.cfg.Claim.TakeOn(disk, dir) // Lock the journal on every call, since an operator may have replaced it.
	if err != nil {
		r.current = nil
	}
	if errors.Is(err, journal.ErrNoID) {
		return unusableJournal("its journal: there is none in " + dir + ", until doozer-backup creates it; " +
			"if this lasts, check that the data disk is mounted and writable, and read that program's log " +
			"(with the package, the service doozer-journal)")
	}
	if err != nil {
		return unusableJournal("its journal: " + err.Error())
	}

	first := r.id == ""
	if id != r.id {
		r.id, r.current, r.results, r.retry = id, nil, nil, nil
	}
	if first {
		if heads, err := disk.Read(dir); err == nil { // this reads only the heads of files
			r.inside = heads.LatestID()
		}
		r.read(ctx, readDelay)
	}

	select {
	case r.current = <-r.results:
		r.results = nil
	case o := <-r.retry:
		if r.retry = nil; o.problem == nil {
			r.current = o
		}
	default:
	}

	if r.results == nil {
		if stamp, _ := disk.Stamp(dir); r.current == nil || stamp != r.stamp {
			r.read(ctx, 0)
		} else if r.current.problem != nil && r.retry == nil {
			r.retry = r.readLater(ctx, retryDelay(r.current.took))
		}
	}

	switch {
	case r.results != nil:
		return ownState{state: journalReading, obstacle: recovery.Obstacle{What: readsJournal}, cluster: r.inside}
	case errors.Is(r.current.problem, errOtherName):
		return ownState{state: journalUnusable, obstacle: needsDecision(r.current.problem.Error())}
	case r.current.problem != nil && r.current.tree == nil:
		why := needsDecision("its journal does not count: " + r.current.problem.Error())
		return ownState{state: journalDamaged, obstacle: why, remains: r.current.remains}
	}
	return ownState{state: journalReady}
}

// needsDecision returns an obstacle that an operator has to remove.
func needsDecision(what string) recovery.Obstacle {
	return recovery.Obstacle{Cause: proto.ReasonNeedsDecision, What: what}
}

// read reads the journal after a delay. The tree of an earlier offer is released before.
func (r *offerReader) read(ctx context.Context, delay time.Duration) {
	r.holdBack()
	r.current, r.retry = nil, nil
	r.stamp, _ = journal.DiskOf(ctx).Stamp(r.cfg.Recover) // after an error, the journal is just read again
	r.results = r.readLater(ctx, delay)
}

// readLater returns a channel that gets the offer, which is read after a delay.
func (r *offerReader) readLater(ctx context.Context, delay time.Duration) chan *offer {
	disk := journal.DiskOf(ctx)
	results := make(chan *offer, 1)
	id, memory, begun := r.id, r.cfg.Memory, new(atomic.Bool)
	r.begun = begun
	go func() {
		if !wait.Sleep(ctx, delay) || begun.Swap(true) {
			return
		}
		start := time.Now()
		o := readOffer(disk, r.cfg.Recover, id, r.cluster, r.cfg.Limits, memory)
		o.took = time.Since(start)
		if len(r.cfg.seeds()) <= 1 { // no other node may found the cluster
			o.countLoneJournal()
		}
		results <- o
		select {
		case r.wake <- struct{}{}:
		default:
		}
	}()
	return results
}

// readAtOnce skips the rest of readDelay. It is called when no cluster is running, so the journal has to
// be read in any case.
func (r *offerReader) readAtOnce(ctx context.Context) {
	if r.results != nil && !r.begun.Swap(true) {
		r.read(ctx, 0)
	}
}

// holdBack cancels a read of the journal that has not begun, because the node is about to copy a
// tree. If that fails, the next update starts the read again.
func (r *offerReader) holdBack() {
	if r.begun != nil && !r.begun.Swap(true) {
		r.results, r.retry = nil, nil
	}
}

// lastRev returns the revision of this node's tree, or 0 if there is none. Before the journal is
// read, that is a guess from the end of its files.
func (r *offerReader) lastRev(ctx context.Context) (rev int64) {
	switch o := r.current; {
	case o != nil && o.tree != nil:
		return o.tree.View().Rev()
	case o != nil || r.results == nil:
		return 0
	case r.cfg.Memory != nil:
		rev = r.cfg.Memory.View().Rev()
	}
	return max(rev, endOf(journal.DiskOf(ctx), r.cfg.Recover))
}

// endOf returns the last revision in the files of a journal, or 0 if they cannot be read. It loads
// no tree.
func endOf(disk journal.Disk, dir string) int64 {
	a, err := disk.Read(dir)
	if err != nil {
		return 0
	}
	end, _ := a.Latest() // 0 if the journal is damaged
	return end
}

// maxReadWait limits the wait for the journal while the cluster lives, since a failing disk must
// not keep a node from voting.
const maxReadWait = 2 * time.Minute

// await reads the journal at once, unless that has begun, and waits for the offer. The error says
// why there is no tree.
func (r *offerReader) await(ctx context.Context) error {
	if r.holdBack(); r.results == nil {
		r.read(ctx, 0)
	}
	late := time.NewTimer(maxReadWait)
	defer late.Stop()

	select {
	case r.current = <-r.results:
		r.results = nil
	case <-late.C:
		return fmt.Errorf("the journal was not read within %v", maxReadWait)
	case <-ctx.Done():
		return ctx.Err()
	}
	if r.current.tree == nil {
		return cmp.Or(r.current.problem, journal.ErrNoSnapshot)
	}
	return nil
}
