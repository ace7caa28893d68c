package recovery

import (
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

// groupsFrom parses "A B / B C" as two groups.
func groupsFrom(text string) []JournalGroup { return ParseGroups(strings.Split(text, "/")) }

func TestNextStep(t *testing.T) {
	members := func(journals string) []string { return strings.Fields(journals) }
	on := func(groups, journals string) Status {
		return Status{Groups: groupsFrom(groups), Serving: true, Members: members(journals), Heard: members(journals),
			Slots: 3, Settled: true}
	}
	with := func(s Status, change func(*Status)) Status {
		change(&s)
		return s
	}

	member := Candidate{Journal: "A", Saved: true, Member: true}
	spare := Candidate{Journal: "D", Saved: true}
	returned := Candidate{Journal: "C", Saved: true, Replaces: true, Old: "C"}
	newDisk := Candidate{Journal: "D", Saved: true, Replaces: true, Old: "C"}
	free := func(s *Status) { s.Free = 1 }
	onDisk := func(s *Status) { s.OnDisk = true }
	twoSlots := func(s *Status) { s.Slots = 2 }
	freeSurplus := func(s *Status) { s.Surplus = []string{""} }
	surplus := func(s *Status) { s.Surplus = []string{"C"} }
	for _, c := range []struct {
		name   string
		s      Status
		me     Candidate
		do     Do
		groups string
	}{
		{"recovery is off, and all have journals", on("", "B A"), member, TurnOn, "A B"},
		{"a member has none", Status{Settled: true, Members: []string{"A", ""}}, member, Nothing, ""},
		{"a spare has none", with(on("", "A B"), func(s *Status) { s.Spares = []string{""} }), member, Nothing, ""},
		{"two members have the same", on("", "A A B"), member, Nothing, ""},
		{"a spare does not turn recovery on", on("", "A B C"), spare, Nothing, ""},
		{"members change", with(on("", "A B"), func(s *Status) { s.Settled = false }), member, Nothing, ""},

		{
			"a successor is not on disk",
			with(on("A B C", "A B C"), func(s *Status) { s.Serving = false }),
			member,
			Wait,
			"",
		},
		{
			"a successor is on disk",
			with(on("A B C", "A B C"), func(s *Status) { s.Serving, s.TreeDurable = false, true }),
			member,
			WriteRecord,
			"",
		},
		{
			"its mark is not on disk",
			with(on("A B C", "A B C"), func(s *Status) { s.Serving, s.TreeDurable, s.Recorded = false, true, true }),
			member,
			Wait,
			"",
		},
		{
			"its mark is on disk",
			with(on("A B C", "A B C"), func(s *Status) {
				s.Serving, s.TreeDurable, s.Recorded, s.RecordDurable = false, true, true, true
			}),
			member,
			Serve,
			"",
		},
		{
			"a successor takes no member",
			with(on("A B C", "A B"), func(s *Status) { s.Serving, s.TreeDurable, s.Free = false, true, 1 }),
			returned,
			Wait,
			"",
		},
		{
			"it has served for a lease",
			with(on("A B C", "A B C"), func(s *Status) { s.OldLocksExpired = true }),
			member,
			Grant,
			"",
		},
		{
			"it grants locks",
			with(on("A B C", "A B C"), func(s *Status) { s.OldLocksExpired, s.Grants = true, true }),
			member,
			Nothing,
			"",
		},

		{"nothing changes", on("A B C", "A B C"), member, Nothing, ""},
		{"no slot is free", on("A B C", "A B C"), spare, Nothing, ""},
		{"a member returns to a free slot", with(on("A B C", "A B"), free), Candidate{Journal: "C"}, TakeSlot, ""},
		{"a member returns to its own slot", on("A B C", "A B C"), returned, TakeSlot, ""},
		{"a member of two returns", on("A C", "A C"), returned, TakeSlot, ""},
		{"a node without a journal", with(on("A B C", "A B"), free), Candidate{}, Nothing, ""},
		{"a copied journal", with(on("A B C", "A B"), free), Candidate{Journal: "A"}, Nothing, ""},
		{"a spare asks for a slot", with(on("A B C", "A B"), free), spare, AddGroup, "A B C/A B D"},
		{"a spare whose journal is empty", with(on("A B C", "A B"), free), Candidate{Journal: "D"}, Wait, ""},
		{"a member returns with a new disk", on("A B C", "A B C"), newDisk, AddGroup, "A B C/A B D"},
		{"the second Set is not on disk", with(on("A B C/A B D", "A B"), free), spare, Wait, ""},
		{"the second Set is on disk", with(with(on("A B C/A B D", "A B"), free), onDisk), spare, TakeSlot, ""},
		{"another spare has asked", with(with(on("A B C/A B E", "A B"), free), onDisk), spare, Wait, ""},

		{"a journal stays while its slot is free", with(on("A B C", "A B"), free), member, Nothing, ""},
		{"a slot was deleted", with(on("A B C", "A B"), twoSlots), member, AddGroup, "A B C/A B"},
		{"a recovery has made a slot", with(on("A B C", "A B C"), surplus), member, DeleteSlot, ""},
		{"that slot is free", with(on("A B C", "A B"), freeSurplus), member, DeleteSlot, ""},
		{"the group has to change for it", with(on("A B C D", "A B C D"), surplus), member, AddGroup, "A B C D/A B D"},
		{"it was replaced", with(with(on("A B C/A B D", "A B C D"), surplus), onDisk), member, DeleteSlot, ""},
		{
			"its member is needed",
			with(with(on("A B C", "A B C"), surplus), func(s *Status) { s.Heard = members("A C") }),
			member,
			Wait,
			"",
		},

		{"the members belong to both, not on disk", on("A B C/A B D", "A B"), member, Wait, ""},
		{"the members belong to both", with(on("A B C/A B D", "A B"), onDisk), member, KeepNew, "A B D"},
		{"the members belong to the second", with(on("A B C/A B D", "A B D"), onDisk), member, KeepNew, "A B D"},
		{
			"the new member is not in force",
			with(with(on("A B C/A B D", "A B D"), onDisk), func(s *Status) { s.Settled = false }),
			member,
			Wait,
			"",
		},
		{"the old member is back", with(on("A B C/A B D", "A B C"), onDisk), member, Wait, ""},
		{
			"the old member is back for long",
			with(on("A B C/A B D", "A B C"), func(s *Status) { s.OnDisk, s.Stale = true, true }),
			member,
			KeepOld,
			"A B C",
		},
	} {
		got := NextStep(&c.s, &c.me)
		assert.Equal(t, c.do, got.Do, c.name)
		assert.Equal(t, groupsFrom(c.groups), got.Groups, c.name)
		if c.do == Wait {
			assert.NotEqual(t, "", got.Why, c.name)
		}
	}
}

func TestChange(t *testing.T) {
	s := Status{Groups: groupsFrom("A B C D"), Serving: true, Settled: true, Members: []string{"A", "B", "C", "D"}}
	assert.Equal(t, Step{}, s.Change([]string{"A", "B", "C", "D"}))
	smaller := s.Change([]string{"C", "B", "A"}) // a majority of three is smaller than one of four
	assert.Equal(t, Step{Do: AddGroup, Groups: groupsFrom("A B C D/A B C")}, smaller)
	assert.Equal(t, Refuse, s.Vacate([]string{"C", "B", "A"}).Do, "only for a slot that is deleted")
	s.Groups = smaller.Groups
	assert.Equal(t, Wait, s.Change([]string{"A", "B", "C"}).Do)
	s.OnDisk = true
	assert.Equal(t, Step{}, s.Change([]string{"A", "B", "C"}))
	assert.Equal(t, Wait, s.Change([]string{"A"}).Do)
	for _, wrong := range [][]string{{}, {"A", "B", ""}, {"A", "B", "B"}} {
		assert.Equal(t, Refuse, s.Change(wrong).Do, wrong)
	}
	s = Status{Groups: groupsFrom("A"), Serving: true, Settled: true, Members: []string{"A"}}
	assert.Equal(t, Refuse, s.Change(nil).Do)
}

// TestRemove: a free slot does not keep the journal of a deleted one in the group.
func TestRemove(t *testing.T) {
	s := Status{Groups: groupsFrom("A B C"), Serving: true, Settled: true, Members: strings.Fields("A B C")}
	rest := strings.Fields("A B")
	assert.Equal(t, Step{}, s.Remove(rest, 2), "the members shrink the group afterwards")
	assert.Equal(t, Step{Do: AddGroup, Groups: groupsFrom("A B C/A B")}, s.Remove(rest, 3))
	s.Groups = groupsFrom("A B C/A B")
	assert.Equal(t, Step{}, s.Remove(rest, 3))
	s.Groups = groupsFrom("A B C/A B C D")
	assert.Equal(t, Wait, s.Remove(rest, 4).Do)
}

// TestGroupsOfRecoveredClusters: a recovered cluster that began with two groups keeps the journals
// of both.
func TestGroupsOfRecoveredClusters(t *testing.T) {
	s := Status{
		Groups:   groupsFrom("A B C/B C D"),
		Members:  []string{"D", "A", "C", "B"},
		Recorded: true,
		Serving:  true,
		Grants:   true,
		Settled:  true,
	}
	member := &Candidate{Journal: "A", Member: true}
	assert.Equal(t, Step{Do: KeepAll, Groups: groupsFrom("A B C D")}, NextStep(&s, member))
	s.Members = []string{"A", "B", "C"}
	assert.Equal(t, Wait, NextStep(&s, member).Do)
}

// TestGroupsMeet: with too many changes at a time, two majorities could have no journal in common.
func TestGroupsMeet(t *testing.T) {
	s := Status{
		Groups:   groupsFrom("A B C D E"),
		Members:  strings.Fields("B C D E"),
		Recorded: true,
		Serving:  true,
		Grants:   true,
		Settled:  true,
	}

	assert.Equal(t, Step{Do: AddGroup, Groups: groupsFrom("A B C D E/B C D E")}, s.Change(strings.Fields("C D E")))
	assert.Equal(t, Step{Do: AddGroup, Groups: groupsFrom("A B C D E/B C D E F")},
		s.Change(strings.Fields("B C D E F")))
	s.Members = strings.Fields("A B C D E")
	assert.Equal(t, Refuse, s.Change(strings.Fields("C D E")).Do)
	assert.T(t, JournalGroup{"A"}.meets(JournalGroup{"B"}) && JournalGroup{"A"}.meets(JournalGroup{"A", "B"}) &&
		!JournalGroup{"A"}.meets(JournalGroup{"A", "B", "C"}))
}
