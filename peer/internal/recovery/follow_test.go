package recovery

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/lineage"
)

func groupsOf(journals string) []JournalGroup { return []JournalGroup{strings.Split(journals, "")} }

// firstAt returns a state of the first cluster, which is durable up to its last revision.
func firstAt(rev int64, journals string) State {
	return State{Root: "K", Cluster: "K", First: 1, Rev: rev, Durable: rev, Groups: groupsOf(journals)}
}

// founding returns the first tree of a cluster that continues s.
func founding(s State, id string, kind ctl.ForkKind, journals string) State {
	s.Line = s.Line.With(ctl.Fork{From: s.Cluster, Last: s.Rev, Durable: s.Durable, To: id, Kind: kind})
	s.Durable, s.Groups = 0, groupsOf(journals)
	return s
}

// serving returns a later state of a founding.
func serving(s State, first int64) State {
	s.Cluster, s.First, s.Rev, s.Durable = s.Line[len(s.Line)-1].To, first, first+50, first+50
	return s
}

func recovered(s State, id string, first int64, journals string) State {
	return serving(founding(s, id, ctl.ForkRecovered, journals), first)
}

func restoredTo(journal, digest string) State {
	s := serving(founding(firstAt(100, "X"), "R"+journal, ctl.ForkRestored, journal), 5000+int64(journal[0]))
	s.Digest = digest
	return s
}

func freeAt(journal string, s State) Reply {
	return Reply{Addr: journal, ID: journal, Journal: journal, State: s, Highest: s.Rev, Seed: true}
}

func servesAt(journal string, s State) Reply {
	r := freeAt(journal, s)
	r.HasTree, r.Quorum = true, true
	return r
}

func silentAt(addr string) Reply {
	return Reply{Addr: addr, Seed: true, Problem: errors.New("refused")}
}

// Promise: durable-data-is-kept
func TestFollowing(t *testing.T) {
	k, old := firstAt(100, "ABC"), firstAt(99, "ABC")
	l := recovered(k, "L", 1000, "ABC")
	ahead, neverServed, claimed := k, l, firstAt(100, "A")
	ahead.Rev, neverServed.Durable, claimed.Claimed = 110, 0, true
	expired := recovered(l, "M", 2000, "ABC")
	expired.Line = lineage.Line{expired.Line[1]}
	unlisted := expired
	unlisted.Groups = groupsOf("BCD")
	bound := founding(restoredTo("A", "x"), "D", ctl.ForkRecovered, "ABC")
	otherFounder := founding(restoredTo("B", "x"), "E", ctl.ForkRecovered, "ABC")

	for _, c := range []struct {
		name      string
		own, next State
		want      Following
	}{
		{"an empty journal", State{}, l, Freely},
		{"the same cluster", k, old, Freely},
		{"a recovery", k, l, Freely},
		{"two recoveries", k, recovered(l, "M", 2000, "BCD"), Freely},
		{"writes that were not durable", ahead, l, Freely},
		{"the same after a forced quorum", ahead, serving(founding(k, "F", ctl.ForkForced, "B"), 1000), Discarding},
		{"a recovery from an old disk", k, recovered(old, "L", 1000, "ABC"), Refused},
		{"its founding", k, founding(old, "L", ctl.ForkRecovered, "ABC"), Refused},
		{"a lossless recovery after it", k, recovered(recovered(old, "L", 1000, "ABC"), "M", 2000, "ABC"), Refused},
		{"a sibling", l, recovered(k, "M", 2000, "ABC"), Refused},
		{"a sibling of one that never served", neverServed, recovered(k, "M", 2000, "ABC"), Freely},
		{"an interrupted recovery remembers", neverServed, recovered(old, "M", 2000, "ABC"), Refused},
		{"an earlier cluster", l, k, Refused},
		{"a foreign cluster", k, State{Root: "X", Cluster: "X", First: 900, Groups: k.Groups}, Refused},
		{"a restore of the same revision", k, serving(otherFounder, 6000), Refused},
		{"an expired line", k, expired, Discarding},
		{"an expired line without this journal", k, unlisted, Refused},
		{"a cluster of one that has stopped", claimed, l, Refused},
		{"a restored journal and the old cluster", restoredTo("A", "x"), k, Refused},
		{"a restored journal and the same files", restoredTo("A", "x"), otherFounder, Discarding},
		{"a restored journal and other files", restoredTo("A", "y"), otherFounder, Refused},
		{"a bound journal and another founder", bound, otherFounder, Refused},
		{"a bound journal, when that serves", bound, serving(otherFounder, 6000), Discarding},
		{"two restored clusters that have served", serving(bound, 5500), serving(otherFounder, 6000), Refused},
	} {
		own := freeAt("A", c.own)
		assert.Equal(t, c.want, own.Following(c.next), c.name)
		own.Decision.Follow = "another"
		assert.Equal(t, c.want, own.Following(c.next), c.name, "with a decision for another cluster")
		own.Decision.Follow = c.next.Cluster
		if c.want == Refused && c.next.Cluster != c.own.Cluster {
			assert.Equal(t, Discarding, own.Following(c.next), c.name, "with a decision")
		}
	}
}

func TestDecisionOutlivesRecovery(t *testing.T) {
	own := freeAt("C", recovered(firstAt(10, "C"), "S", 1000, "C"))
	own.Decision.Follow = "K"
	assert.Equal(t, Discarding, own.Following(recovered(firstAt(100, "ABC"), "L", 2000, "ABC")))
	assert.Equal(t, false, own.HasChosen(recovered(own.State, "T", 3000, "C")))
	assert.Equal(t, false, own.HasChosen(recovered(restoredTo("X", "x"), "M", 6000, "XYZ")))
}

// outcome describes what the first node does after two equal rounds.
func outcome(replies ...Reply) string {
	switch next := Decide(replies[0].ID, replies, replies); {
	case next.Kind == StartAttach:
		return "joins " + strings.Join(next.AttachTo, "")
	case next.Obstacle.Rivals != nil:
		return "conflict"
	case next.Kind == StartRecover:
		var ids []string
		for _, id := range next.Continue.Members {
			ids = append(ids, id)
		}
		slices.Sort(ids)
		return "founds " + strings.Join(ids, "") + strings.Repeat("?", len(next.Continue.Absent)) + " from " + next.Continue.From.ID
	}
	return "waits"
}

func TestRecoveryNextToAnotherCluster(t *testing.T) {
	k := firstAt(100, "ABC")
	a, b := freeAt("A", k), freeAt("B", k)
	stray := recovered(firstAt(10, "C"), "S", 1000, "C")
	forced := serving(founding(firstAt(90, "ABC"), "F", ctl.ForkForced, "C"), 1000)
	restored := recovered(restoredTo("X", "x"), "L", 6000, "XYZ")

	assert.Equal(t, "founds AB from A", outcome(a, b, servesAt("C", stray)))
	assert.Equal(t, "founds AB from A", outcome(a, b, freeAt("C", stray)))
	assert.Equal(t, "founds AB from A", outcome(a, b, freeAt("X", restoredTo("X", "x"))))
	assert.Equal(t, "conflict", outcome(freeAt("C", stray), a, b))
	assert.Equal(t, "waits", outcome(a, freeAt("C", stray)))
	assert.Equal(t, "joins A", outcome(freeAt("D", State{}), servesAt("C", stray), servesAt("A", k)))

	assert.Equal(t, "conflict", outcome(a, b, servesAt("C", forced)))
	assert.Equal(t, "conflict", outcome(a, b, freeAt("C", forced)))
	assert.Equal(t, "founds C from C", outcome(freeAt("C", forced), a, b))
	assert.Equal(t, "conflict", outcome(a, b, servesAt("X", restored)))
	assert.Equal(t, "conflict", outcome(a, b, freeAt("X", restored), freeAt("Y", restored)))
}

func TestClaims(t *testing.T) {
	members, lone := servesAt("A", firstAt(100, "ABC")), servesAt("X", firstAt(10, "X"))
	assert.Equal(t, true, members.Claims(lone, true))
	assert.Equal(t, true, members.Claims(servesAt("C", firstAt(10, "C")), false))
	assert.Equal(t, false, members.Claims(lone, false))
	assert.Equal(t, false, members.Claims(servesAt("X", firstAt(10, "XY")), true))
	assert.Equal(t, false, servesAt("A", firstAt(100, "A")).Claims(lone, true))
	members.Quorum = false
	assert.Equal(t, false, members.Claims(lone, true))

	lone.State.Claimed = true
	assert.Equal(t, "waits", outcome(freeAt("X", lone.State)))
}

// Journals that are restored from the same files, with the same -peers, begin one cluster.
func TestRestoreBeginsOneCluster(t *testing.T) {
	a, b := freeAt("A", restoredTo("A", "x")), freeAt("B", restoredTo("B", "x"))
	empty := freeAt("C", State{})
	assert.Equal(t, "founds A from A", outcome(a))
	assert.Equal(t, "waits", outcome(a, silentAt("B")))
	assert.Equal(t, "waits", outcome(a, silentAt("B"), silentAt("C")))
	assert.Equal(t, "founds AC? from A", outcome(a, silentAt("B"), empty))
	assert.Equal(t, "founds ABC from A", outcome(a, b, empty))
	assert.Equal(t, "waits", outcome(b, a, empty))
	assert.Equal(t, "waits", outcome(empty, a, b))
	assert.Equal(t, "waits", outcome(a, b, Reply{Addr: "C", ID: "C", Seed: true, Reading: true}))
	assert.Equal(t, "conflict", outcome(a, b, freeAt("C", firstAt(50, "CYZ"))))
	assert.Equal(t, "conflict", outcome(a, b, freeAt("C", restoredTo("C", "y"))))
	assert.Equal(t, StartStep{Kind: StartConfirm}, Decide("A", []Reply{a}, []Reply{a, b}))

	// The same files were restored before, and clients have written since.
	first := recovered(restoredTo("X", "x"), "L", 6000, "XYZ")
	later := recovered(first, "M", 7000, "XYZ")
	assert.Equal(t, "joins X", outcome(a, servesAt("X", first)))
	assert.Equal(t, "conflict", outcome(a, b, freeAt("X", first)))
	assert.Equal(t, "conflict", outcome(a, servesAt("X", later)))
	later.Groups[0][2] = AbsentJournal("ZZZZZZZZZZZZZZZZ")
	assert.Equal(t, "joins X", outcome(a, servesAt("X", later)))

	// C is bound to B, whose group lacks the journal of A.
	bound := freeAt("C", founding(b.State, "D", ctl.ForkRecovered, "BCZ"))
	assert.Equal(t, "waits", outcome(a, silentAt("B"), bound))
	assert.Equal(t, "founds BC from C", outcome(b, silentAt("A"), bound))
}

func TestForceQuorum(t *testing.T) {
	a, b := freeAt("A", firstAt(90, "ABCDE")), freeAt("B", firstAt(100, "ABCDE"))
	assert.Equal(t, "waits", outcome(a, b))
	plan, err := PlanForce(a, []Reply{a, b})
	assert.Equal(t, nil, err)
	assert.Equal(t, []string{"C", "D", "E"}, plan.Lost)

	a.Decision.Force, b.Decision.Force = new(plan.Confirmed()), new(plan.Confirmed())
	assert.Equal(t, "waits", outcome(b), "a confirmed survivor is cut off")
	assert.Equal(t, "founds AB from B", outcome(a, b, freeAt("X", State{})))
	assert.Equal(t, "waits", outcome(b, a))
	assert.Equal(t, "waits", outcome(a, freeAt("B", a.State)), "the confirmed state is gone")
	b.HasTree = true
	assert.Equal(t, "waits", outcome(a, b))

	twin := a
	twin.ID = "twin"
	for want, replies := range map[string][]Reply{
		"a quorum of the journals answers": {a, b, freeAt("C", a.State)},
		"has quorum":                       {a, servesAt("C", a.State)},
		"both would serve":                 {a, servesAt("X", recovered(restoredTo("X", "x"), "L", 6000, "XYZ"))},
		"still reading":                    {a, {Addr: "B", Reading: true}},
		"no journal with data":             {freeAt("X", State{}), a},
		"the same journal":                 {a, twin},
	} {
		_, err := PlanForce(replies[0], replies)
		assert.T(t, err != nil && strings.Contains(err.Error(), want), want, err)
	}
}

func TestServedByMost(t *testing.T) {
	own, other := Reply{ID: "F", State: firstAt(100, "ABC")}, recovered(restoredTo("A", "x"), "L", 6000, "ABC")
	assert.Equal(t, "", ServedByMost(own, []Reply{servesAt("A", other), silentAt("B"), silentAt("C")}))
	assert.Equal(t, "L", ServedByMost(own, []Reply{servesAt("A", other), servesAt("B", other), silentAt("C")}))
	assert.Equal(t, "", ServedByMost(own, []Reply{servesAt("A", other), servesAt("A", other), silentAt("C")}))
	other.Root = "X"
	assert.Equal(t, "", ServedByMost(own, []Reply{servesAt("A", other)}))
}

func TestNoNodeForgetsWhatIsDurable(t *testing.T) {
	informed, lagging := firstAt(100, "ABC"), firstAt(100, "ABC")
	lagging.Durable = 90
	founded := founding(lagging, "L", ctl.ForkRecovered, "ABC")
	recorded := serving(founded, 1000)
	recorded.Durable = 0

	for name, c := range map[string]struct {
		own, tree State
		member    bool
		joins     bool
	}{
		"knows more":            {informed, founded, false, false},
		"after the record":      {informed, recorded, false, false},
		"the cluster serves":    {informed, serving(founded, 1000), false, true},
		"knows as much":         {lagging, founded, false, true},
		"a founding member":     {informed, founded, true, true},
		"a second founding":     {informed, founding(recorded, "M", ctl.ForkRecovered, "ABC"), false, false},
		"after one that served": {informed, founding(serving(founded, 1000), "M", ctl.ForkRecovered, "ABC"), false, true},
	} {
		replies := []Reply{freeAt("C", c.own), servesAt("A", c.tree)}
		replies[1].Member = c.member
		next := Decide("C", replies, replies)
		assert.Equal(t, c.joins, next.Kind == StartAttach, name)
		assert.Equal(t, false, next.Obstacle.CanForce, name)
	}

	// A founder also notes what is known of the cluster before the one that it continues.
	replies := []Reply{freeAt("A", recorded), freeAt("C", informed)}
	first := founding(recorded, "M", ctl.ForkRecovered, "ABC")
	first.Line = first.Line.WithDurable(Decide("A", replies, replies).Continue.Durable)
	assert.Equal(t, ctl.Source{Cluster: "K", Rev: 100}, first.Tip().LastDurable())
}
