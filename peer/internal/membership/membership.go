// Package membership keeps a node in its cluster. It changes the membership by reading the tree and
// writing files, as a client does:
//
//   - a node registers (registration.go), takes a free slot, and says which revision it has applied
//     (membership.go)
//   - a node that restarts takes over the slot of its predecessor (predecessor.go), and reports if it
//     has another journal (new_journal.go)
//   - while recovery is on, members change only as the journals allow it (journal_groups.go, guard.go,
//     journal_probe.go)
//   - the members agree on a limit for the size of the tree (registration.go)
//   - the members remove nodes that have ended, each node logs which members are slow, and a node that
//     hears no majority looks for its cluster (dead_nodes.go, by the rules in detectors.go)
//   - while recovery is on, they replace a member that has ended, and never just remove it (replace.go)
//   - one member acts for all, and the others stand by (turns.go)
//   - a node that stops hands over its slot (leave.go, by the rules in handover.go); while recovery is
//     on, it keeps the slot (leave_saved.go), and first gives a slot to a spare if its end would cost
//     quorum (spares.go)
//
// A slot is a file in /ctl/cal that names a member. A node's entries are its files below /ctl/node.
// A node gets a new id at each start, and its predecessor is the earlier node with the same address
// or journal. A journal group is the set of the members' journals; there are two groups while that
// set changes (see package recovery).
package membership

import (
	"context"
	"errors"
	"log/slog"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/text/redact"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/peer/internal/snapshot"
	"github.com/ha/doozer/proto/secure"
	"github.com/ha/doozer/store"
)

// Node is the node for which a Keeper acts.
type Node interface {
	// Write proposes a mutation, and waits until it is applied at this node. It returns the
	// revision.
	Write(ctx context.Context, mutation []byte) (rev int64, err error)

	// WriteChecked is like Write, for a mutation that this package has checked or made. It skips the
	// checks that protect the membership from clients' writes.
	WriteChecked(ctx context.Context, mutation []byte) (rev int64, err error)

	// Sync waits until the store shows all changes that any node has acknowledged.
	Sync(ctx context.Context) error

	// Cluster returns the state of the cluster. It is not ok if ctx or the node has ended.
	Cluster(ctx context.Context) (c Cluster, ok bool)

	// Retire prepares the end of a member that keeps its slot. After the time that it returns, the
	// writes of the others do not wait for this node.
	Retire(ctx context.Context) time.Duration

	// Abstain ends this node's votes for writes. It returns the highest revision of a write that
	// may have its vote.
	Abstain(ctx context.Context) (lastVote int64)

	// IsSaved reports whether a majority of the journals has the clients' writes up to rev.
	IsSaved(rev int64) bool
}

// Cluster is what a node sees of its cluster at one moment.
type Cluster struct {
	consensus.Info
	Configs []consensus.Membership // the current membership, and those that are yet to take effect
	Linked  []consensus.ID         // the nodes that have a link to this one
	View    store.View
}

// Config configures a Keeper. The fields from Node to GiveUp are required.
type Config struct {
	Node    Node
	Me      *handshake.Identity
	Store   *store.Store
	Log     *slog.Logger
	Now     func() int64     // monotonic time in nanoseconds
	Wall    origin.Clock     // supplies the timestamps of changes
	Changed <-chan struct{}  // has an element when a file under /ctl may have changed
	Copies  *snapshot.Copies // tracks the snapshots that this node sends to others
	// GiveUp stops this node. The process then starts over as a new node, which looks for the cluster.
	GiveUp func(why error)

	// As in peer.Config.
	Timeout      time.Duration
	Fill         time.Duration
	Prefer       string
	Pulse        time.Duration
	Drain        time.Duration
	ExtraDrain   time.Duration
	MaxBytes     int64
	MaxBytesFits bool
	TreeRoom     int64
	FastWrites   bool
	Keys         *secure.Keys
	OldSecrets   bool // the node also accepts the previous secrets
	ExpectsDisk  bool // peer.Config.BootstrapOnce: report a new journal as a possibly missing disk

	// Returns says that the node takes over the slot of the node that was at its address before.
	Returns bool
}

// Keeper maintains a node's membership: it registers the node, takes a member slot, removes dead nodes,
// and hands the slot over at shutdown.
type Keeper struct {
	Config
	joining atomic.Bool
	joined  chan struct{}
	stopped chan struct{} // closed when Run has ended
	reason  atomic.Value  // a string: why the node takes no free slot, or what its cluster waits for
	probe   journalProbe

	givenMaxBytes int64 // MaxBytes before raiseLimitToFit

	claimEnd atomic.Int64 // until when the node expects its predecessor's slot; 0: it does not

	// Only the goroutine of keepMembership uses the following fields.
	returned bool // the search for predecessors to replace is finished
	groups   groupsWatch
}

// New returns a Keeper. It raises a default limit on the tree's size if the tree would have too little
// room to grow.
func New(cfg Config) *Keeper {
	k := &Keeper{Config: cfg, givenMaxBytes: cfg.MaxBytes, joined: make(chan struct{}), stopped: make(chan struct{})}
	k.probe.turn = make(chan struct{}, 1)
	k.joining.Store(true)
	k.raiseLimitToFit()
	return k
}

// Joined returns a channel that is closed when the node is a member, or stays a follower because no slot
// is free or it cannot be a member.
func (k *Keeper) Joined() <-chan struct{} { return k.joined }

// IsJoining reports whether the node is about to become a member, or to stop being one.
func (k *Keeper) IsJoining() bool { return k.claimsSlot() || k.joining.Load() }

// Run keeps the node registered, and writes its pulse, until serving ends. It finishes the writes
// that have begun by then, unless ctx ends. After that the node takes no slot.
func (k *Keeper) Run(ctx, serving context.Context) {
	defer close(k.stopped)
	var upkeep sync.WaitGroup
	upkeep.Go(func() { k.keepMembership(ctx, serving) })
	upkeep.Go(func() { k.keepPulse(ctx, serving) })
	upkeep.Wait()
}

// These delays say how soon to check the membership again without a change in the tree: after an error,
// and while a change of the members is not in force yet.
const (
	retryAfter = 500 * time.Millisecond
	soon       = 50 * time.Millisecond
)

// keepMembership keeps this node registered, takes a free slot if it has none, and announces
// whether it takes writes. It checks this whenever a file under /ctl changes, until the node
// leaves. So a spare takes a slot that becomes free, and a member that was removed while it was
// paused comes back.
func (k *Keeper) keepMembership(ctx, serving context.Context) {
	for {
		again, err := k.updateMembership(ctx)
		if again == 0 && k.claimsSlot() {
			again = retryAfter
		}
		if err == nil && again == 0 {
			k.markJoined()
		}
		if err != nil && ctx.Err() == nil {
			k.Log.Warn("membership: trying again", "err", err)
			again = retryAfter
		}
		if !wait.ForChange(serving, k.Changed, again) {
			return
		}
	}
}

// updateMembership does everything that is necessary now. It returns when to check again at the
// latest, or 0 for the next change.
func (k *Keeper) updateMembership(ctx context.Context) (time.Duration, error) {
	k.updateLimit()
	// checkJournalIsOwn and registerSelf share one view. Otherwise this node would register again if a
	// node with a copy of its journal replaced it between the two calls.
	v := k.Store.View()
	if err := k.checkJournalIsOwn(ctx, v); err != nil {
		k.GiveUp(err)
		return retryAfter, nil
	}
	if err := k.registerSelf(ctx, v); err != nil {
		return 0, err
	}
	if recovery.IsOn(k.Store.View()) {
		return k.keepPlaceByGroups(ctx)
	}
	if !k.returned {
		if err := k.replacePredecessor(ctx); err != nil {
			return soon, ignoreRace(err)
		}
	}

	if err := k.takeSlot(ctx); err != nil {
		return 0, err
	}
	again, err := k.reportWritable(ctx, registry.HasSlot(k.Store.View(), k.Me.ID))
	if err == nil && again == 0 && k.Me.Journal != "" {
		return k.keepGroups(ctx, "") // this may turn recovery on
	}
	return again, err
}

// takeSlot takes a free slot once this node has caught up, if it has none. If another node was
// faster, it tries the next one.
func (k *Keeper) takeSlot(ctx context.Context) error {
	for {
		if _, ok := k.findFreeSlot(k.Store.View()); !ok {
			return nil
		}
		if err := k.Node.Sync(ctx); err != nil {
			return err
		}

		v := k.Store.View()
		free, ok := k.findFreeSlot(v)
		if !ok || !k.isRegistered(v) { // a node that the others have removed must register again first
			return nil
		}

		err := k.writeSteps(ctx, k.stepsIntoSlot(v, free))
		if err == nil {
			k.Log.Info("took a slot", "slot", free.Path)
		}
		if !errors.Is(err, store.ErrRevMismatch) {
			return err
		}
	}
}

// findFreeSlot returns the first free slot. It is not ok if there is none, or this node has a slot.
func (k *Keeper) findFreeSlot(v store.View) (free registry.Slot, ok bool) {
	free, ok = registry.SlotOf(v, "")
	return free, ok && !registry.HasSlot(v, k.Me.ID)
}

// reportWritable updates this node's entry ctl.Writable, which says that the node proposes writes
// itself. That is the case once its slot has taken effect. has says whether the node has a slot.
func (k *Keeper) reportWritable(ctx context.Context, has bool) (time.Duration, error) {
	v := k.Store.View()
	info, ok := k.Node.Cluster(ctx)
	if !ok {
		return 0, ctx.Err()
	}

	k.joining.Store(has != info.Writable)
	if has || k.returned {
		k.claimEnd.Store(0)
	}

	var err error
	switch reported := registry.Entry(v, k.Me.ID, ctl.Writable) == "true"; {
	case info.Writable && !reported:
		err = k.setOwnEntry(ctx, ctl.Writable, []byte("true"))
	case !info.Writable && reported:
		err = k.deleteWritable(ctx)
	}

	if has != info.Writable {
		return soon, err
	}
	return 0, err
}

// WarnFewSlots logs a warning if the cluster has fewer slots than the configuration expects. This
// happens if the node found a cluster that was started in another way, such as by a trial of
// doozerd alone.
func (k *Keeper) WarnFewSlots(expected int) {
	if count := len(registry.Slots(k.Store.View())); count < expected {
		k.Log.Warn("the cluster has fewer slots for members than -members says: doozer members add makes more",
			"slots", count, redact.RenameInJSON("members", "size", expected))
	}
}

// markJoined closes the channel that Joined returns, unless it is closed already.
func (k *Keeper) markJoined() {
	select {
	case <-k.joined:
	default:
		close(k.joined)
	}
}

// keepPulse writes the revision that this node has applied, at regular times while the node is
// registered. All clients can watch it. In a quiet cluster it is the only write.
func (k *Keeper) keepPulse(ctx, serving context.Context) {
	for wait.Tick(serving, k.Pulse) {
		v := k.Store.View()
		if registry.Addr(v, k.Me.ID) == "" {
			continue
		}
		if err := k.writePulse(ctx, v); err != nil && ctx.Err() == nil {
			k.Log.Debug("no pulse", "err", err)
		}
		err := errors.Join(k.reportCertificates(ctx, v), k.reportRotation(ctx, v))
		if err != nil && ctx.Err() == nil {
			k.Log.Debug("the certificates or a rotation are not reported", "err", err)
		}
	}
}

func (k *Keeper) writePulse(ctx context.Context, v store.View) error {
	return k.setOwnEntry(ctx, ctl.Applied, strconv.AppendInt(nil, v.Applied(), 10))
}

// writeLeaving writes that this node leaves.
func (k *Keeper) writeLeaving(ctx context.Context) error {
	path := ctl.NodeFile(k.Me.ID, ctl.Leaving)
	return k.writeSteps(ctx, []store.Step{{Kind: store.Set, Path: path, Value: []byte("true"), Rev: store.Clobber}})
}

// deleteWritable deletes the file which says that this node takes writes.
func (k *Keeper) deleteWritable(ctx context.Context) error {
	return k.writeSteps(ctx, []store.Step{
		{Kind: store.Del, Path: ctl.NodeFile(k.Me.ID, ctl.Writable), Rev: store.Clobber},
	})
}
