package recovery

import (
	"errors"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/proto"
)

func TestDecide(t *testing.T) {
	state := State{Root: "c0", Cluster: "c1", First: 100, Rev: 150, Groups: []JournalGroup{{"A", "B", "C"}}}
	changing := State{
		Root:    "c0",
		Cluster: "c1",
		First:   100,
		Rev:     160,
		Groups:  []JournalGroup{{"A", "B", "C"}, {"B", "C", "D"}},
	}
	replacing := changing
	replacing.Groups = []JournalGroup{{"A", "B", "C"}, {"A", "B", "D"}}

	empty := State{Root: "c0", Cluster: "c2", First: 90, Rev: 9000, Groups: []JournalGroup{{"A"}}}
	free := func(journal string, s State) Reply {
		return Reply{Addr: "at-" + journal, ID: journal + "1", Journal: journal, State: s, Highest: s.Rev}
	}
	other := State{Root: "x0", Cluster: "x1", First: 900, Rev: 950, Groups: []JournalGroup{{"X"}}}
	early := State{Root: "c0", Cluster: "c0", Rev: 9}
	twin := free("B", state)
	twin.ID = "B2"
	survivor := free("C", State{Root: "c0", Cluster: "c1", First: 100, Rev: 170, Groups: state.Groups})
	survivor.HasTree = true
	old := free("C", state)
	old.HasTree = true
	silent := Reply{Addr: "at-X", Problem: errors.New("connection refused")}

	for _, c := range []struct {
		name    string
		replies []Reply
		want    StartStep
	}{
		{
			"nothing is known",
			[]Reply{free("A", State{}), silent},
			WaitFor(Obstacle{What: "a node that has the cluster's data: start the other members"}),
		},
		{"a minority", []Reply{free("A", state), silent, silent},
			WaitFor(Obstacle{CanForce: true, Lacks: &Shortage{
				Group: JournalGroup{"A", "B", "C"}, Missing: []string{"B", "C"},
			}})},
		{"a majority", []Reply{free("A", state), free("B", empty), silent},
			StartStep{
				Kind: StartRecover,
				Continue: &RecoveredCluster{
					From:    free("A", state),
					Above:   9000,
					Members: map[string]string{"A": "A1", "B": "B1", "C": ""},
				},
			}},
		{
			"an empty journal, which a person has given the id of a lost one",
			[]Reply{free("A", state), free("B", State{}), silent},
			StartStep{
				Kind: StartRecover,
				Continue: &RecoveredCluster{
					From:    free("A", state),
					Above:   150,
					Members: map[string]string{"A": "A1", "B": "B1", "C": ""},
					MayLack: true,
				},
			},
		},
		{"another node founds", []Reply{free("B", state), free("C", state), silent},
			WaitFor(Obstacle{Founder: "B"})},
		{"a majority of both Sets", []Reply{free("A", state), free("D", changing), free("C", state)},
			StartStep{
				Kind: StartRecover,
				Continue: &RecoveredCluster{
					From:    free("D", changing),
					Above:   160,
					Members: map[string]string{"A": "A1", "B": "", "C": "C1", "D": "D1"},
				},
			}},
		{"the journals that both Sets share", []Reply{free("A", replacing), free("B", state), silent},
			StartStep{Kind: StartRecover, Continue: &RecoveredCluster{
				From: free("A", replacing), Above: 160, Members: map[string]string{"A": "A1", "B": "B1"}, Shared: true,
			}}},
		{"a majority of one Set only", []Reply{free("A", changing), free("B", state), silent},
			WaitFor(Obstacle{CanForce: true, Lacks: &Shortage{
				Group: JournalGroup{"B", "C", "D"}, Missing: []string{"C", "D"},
			}})},
		{
			"a cluster with a quorum",
			[]Reply{free("A", state), free("B", state), {Addr: "at-C", ID: "C1", HasTree: true, Quorum: true}},
			StartStep{Kind: StartAttach, AttachTo: []string{"at-C"}},
		},
		{
			"a tree from before the latest mark",
			[]Reply{
				free("A", state),
				free("B", state),
				{Addr: "at-C", ID: "C1", HasTree: true, Quorum: true, State: early},
			},
			StartStep{
				Kind: StartRecover,
				Continue: &RecoveredCluster{
					From:    free("A", state),
					Above:   150,
					Members: map[string]string{"A": "A1", "B": "B1", "C": ""},
				},
			},
		},
		{
			"a successor that this node is a member of",
			[]Reply{free("A", state), free("B", state), {Addr: "at-C", ID: "C1", HasTree: true, Member: true}},
			StartStep{Kind: StartAttach, AttachTo: []string{"at-C"}},
		},
		{"another cluster's data does not count", []Reply{free("A", state), free("B", state), free("X", other)},
			StartStep{
				Kind: StartRecover,
				Continue: &RecoveredCluster{
					From:    free("A", state),
					Above:   150,
					Members: map[string]string{"A": "A1", "B": "B1", "C": ""},
				},
			}},
		{
			"a living cluster that is another one",
			[]Reply{free("A", state), {Addr: "at-X", ID: "X1", HasTree: true, Quorum: true, State: other}},
			WaitFor(Obstacle{
				Rivals:   []Reply{{Addr: "at-X", ID: "X1", HasTree: true, Quorum: true, State: other}},
				Lacks:    &Shortage{Group: JournalGroup{"A", "B", "C"}, Missing: []string{"B", "C"}},
				CanForce: true,
			}),
		},
		{
			"a living cluster, and no data here",
			[]Reply{
				free("A", State{}),
				free("B", state),
				{Addr: "at-X", ID: "X1", HasTree: true, Quorum: true, State: other},
			},
			StartStep{Kind: StartAttach, AttachTo: []string{"at-X"}},
		},
		{"recovery was off", []Reply{free("A", early), free("B", early)},
			WaitFor(Obstacle{
				Cause: proto.ReasonNeedsDecision,
				What: "the journals were written before recovery was on, so they do not name the members; " +
					"begin a new cluster with the newest one: " +
					status.StepsForNewCluster,
			})},
		{"a survivor has the newest state", []Reply{free("A", state), free("B", state), survivor},
			StartStep{
				Kind: StartRecover,
				Continue: &RecoveredCluster{
					From:    survivor,
					Above:   170,
					Members: map[string]string{"A": "A1", "B": "B1", "C": ""},
				},
			}},
		{"a survivor has no newer state", []Reply{old, free("A", state), free("B", state)},
			StartStep{
				Kind: StartRecover,
				Continue: &RecoveredCluster{
					From:    free("A", state),
					Above:   150,
					Members: map[string]string{"A": "A1", "B": "B1", "C": ""},
				},
			}},
		{"a survivor does not count", []Reply{free("A", state), survivor},
			WaitFor(Obstacle{CanForce: true, Lacks: &Shortage{
				Group: JournalGroup{"A", "B", "C"}, Missing: []string{"B"}, Running: []string{"C"},
			}})},
		{"two nodes with the same journal", []Reply{free("A", state), free("B", state), twin},
			WaitFor(Obstacle{CanForce: true, Lacks: &Shortage{
				Group: JournalGroup{"A", "B", "C"}, Missing: []string{"B", "C"},
			}})},
	} {
		self := "A1"
		assert.Equal(t, c.want, Decide(self, c.replies, c.replies), c.name)
	}

	both := []Reply{free("A", state), free("B", state)}
	assert.Equal(t, StartStep{Kind: StartConfirm}, Decide("A1", nil, both))
	assert.Equal(t, StartStep{Kind: StartConfirm}, Decide("A1", []Reply{free("A", state), twin}, both)) // another process

	// a copy, which does not answer again
	assert.Equal(t, StartStep{Kind: StartConfirm}, Decide("A1", append(both, twin), both))
}

// B was returned to an earlier copy of its disk, as the newest state shows. It counts for no
// majority.
func TestJournalGoneBack(t *testing.T) {
	newest := State{
		Root:    "c0",
		Cluster: "c1",
		First:   100,
		Rev:     150,
		Groups:  []JournalGroup{{"A", "B", "C"}},
		Saved:   map[string]int64{"A": 120, "B": 130},
	}
	offer := func(journal string, s State) Reply {
		return Reply{ID: journal + "1", Journal: journal, State: s, Highest: s.Rev}
	}
	old := newest
	old.Rev = 129
	a, b, c := offer("A", newest), offer("B", old), offer("C", State{Root: "c0", Cluster: "c0"})
	round := []Reply{a, b}
	assert.Equal(t, &Shortage{Group: newest.Groups[0], Missing: []string{"B", "C"}, Back: []string{"B"}},
		Decide("A1", round, round).Obstacle.Lacks)
	round = []Reply{a, b, c}
	next := Decide("A1", round, round).Continue
	assert.Equal(t, map[string]string{"A": "A1", "B": "", "C": "C1"}, next.Members)
	assert.Equal(t, []Reply{b}, next.Back)

	old.Rev = 130
	assert.T(t, !newest.hasGoneBack("B", old))
	assert.T(t, newest.hasGoneBack("B", State{Root: "c0", Cluster: "c0", First: 50, Rev: 900})) // of the cluster before
	// it has reported nothing
	assert.T(t, !newest.hasGoneBack("C", State{Root: "c0", Cluster: "c0"}))
	assert.T(t, !newest.hasGoneBack("B", State{})) // an empty one replaces it
}

func TestChoose(t *testing.T) {
	groups := []JournalGroup{{"A", "B", "C"}}
	fast := State{Root: "c0", Cluster: "c1", First: 100, Rev: 150, Groups: groups, Fast: true}
	durable, later, next := fast, fast, fast
	durable.Fast = false
	later.Rev = 160
	next.Cluster, next.First = "c2", 500
	b := func(s State) []Witness { return []Witness{{Journal: "B", State: s}} }

	for _, c := range []struct {
		name  string
		own   State
		there []Witness
		ended bool
		want  Choice
	}{
		{"alone", durable, nil, false, KeepTree},
		{"alone, and most members have ended", fast, nil, true, KeepTree},
		{"C may have the only copy of a write", fast, b(fast), false, AwaitMembers},
		{"most members have ended", fast, b(fast), true, GiveUp},
		{"the journals have each write", durable, b(durable), false, GiveUp},
		{"the mode has changed since", durable, b(later), false, AwaitMembers},
		{"B has the same tree", durable, b(State{}), false, GiveUp},
		{"the others have continued", fast, b(next), false, GiveUp},
		{"B knows more, maybe about the mode", durable, []Witness{{Journal: "B", Ahead: true}}, false, KeepTree},
		{"another cluster", durable, b(State{Root: "x0", Cluster: "c1", First: 900, Fast: true}), false, GiveUp},
	} {
		assert.Equal(t, c.want, Choose("c1", c.own, "A", c.there, c.ended), c.name)
	}
	assert.Equal(t, GiveUp, Choose("c2", fast, "A", b(fast), false)) // c2 never served clients
}

func TestSuffice(t *testing.T) {
	one, two := []JournalGroup{{"A", "B", "C"}}, []JournalGroup{{"A", "B", "C"}, {"B", "C", "D"}}
	assert.T(t, Suffice(one, []string{"A", "C"}))
	assert.T(t, !Suffice(one, []string{"A", "D", ""}))
	assert.T(t, Suffice(two, []string{"A", "C", "D"}))
	assert.T(t, !Suffice(two, []string{"A", "C"}))
	assert.T(t, !Suffice(nil, []string{"A"}))
}

func TestIsContinuedBy(t *testing.T) {
	off := State{Root: "c0", Cluster: "c0", Rev: 900} // recovery was off
	next := State{Root: "c0", Cluster: "c1", First: 500, Rev: 600}
	assert.T(t, off.IsContinuedBy(next))
	assert.T(t, !next.IsContinuedBy(off))
	assert.T(t, !next.IsContinuedBy(next))
	assert.T(t, !off.IsContinuedBy(State{Root: "c0", Cluster: "c0", First: 1, Rev: 950})) // the same, with recovery
	assert.T(t, !off.IsContinuedBy(State{Root: "x0", Cluster: "x1", First: 500, Rev: 600}))
	assert.T(t, !State{}.IsContinuedBy(State{}))
}
