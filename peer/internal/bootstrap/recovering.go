package bootstrap

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/proto"
)

// This file decides what a node without a tree does while some nodes can recover the cluster. It
// applies package recovery to the replies of a round. Without any data of an old cluster,
// founding.go decides.

// journalState says whether a node that has no tree yet has read its journal, and whether the journal is
// usable.
type journalState uint8

const (
	journalReady    journalState = iota // the journal is read, or a tree in memory replaces a damaged journal
	journalNone                         // the node has no journal, and offers only its memory
	journalReading                      // the journal is being read; the node may join only its cluster
	journalDamaged                      // the node may only join a cluster that has the journal's still readable data
	journalUnusable                     // the journal is missing or locked, or has another cluster name
)

// hasOffer reports whether the node can take part in a founding or a recovery.
func (s journalState) hasOffer() bool { return s == journalReady || s == journalNone }

// ownState is what a node knows about itself when it decides.
type ownState struct {
	id       string
	journal  string            // the id of the journal, also while it is read; "": none
	decision recovery.Decision // the operator's current decision, if any
	// turns is how long this node has waited for a founder, in units of recovery.Limits.Turn. The wait
	// begins when enough nodes answer for a recovery. After enough turns, this node founds the cluster
	// itself.
	turns  int
	failed bool // the process has tried to found a cluster, and has not served since

	state    journalState
	obstacle recovery.Obstacle // why the node waits, unless state.hasOffer()
	cluster  string            // the id of the journal's cluster, if state is journalReading
	remains  remains           // with journalDamaged: the readable part of the journal

	// original is the address of the node from whose journal this node's journal was copied, or "". It
	// applies in every journalState, for example while the journal is read again.
	original string
}

// unusableJournal returns the state of a node that waits for the end of a problem with its journal.
func unusableJournal(what string) ownState {
	return ownState{state: journalUnusable, obstacle: recovery.Obstacle{What: what}}
}

// decideNext returns this node's next step, from the replies in this round and in the previous one. The
// seeds' replies come first, in the order of the seeds. This round includes the node's own reply.
func decideNext(own ownState, seeds int, before, now []seedReply) recovery.StartStep {
	next := decideByAnswers(own, seeds, before, now)
	if wait, ok := waitForUpgrade(now); ok && next.Kind != recovery.StartAttach {
		return wait
	}
	return next
}

// decideByAnswers is decideNext without regard to nodes that are too old.
func decideByAnswers(own ownState, seeds int, before, now []seedReply) recovery.StartStep {
	if addr := cmp.Or(own.original, holderOf(own, now)); addr != "" {
		return waitFor(fmt.Sprintf(
			"an operator: this node and %s have the same journal, %s: stop the node with the copy, and delete the copy",
			addr, own.journal))
	}

	replies := repliesOf(now)
	if !own.state.hasOffer() {
		if living := joinable(own, replies); living != nil {
			return recovery.StartStep{Kind: recovery.StartAttach, AttachTo: living}
		}
		own.obstacle.What += own.remains.describeRefusal(replies)
		return recovery.WaitFor(own.obstacle)
	}
	if !recovery.HasData(replies) && !slices.ContainsFunc(replies, isInRecoverableCluster) {
		return decideFounding(own.id, seedsOnly(seeds, before), seedsOnly(seeds, now))
	}

	for i := range replies {
		replies[i].Seed = i < seeds
	}
	if own.state == journalNone {
		own.decision.Follow = recovery.ServedByMost(recovery.ReplyOf(own.id, replies), replies)
	}
	for i := range replies {
		if replies[i].ID == own.id {
			replies[i].Decision, replies[i].Turns, replies[i].Failed = own.decision, own.turns, own.failed
		}
	}
	next := recovery.Decide(own.id, repliesOf(before), replies)
	next.Decision = own.decision
	return next
}

// holderOf returns the address of a node that has a tree, and the same journal as this node, or "".
// One of them has a copy, and only one may be in the cluster.
func holderOf(own ownState, now []seedReply) string {
	for _, w := range now {
		if own.journal != "" && w.hasTree() && w.Journal == own.journal && w.ID != own.id {
			return w.Addr
		}
	}
	return ""
}

// seedsOnly returns the replies that count for founding: those of the seeds, and of other nodes
// only if they have a tree.
func seedsOnly(seeds int, round []seedReply) (list []seedReply) {
	for i, w := range round {
		if i < seeds || w.hasTree() {
			list = append(list, w)
		}
	}
	return list
}

// isInRecoverableCluster reports whether a node has a tree in which recovery is on.
func isInRecoverableCluster(r recovery.Reply) bool { return r.HasTree && len(r.State.Groups) > 0 }

// joinable returns the addresses of nodes with quorum that this node can join without having read its
// journal, because the journal's header names the same cluster. For a damaged journal, the readable part
// decides.
func joinable(own ownState, replies []recovery.Reply) (addrs []string) {
	for _, r := range replies {
		if own.decision.Overrule || recovery.Superseder(r.State, replies...) != nil {
			continue
		}
		_, left := r.State.Line.ForkFrom(own.cluster)
		repairs := own.state == journalDamaged && own.remains.following(r.State) != recovery.Refused
		if r.Quorum && (repairs || own.cluster != "" && r.State.Cluster == own.cluster && !left) {
			addrs = append(addrs, r.Addr)
		}
	}
	return addrs
}

// repliesOf returns the replies as package recovery takes them.
func repliesOf(round []seedReply) (list []recovery.Reply) {
	for _, w := range round {
		r := recovery.Reply{Addr: w.Addr, ID: w.ID, HasTree: w.hasTree()}
		if !w.Answered {
			r.Problem = w.Problem
		}
		if w.Offer != nil {
			r.State, r.Highest = handshake.DecodeState(w.Offer.State), w.Offer.Highest
			r.Quorum, r.Member, r.RaiseAbove = w.Offer.Quorum, w.Offer.Member, w.Offer.RaiseAbove
			r.SupersededBy, r.TreesDiffer = ctl.ParseLine(w.Offer.SupersededBy), w.Offer.TreesDiffer
			if w.Offer.Time != 0 {
				r.Time = time.Unix(0, w.Offer.Time)
			}
			r.Reading = w.Offer.State == nil
			if !r.Reading {
				r.Journal, r.Taking = w.Journal, w.Journal != "" && w.Stage == proto.Stage_TAKING
			}
		}
		if r.HasTree && len(r.State.Groups) == 0 {
			r.Quorum = true // while recovery is off, a node may join any cluster: see decideFounding
		}
		list = append(list, r)
	}
	return list
}

// These constants say how long a node that could already recover the cluster waits for further offers,
// which may have newer changes.
const (
	waitForStart = 500 * time.Millisecond // how long a recovery waits for members that do not answer
	waitForOffer = 10 * time.Second       // how long a recovery waits for nodes that still read their journals
)

// offerTimeout returns how long to wait for further offers, counted from when the node could first have
// recovered the cluster.
func offerTimeout(next *recovery.RecoveredCluster, now []seedReply) time.Duration {
	for _, w := range now {
		if w.Answered && w.Offer != nil && w.Offer.State == nil {
			return waitForOffer
		}
	}
	if slices.Contains(slices.Collect(maps.Values(next.Members)), "") || next.Forced || next.Absent != nil {
		return waitForStart
	}
	return 0
}
