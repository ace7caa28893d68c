package recovery

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/internal/lineage"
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

// withUnion returns the groups of which a recovered cluster needs a majority: those of the state
// from which it continues, and that of its own members.
func withUnion(groups []JournalGroup) []JournalGroup {
	if len(groups) < 2 {
		return groups
	}
	return append(slices.Clone(groups), Union(groups))
}

// State describes a state of the tree. The zero State stands for no tree.
type State struct {
	Root    string         // the id of the first cluster, from which all later ones descend
	Cluster string         // the id of the latest cluster with a founding record
	First   int64          // the revision with which Cluster began
	Rev     int64          // the latest revision in this state
	Groups  []JournalGroup // the journals of the members: two groups while they change

	Fast  bool             // the cluster may have answered writes that are not on disk
	Saved map[string]int64 // by journal: up to which revision of Cluster it has reported to be on disk

	// The tree is of an interrupted recovery that may have lost durable writes. A journal with it
	// may have been empty before, so it does not show that no later state was durable. Only
	// the offers of free processes say so.
	MayLack bool
}

// Compare returns a positive number if s is newer than other, and a negative one if it is older. Of
// two states with the same revisions, the one with fewer groups is newer: a recovered cluster has
// turned recovery on, which replaces the groups of GroupsBefore.
func (s State) Compare(other State) int {
	return cmp.Or(cmp.Compare(s.First, other.First), cmp.Compare(s.Rev, other.Rev),
		cmp.Compare(len(other.Groups), len(s.Groups)))
}

// IsContinuedBy reports whether next is a state of a cluster that continues the one of s.
func (s State) IsContinuedBy(next State) bool {
	later := lineage.Cluster{ID: next.Cluster, Root: next.Root, Began: next.First}
	return later.Continues(lineage.Place{ID: s.Cluster, Rev: s.First, Earlier: []string{s.Root}})
}

// MayBeFollowedBy reports whether a node that offered s may send the state next instead. The node
// may know more of the same cluster by now. If the node has joined another cluster, the decision to
// continue from s is out of date.
func (s State) MayBeFollowedBy(next State) bool {
	return next.Root == s.Root && next.Cluster == s.Cluster && next.First >= s.First && next.Rev >= s.Rev
}

// HasGoneBack reports whether a journal that offers the state old has reported a newer one, as s
// shows. Then its disk shows an earlier time, such as after the return to a snapshot of the
// machine. An empty journal has not: a person has decided to continue without the one that had this
// id.
func (s State) HasGoneBack(journal string, old State) bool {
	reported := s.Saved[journal]
	return reported > 0 && old.Root == s.Root && old.Root != "" &&
		(old.First < s.First || old.First == s.First && old.Rev < reported)
}

// Reply is the result of asking a node. Without an answer, only Addr and Problem are set.
type Reply struct {
	Addr    string
	ID      string // of the process
	Journal string // the id of the journal next to it; "": none
	Problem error  // why there is no answer
	HasTree bool   // the process has a tree, or is copying one
	Quorum  bool   // its cluster can agree on changes, as far as it knows
	Member  bool   // the process that asks is a member of its cluster
	State   State  // the latest state that it can offer; with a tree, the state of that tree
	Highest int64  // the highest revision that it knows of, of any cluster

	Time time.Time // when it received the latest revision of State; zero: unknown. Only people read it
}

// Action is what a node without a tree does next. One field is set.
type Action struct {
	AttachTo []string          // copy the tree from one of these addresses
	Continue *RecoveredCluster // found this cluster
	AskAgain bool              // ask once more, at once
	WaitFor  string            // wait, and log the reason
}

// RecoveredCluster is a cluster that continues an older one.
type RecoveredCluster struct {
	From    Reply             // the node that offers the newest state; it may still have its tree
	Above   int64             // the revisions of the new cluster are higher
	Members map[string]string // process ids, by journal; empty where none has answered
	// durable writes may be lost, because too few journals have data: a person has replaced some
	MayLack bool
	Back    []Reply // of free processes whose journals do not count, because they have gone back
}

// HasData reports whether a node without a tree offers any. Then no empty cluster may be founded.
func HasData(replies []Reply) bool {
	return slices.ContainsFunc(replies, func(r Reply) bool { return !r.HasTree && r.State.Root != "" })
}

// Decide decides by the replies of all nodes in this round and in the one before. One of them is
// the node itself.
func Decide(self string, before, now []Reply) Action {
	own := rootOf(self, now)
	latest := latestFounding(own, now)
	var living, mine, strange []string
	for _, r := range now {
		related := own == "" || r.State.Root == "" || r.State.Root == own
		switch {
		case r.Problem != nil || !r.HasTree:
		case r.State.Root == own && r.State.First < latest:
			// it has missed the end of its cluster, or that recovery is on
		case r.Quorum && !related:
			strange = append(strange, r.Addr)
		case r.Quorum:
			living = append(living, r.Addr)
		case r.Member:
			mine = append(mine, r.Addr)
		}
	}

	switch {
	case living != nil:
		return Action{AttachTo: living}
	case mine != nil:
		return Action{AttachTo: mine}
	case strange != nil:
		return Action{
			WaitFor: fmt.Sprintf("a decision: the journal next to this node has the data of another cluster than %s; correct -a, or move the journal away if it is from an earlier installation",
				strings.Join(strange, ", ")),
		}
	}
	return continueNewest(self, before, offersOf(own, now))
}

// rootOf returns the first cluster of the data that a node has itself.
func rootOf(self string, replies []Reply) string {
	for _, r := range replies {
		if r.ID == self {
			return r.State.Root
		}
	}
	return ""
}

// latestFounding returns the highest State.First that nodes without a tree offer, of clusters that
// descend from root.
func latestFounding(root string, replies []Reply) (first int64) {
	for _, r := range replies {
		if r.Problem == nil && !r.HasTree && root != "" && r.State.Root == root {
			first = max(first, r.State.First)
		}
	}
	return first
}

// offersOf returns the replies whose data descends from the first cluster root, and those without
// data. If root is empty, the newest state that a node offers decides which cluster that is: one
// without a tree, if any offers a state.
func offersOf(root string, replies []Reply) []Reply {
	offers := slices.DeleteFunc(slices.Clone(replies), func(r Reply) bool { return r.Problem != nil })
	free := slices.DeleteFunc(slices.Clone(offers), func(r Reply) bool { return r.HasTree })
	for _, sources := range [][]Reply{free, offers} { // a survivor may have the only copy
		if root == "" && len(sources) > 0 {
			root = slices.MaxFunc(sources, compareOffers).State.Root
		}
	}
	return slices.DeleteFunc(offers, func(r Reply) bool { return r.State.Root != "" && r.State.Root != root })
}

func compareOffers(a, b Reply) int { return a.State.Compare(b.State) }

// continueNewest continues the newest cluster, if enough of the nodes are there. A node that still
// has its tree offers data like the others, but counts for no majority.
func continueNewest(self string, before, offers []Reply) Action {
	slices.SortStableFunc(offers, func(a, b Reply) int { return cmp.Compare(costOf(self, a), costOf(self, b)) })
	if len(offers) == 0 || slices.MaxFunc(offers, compareOffers).State.Root == "" {
		return Action{WaitFor: "no node that answers has a state to continue from"}
	}

	newest := slices.MaxFunc(offers, compareOffers) // the first of equal ones
	groups := newest.State.Groups
	if len(groups) == 0 {
		return Action{
			WaitFor: "a decision: the journals were written before recovery was on, so they do not name the members; begin a new cluster with the newest one: " +
				status.StepsForNewCluster,
		}
	}

	free := freeProcesses(offers)
	back := journalsGoneBack(newest.State, offers)
	for _, r := range back {
		free[r.Journal] = ""
	}

	groups = withUnion(groups)
	all := Union(groups)
	for _, group := range groups {
		if !group.hasMajority(free) {
			return Action{WaitFor: reasonToWait(group, free, offers, back)}
		}
	}

	founder := all[slices.IndexFunc(all, func(journal string) bool { return free[journal] != "" })]
	if free[founder] != self {
		return Action{WaitFor: "the node with the journal " + founder + ", which founds the cluster"}
	}
	if lacksMajority(groups, freeInBoth(before, free)) {
		return Action{AskAgain: true}
	}

	next := &RecoveredCluster{From: newest, Members: make(map[string]string), Back: back}
	filled := maps.Clone(free)
	for _, r := range offers {
		next.Above = max(next.Above, r.Highest)
		if r.State.Root == "" || r.State.MayLack {
			filled[r.Journal] = ""
		}
	}

	next.MayLack = lacksMajority(newest.State.Groups, filled)
	for _, journal := range all {
		next.Members[journal] = free[journal]
	}
	return Action{Continue: next}
}

// costOf is lower for nodes whose state is easier to get: this one has its own, and one with a tree
// may be about to end.
func costOf(self string, r Reply) int {
	switch {
	case r.ID == self:
		return 0
	case !r.HasTree:
		return 1
	}
	return 2
}

// freeProcesses returns the processes without a tree, by their journals. Two processes with the
// same journal do not count, because one of them has a copy of it.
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

// journalsGoneBack returns the replies of free processes whose journals have gone back, as the
// newest state shows.
func journalsGoneBack(newest State, replies []Reply) (back []Reply) {
	for _, r := range replies {
		if !r.HasTree && newest.HasGoneBack(r.Journal, r.State) {
			back = append(back, r)
		}
	}
	return back
}

// DescribeBack says which journal has gone back, and what to do.
func DescribeBack(r Reply) string {
	return fmt.Sprintf("the journal %s does not count, because it has an older state than it had reported: its disk or machine was returned to an earlier copy; "+
		"stop doozerd and doozer-journal there, delete the folder, and start both again", r.Journal)
}

// freeInBoth returns those of the free processes that had no tree in the round before either, and
// no twin.
func freeInBoth(before []Reply, free map[string]string) map[string]string {
	both := freeProcesses(before)
	maps.DeleteFunc(both, func(journal, id string) bool { return free[journal] != id })
	return both
}

// reasonToWait names the journals that a group lacks. Those of survivors are not among the missing
// ones, because a person may give the id of a missing journal to an empty one.
func reasonToWait(group JournalGroup, free map[string]string, replies, back []Reply) string {
	var missing, running []string
	for _, journal := range group {
		switch {
		case free[journal] != "":
		case slices.ContainsFunc(replies, func(r Reply) bool { return r.HasTree && r.Journal == journal }):
			running = append(running, journal)
		default:
			missing = append(missing, journal)
		}
	}

	why := fmt.Sprintf("a majority of the journals %v; missing: %s", group, cmp.Or(strings.Join(missing, ", "), "none"))
	if len(running) > 0 {
		why += "; in use by a node that still runs: " + strings.Join(running, ", ")
	}
	for _, r := range back {
		why += "; " + DescribeBack(r)
	}
	return why
}

// A survivor is a node that still has its tree, while its cluster may never agree on anything
// again. Its votes count as long as it keeps its place as a member. So survivors can continue the
// cluster with all writes once a majority of the members meets. If a survivor gives up its place,
// nodes without a tree can continue the cluster with the state that it offers, and without the
// members that they do not reach.

// Witness is a node that a survivor reaches.
type Witness struct {
	Journal string // next to it; "": none
	State   State  // that it offers; the zero State if it has the survivor's tree, or an older release
	Ahead   bool   // it has the survivor's tree, and has applied more, which the survivor is about to learn
}

// Choice is what a survivor does.
type Choice uint8

// The choices. The first one is also that of a node that hears a majority.
const (
	KeepTree Choice = iota // the others cannot continue the cluster, and clients can still read from this tree
	// the others could continue, but a member that this node does not hear may have the only copy
	// of a write
	AwaitMembers
	GiveUp // the others can continue the cluster with this tree
)

// Choose returns what a survivor does that has heard no majority for long, or knows that a majority
// of the members has ended. cluster is the id of its own cluster, and own is the state of its tree.
// The others can continue if the journals next to this node and to those that it reaches are a
// majority of each group.
//
// In the fast mode, a member that is not heard can have the only copy of a write. In the durable
// mode, a majority of the journals has that write, too. The newest state says which mode was on. A
// cluster that no state names never served clients, so it has no writes.
func Choose(cluster string, own State, journal string, there []Witness, ended bool) Choice {
	newest, journals, behind := own, []string{journal}, false
	for _, w := range there {
		journals, behind = append(journals, w.Journal), behind || w.Ahead
		if w.State.Root == own.Root && w.State.Compare(newest) > 0 {
			newest = w.State
		}
	}

	switch {
	case !Suffice(own.Groups, journals):
		return KeepTree
	case ended || newest.Cluster != cluster:
		return GiveUp
	case newest.Fast:
		return AwaitMembers
	case behind: // the mode may have changed since
		return KeepTree
	}
	return GiveUp
}

// Suffice reports whether these journals are a majority of each group.
func Suffice(groups []JournalGroup, journals []string) bool {
	have := make(map[string]string)
	for _, journal := range journals {
		have[journal] = journal // "" is none
	}
	return len(groups) > 0 && !lacksMajority(withUnion(groups), have)
}
