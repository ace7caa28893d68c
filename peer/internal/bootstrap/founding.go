package bootstrap

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/proto"
)

// This file decides how nodes that start with the same command line find their cluster, or found one.
// seek.go asks the nodes, and makes the tree.
//
// These rules apply while no node that answers offers data from a journal or from its memory, and
// none has a tree with recovery on. Otherwise package recovery decides: see decideNext. Without
// such data, only running members know whether there is a cluster. A node therefore asks all
// addresses that it was given, the seeds, in rounds:
//
//  1. If a seed has a tree, the node copies it.
//  2. Otherwise the first seed founds the cluster, with the first Config.Members seeds as members. It
//     does so after two rounds in which the same nodes answered at all seeds, and none of them had a
//     tree. With Config.Once, each seed also needs its permit (permit.go).
//
// This is safe because a node keeps its tree for as long as it keeps its id: a process that
// restarts, or gives up its tree, draws a new one. So a node that has no tree in the second round
// has never had one. Between the two rounds, then, no seed had a tree, all at the same moment, so
// no cluster existed that could continue. No other cluster can have begun since, because only the
// first seed founds one.
//
// The founder cannot decide anything alone: first a majority has to copy its tree, and until the
// members have agreed on something, only they can copy it. If a majority of them is replaced before
// that, a node gives up the tree, and begins again with a new id. TestFoundingRulesAreNeeded breaks
// these rules one by one, and TestOneRoundIsNotEnough shows why there are two rounds. Each seed
// address must lead to a single process.

// seedReply is the result of asking a seed.
type seedReply struct {
	Addr    string // the address that was asked
	ID      string // the id of the answering node
	Stage   proto.Stage
	Problem error // why there is no answer, or why no cluster can be founded with that node

	// For a recovery: see recovering.go.
	Answered bool
	Tree     string       // the id of the node's cluster if recovery is on there, or ""
	Journal  string       // the id of the node's journal; "": none
	Offer    *proto.Offer // nil: the node has no part in recoveries
}

// hasTree reports whether the node has answered, and has a tree.
func (w seedReply) hasTree() bool { return w.Answered && w.Stage == proto.Stage_TREE }

// describeProblem returns the address, and then the problem.
func (w seedReply) describeProblem() string {
	return w.Addr + ": " + strings.TrimPrefix(w.Problem.Error(), w.Addr+": ")
}

// decideFounding returns whether this node joins a cluster, founds an empty one, or waits. It uses the
// replies of the seeds in this round and in the previous one, both in the order of the seeds.
func decideFounding(self string, before, now []seedReply) recovery.StartStep {
	var withTree []string
	for _, w := range now {
		if w.Problem == nil && w.Stage == proto.Stage_TREE {
			withTree = append(withTree, w.Addr)
		}
	}

	switch missing := reasonsToWait(now); {
	case withTree != nil:
		return recovery.StartStep{Kind: recovery.StartAttach, AttachTo: withTree}
	case missing != nil:
		return waitFor(strings.Join(missing, "; "))
	case withoutPermit(now) != nil:
		return waitForData(withoutPermit(now))
	case now[0].ID != self:
		return waitFor(now[0].Addr + ": that node has to bootstrap the cluster: see its log")
	case !slices.EqualFunc(before, now, sameNode):
		return recovery.StartStep{Kind: recovery.StartConfirm, Pause: settleTime}
	}
	return recovery.StartStep{Kind: recovery.StartFound}
}

// waitFor returns the step that waits for an obstacle which has only a description.
func waitFor(what string) recovery.StartStep { return recovery.WaitFor(recovery.Obstacle{What: what}) }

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
