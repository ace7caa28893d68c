package bootstrap

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/health"
	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/internal/meta/lineage"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/proto"
)

// waitReason is why a node without a tree waits. Only describe makes a sentence of it, and no code
// reads that sentence.
type waitReason struct {
	recovery.Obstacle

	// These fields list the nodes that cannot take part in a recovery. addRound sets them.
	silent  []seedReply
	running []string            // the addresses of nodes with a tree, but without quorum
	copies  map[string][]string // for each journal id that several nodes have, their addresses

	// These fields describe this node, for the advice to its operator. seeker.explainWait sets them.
	own       recovery.State
	hosts     map[string]string // the addresses of nodes, by journal
	command   string            // the prefix of the command lines suggested to the operator
	inMemory  bool              // the newest changes are only in memory, and not in the journal
	noJournal bool
	drill     bool

	supersededBy lineage.Line
}

// waitError is the failure of an attempt to get a tree, with the cause of the wait that follows.
type waitError struct {
	cause proto.Reason
	what  string
}

func (e *waitError) Error() string { return e.what }

// reasonAfter returns the reason to wait after a failed attempt to get a tree.
func reasonAfter(err error) waitReason {
	r := waitReason{Obstacle: recovery.Obstacle{What: err.Error()}}
	known, ok := errors.AsType[*waitError](err)
	if ok {
		r.Cause = known.cause
	}
	return r
}

// addRound adds the nodes of a round that cannot take part in a recovery.
func (r *waitReason) addRound(round []seedReply) {
	holders := make(map[string]map[string]string) // the address of each node, by journal and id
	for _, w := range round {
		switch {
		case w.tooOld() != nil: // the obstacle names it
		case !w.Answered && w.Problem != nil:
			r.silent = append(r.silent, w)
		case w.hasTree() && w.Offer != nil && !w.Offer.Quorum:
			r.running = append(r.running, w.Addr)
		case w.Answered && !w.hasTree() && w.Journal != "":
			if holders[w.Journal] == nil {
				holders[w.Journal] = make(map[string]string)
			}
			holders[w.Journal][w.ID] = w.Addr
		}
	}

	r.copies = make(map[string][]string)
	for journal, addrs := range holders {
		if len(addrs) > 1 {
			r.copies[journal] = slices.Sorted(maps.Values(addrs))
		}
	}
}

// describe returns the reason as the node reports it.
func (r waitReason) describe() proto.Wait {
	if r.Rivals == nil {
		return r.describeOwnCluster()
	}
	w := r.describeRivals()
	if r.CanForce { // otherwise the conflicting nodes are the only obstacle
		own := r.describeOwnCluster()
		w.For += "; its own cluster waits for " + own.For
		w.Commands = append(w.Commands, own.Commands...)
	}
	return w
}

// describeOwnCluster describes what this node's own cluster waits for, leaving out conflicts with other
// clusters.
func (r waitReason) describeOwnCluster() proto.Wait {
	w := proto.Wait{Cause: cmp.Or(r.Cause, proto.ReasonWaiting), For: r.What}
	switch {
	case r.Lacks != nil:
		w.For = r.describeShortage()
	case r.Founder != "":
		w.For = "the node with the journal " + r.nameJournals(r.Founder) + ", which founds the cluster"
	case r.Survivor != "":
		w.For = "the survivor with the journal " + r.nameJournals(r.Survivor) + ", which the operator has confirmed"
	case r.Cause == proto.ReasonStarting:
		w.For = health.ForMoment + r.What
	case r.Cause == proto.ReasonNeedsDecision:
		w.For = health.ForDecision + r.What
	}

	var problems []string
	for _, node := range r.silent {
		problems = append(problems, node.describeProblem())
	}
	if problems != nil {
		w.For += "; no answer from " + strings.Join(problems, ", ")
	}
	for _, journal := range slices.Sorted(maps.Keys(r.copies)) {
		w.For += fmt.Sprintf("; %s have the same journal, %s: stop the node with the copy, and delete the copy",
			strings.Join(r.copies[journal], " and "), journal)
	}
	for _, addr := range r.running {
		w.For += "; " + addr + " still runs, and has a tree: its log says whether it waits, and what to do"
	}

	if r.CanForce {
		w.Commands = []string{r.command + " -force-quorum"}
		// If another cluster is known, superseding it is a separate decision.
		if !r.drill && !r.Superseded && len(r.Rivals) == 0 {
			w.Commands[0] += " -supersede"
		}
		w.For += "; start the missing nodes; only if they are lost for good, continue without them, " +
			"on a machine with data: " + w.Commands[0] + "; see " + status.StepsForLostJournals
	}
	if r.Superseded && !r.noJournal {
		r.offerDeclaration(&w)
	}
	if r.inMemory {
		w.For += "; do not stop this node: the newest changes are in its memory, and not in its journal"
	}
	if r.noJournal {
		w.For += "; this node is started without -data-dir: its own journal, if it has one, does not count"
	}
	return w
}

// describeShortage names the group that lacks a majority, and why each absent journal does not
// count.
func (r waitReason) describeShortage() string {
	text := fmt.Sprintf("a majority of the journals %v; missing: %s",
		r.Lacks.Group, cmp.Or(r.nameJournals(r.Lacks.Missing...), "none"))
	if r.Lacks.Running != nil {
		text += "; in use by a node that still runs: " + r.nameJournals(r.Lacks.Running...)
	}
	for _, journal := range r.Lacks.Back {
		text += "; " + recovery.DescribeBack(r.nameJournals(journal))
	}
	return text
}

// nameJournals lists journals, each with the address of its node if that is known.
func (r waitReason) nameJournals(journals ...string) string {
	names := slices.Clone(journals)
	for i, journal := range journals {
		if r.hosts[journal] != "" {
			names[i] = r.hosts[journal] + " (" + journal + ")"
		}
	}
	return strings.Join(names, ", ")
}

// describeRivals describes the conflict with the cluster of the first rival.
func (r waitReason) describeRivals() proto.Wait {
	other := r.Rivals[0]
	var addrs []string
	for _, rival := range r.Rivals {
		if rival.State.Cluster == other.State.Cluster {
			addrs = append(addrs, rival.Addr)
		}
	}
	slices.Sort(addrs)

	name := r.own.Cluster
	if r.own.IsUnbound() {
		name += ", which was restored"
	}
	w := proto.Wait{Cause: proto.ReasonConflict, For: health.ForDecision + fmt.Sprintf(
		"this node has the data of another cluster than %s: its own is %s, and theirs is %s; it keeps its data",
		strings.Join(addrs, ", "), name, other.State.Cluster)}
	parted, related := lineage.Parting(r.own.Tip(), other.State.Tip())
	sides := proto.Conflict{Cluster: other.State.Cluster, Own: r.own.Cluster, Files: other.State.Files, OwnFiles: r.own.Files}
	if related {
		sides.Parted, sides.Written, sides.OwnWritten = parted, other.State.LastWrite(), r.own.LastWrite()
	}
	w.For += "; " + status.DescribeSides(sides)
	if r.supersededBy.Supersedes(r.own.Tip()) {
		w.For += "; " + r.own.Cluster + " is superseded"
	}
	switch {
	case !other.Quorum && (!other.HasTree || r.own.IsUnbound()):
		w.For += "; stop the nodes whose data is not to count, until the others serve"
	case r.noJournal || r.command == "":
		w.For += " until most nodes in -peers serve one cluster of the same origin; a restart discards it"
	default:
		w.Commands = []string{r.command + " -follow " + other.State.Cluster}
		w.For += "; if -peers is right and their data is to count, " +
			"this saves the node's own as a snapshot and joins them: " + w.Commands[0]
		if related {
			r.offerDeclaration(&w)
		} else {
			w.For += "; if the data of this node is to count, stop those nodes, and check their disks"
		}
	}
	return w
}

// offerDeclaration adds the suggestion of -force-quorum -supersede to w, which keeps this node's data
// and stops the other cluster.
func (r waitReason) offerDeclaration(w *proto.Wait) {
	command := r.command + " -force-quorum -supersede"
	if by := r.supersededBy; by.Supersedes(r.own.Tip()) {
		command += " -reverse " + by[len(by)-1].To
	}
	w.Commands = append(w.Commands, command)
	w.For += "; if the data of this node is to count, this serves it and stops the other cluster: " + command
}
