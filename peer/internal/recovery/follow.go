package recovery

import (
	"slices"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/lineage"
)

// This file decides whether a node may replace its data by that of another cluster. See "Two
// clusters" in the comment of the package.

// Tip returns the fields of a state that package lineage needs to compare the histories of clusters.
func (s State) Tip() lineage.Tip {
	return lineage.Tip{Root: s.Root, Cluster: s.Cluster, First: s.First, Durable: s.Durable, Line: s.Line}
}

// Lists reports whether a journal is in one of the groups.
func (s State) Lists(journal string) bool { return slices.Contains(Union(s.Groups), journal) }

// isLone reports whether the cluster has a single journal.
func (s State) isLone() bool { return len(Union(s.Groups)) == 1 }

// hasSeveral reports whether the cluster has more than one journal.
func (s State) hasSeveral() bool { return len(Union(s.Groups)) > 1 }

// Decision is a command of an operator to one node. The zero Decision is none.
type Decision struct {
	Follow string // the id of a cluster to join, even if it lacks this node's writes
	// Force orders the survivors to continue without a quorum, from this state or a newer one. The
	// state's group lists the journals that the operator has confirmed, all of which have to take part.
	Force *State

	// Raise is the id of the node's own cluster, which is to be recovered although it works, in order to
	// raise its revisions. It is used together with Overrule.
	Raise string

	Supersede bool // if Force is set: the new cluster supersedes the members that take no part
	Overrule  bool // the decision applies even if the node's cluster could go on, as in a split brain
}

// Following says whether a node may replace its own data by a cluster's tree, and whether its journal
// has to start over for that.
type Following uint8

// The values of Following.
const (
	Refused    Following = iota // the node must not take the tree, and keeps its data
	Freely                      // the cluster has everything that the node knows to be durable
	Discarding                  // the journal saves its old tree as a snapshot, and starts over
)

// Following returns whether the node of r may replace its data by a tree with the state next, and
// whether its journal has to start over for that.
//
// Another node may have the address by the time of the copy. So the caller has to call Following again
// when it has fetched the tree.
func (r Reply) Following(next State) Following {
	own := r.State
	if own.Root == "" || next.Root == "" {
		return Freely
	}

	coverage := own.Tip().CoverageBy(next.Tip())
	stopped := own.Claimed && own.Lists(r.Journal) && next.Cluster != own.Cluster
	fork, _ := next.Line.ForkFrom(own.Cluster)
	switch {
	case own.Supersedes(next):
		return Refused
	case next.Line.Supersedes(own.Tip()):
		return r.followingSuperseder(next)
	case coverage == lineage.Covered && !stopped:
		if fork.Kind == ctl.ForkForced && fork.Last < own.Rev {
			// The node's last writes may have been acknowledged, although its tree does not show that they
			// were durable.
			return Discarding
		}
		return Freely
	case next.Cluster == own.Cluster:
		return Refused // next was founded from an older state of the node's own cluster
	case r.HasChosen(next):
		return Discarding
	case stopped:
		return Refused
	case own.yieldsToSameRestore(next) && (!own.IsUnbound() || next.expectsRestored(r.Journal)):
		return Discarding
	case coverage == lineage.Expired && (next.Lists(r.Journal) || len(next.Line) == 0):
		return Discarding
	}
	return Refused
}

// HasChosen reports whether next belongs to the cluster that an operator has told the node of r to
// follow. A cluster recovered from the chosen one counts too, unless it is on the node's own branch.
func (r Reply) HasChosen(next State) bool {
	id := r.Decision.Follow
	fork, left := next.Line.ForkFrom(id)
	return id != "" && next.Cluster == id ||
		left && fork.Kind == ctl.ForkRecovered && id != r.State.Cluster && !r.State.Line.Has(fork)
}

// MayFollow reports whether the node of r may take a tree with the state next.
func (r Reply) MayFollow(next State) bool { return r.Following(next) != Refused }

// joinsTooEarly reports whether the journal of r would forget that some writes are durable, if it took
// the tree of a recovered cluster now. Founding members are exempt, because the founder has recorded
// what they knew.
func (r Reply) joinsTooEarly(tree Reply) bool {
	return r.Journal != "" && !tree.Member && len(tree.State.Groups) > 0 &&
		r.Following(tree.State) == Freely && r.State.Tip().KnowsMoreThan(tree.State.Tip())
}

// InConflict reports whether neither of two nodes may follow the other. An operator has to decide
// then.
func InConflict(a, b Reply) bool { return !a.MayFollow(b.State) && !b.MayFollow(a.State) }

// haveParted reports whether the histories of two nodes are known to have diverged. Unlike InConflict,
// it is false if the recorded ancestry is too short to compare them (lineage.Expired).
func haveParted(a, b Reply) bool {
	x, y := a.State.Tip(), b.State.Tip()
	return InConflict(a, b) && x.CoverageBy(y) != lineage.Expired && y.CoverageBy(x) != lineage.Expired
}

// ProvesLoss reports whether a node that is in conflict with a cluster has durable writes which a
// recovery of that cluster should have kept.
func (r Reply) ProvesLoss(cluster State) bool {
	return r.State.Tip().ShowsLossIn(cluster.Line) || cluster.Lists(r.Journal) && r.State.IsContinuedBy(cluster)
}

// Claims reports whether lone, the only node of another cluster, has to stop serving because the cluster
// of r counts it as a member. called says that r has dialed the address of lone to reach one of its
// members.
func (r Reply) Claims(lone Reply, called bool) bool {
	return lone.State.isLone() && lone.State.Lists(lone.Journal) && !lone.State.Line.Supersedes(r.State.Tip()) &&
		r.Quorum && r.State.hasSeveral() && (called || r.State.Lists(lone.Journal))
}

// ServedByMost returns the id of the cluster that most seeds serve, if that has the same root as
// the tree of own, or "". A node without a journal follows that cluster by itself.
func ServedByMost(own Reply, replies []Reply) string {
	seeds, serving := 0, make(map[string]int)
	counted := map[string]bool{own.ID: true} // two names can lead to one node
	for _, r := range replies {
		if !r.Seed || r.ID != "" && counted[r.ID] {
			continue
		}
		counted[r.ID] = true
		seeds++
		if r.Quorum && r.State.Root == own.State.Root {
			serving[r.State.Cluster]++
		}
	}
	for cluster, count := range serving {
		if count > seeds/2 {
			return cluster
		}
	}
	return ""
}

// withoutStrays drops the replies of single-node clusters that are in conflict with a serving cluster of
// several nodes, unless an operator has chosen them.
func withoutStrays(own Reply, replies []Reply) []Reply {
	return slices.DeleteFunc(slices.Clone(replies), func(r Reply) bool {
		return r.ID != own.ID && r.State.isLone() && !own.HasChosen(r.State) &&
			slices.ContainsFunc(replies, func(q Reply) bool {
				return q.Quorum && q.State.hasSeveral() && InConflict(q, r) && !r.State.Line.Supersedes(q.State.Tip())
			})
	})
}

// rivalsOf returns the nodes of conflicting clusters that keep this node (own) from founding a cluster,
// since two clusters would then serve. Nodes with quorum come first.
func rivalsOf(own Reply, replies []Reply) (rivals []Reply) {
	for _, r := range replies {
		switch {
		case r.Problem != nil || !InConflict(own, r):
		case own.State.Line.Supersedes(r.State.Tip()), own.Decision.Supersede && own.Decision.Overrule && Contests(own, r):
			// Not a rival: r stops when it meets the cluster that own founds.
		case r.State.isLone() && own.State.hasSeveral() && !r.State.Line.IsForcedSince(own.State.Line):
			// One old or empty disk must not keep a majority from its recovery.
		case r.Quorum:
			rivals = slices.Insert(rivals, 0, r)
		case own.State.Line.IsForcedSince(r.State.Line):
			// Not a rival: an operator has given up r's cluster by forcing a quorum, so r has to wait.
		case r.State.Root == own.State.Root && couldRecover(r.State, replies):
			rivals = append(rivals, r)
		}
	}
	return rivals
}

// couldRecover reports whether enough nodes answer to continue a state without an operator.
func couldRecover(s State, replies []Reply) bool {
	var journals []string
	for _, r := range replies {
		if r.MayFollow(s) && (r.HasTree || !s.hasGoneBack(r.Journal, r.State)) {
			journals = append(journals, r.Journal)
		}
	}
	return !s.Claimed && !s.IsUnbound() && Suffice(s.Groups, journals)
}
