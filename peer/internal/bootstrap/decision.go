package bootstrap

import (
	"cmp"
	"errors"
	"time"

	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/snapshot"
	"github.com/ha/doozer/proto"
)

// This file keeps a node without a tree from giving up its data, and takes an operator's decisions.
// Package recovery has the rules, and operator.go the commands.

// decisionLife is how long a decision counts after the command has last sent it. So none outlives
// its command for long, and none survives a restart.
const decisionLife = 5 * time.Second

// timedDecision is a decision with the time of its arrival.
type timedDecision struct {
	recovery.Decision
	at time.Time
}

// noteDecision accepts an operator's decision from a hello, if it is addressed to this node's journal.
func (s *seeker) noteDecision(d *proto.Decision) {
	if d.GetJournal() != "" && d.Journal == *cmp.Or(s.journal.Load(), new("")) {
		s.takeDecision(d)
	}
}

// takeDecision stores an operator's decision, which is then valid for decisionLife.
func (s *seeker) takeDecision(d *proto.Decision) {
	next := &timedDecision{recovery.Decision{Follow: d.Follow, Supersede: d.Supersede, Overrule: d.Overrule}, time.Now()}
	if d.Force != nil {
		next.Force = new(handshake.DecodeState(d.Force))
	}
	if d.Raise {
		next.Raise = d.Tree
	}
	if before := s.decided.Swap(next); before == nil || time.Since(before.at) > decisionLife {
		s.cfg.Log.Warn("an operator has decided", "follow", d.Follow, "force_quorum", d.Force != nil,
			"supersede", d.Supersede, "raise_revisions", d.Raise)
	}
}

// currentDecision returns the operator's latest decision, or the zero Decision if there is none or it
// has expired.
func (s *seeker) currentDecision() recovery.Decision {
	if d := s.decided.Load(); d != nil && time.Since(d.at) <= decisionLife {
		return d.Decision
	}
	return recovery.Decision{}
}

// guardedTree calls get to fetch a tree, and returns the tree only if it may replace this node's data.
// The earlier check of the sender's offer is not enough: another node can have the address by now.
func (s *seeker) guardedTree(decision recovery.Decision, get func() (*snapshot.State, error)) (*snapshot.State, error) {
	o := s.reader.current
	own, inJournal := recovery.Reply{Decision: decision}, int64(0)
	if o != nil {
		own.Journal, own.State, inJournal = o.journal, o.state, o.began
	}
	following := own.Following
	if o != nil && o.problem != nil && o.tree == nil {
		following = o.remains.following
	}
	unread, fromMemory := o == nil, o != nil && o.memory // get may free the memory of o

	tree, err := get()
	if err != nil {
		return nil, err
	}
	v := tree.Store.View()
	if unread && recovery.ClusterOf(v) != s.reader.inside {
		s.reader.inside = "" // from now on, join no cluster until the journal is read
		return nil, errors.New(readsJournal)
	}

	next := recovery.StateOf(v)
	if s.findings.SupersededBy.Supersedes(next.Tip()) {
		return nil, errors.New("the cluster " + next.Cluster + " is superseded")
	}
	if inJournal != s.findings.Discards || !fromMemory {
		s.findings.Discards = 0 // drop an obsolete value from an earlier node of this process
	}
	switch following(next) {
	case recovery.Refused:
		return nil, &waitError{proto.ReasonNeedsDecision, "the cluster " + next.Cluster + " lacks data of this node"}
	case recovery.Discarding:
		s.findings.Discards = inJournal
		s.findings.GivenUp = max(s.findings.GivenUp, own.State.ServedRev())
		s.cfg.Log.Warn("follows another cluster, whose tree replaces that of this node",
			"cluster", recovery.ClusterOf(v), "had", own.State.Cluster, "rev", own.State.Rev)
	}
	return tree, nil
}

// noteHolder detects that this node runs on a copy of another node's journal: a node with a tree has the
// same journal id, at the address that the journal itself records. This node then stays out of the
// cluster, even when the original restarts.
func (s *seeker) noteHolder(own ownState, round []seedReply) {
	o := s.reader.current
	for _, w := range round {
		if o != nil && holderOf(own, []seedReply{w}) != "" && w.Addr == o.hosts[own.journal] {
			s.original = founder{addr: w.Addr, journal: own.journal}
		}
	}
}
