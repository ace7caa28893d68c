package peer

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/lineage"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/peer/internal/bootstrap"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/recoveryreport"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// When a node with a tree meets a node of another cluster, it asks that node each
// second for as long as they are in touch, and package recovery decides by the answer:
//
//   - It stops serving if an operator has declared that the other cluster supersedes its own.
//   - Without quorum, it gives up its tree for a cluster that has quorum, and that it may follow.
//   - As a cluster of one, it stops serving if a cluster of several with quorum lists it as a member.
//   - If neither may follow the other, it reports a conflict.

const (
	meetEvery = time.Second
	// contactLife is how long a node of another cluster is remembered after its last hello. It exceeds
	// the pause between announcements.
	contactLife  = 15 * time.Second
	maxContacts  = 64          // the most nodes of other clusters that are remembered
	claimTimeout = time.Second // how long stopForClaim waits for the journal
)

// decidedError is the errGivenUp with which a node stops because of an operator's decision. One of its
// fields is set, and is passed to the node that the process starts next.
type decidedError struct {
	decision     *proto.Decision
	supersededBy lineage.Line
}

func (e decidedError) Error() string {
	if by := e.supersededBy; by != nil {
		return fmt.Sprintf("%v: an operator has declared that the cluster %s supersedes it", errGivenUp, by[len(by)-1].To)
	}
	return fmt.Sprintf("%v: an operator's command has requested it", errGivenUp)
}

func (decidedError) Unwrap() error { return errGivenUp }

// contacts are the nodes of other clusters that this node has met lately. Any goroutine may use it.
type contacts struct {
	added  chan struct{} // wakes meetOtherClusters; capacity 1
	saving sync.Mutex    // held while the record of a superseding cluster is written to disk

	mu        sync.Mutex
	byAddr    map[string]contact
	conflicts []proto.Conflict
}

// contact is a node that may be of another cluster.
type contact struct {
	seen   time.Time
	called time.Time // when the contact last dialed this address to reach one of its own members
}

func newContacts() *contacts {
	return &contacts{added: make(chan struct{}, 1), byAddr: make(map[string]contact)}
}

// note records that the node at addr may be of another cluster. called says that it has dialed this
// node's address to reach one of its own members: see recovery.Reply.Claims.
func (c *contacts) note(addr string, called bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	entry, known := c.byAddr[addr]
	if !known && len(c.byAddr) >= maxContacts {
		return
	}
	if !known || called && entry.called.IsZero() {
		select {
		case c.added <- struct{}{}:
		default:
		}
	}

	entry.seen = time.Now()
	if called {
		entry.called = entry.seen
	}
	c.byAddr[addr] = entry
}

// current returns the contacts that have not expired.
func (c *contacts) current() map[string]contact {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.byAddr, func(_ string, entry contact) bool { return time.Since(entry.seen) > contactLife })
	return maps.Clone(c.byAddr)
}

func (c *contacts) setConflicts(conflicts []proto.Conflict) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.conflicts = conflicts
}

// listConflicts returns the conflicts of the latest round. The caller must not change them.
func (c *contacts) listConflicts() []proto.Conflict {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.conflicts
}

// noteCaller examines the hello of an authenticated caller. It carries out an operator's decision in the
// hello, or records a caller that may be of another cluster. A decision has to name this node's journal
// and cluster, and needs Overrule while the node has quorum.
func (n *node) noteCaller(h *proto.Hello) {
	cluster := recovery.ClusterOf(n.st.View())
	switch d := h.Decision; {
	case d != nil:
		if d.Journal == n.me.Journal && d.Tree == cluster && (d.Overrule || !n.hasQuorum(n.life.ctx)) {
			n.life.fail(decidedError{decision: d})
		}
	case h.Tree != "" && h.Tree != cluster:
		n.contacts.note(h.Addr, h.Want != "" && h.Want != handshake.NoLink)
	case h.Offers != nil:
		caller := recovery.Reply{Journal: h.Journal, State: handshake.DecodeState(h.Offers)}
		// A caller sets Offer if its own state is superseded, so that this node asks it for the details:
		// see handshake.Identity.Superseded.
		if h.Offer != nil || recovery.InConflict(n.ownReply(), caller) {
			n.contacts.note(h.Addr, false)
		}
	}
}

// ownReply returns what package recovery has to know of this node.
func (n *node) ownReply() recovery.Reply {
	own := recovery.Reply{ID: n.me.ID, Journal: n.me.Journal, HasTree: true, State: recovery.StateOf(n.st.View())}
	if own.State.Durable > 0 {
		// Include the journals' reports that are not in the tree yet.
		own.State.Durable = max(own.State.Durable, n.durable.Rev())
	}
	return own
}

// hasQuorum reports whether this node has links to a majority of the members. It goes by links, so that
// a short stall does not look like a loss of quorum. It returns true if the loop does not answer.
func (n *node) hasQuorum(ctx context.Context) bool {
	lacks, _ := askLoop(ctx, n, func(l *loop) bool {
		return l.lacksMajority(func(id consensus.ID) bool { return !l.isLinked(id) })
	})
	return !lacks
}

// meetOtherClusters keeps asking the nodes of other clusters that this node has met for their state,
// until ctx ends. Depending on the answers, it reports a conflict or ends this node.
func (n *node) meetOtherClusters(ctx context.Context) {
	for pause := time.Duration(0); wait.ForChange(ctx, n.contacts.added, pause); {
		met := n.contacts.current()
		replies := bootstrap.AskAll(ctx, n.me, slices.Sorted(maps.Keys(met)))
		if n.stopIfSuperseded(ctx, replies) {
			return
		}
		n.reportConflicts(ctx, replies)
		for _, r := range replies {
			// Never yield to this node's own cluster, which can look foreign while this node is behind, and
			// lacks its founding record.
			if r.Quorum && r.State.Root != "" && r.State.Cluster != recovery.ClusterOf(n.st.View()) {
				n.yieldTo(ctx, r, time.Since(met[r.Addr].called) < contactLife)
			}
		}

		pause = 0
		if len(met) > 0 {
			pause = meetEvery
		}
	}
}

// stopIfSuperseded ends this node if one of the replies shows that its cluster is superseded. A node
// that cannot take part in a recovery is left to yieldTo, because it needs the other cluster's address
// to join it.
func (n *node) stopIfSuperseded(ctx context.Context, replies []recovery.Reply) bool {
	by := recovery.Superseder(n.ownReply().State, replies...)
	if by == nil || !n.cfg.meetsOthers() {
		return false
	}
	n.life.fail(decidedError{supersededBy: by})
	n.contacts.saving.Lock()
	defer n.contacts.saving.Unlock()
	// After a failure, the next node of this process tries again.
	if err := bootstrap.SaveSuperseder(ctx, n.cfg.Recover, by); err != nil {
		n.cfg.Log.Warn("cannot save that this cluster is superseded", "err", err)
	}
	return true
}

// refreshSuperseder updates the data directory's record of which cluster has superseded the others after
// a forced quorum: see bootstrap.RefreshSuperseder. Call it only once the node serves.
func (n *node) refreshSuperseder(ctx context.Context) {
	n.contacts.saving.Lock()
	defer n.contacts.saving.Unlock()
	if err := bootstrap.RefreshSuperseder(ctx, n.cfg.Recover, n.ownReply().State.Line); err != nil {
		n.cfg.Log.Warn("cannot save which cluster counts after a forced quorum", "err", err)
	}
}

// yieldTo ends this node if it has to give way to another cluster, which has quorum. This node may
// have been cut off since before recovery was turned on, or take no part in recoveries. Then nothing
// else tells it that its cluster is over.
func (n *node) yieldTo(ctx context.Context, other recovery.Reply, called bool) {
	own := n.ownReply()
	if other.Claims(own, called) {
		n.stopForClaim(ctx, other)
		return
	}
	if other.State.Cluster == own.State.Cluster || n.hasQuorum(ctx) && !other.State.Supersedes(own.State) {
		return
	}
	if n.cfg.Recover == "" && !own.MayFollow(other.State) {
		own.Decision.Follow = recovery.ServedByMost(own, n.askSeeds(ctx))
	}
	if own.MayFollow(other.State) {
		n.life.fail(continuedError{addr: other.Addr, state: other.State})
	}
}

// askSeeds asks the addresses with which this node was started. If there are none, it asks the
// nodes that its tree names.
func (n *node) askSeeds(ctx context.Context) []recovery.Reply {
	addrs := n.cfg.Attach
	if len(addrs) == 0 {
		addrs, _ = askLoop(ctx, n, (*loop).knownAddresses)
	}
	replies := bootstrap.AskAll(ctx, n.me, addrs)
	for i := range replies {
		replies[i].Seed = replies[i].Addr != n.me.Addr
	}
	return replies
}

// stopForClaim ends a one-member cluster because another cluster with quorum claims this node as its
// member. The claim is written to the journal, so that a restart does not revive the cluster. If the
// disk is too slow for that, the other cluster claims the node again.
func (n *node) stopForClaim(ctx context.Context, by recovery.Reply) {
	ctx, cancel := context.WithTimeout(ctx, claimTimeout)
	defer cancel()
	claim := ctl.Claim{Cluster: recovery.ClusterOf(n.st.View()), By: by.State.Cluster, Addr: by.Addr}
	rev, err := n.setMembersFile(ctx, ctl.Claimed, store.Clobber, ctl.FormatClaim(claim))
	if err == nil {
		err = n.durable.Await(ctx, rev)
	}
	if err != nil {
		n.cfg.Log.Warn("cannot save that this cluster has stopped", "err", err)
	}
	n.giveUp(fmt.Errorf("the cluster %s of %s has quorum, and lists this node as its member", claim.By, claim.Addr))
}

// reportConflicts shows in the status which of the nodes are in conflict with this one. If one of
// them proves that a recovery has lost writes, the report of that recovery says so from then on.
func (n *node) reportConflicts(ctx context.Context, replies []recovery.Reply) {
	own, before := n.ownReply(), n.contacts.listConflicts()
	var conflicts []proto.Conflict
	var highest int64
	for _, r := range replies {
		if !n.isServing() || r.Journal == "" || !recovery.InConflict(own, r) {
			continue
		}
		c := proto.Conflict{Addr: r.Addr, Cluster: r.State.Cluster, Own: own.State.Cluster,
			Serves: r.Quorum, Loss: r.ProvesLoss(own.State), Files: r.State.Files, OwnFiles: recovery.FilesIn(n.st.View())}
		if parted, ok := lineage.Parting(own.State.Tip(), r.State.Tip()); ok {
			c.Parted, c.Written, c.OwnWritten = parted, r.State.LastWrite(), recovery.WrittenIn(n.st.View())
			c.Superseded = own.State.Supersedes(r.State)
		}
		// An unrelated cluster elsewhere is an installation of its own, with other clients.
		sharesClients := c.Parted > 0 || slices.Contains(bootstrap.RegisteredAddrs(n.st.View()), r.Addr)
		if sharesClients {
			highest = max(highest, r.State.ServedRev())
		}
		conflicts = append(conflicts, c)
		if !slices.ContainsFunc(before, func(b proto.Conflict) bool {
			b.Written, b.OwnWritten = c.Written, c.OwnWritten // Further writes do not make the conflict a new one.
			b.Files, b.OwnFiles = c.Files, c.OwnFiles
			return b == c
		}) {
			n.cfg.Log.Error("a node has the data of another cluster", "addr", c.Addr, "its_cluster", c.Cluster,
				"own_cluster", c.Own, "serves", c.Serves, "has_lost_writes", c.Loss)
		}
		if c.Loss {
			n.recordLoss(ctx, r)
		}
	}
	n.contacts.setConflicts(conflicts)
	// Record the other side's revision now: the operator may erase its nodes before they ever join.
	n.recordOtherRev(ctx, highest)
}

// recordGivenUp records the highest revision of the trees that this process has given up.
func (in *instance) recordGivenUp(ctx context.Context) {
	for !in.node.recordOtherRev(ctx, in.start.GivenUp) && wait.Sleep(ctx, meetEvery) {
	}
}

// recordOtherRev ensures that the next recovery begins above a revision of another cluster, and
// reports whether that has succeeded.
func (n *node) recordOtherRev(ctx context.Context, rev int64) bool {
	v := n.st.View()
	if !recovery.NeedsNote(v, rev) {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, meetEvery) // The caller must continue even without quorum.
	defer cancel()
	_, read := v.Get(ctl.Above) // The write is conditional, since another node may record a higher revision meanwhile.
	_, err := n.setMembersFile(ctx, ctl.Above, read, strconv.AppendInt(nil, rev, 10))
	return err == nil
}

// recordLoss adds to the report of the latest recovery that it has lost writes, which holder still has.
// An error is only logged, since the callers try again.
func (n *node) recordLoss(ctx context.Context, holder recovery.Reply) {
	last := recoveryreport.ReadRecovered(n.st.View())
	if last == nil || last.LostAt != nil {
		return
	}
	last.Complete = false
	last.LostAt = &proto.RecoverSource{Addr: holder.Addr, Journal: holder.Journal, Rev: holder.State.Rev}

	if _, err := n.setMembersFile(ctx, ctl.Last, store.Clobber, recoveryreport.FormatRecovered(last)); err != nil {
		n.remoteErrors.Warn("cannot record that a recovery has lost writes", "err", err)
	}
}

// setMembersFile writes a file that clients may not write, unless it has changed after rev.
func (n *node) setMembersFile(ctx context.Context, path string, rev int64, value []byte) (newRev int64, err error) {
	steps := []store.Step{{Kind: store.Set, Path: path, Value: value, Rev: rev}}
	n.wall.AddTime(n.st.View(), steps)
	mutation, err := store.EncodeStep(&steps[0])
	if err != nil {
		return 0, err
	}
	return n.WriteChecked(ctx, mutation)
}
