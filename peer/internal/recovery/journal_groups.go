package recovery

import (
	"fmt"
	"slices"
	"strings"
)

// This file only decides how the journal groups of a running cluster change. Each node looks at the tree,
// calls NextStep, and writes the step in a transaction that fails if the groups or a slot have
// changed since.
//
//  1. Recovery begins when every registered node has a journal. The first group has the journals of
//     all members.
//  2. A recovered cluster gets its founding record when a majority of each group has its tree on
//     disk, and serves clients when they have the record on disk as well. Its members do not change
//     before. It grants locks at once if its tree has all locks of the old cluster, and otherwise after
//     the lease of a session.
//  3. A node takes a free slot, or that of a member that has ended, if the groups allow it.
//     Otherwise it adds a second group, with the journals of all members after the change, and
//     takes the slot once a majority of the first group has the second one on disk.
//  4. If the group has more journals than there are slots, the members add a second group with
//     their own. A group becomes smaller only for a slot that is deleted: see Vacate, and Remove.
//  5. The members remove the first group when the second one is on disk, and all members belong to
//     it. They remove the second group if it has not been used for long, such as when the member to
//     be replaced has returned.
//  6. A recovered cluster has a member for each journal of the groups, also for one that had no
//     slot. The members delete the slot that the recovery has made for it.
//
// A journal of an earlier release can have free slots, and a smaller group that was added for them. The
// steps above complete such a change, since it is as safe as any other.

// Status is what a tree says about the members and their journals.
type Status struct {
	Groups        []JournalGroup // none while recovery is off
	OnDisk        bool           // a majority of the first group has the latest change of the groups on disk
	TreeDurable   bool           // a majority of each group has a tree of this cluster on disk
	Recorded      bool           // the cluster has its founding record
	RecordDurable bool           // a majority of each group has the founding record on disk
	Serving       bool           // the cluster serves clients, and may change its members
	// OldLocksExpired says that no client can still hold a lock that the recovery has lost: the cluster
	// has served for longer than a session lease, or has lost no lock.
	OldLocksExpired bool
	Grants          bool     // new ephemeral files may be created
	Members         []string // the journal of each node that has a slot; "": it has none
	Spares          []string // the journal of each other registered node
	Heard           []string // the journals in Members whose nodes reach a majority
	Slots           int      // the number of member slots
	Free            int      // the number of slots that a node can take
	// Surplus has the journal of the node in each extra slot that a recovery has made, or "" for an empty
	// slot: see SurplusSlot.
	Surplus []string
	Settled bool // no membership change is waiting to take effect
	Stale   bool // Groups has been unchanged for so long that an unfinished change may be undone
}

// Candidate describes the node for which NextStep chooses a step.
type Candidate struct {
	Journal  string // the id of the node's journal; "": none
	Saved    bool   // the journal has a tree of this cluster on disk
	Member   bool   // the node has a slot
	Replaces bool   // the node has no slot, but can take over a dead member's
	Old      string // with Replaces: the dead member's journal
}

// Do is what a node does next.
type Do uint8

// The values of Do. A node without a member slot takes a slot by TakeSlot, or prepares for that by
// AddGroup. Members use all values but TakeSlot.
const (
	Nothing     Do = iota // do nothing until the tree changes
	Wait                  // wait, for the reason in Step.Why
	TurnOn                // turn recovery on: write the first journal group, and the founding record
	WriteRecord           // write the cluster's founding record
	Serve                 // write that the cluster serves clients
	Grant                 // write that new ephemeral files may be created
	AddGroup              // begin a change: list the new journal group after the current one
	KeepNew               // complete a change: keep only the new journal group
	KeepOld               // undo a change: keep only the old journal group
	KeepAll               // merge the old and the new journal group into one
	TakeSlot              // take a free slot, or that of the member that has ended
	DeleteSlot            // delete the first slot of Status.Surplus
	Refuse                // the members must not change in this way, for the reason in Step.Why
)

// Step is what a node does next, with its details.
type Step struct {
	Do     Do
	Groups []JournalGroup // the groups that the step writes to the tree
	Why    string         // the reason for Wait or Refuse, or why the node cannot be a member
}

// continues is the prefix of the messages that say why a recovered cluster waits.
const continues = "this cluster continues an earlier one, and "

// awaitMembers is the step that waits until a membership change has taken effect.
var awaitMembers = Step{Do: Wait, Why: "a change of the members is not in force yet"}

// awaitChange is the step while the second group has not replaced the first one.
func (s *Status) awaitChange() Step {
	return Step{Do: Wait, Why: fmt.Sprintf("the members change from the journals %v to %v", s.Groups[0], s.Groups[1])}
}

// notOnDisk returns the reason to wait until a majority of the first group has something on disk.
func (s *Status) notOnDisk(what string) string {
	return fmt.Sprintf("a majority of the journals %v do not have %s on disk yet", s.Groups[0], what)
}

// NextStep returns what the node c has to do next about the journal groups, the member slots, or the
// start of a recovered cluster.
func NextStep(s *Status, c *Candidate) Step {
	switch {
	case len(s.Groups) == 0:
		return s.turnOn(c)
	case !s.Serving:
		return s.beginToServe(c)
	case c.Member && s.OldLocksExpired && !s.Grants:
		return Step{Do: Grant}
	case c.Member && len(s.Surplus) > 0:
		return s.deleteSurplus()
	case c.Member:
		return s.settleGroups()
	}
	return s.join(c)
}

// GroupsBefore returns the journal groups with which to recover a tree that lists none. They cover a
// crash just as recovery is turned on: every registered node has a journal, but none of the journals
// that answer has saved the first group. The members may have changed since, so each journal forms a
// group of its own, and a recovery needs all nodes to answer without a tree. registered has the journal
// of each node. If a node has no journal, there are no groups, and an operator has to decide.
func GroupsBefore(registered []string) (groups []JournalGroup) {
	if slices.Contains(registered, "") {
		return nil
	}
	for _, journal := range slices.Compact(newGroup(registered)) {
		groups = append(groups, JournalGroup{journal})
	}
	return groups
}

// beginToServe is the next step of a recovered cluster that does not serve clients yet.
func (s *Status) beginToServe(c *Candidate) Step {
	switch {
	case !s.Recorded && !s.TreeDurable:
		return Step{Do: Wait, Why: continues + s.notOnDisk("its tree")}
	case s.Recorded && !s.RecordDurable:
		return Step{Do: Wait, Why: continues + s.notOnDisk("its mark")}
	case !c.Member:
		return Step{Do: Wait, Why: continues + "does not serve clients yet"}
	case !s.Recorded:
		return Step{Do: WriteRecord}
	}
	return Step{Do: Serve}
}

// turnOn turns recovery on if every node has a journal.
func (s *Status) turnOn(c *Candidate) Step {
	if !c.Member || !s.Settled || slices.Contains(s.Spares, "") || slices.Contains(s.Members, "") ||
		hasTwins(s.Members) {
		return Step{}
	}
	return Step{Do: TurnOn, Groups: []JournalGroup{newGroup(s.Members)}}
}

// deleteSurplus returns the next step towards deleting an extra member slot that a recovery has made.
// The slot stays while the other members need its node for a majority.
func (s *Status) deleteSurplus() Step {
	rest, heard := without(s.Members, s.Surplus[0]), without(s.Heard, s.Surplus[0])
	switch next := s.Change(rest); {
	case !s.Settled:
		return awaitMembers
	case len(heard) <= len(rest)/2:
		return Step{Do: Wait, Why: "the members need the node with the journal " + s.Surplus[0] + " for a majority"}
	case next.Do == Nothing:
		return Step{Do: DeleteSlot}
	case next.Do == AddGroup:
		return next
	}
	return s.settleGroups()
}

// settleGroups returns the next step towards the steady state: a single journal group, with no more
// journals than there are member slots.
func (s *Status) settleGroups() Step {
	switch {
	case len(s.Groups) == 1 && (len(s.Groups[0]) <= s.Slots || !s.Groups[0].allows(s.Members)):
		return Step{}
	case !s.Settled:
		return awaitMembers
	case len(s.Groups) == 1:
		return s.addGroup(newGroup(s.Members))
	case s.OnDisk && s.Groups[1].allows(s.Members):
		return Step{Do: KeepNew, Groups: s.Groups[1:]}
	case s.Stale && s.Groups[0].allows(s.Members):
		return Step{Do: KeepOld, Groups: s.Groups[:1]}
	case slices.Equal(newGroup(s.Members), Union(s.Groups)) && !s.Groups[0].allows(s.Members) &&
		!s.Groups[1].allows(s.Members):
		// A recovery interrupted the change, and made a member for each journal of both groups. Neither
		// group fits these members, so merge the groups.
		return Step{Do: KeepAll, Groups: []JournalGroup{Union(s.Groups)}}
	}
	return s.awaitChange()
}

// join is the step of a node without a slot.
func (s *Status) join(c *Candidate) Step {
	if c.Journal == "" {
		return Step{
			Why: "it has no journal, and recovery is on: run doozer-backup run -member on its host, and doozerd with -data-dir",
		}
	}
	if s.Free == 0 && !c.Replaces {
		return Step{}
	}

	others := s.Members
	if c.Replaces {
		others = without(others, c.Old)
	}
	if slices.Contains(others, c.Journal) {
		return Step{Why: "a member has the same journal, " + c.Journal + ": each node needs its own"}
	}

	next := s.Change(append(slices.Clone(others), c.Journal))
	switch {
	case next.Do == Nothing:
		return Step{Do: TakeSlot}
	case next.Do == AddGroup && !c.Saved:
		return Step{Do: Wait, Why: "the journal " + c.Journal + " does not have the tree on disk yet"}
	}
	return next
}

// Change returns the step that has to precede a change of the members: Nothing, AddGroup, Wait or
// Refuse. members lists the journals of the members after the change.
func (s *Status) Change(members []string) Step {
	switch {
	case len(s.Groups) > 0 && len(members) == 0: // checked first, since Allows accepts this for a group of one
		return Step{Do: Refuse, Why: "no member would be left"}
	case s.Allows(members):
		return Step{}
	case !s.Serving:
		return Step{Do: Wait, Why: continues + "does not serve clients yet"}
	case slices.Contains(members, ""):
		return Step{
			Do:  Refuse,
			Why: "a member would have no journal: run doozer-backup run -member on its host, and doozerd with -data-dir",
		}
	case hasTwins(members):
		return Step{Do: Refuse, Why: "two members would have the same journal"}
	case len(s.Groups) == 1 && s.Settled:
		return s.addGroup(newGroup(members))
	case len(s.Groups) == 1:
		return awaitMembers
	case s.Groups[1].allows(members):
		return Step{Do: Wait, Why: s.notOnDisk("the change")}
	}
	return s.awaitChange()
}

// Vacate is like Change, for members that leave while their slots remain. The groups never change for
// this: a slot's journal stays in its group until a node with another journal takes the slot, or the
// slot is deleted.
func (s *Status) Vacate(members []string) Step {
	next := s.Change(members)
	if next.Do == AddGroup {
		return Step{Do: Refuse, Why: "too few members would be left for the journals " + s.Groups[0].String() +
			": delete the slot, or give it to another node (doozer members remove, or replace)"}
	}
	return next
}

// Remove is like Change, for members that leave because their slots are deleted. slots is the number of
// slots that remain. Normally the journal group shrinks afterwards, because it then has more journals
// than there are slots. If enough slots remain for all its journals, because some are free, the smaller
// group has to be added first.
func (s *Status) Remove(members []string, slots int) Step {
	next, last := s.Change(members), s.Groups[len(s.Groups)-1]
	stays := func(journal string) bool { return slices.Contains(last, journal) && !slices.Contains(members, journal) }
	switch {
	case next.Do != Nothing || len(last) > slots || !slices.ContainsFunc(s.Members, stays):
		return next
	case len(s.Groups) > 1:
		return s.awaitChange()
	}
	return s.addGroup(newGroup(members))
}

// addGroup returns the step that begins a change to the journal group next. If too many journals would
// change at once, it adds the group of the present members instead, as an intermediate step, or refuses.
func (s *Status) addGroup(next JournalGroup) Step {
	present := newGroup(s.Members)
	switch {
	case s.Groups[0].meets(next):
		return Step{Do: AddGroup, Groups: []JournalGroup{s.Groups[0], next}}
	case !slices.Equal(present, newGroup(s.Groups[0])) && s.Groups[0].meets(present) && s.Groups[0].allows(present):
		return Step{Do: AddGroup, Groups: []JournalGroup{s.Groups[0], present}}
	}
	return Step{Do: Refuse, Why: "too many members would change at a time: change one after the other"}
}

// meets reports whether each majority of s ∪ next shares a journal with each majority of s, and with
// each majority of next. Then two recovered clusters cannot both have quorum, even if one began with
// both groups and the other with only one.
func (s JournalGroup) meets(next JournalGroup) bool {
	all := len(Union([]JournalGroup{s, next}))
	return all/2+1+len(s)/2+1 > all && all/2+1+len(next)/2+1 > all
}

// Allows reports whether the nodes with these journals may become the members. A recovered cluster keeps
// its members until it serves clients.
func (s *Status) Allows(members []string) bool {
	return len(s.Groups) == 0 || s.Serving && allowedBy(s.Groups, s.OnDisk, members)
}

// allowedBy reports whether the nodes with the journals in members may be the cluster's members. One of
// the groups must contain all these journals, and a majority of the members must be as large as a
// majority of that group. The second group qualifies only once a majority of the first has saved it
// (onDisk).
func allowedBy(groups []JournalGroup, onDisk bool, members []string) bool {
	return groups[0].allows(members) || len(groups) > 1 && onDisk && groups[1].allows(members)
}

// allows reports whether the nodes with these journals may be the members while s is the only group:
// each has a different journal of s, and a majority of them is as large as a majority of s.
func (s JournalGroup) allows(members []string) bool {
	foreign := func(journal string) bool { return !slices.Contains(s, journal) }
	return !slices.ContainsFunc(members, foreign) && !hasTwins(members) && len(members)/2 >= len(s)/2
}

// String returns the journals' ids, separated by commas.
func (s JournalGroup) String() string { return strings.Join(s, ", ") }

// newGroup returns the group with these journals, in order.
func newGroup(journals []string) JournalGroup { return slices.Sorted(slices.Values(journals)) }

// hasTwins reports whether a journal is listed twice, as when a node runs on a copy of another
// one's.
func hasTwins(journals []string) bool {
	return len(slices.Compact(newGroup(journals))) < len(journals)
}

// without returns the journals except for the first that equals old.
func without(journals []string, old string) []string {
	if i := slices.Index(journals, old); i >= 0 {
		return slices.Delete(slices.Clone(journals), i, i+1)
	}
	return journals
}
