package recovery

import (
	"fmt"
	"slices"
	"strings"
)

// How the Sets change while a cluster lives. This file only decides: each node looks at the tree, calls NextStep, and writes
// the step in a transaction that fails if the Sets or a slot have changed since.
//
//  1. Recovery begins when every registered node has a journal. The first Set has the journals of all members.
//  2. A successor gets its mark when a majority of each Set has its tree on disk, and serves clients when they have the mark
//     on disk as well. Its members do not change before. It grants locks at once if its tree
//     has all of them, and otherwise after the lease of a session.
//  3. A node takes a free slot if the Sets allow it. Otherwise it adds a second Set, with the journals of all members after
//     the change, and takes the slot once a majority of the first Set has the second one on disk.
//  4. The members remove the first Set when the second one is on disk, and all members belong to it.
//  5. They remove the second Set if it has not been used for long, such as when the member to be replaced has returned.

// Status is what a tree says about the members and their journals.
type Status struct {
	Sets    []Set    // none while recovery is off
	OnDisk  bool     // a majority of the first Set has the latest change of the Sets on disk
	Began   bool     // a majority of each Set has a tree of this cluster on disk
	Marked  bool     // the cluster has its mark
	Kept    bool     // a majority of each Set has the mark on disk
	Serving bool     // the cluster serves clients, and may change its members
	Served  bool     // it has served them for longer than the lease of a session, or has all locks
	Grants  bool     // new ephemeral files may be created
	Members []string // the journal of each node that has a slot; "": it has none
	Spares  []string // the journal of each other registered node
	Free    int      // the slots without a node
	Settled bool     // the nodes in the slots are the members in force
	Stale   bool     // the Sets have not changed for long
}

// Candidate is the node that asks for its next step.
type Candidate struct {
	Journal  string // the id of the journal next to it; "": none
	Saved    bool   // the journal has a tree of this cluster on disk
	Member   bool   // it has a slot
	Replaces bool   // it has no slot, but can take that of a member that has ended
	Old      string // the journal of that member
}

// Do is what a node does next.
type Do uint8

// The steps. A node without a slot takes one by TakeSlot or asks for it by AddSet. The other steps are those of members.
const (
	Nothing   Do = iota // until the tree changes
	Wait                // for the reason in Step.Why
	TurnOn              // write the first Set, and the mark
	WriteMark           // of the cluster
	Serve               // write that the cluster serves clients
	Grant               // write that new ephemeral files may be created
	AddSet              // write the present Set, and the one that is to follow it
	KeepNew             // write the second Set alone
	KeepOld             // write the first Set alone
	KeepAll             // write the journals of both Sets as the only Set
	TakeSlot            // take a free slot, or that of the member that has ended
	Refuse              // the members must not change in this way, for the reason in Step.Why
)

// Step is what a node does next, with its details.
type Step struct {
	Do   Do
	Sets []Set  // to write
	Why  string // the reason for Wait or Refuse, or why the node cannot be a member
}

// continues begins the reasons for which a recovered cluster waits.
const continues = "this cluster continues an earlier one, and "

// awaitMembers is the step while the nodes in the slots are not the members in force.
var awaitMembers = Step{Do: Wait, Why: "a change of the members is not in force yet"}

// awaitChange is the step while the second Set has not replaced the first one.
func (s *Status) awaitChange() Step {
	return Step{Do: Wait, Why: fmt.Sprintf("the members change from the journals %v to %v", s.Sets[0], s.Sets[1])}
}

// notOnDisk returns the reason to wait until a majority of the first Set has something on disk.
func (s *Status) notOnDisk(what string) string {
	return fmt.Sprintf("a majority of the journals %v do not have %s on disk yet", s.Sets[0], what)
}

// NextStep returns the next step of a node.
func NextStep(s *Status, c *Candidate) Step {
	switch {
	case len(s.Sets) == 0:
		return s.turnOn(c)
	case !s.Serving:
		return s.beginToServe(c)
	case c.Member && s.Served && !s.Grants:
		return Step{Do: Grant}
	case c.Member:
		return s.dropSet()
	}
	return s.join(c)
}

// SetsBefore returns the Sets that count for a tree from before recovery was on. They are for the moment at which
// recovery is turned on: every registered node has a journal, and none of the journals that answer has the first Set yet. Then
// nothing protects the members, so each journal counts as a Set of its own, and all nodes must answer without a tree. registered
// has the journal of each node. If a node has no journal, there are no Sets, and an operator has to decide.
func SetsBefore(registered []string) (sets []Set) {
	if slices.Contains(registered, "") {
		return nil
	}
	for _, journal := range slices.Compact(newSet(registered)) {
		sets = append(sets, Set{journal})
	}
	return sets
}

// beginToServe is the next step of a successor that does not serve clients yet.
func (s *Status) beginToServe(c *Candidate) Step {
	switch {
	case !s.Marked && !s.Began:
		return Step{Do: Wait, Why: continues + s.notOnDisk("its tree")}
	case s.Marked && !s.Kept:
		return Step{Do: Wait, Why: continues + s.notOnDisk("its mark")}
	case !c.Member:
		return Step{Do: Wait, Why: continues + "does not serve clients yet"}
	case !s.Marked:
		return Step{Do: WriteMark}
	}
	return Step{Do: Serve}
}

// turnOn turns recovery on if every node has a journal.
func (s *Status) turnOn(c *Candidate) Step {
	if !c.Member || !s.Settled || slices.Contains(s.Spares, "") || slices.Contains(s.Members, "") || hasTwins(s.Members) {
		return Step{}
	}
	return Step{Do: TurnOn, Sets: []Set{newSet(s.Members)}}
}

// dropSet ends a change of the Sets.
func (s *Status) dropSet() Step {
	switch {
	case len(s.Sets) == 1:
		return Step{}
	case !s.Settled:
		return awaitMembers
	case s.OnDisk && s.Sets[1].allows(s.Members):
		return Step{Do: KeepNew, Sets: s.Sets[1:]}
	case s.Stale && s.Sets[0].allows(s.Members):
		return Step{Do: KeepOld, Sets: s.Sets[:1]}
	case slices.Equal(newSet(s.Members), Union(s.Sets)) && !s.Sets[0].allows(s.Members) && !s.Sets[1].allows(s.Members):
		return Step{Do: KeepAll, Sets: []Set{Union(s.Sets)}} // a successor began with these members
	}
	return s.awaitChange()
}

// join is the step of a node without a slot.
func (s *Status) join(c *Candidate) Step {
	if c.Journal == "" {
		return Step{Why: "it has no journal, and recovery is on: run doozer-backup run -member on its host, and doozerd with -recover"}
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
	case next.Do == AddSet && !c.Saved:
		return Step{Do: Wait, Why: "the journal " + c.Journal + " does not have the tree on disk yet"}
	}
	return next
}

// Change returns what has to happen before the members are those with the given journals: Nothing, AddSet, Wait or Refuse.
func (s *Status) Change(members []string) Step {
	switch {
	case len(s.Sets) > 0 && len(members) == 0: // a Set of one journal allows it
		return Step{Do: Refuse, Why: "no member would be left"}
	case s.Allows(members):
		return Step{}
	case !s.Serving:
		return Step{Do: Wait, Why: continues + "does not serve clients yet"}
	case slices.Contains(members, ""):
		return Step{Do: Refuse, Why: "a member would have no journal: run doozer-backup run -member on its host, and doozerd with -recover"}
	case hasTwins(members):
		return Step{Do: Refuse, Why: "two members would have the same journal"}
	case len(s.Sets) == 1 && s.Settled:
		return s.addSet(newSet(members))
	case len(s.Sets) == 1:
		return awaitMembers
	case s.Sets[1].allows(members):
		return Step{Do: Wait, Why: s.notOnDisk("the change")}
	}
	return s.awaitChange()
}

// addSet returns the step to a next Set. If too many journals would change at a time, the present members come first.
func (s *Status) addSet(next Set) Step {
	present := newSet(s.Members)
	switch {
	case s.Sets[0].meets(next):
		return Step{Do: AddSet, Sets: []Set{s.Sets[0], next}}
	case !slices.Equal(present, newSet(s.Sets[0])) && s.Sets[0].meets(present) && s.Sets[0].allows(present):
		return Step{Do: AddSet, Sets: []Set{s.Sets[0], present}}
	}
	return Step{Do: Refuse, Why: "too many members would change at a time: change one after the other"}
}

// meets reports whether a majority of the journals of both sets has a journal in common with each majority of s, and of
// next. Then two successors cannot live at the same time, though one began with both sets and the other with one of them.
func (s Set) meets(next Set) bool {
	all := len(Union([]Set{s, next}))
	return all/2+1+len(s)/2+1 > all && all/2+1+len(next)/2+1 > all
}

// Allows reports whether the nodes next to these journals may become the members. A successor keeps its members
// until it serves clients.
func (s *Status) Allows(members []string) bool {
	return len(s.Sets) == 0 || s.Serving && allowedBy(s.Sets, s.OnDisk, members)
}

// AllowsSets reports whether the Sets may be followed by these: the steps TurnOn, AddSet, KeepNew,
// KeepOld and KeepAll write them.
func (s *Status) AllowsSets(next []Set) bool {
	same := func(a, b Set) bool { return slices.Equal(a, b) }
	switch {
	case len(next) == 0 || slices.EqualFunc(s.Sets, next, same):
		return true // without any, recovery is off
	case len(s.Sets) == 0:
		return len(next) == 1 && slices.Equal(next[0], newSet(s.Members)) && !slices.Contains(next[0], "")
	case len(s.Sets) == 1:
		return len(next) == 2 && same(next[0], s.Sets[0]) && s.Sets[0].meets(next[1])
	case len(next) > 1:
		return false
	case same(next[0], Union(s.Sets)) && same(next[0], newSet(s.Members)):
		return true // KeepAll
	}
	return same(next[0], s.Sets[0]) && next[0].allows(s.Members) || same(next[0], s.Sets[1]) && s.OnDisk && next[0].allows(s.Members)
}

// allowedBy reports whether the Sets allow the nodes next to these journals as members. A Set allows members that are next
// to its journals, if each of their majorities is as large as one of the Set. A Set that is to come allows nothing before
// a majority of the present one has it on disk.
func allowedBy(sets []Set, onDisk bool, members []string) bool {
	return sets[0].allows(members) || len(sets) > 1 && onDisk && sets[1].allows(members)
}

// allows reports whether the nodes next to these journals may be the members while s is the only Set.
func (s Set) allows(members []string) bool {
	foreign := func(journal string) bool { return !slices.Contains(s, journal) }
	return !slices.ContainsFunc(members, foreign) && !hasTwins(members) && len(members)/2 >= len(s)/2
}

// String returns the journals for people.
func (s Set) String() string { return strings.Join(s, ", ") }

// newSet returns the Set with these journals, in order.
func newSet(journals []string) Set { return slices.Sorted(slices.Values(journals)) }

func hasTwins(journals []string) bool {
	return len(slices.Compact(newSet(journals))) < len(journals)
}

// without returns the journals except for the first that equals old.
func without(journals []string, old string) []string {
	if i := slices.Index(journals, old); i >= 0 {
		return slices.Delete(slices.Clone(journals), i, i+1)
	}
	return journals
}
