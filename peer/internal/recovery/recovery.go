package recovery

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/internal/meta/lineage"
	"github.com/ha/doozer/proto"
)

// JournalGroup lists the journals of a cluster's members.
type JournalGroup []string

// hasMajority reports whether have holds more than half of the journals in s.
func (s JournalGroup) hasMajority(have map[string]string) bool {
	count := 0
	for _, journal := range s {
		if have[journal] != "" {
			count++
		}
	}
	return count > len(s)/2
}

// lacksMajority reports whether have holds no majority of one of the groups.
func lacksMajority(groups []JournalGroup, have map[string]string) bool {
	return slices.ContainsFunc(groups, func(s JournalGroup) bool { return !s.hasMajority(have) })
}

// Union returns the journals of all groups, in order.
func Union(groups []JournalGroup) JournalGroup {
	all := slices.Concat(groups...)
	slices.Sort(all)
	return slices.Compact(all)
}

// memberJournals returns the journals of the members of a cluster that continues a state with these
// groups. Each quorum of them shares a journal with each majority of each group. Normally they are all
// journals of the groups. If have holds no majority of all journals, the journals that both groups share
// can be enough.
func memberJournals(groups []JournalGroup, have map[string]string) JournalGroup {
	all := Union(groups)
	if len(groups) != 2 || all.hasMajority(have) {
		return all
	}
	shared := slices.DeleteFunc(slices.Clone(all), func(journal string) bool {
		return !slices.Contains(groups[0], journal) || !slices.Contains(groups[1], journal)
	})
	if groups[0].allows(shared) && groups[1].allows(shared) && shared.hasMajority(have) {
		return shared
	}
	return all
}

// State describes a state of the tree. The zero State stands for no tree.
type State struct {
	Root    string         // the id of the first cluster, from which all later ones descend
	Cluster string         // the id of the latest cluster with a founding record
	First   int64          // the revision with which Cluster began
	Rev     int64          // the latest revision in this state
	Groups  []JournalGroup // the journals of the members: two groups while they change

	Fast  bool             // the cluster may have answered writes that are not on disk
	Saved map[string]int64 // the revision of Cluster that each journal has reported as saved

	// MayLack says that the tree comes from an interrupted recovery that may have lost durable writes. A
	// journal with such a tree may have been empty before, so it does not prove that no later state was
	// durable. Only nodes without a live tree set this field in their offers.
	MayLack bool

	Durable int64        // Cluster is known to be durable up to this revision; 0: it may never have served
	Line    lineage.Line // the ancestry of the tree's cluster
	Digest  string       // identifies the files of a restore: the content of ctl.Digest
	Claimed bool         // the cluster has stopped, because another one lists its only member
	Written int64        // no client has written after this revision; 0: unknown. See WrittenIn
	Files   int64        // number of files outside /ctl, for display only: see FilesIn
}

// Compare returns a positive number if s is newer than other, and a negative one if it is older. Of two
// states with the same revisions, the one with fewer groups is newer: a recovered cluster has turned
// recovery on, which replaces the groups of GroupsBefore. Next, the state with fewer journals is newer,
// since it comes from a forced quorum. Further ties are broken arbitrarily, but in the same way on all
// nodes.
func (s State) Compare(other State) int {
	own, others := Union(s.Groups), Union(other.Groups)
	return cmp.Or(s.compareRevs(other), cmp.Compare(len(other.Groups), len(s.Groups)),
		cmp.Compare(len(others), len(own)), slices.Compare(own, others))
}

// compareRevs orders two states by the first revisions of their clusters, and then by their own
// revisions.
func (s State) compareRevs(other State) int {
	return cmp.Or(cmp.Compare(s.First, other.First), cmp.Compare(s.Rev, other.Rev))
}

// IsContinuedBy reports whether next is a state of a later cluster with the same root. That does
// not mean that it has the data of s: see Reply.Following.
func (s State) IsContinuedBy(next State) bool { return s.Tip().Precedes(next.Tip()) }

// MayBeFollowedBy reports whether a node that offered s may send the state next instead. The node
// may know more of the same cluster by now. If the node has joined another cluster, the decision to
// continue from s is out of date.
func (s State) MayBeFollowedBy(next State) bool {
	return next.Root == s.Root && next.Cluster == s.Cluster && next.First >= s.First && next.Rev >= s.Rev
}

// hasGoneBack reports whether a journal that now offers the state old had reported a newer state,
// according to s. Then its disk was rolled back, for example to a snapshot of the machine. An empty
// journal does not count as rolled back: an operator has given it the id of a lost journal on purpose.
func (s State) hasGoneBack(journal string, old State) bool {
	reported := s.Saved[journal]
	return reported > 0 && old.Root == s.Root && old.Root != "" &&
		(old.First < s.First || old.First == s.First && old.Rev < reported)
}

// Reply is the result of asking a node. Without an answer, only Addr, Seed and Problem are set.
type Reply struct {
	Addr    string
	ID      string // the id of the node's process
	Journal string // the id of the node's journal; "": none
	Problem error  // why there is no answer
	HasTree bool   // the process has a tree; see Taking for one that is copying a tree
	Quorum  bool   // the node's cluster has quorum, as far as the node knows
	Member  bool   // the asking process is a member of the answering node's cluster
	State   State  // the state of the node's tree, or else the newest that it can offer
	Highest int64  // the highest revision that the node knows of, in any cluster
	Seed    bool   // Addr is a seed of the node that asks
	Reading bool   // the node is still reading its journal: Journal and State are unknown
	Taking  bool   // the node has read its journal, and is about to found or join a cluster

	SupersededBy lineage.Line // the ancestry of the cluster that has superseded the node's; nil: none
	// RaiseAbove is the highest known revision of the other side of a split brain, if the node's tree has
	// not reached it. It is 0 otherwise.
	RaiseAbove  int64
	TreesDiffer bool // the node knows of running nodes in its cluster whose trees differ

	// Decision, Turns and Failed are set only in a node's reply to itself.
	Decision Decision
	// Turns is for how many periods of Limits.Turn this node has waited for a founder. It decides when this
	// node stands in as the founder: see TurnTimer.
	Turns  int
	Failed bool // the process has tried to found a cluster, and has not served since

	Time time.Time // when the node received State.Rev, for display only; zero: unknown
}

// RecoveredCluster is a cluster that continues an older one.
type RecoveredCluster struct {
	From    Reply             // the node that offers the newest state; it may still have its tree
	Above   int64             // the new cluster's revisions begin above this one
	Durable []ctl.Source      // the states that the nodes know to be durable
	Members map[string]string // process ids, by journal; empty where none has answered
	// MayLack says that durable writes may be lost, because an operator has forced a quorum, or has
	// replaced so many journals by empty ones that too few have data.
	MayLack bool
	Back    []Reply // nodes whose journals were rolled back, and are left out of the recovery's majority

	Shared   bool     // Members has only the journals that are in both the old and the new journal group
	Regroups bool     // the members' journals form a new journal group, which replaces the old ones
	Absent   []string // after a restore: the addresses of further members, whose journals are unknown
	Forced   bool     // an operator has decided to continue without a majority
	Declared bool     // the operator has declared that this cluster supersedes the lost members

	// Size is the number of members that the founder is configured for. It applies to a restored state
	// that records no size.
	Size int
}

// HasData reports whether a node without a tree offers data. Then no empty cluster may be founded.
func HasData(replies []Reply) bool {
	return slices.ContainsFunc(replies, func(r Reply) bool { return !r.HasTree && r.State.Root != "" })
}

// Decide returns the next step of a node without a tree, from the replies of all nodes in this round of
// questions and in the previous one. The replies include the node's own, with the id self.
func Decide(self string, before, now []Reply) StartStep {
	own := ReplyOf(self, now)
	if own.Decision.Overrule && !own.Awaits(own.State) {
		own.Decision = Decision{} // the decision has already been carried out
	}
	now = withoutStrays(own, now)
	if addrs := treesToCopy(own, now); addrs != nil {
		return StartStep{Kind: StartAttach, AttachTo: addrs}
	}
	if slices.ContainsFunc(now, func(r Reply) bool { return r.Quorum && own.joinsTooEarly(r) && !isOutdated(r.State, now) }) {
		return WaitFor(Obstacle{What: "the other nodes, which save their recovered cluster: " +
			"if the disk of one is full or fails, stop that node"})
	}
	own.Decision.Follow = "" // an order to follow applies only to a cluster that has quorum
	if rivals := rivalsOf(own, now); rivals != nil {
		return WaitFor(Obstacle{Rivals: rivals})
	}
	if own.Decision.Force != nil {
		switch plan, err := PlanForce(own, now); {
		case err == nil:
			return plan.found(own, before, now)
		case !errors.Is(err, errNoNeedToForce):
			return WaitFor(Obstacle{What: "a forced quorum: " + err.Error()})
		}
	}

	offers := offersFor(own, now)
	newest := newestOffer(own, offers)
	switch others := holdersOfOtherData(own, now); {
	case own.State.IsUnbound() && len(others) > 0:
		return WaitFor(Obstacle{Rivals: others})
	case newest.State.IsUnbound():
		return startRestored(own, before, now)
	case newest.State.Root == "" && HasData(now):
		return WaitFor(Obstacle{What: "a node with a restored journal, which begins the cluster: see its log"})
	case newest.State.Root == "":
		return WaitFor(Obstacle{What: "a node that has the cluster's data: start the other members"})
	case Superseder(newest.State, now...) != nil:
		by := Superseder(newest.State, now...)
		return WaitFor(Obstacle{Superseded: true, Cause: proto.ReasonNeedsDecision, What: "the cluster " +
			newest.State.Cluster + " has stopped, because the forced cluster " + by[len(by)-1].To +
			" supersedes it: start the forced cluster's nodes, or repair the network"})
	case newest.State.Claimed:
		return WaitFor(Obstacle{CanForce: true, Cause: proto.ReasonNeedsDecision, What: "the cluster " +
			newest.State.Cluster + " has stopped, because its only node is also a member of another cluster, " +
			"which is down: start that cluster's nodes"})
	}

	next := continueNewest(own, newest, before, offers)
	for _, r := range now {
		// Also report each conflicting cluster that serves but is no rival, such as a single node. The
		// operator may want to keep its data.
		if next.Obstacle.CanForce && r.Quorum && InConflict(own, r) {
			next.Obstacle.Rivals = append(next.Obstacle.Rivals, r)
		}
	}
	return next
}

// ReplyOf returns the reply of the process id. If there is none, it returns a Reply with only ID set.
func ReplyOf(id string, replies []Reply) Reply {
	if i := slices.IndexFunc(replies, func(r Reply) bool { return r.ID == id }); i >= 0 {
		return replies[i]
	}
	return Reply{ID: id}
}

// treesToCopy returns the addresses from which the node own may copy a tree: the nodes of a cluster with
// quorum, or else the nodes of a cluster that was founded with own as a member.
func treesToCopy(own Reply, replies []Reply) []string {
	var living, mine []string
	for _, r := range replies {
		switch {
		case r.Problem != nil || !r.HasTree || !own.MayFollow(r.State):
		case own.State.Root != "" && isOutdated(r.State, replies):
		case own.joinsTooEarly(r):
		case own.Awaits(r.State), Superseder(r.State, replies...) != nil:
		case r.Quorum:
			living = append(living, r.Addr)
		case r.Member:
			mine = append(mine, r.Addr)
		}
	}
	if living != nil {
		return living
	}
	return mine
}

// isOutdated reports whether a node without a live tree offers the state of a cluster that succeeds the
// given tree. The node with that tree has then missed that its cluster has ended, or that recovery was
// turned on.
func isOutdated(tree State, replies []Reply) bool {
	return slices.ContainsFunc(replies, func(r Reply) bool {
		return r.Problem == nil && !r.HasTree && r.State.First > tree.First &&
			tree.Tip().CoverageBy(r.State.Tip()) != lineage.Uncovered
	})
}

// offersFor returns the successful replies, except those whose history has diverged from that of this
// node (own). If this node has no data, the newest offered state takes its place in the comparison. For
// that choice, offers of nodes without a tree are preferred.
func offersFor(own Reply, replies []Reply) []Reply {
	offers := slices.DeleteFunc(slices.Clone(replies), func(r Reply) bool { return r.Problem != nil })
	free := slices.DeleteFunc(slices.Clone(offers), func(r Reply) bool { return r.HasTree })
	for _, sources := range [][]Reply{free, offers} { // A node that still has its tree may have the only copy.
		if own.State.Root == "" {
			own = newestOffer(own, sources)
		}
	}
	return slices.DeleteFunc(offers, func(r Reply) bool { return haveParted(own, r) })
}

// newestOffer returns the offer with the newest state, and of equal ones the easiest to get. It returns
// own if there are only empty and freshly restored journals.
func newestOffer(own Reply, offers []Reply) Reply {
	all := offers
	offers = slices.DeleteFunc(slices.Clone(all), func(r Reply) bool {
		return r.State.Root == "" || r.State.IsUnbound() || r.State.isOvertaken(all) ||
			slices.ContainsFunc(all, func(q Reply) bool { return q.State.Supersedes(r.State) })
	})
	if len(offers) == 0 {
		return own
	}
	return slices.MaxFunc(offers, func(a, b Reply) int {
		return cmp.Or(a.State.Compare(b.State), cmp.Compare(costOf(own.ID, b), costOf(own.ID, a)))
	})
}

// highestRev returns the highest revision that any of the nodes knows of.
func highestRev(replies []Reply) (rev int64) {
	for _, r := range replies {
		rev = max(rev, r.Highest, r.SupersededBy.Declared())
	}
	return rev
}

// knownDurable returns the states that the nodes know to be durable. Each node would otherwise forget
// that knowledge when it takes the next tree.
func knownDurable(replies []Reply) (known []ctl.Source) {
	for _, r := range replies {
		last := r.State.Tip().LastDurable()
		if last.Rev > 0 {
			known = append(known, last)
		}
	}
	return known
}

// continueNewest returns the next step towards recovering the cluster from the state in newest. That
// needs a majority of each journal group. A node that still has its tree can supply the data, but is not
// part of that majority.
func continueNewest(own, newest Reply, before, offers []Reply) StartStep {
	groups := newest.State.Groups
	if len(groups) == 0 {
		return WaitFor(Obstacle{
			Cause: proto.ReasonNeedsDecision,
			What: "the journals were written before recovery was on, so they do not name the members; " +
				"begin a new cluster with the newest one: " +
				status.StepsForNewCluster,
		})
	}

	free := freeProcesses(offers)
	back := journalsGoneBack(newest.State, offers)
	for _, r := range back {
		free[r.Journal] = ""
	}
	for _, r := range offers {
		if !r.MayFollow(newest.State) {
			free[r.Journal] = ""
		}
	}

	all := memberJournals(groups, free)
	groups = append(slices.Clone(groups), all)
	for _, group := range groups {
		if !group.hasMajority(free) {
			return WaitFor(Obstacle{Lacks: shortageOf(group, free, offers, back), CanForce: true})
		}
	}

	if founder := awaitedFounder(own, all, free, offers); founder != "" {
		return WaitFor(Obstacle{Founder: founder})
	}
	if lacksMajority(groups, freeInBoth(before, free)) {
		return StartStep{Kind: StartConfirm}
	}

	next := &RecoveredCluster{From: newest, Above: highestRev(offers), Members: make(map[string]string), Back: back}
	next.Durable = knownDurable(offers)
	next.Shared = len(all) < len(Union(groups))
	filled := maps.Clone(free)
	for _, r := range offers {
		if r.State.Root == "" || r.State.MayLack {
			filled[r.Journal] = ""
		}
	}

	next.MayLack = lacksMajority(newest.State.Groups, filled)
	for _, journal := range all {
		next.Members[journal] = free[journal]
	}
	return StartStep{Kind: StartRecover, Continue: next}
}

// costOf ranks the sources of a state, cheapest first: this node itself, then nodes without a tree, and
// last nodes with a tree, which may be about to give it up.
func costOf(self string, r Reply) int {
	switch {
	case r.ID == self:
		return 0
	case !r.HasTree:
		return 1
	}
	return 2
}

// freeProcesses returns the processes without a tree, by their journals. Two processes with the same
// journal do not count, because one of them runs on a copy of the journal.
func freeProcesses(replies []Reply) map[string]string {
	free := make(map[string]string)
	for _, r := range replies {
		if r.ID == "" || r.Journal == "" {
			continue
		}
		other, twin := free[r.Journal]
		switch {
		case r.HasTree || twin && other != r.ID:
			free[r.Journal] = ""
		default:
			free[r.Journal] = r.ID
		}
	}
	return free
}

// journalsGoneBack returns the replies of nodes without a tree whose journals were rolled back, as the
// newest state shows.
func journalsGoneBack(newest State, replies []Reply) (back []Reply) {
	for _, r := range replies {
		if !r.HasTree && newest.hasGoneBack(r.Journal, r.State) {
			back = append(back, r)
		}
	}
	return back
}

// DescribeBack returns the message for a journal that was rolled back, with advice.
func DescribeBack(journal string) string {
	return fmt.Sprintf("the journal %s does not count, because it has an older state than it had reported: its disk or machine was returned to an earlier copy; "+
		"stop doozerd and doozer-journal there, empty the data directory, and start both again", journal)
}

// freeInBoth returns the nodes that had no tree in two rounds in a row, as process ids by journal. The
// arguments are the previous round's replies, and the current round's nodes without a tree. A node is
// left out if another one had the same journal id in the previous round.
func freeInBoth(before []Reply, free map[string]string) map[string]string {
	both := freeProcesses(before)
	maps.DeleteFunc(both, func(journal, id string) bool { return free[journal] != id })
	return both
}

// shortageOf returns the journals that a group lacks.
func shortageOf(group JournalGroup, free map[string]string, replies, back []Reply) *Shortage {
	s := &Shortage{Group: group}
	for _, journal := range group {
		switch {
		case free[journal] != "":
		case slices.ContainsFunc(replies, func(r Reply) bool { return r.HasTree && r.Journal == journal }):
			s.Running = append(s.Running, journal)
		default:
			s.Missing = append(s.Missing, journal)
		}
	}
	for _, r := range back {
		s.Back = append(s.Back, r.Journal)
	}
	return s
}
