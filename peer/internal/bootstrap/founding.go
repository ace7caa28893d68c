package bootstrap

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/proto"
)

// How nodes that start with the same command line find their cluster, or found one. This file only
// decides: seek.go asks the nodes, and makes the tree.
//
// Nodes keep no data on disk, so only the members know whether there is a cluster. A node therefore
// asks all addresses that it was given, the seeds, in rounds:
//
//  1. If a seed has a tree, the node copies it.
//  2. Otherwise the first seed founds the cluster, with the others as members. It does so after two
//     rounds in which the same nodes answered at all seeds, and none of them had a tree.
//
// This is safe for two reasons. A node that has a tree never gives it up, and gets a new id when it
// restarts. So a node that had no tree at the end of the first round had none at the beginning of
// it either. Between the two rounds, then, no seed had a tree, all at the same moment, so no
// cluster existed that could continue. No other cluster can have begun since, because only the
// first seed founds one.
//
// The founder cannot decide anything alone: first a majority has to copy its tree, and until the
// members have agreed on something, only they can copy it. If a majority of them is replaced before
// that, a node gives up the tree, and begins again with a new id. TestFoundingRulesAreNeeded breaks
// these rules one by one, and TestOneRoundIsNotEnough shows why there are two rounds. Each seed
// address must lead to a single process.

// seedReply is the result of asking a seed.
type seedReply struct {
	Addr    string // the seed
	ID      string // of the node that answers
	Version uint32 // of the peer protocol, as both nodes speak it
	Stage   proto.Stage
	Problem error // why there is no answer, or why no cluster can be founded with that node

	// For a recovery: see recovering.go.
	Answered bool
	Tree     string       // as in the hello
	Journal  string       // the id of the journal next to the node; "": none
	Offer    *proto.Offer // nil: the node has no part in recoveries
}

// hasTree reports whether the node has answered, and has a tree.
func (w seedReply) hasTree() bool { return w.Answered && w.Stage == proto.Stage_TREE }

// describeProblem returns the address, and then the problem.
func (w seedReply) describeProblem() string {
	return w.Addr + ": " + strings.TrimPrefix(w.Problem.Error(), w.Addr+": ")
}

// nextAction is what a node without a tree does next. One of the fields up to Wait is set, or
// Rivals.
type nextAction struct {
	AttachTo  []string                   // copy the tree from one of these addresses
	FoundWith []seedReply                // found a cluster with all of these
	Continue  *recovery.RecoveredCluster // found this cluster, which continues an older one
	AskAgain  bool                       // ask once more, soon
	AtOnce    bool                       // ask once more, at once
	Wait      waitReason                 // wait, and log the reason
	Rivals    []recovery.Reply           // nodes with other data, about which an operator has to decide

	CanForce bool              // an operator can end the wait by forcing a quorum
	Decision recovery.Decision // by which the node attaches
}

// decideFounding decides by the replies of the seeds in this round and in the one before, both in
// the order of the seeds.
func decideFounding(self string, before, now []seedReply) nextAction {
	var s nextAction
	for _, w := range now {
		if w.Problem == nil && w.Stage == proto.Stage_TREE {
			s.AttachTo = append(s.AttachTo, w.Addr)
		}
	}

	if s.AttachTo != nil {
		return s
	}
	if missing := reasonsToWait(now); len(missing) > 0 {
		return nextAction{Wait: waitReason{what: strings.Join(missing, "; ")}}
	}

	switch {
	case now[0].ID != self:
		return nextAction{Wait: waitReason{what: now[0].Addr + ": it is the first one, and founds the cluster"}}
	case !slices.EqualFunc(before, now, sameNode):
		return nextAction{AskAgain: true}
	}
	return nextAction{FoundWith: now}
}

// reasonsToWait returns the reasons why no cluster can be founded with the nodes of a round.
func reasonsToWait(round []seedReply) (reasons []string) {
	haveJournals := slices.ContainsFunc(round, func(w seedReply) bool { return w.Journal != "" })
	for i, w := range round {
		twin := slices.IndexFunc(round[:i], func(other seedReply) bool { return other.ID == w.ID })
		switch {
		case w.Problem != nil:
			reasons = append(reasons, w.describeProblem())
		case w.Stage != proto.Stage_NONE && haveJournals && w.Journal == "":
			reasons = append(reasons, w.Addr+": its journal is not ready: see its log")
		case w.Stage != proto.Stage_NONE:
			reasons = append(reasons, w.Addr+": it is about to join a cluster")
		case twin >= 0 && round[twin].Problem == nil:
			reasons = append(reasons, fmt.Sprintf("%s: it is the same node as %s", w.Addr, round[twin].Addr))
		}
	}
	return reasons
}

// sameNode reports whether the same node answered in two rounds, and had no tree.
func sameNode(before, now seedReply) bool {
	return before.Problem == nil && before.Stage == proto.Stage_NONE && before.ID == now.ID
}

// MajorityGone reports whether too few members are left for a majority.
func MajorityGone(members []consensus.ID, gone func(consensus.ID) bool) bool {
	left := 0
	for _, id := range members {
		if !gone(id) {
			left++
		}
	}
	return left <= len(members)/2
}
