package peer

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/health"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/peer/internal/bootstrap"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/recoveryreport"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// In a cluster that can be recovered, a node behaves as follows. Package recovery has the rules:
//
//   - It serves clients only when a majority of the journals has the tree of its cluster on disk
//     (isServing).
//   - It tells nodes without a tree what it knows (offerTree).
//   - It gives up a cluster that can never agree on a change again (giveUpIfOver). Run then starts
//     another node, which offers the old tree.

// The reasons to give up a cluster. Each is an errGivenUp.
var (
	errGivenUp      = errors.New("gave up the cluster")
	errNeverBegan   = fmt.Errorf("%w: it never began, and too many of its members have exited to form a quorum", errGivenUp)
	errMajorityGone = fmt.Errorf("%w: too many of its members have exited to form a quorum, and their memory is lost", errGivenUp)
	errNoQuorum     = fmt.Errorf("%w: quorum is lost, and enough journals are available to recover it without a loss",
		errGivenUp)
	errContinued     = fmt.Errorf("%w: others have recovered it without this node", errGivenUp)
	errNoFirstCommit = fmt.Errorf("%w: its members did not agree on a first change in time", errGivenUp)
)

// continuedError is errContinued with the address of a node of the recovered cluster.
type continuedError struct {
	addr  string
	state recovery.State // the state that the node at addr has reported
}

func (continuedError) Error() string { return errContinued.Error() }
func (continuedError) Unwrap() error { return errContinued }

// recoveryLimits returns how long this node waits for others on its present network.
func (n *node) recoveryLimits() recovery.Limits { return recovery.LimitsFor(n.me.Times.Longest()) }

// memory returns this node's tree, which the next node of this process offers for a recovery. It returns
// nil for a new cluster whose members never agreed on a change.
func (n *node) memory() *store.Store {
	if n.isFounding() && recovery.IsRecorded(n.st.View()) {
		return nil
	}
	return n.st
}

// isServing reports whether clients may see the tree.
func (n *node) isServing() bool { return n.reasonClosed() == "" }

// reasonClosed returns why the node refuses clients, or "" if it serves them. Once it has returned "",
// it always does. See server.Config.Closed.
func (n *node) reasonClosed() string {
	if n.serving.Load() {
		return ""
	}
	why := recoveryreport.ReasonClosed(n.st.View())
	if why == "" {
		n.serving.Store(true)
	}
	return why
}

// awaitServing waits until clients may see the tree. Meanwhile it calls waiting, if that is not
// nil, with the reason whenever it changes. It returns false if ctx ended first.
func (n *node) awaitServing(ctx context.Context, waiting func(proto.Wait)) bool {
	reported := ""
	return n.isServing() || n.awaitTree(ctx, ctl.Recovery+"/**", func() bool {
		why := n.reasonClosed()
		if why != "" && why != reported && waiting != nil {
			reported = why
			waiting(health.ForJournals(why))
		}
		return why == ""
	})
}

// onceServing wraps the background task upkeep so that it starts only when the node serves clients. This
// matters for the task that expires sessions: the clients of a recovered cluster get a full lease to
// renew them.
func (n *node) onceServing(upkeep func(context.Context)) func(context.Context) {
	return func(ctx context.Context) {
		if n.awaitServing(ctx, nil) {
			upkeep(ctx)
		}
	}
}

// giveUpWithoutCommit ends this node if the members of a recovered cluster do not agree on a first
// change in time. The time limit restarts while this node sends its tree to others, which can take long.
func (n *node) giveUpWithoutCommit(ctx context.Context) {
	for begun := n.now(); n.isFounding() && !recovery.IsRecorded(n.st.View()); {
		if now := n.now(); now-max(begun, n.copies.Last(now)) >= int64(n.recoveryLimits().FirstCommit) {
			n.life.fail(errNoFirstCommit)
			return
		}
		if !wait.Sleep(ctx, time.Second) {
			return
		}
	}
}

// offerTimeout limits how long offerTree waits for the loop, since another node is waiting for the
// answer.
const offerTimeout = time.Second

// offerTree returns what a node without a tree has to know about this node's tree.
func (n *node) offerTree(asker *proto.Hello) *proto.Offer {
	ctx, cancel := context.WithTimeout(n.life.ctx, offerTimeout)
	defer cancel()
	v := n.st.View()
	member := slices.Contains(registry.Members(v), asker.Id)
	quorum, _ := askLoop(ctx, n, func(l *loop) bool {
		if !member {
			l.noteFree(asker)
		}
		return l.hearsQuorum() || l.hearsOfQuorum()
	})

	state := n.ownReply().State
	if asker.Tree != "" && asker.Tree != recovery.ClusterOf(v) || len(n.contacts.listConflicts()) > 0 {
		state.Written, state.Files = recovery.WrittenIn(n.st.View()), recovery.FilesIn(v)
	}
	trees := n.trees.Status()
	return &proto.Offer{
		Quorum: quorum && !n.isFounding(), Member: member, Highest: recovery.HighestIn(n.st.View()),
		State: handshake.EncodeState(state), FirstKept: n.st.FirstKept(), RaiseAbove: recovery.RaiseAbove(v),
		Known: slices.Concat([]string{n.me.Addr}, bootstrap.RegisteredAddrs(v), slices.Collect(maps.Keys(n.contacts.current()))),

		Time:        recovery.TimeIn(v, state.Rev),
		TreesDiffer: len(trees.Odd) > 0 || len(trees.Disputed) > 0,
	}
}

// hearsQuorum reports whether the cluster can agree on changes, as far as this node sees.
func (l *loop) hearsQuorum() bool {
	silent := make(map[consensus.ID]bool)
	for _, m := range l.machine.Info().Members {
		silent[m.ID] = m.Suspect
	}
	return !l.lacksMajority(func(id consensus.ID) bool { return silent[id] || !l.isLinked(id) })
}

// hearsOfQuorum reports whether this node hears another member that hears a majority. The cluster
// then goes on, and other nodes can join it through this one.
func (l *loop) hearsOfQuorum() bool {
	quorum := l.machine.Info().Quorum
	for id, heard := range l.machine.Hearing() {
		if id != l.me.ID && len(heard)+1 >= quorum {
			return true
		}
	}
	return false
}

func (l *loop) isLinked(id consensus.ID) bool { return id == l.me.ID || l.linkTo(id) != nil }

// lacksMajority reports whether too many members are gone for the cluster to agree on all changes.
// A change of the members takes effect later, so there may be several sets of members, and each
// needs a majority.
func (l *loop) lacksMajority(gone func(consensus.ID) bool) bool {
	return slices.ContainsFunc(l.machine.Configs(), func(ms consensus.Membership) bool {
		return bootstrap.MajorityGone(ms.Members, gone)
	})
}

// noteReplaced notes that another node answers at the address of id, so that node has ended. other
// is the hello of the other node.
func (l *loop) noteReplaced(id consensus.ID, other *proto.Hello) {
	l.remoteOf(id).replaced = true
	l.noteFree(other)
	l.giveUpIfOver()
}

// noteFree records a node that has no tree, or the tree of another cluster. That node's journal can take
// part in a recovery.
func (l *loop) noteFree(other *proto.Hello) {
	l.survivor.notePresent(other.Journal, present{at: l.now, state: handshake.DecodeState(other.Offers)})
	l.notePredecessors(other)
}

// noteCopying notes a node that asks for this node's tree. It may be a living member, whose link is
// about to return.
func (l *loop) noteCopying(other *proto.Hello) {
	l.survivor.notePresent(other.Journal, present{at: l.now, mayVote: true})
	l.notePredecessors(other)
}

// notePredecessors marks all earlier nodes that used the same journal as the node other as ended,
// whatever their addresses. A journal belongs to one process at a time.
func (l *loop) notePredecessors(other *proto.Hello) {
	if other.Journal == "" {
		return
	}
	for id, r := range l.remotes {
		if r.link == nil && id != other.Id && recovery.JournalOf(l.st.View(), id) == other.Journal {
			r.replaced = true
		}
	}
}

// giveUpIfOver ends this node if a majority of the members has ended, or quorum has been lost for long,
// and a new node in this process could do better: by founding the cluster again if it never began, or by
// recovering it from the journals.
func (l *loop) giveUpIfOver() {
	founding, recovers := l.node.isFounding(), recovery.IsOn(l.st.View())
	over, why := l.lacksMajority(l.hasEnded), errNoQuorum
	if over {
		why = errMajorityGone
	}

	var awaits []string
	switch {
	case !l.cfg.meetsOthers() || !founding && !recovers:
	case founding && over && !recovers:
		l.node.life.fail(errNeverBegan)
	case founding && over:
		l.node.life.fail(why)
	case founding || !over && !l.survivor.hasLostQuorum(l.node.recoveryLimits()):
	default:
		switch l.choose(over) {
		case recovery.GiveUp:
			l.node.life.fail(why)
		case recovery.AwaitMembers:
			awaits = l.missingMembers()
		}
	}
	l.setAwaits(awaits)
}

// giveUp ends this node for a reason, so that the next one of its process looks for the cluster.
func (n *node) giveUp(why error) { n.life.fail(fmt.Errorf("%w: %w", errGivenUp, why)) }

// noteSaved notes that the journal next to this node is on disk up to revision rev. The next turn of the
// loop tells the other nodes, because clients may wait for rev at any of them; the caller has to start
// that turn, for instance by Hurry. The program that writes the journal also writes rev to the tree, but
// less often.
func (n *node) noteSaved(rev int64, cluster string) {
	if recovery.ClusterOf(n.st.View()) != cluster {
		return // The report is about another cluster, which the journal is about to leave.
	}
	n.durable.NoteSaved(n.me.ID, rev)
	n.inbox.addSaved(rev)
}

// hasEnded reports whether a member has certainly ended: it was stopped, or another node has its
// address or its journal.
func (l *loop) hasEnded(id consensus.ID) bool {
	r := l.remotes[id]
	if id == l.me.ID || r == nil || r.link != nil {
		return false
	}
	journal := recovery.JournalOf(l.st.View(), id)
	return r.replaced || r.addr != "" && l.addressTaken(r.addr) ||
		journal != "" && (journal == l.me.Journal || registry.HasStopped(l.st.View(), id))
}

// isFounding reports whether the tree is as it was when several nodes founded the cluster. They have
// agreed on no change yet, so other nodes may copy the tree only for a recovery.
func (n *node) isFounding() bool {
	v := n.st.View()
	return v.Rev() < n.firstCommit && len(registry.Members(v)) > 1
}

// awaitTree waits until a condition holds that depends on the files of a glob. It returns false if
// ctx ended first.
func (n *node) awaitTree(ctx context.Context, glob string, holds func() bool) (ok bool) {
	ctx, end := context.WithCancel(ctx)
	defer end()
	wait.Loop(ctx, n.cfg.Log, n.st, glob, func() time.Duration {
		ok = ok || holds()
		if ok {
			end()
		}
		return 0
	})
	return ok
}

// keepAnnouncing ensures that nodes which look for the cluster at the seeds find it.
func (n *node) keepAnnouncing(ctx context.Context) {
	n.cfg.bootstrap().KeepAnnouncing(ctx, n.me, n.st, n.clusterInfo)
}

// removePermit removes BootstrapPermit as soon as the cluster would survive a power cut.
func (n *node) removePermit(ctx context.Context) {
	isSaved := func() bool {
		v := n.st.View()
		return recovery.Durable(v) > 0 || !recovery.IsOn(v)
	}
	if n.cfg.Recover == "" || !n.awaitTree(ctx, ctl.Recovery+"/**", isSaved) {
		return
	}
	if err := n.cfg.bootstrap().RemovePermit(ctx); err != nil {
		n.cfg.Log.Warn("cannot delete the file that allows an empty cluster", "err", err)
	}
}
