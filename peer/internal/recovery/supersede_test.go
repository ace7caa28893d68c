package recovery

import (
	"errors"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/store"
)

// declaring returns the first tree of a forced cluster that supersedes that of s.
func declaring(s State, id string, first int64, journals string) State {
	s = founding(s, id, ctl.ForkForced, journals)
	s.Line[len(s.Line)-1].Declared = first
	s.Line = ctl.ParseLine(ctl.FormatLine(s.Line))
	return s
}

func declared(s State, id string, first int64, journals string) State {
	return serving(declaring(s, id, first, journals), first)
}

func TestSupersedes(t *testing.T) {
	k := firstAt(100, "ABC")
	f := declared(k, "F", 1000, "C")
	for name, c := range map[string]struct {
		a, b State
		want bool
	}{
		"the lost members":        {f, k, true},
		"after their recovery":    {f, recovered(k, "L", 2000, "ABC"), true},
		"after its own recovery":  {recovered(f, "G", 2000, "C"), k, true},
		"an interrupted founding": {recovered(declaring(k, "F", 1000, "C"), "G", 2000, "C"), k, true},
		"an earlier declaration":  {f, declared(k, "G", 999, "A"), true},
		"a tie":                   {f, declared(k, "E", 1000, "A"), true},
		"no declaration":          {serving(founding(k, "F", ctl.ForkForced, "C"), 1000), k, false},
		"before it serves":        {declaring(k, "F", 1000, "C"), k, false},
		"its own successor":       {f, recovered(f, "G", 2000, "C"), false},
		"a drill with its disk":   {f, serving(founding(f, "G", ctl.ForkForced, "C"), 2000), false},
		"a restore":               {f, restoredTo("A", "x"), false},
		"a stranger":              {f, State{Root: "X", Cluster: "X"}, false},
	} {
		assert.Equal(t, c.want, c.a.Supersedes(c.b), name)
		assert.Equal(t, false, c.b.Supersedes(c.a), name)
	}
}

func TestSupersededNodeFollowsOnlyWithProof(t *testing.T) {
	k := firstAt(100, "ABC")
	for _, f := range []State{declared(k, "F", 1000, "C"), declaring(k, "F", 1000, "C")} {
		assert.Equal(t, Freely, freeAt("A", k).Following(f))
		for written, want := range map[int64]Following{0: Refused, 100: Discarding, 101: Refused} {
			for _, durable := range []int64{100, 200} {
				own := k
				own.Rev, own.Durable, own.Written = 200, durable, written
				assert.Equal(t, want, freeAt("A", own).Following(f), written, durable)
			}
		}
	}
}

func TestSupersededClusterNeedsALaterDeclaration(t *testing.T) {
	k, f := firstAt(200, "ABC"), declared(firstAt(100, "ABC"), "F", 1000, "C")
	a, b := freeAt("A", k), freeAt("B", k)
	b.SupersededBy = f.Line
	for _, round := range [][]Reply{{a, b}, {a, b, servesAt("D", k)}} {
		assert.T(t, Decide("A", round, round).Obstacle.Superseded)
	}
	_, err := PlanForce(a, []Reply{a, b})
	assert.NotEqual(t, nil, err)

	a.Decision.Supersede = true
	plan, err := PlanForce(a, []Reply{a, b})
	assert.Equal(t, nil, err)
	a.Decision.Force, a.Decision.Overrule = new(plan.Confirmed()), plan.Overrule
	next := Decide("A", []Reply{a, b}, []Reply{a, b}).Continue
	assert.T(t, next.Declared && next.Above >= 1000, next)

	winner := servesAt("C", f)
	winner.Decision.Supersede = true
	_, err = PlanForce(winner, []Reply{winner, b})
	assert.T(t, errors.Is(err, errNoNeedToForce), err)
}

func TestWrittenIn(t *testing.T) {
	for _, c := range []struct {
		author  string
		deletes []string
		want    int64
	}{
		{"", []string{ctl.Nodes + "/a"}, 1},
		{"", []string{"/a", ctl.Links + "/a"}, 1},
		{"ann", []string{"/a", ctl.Links + "/a"}, 2},
		{"", []string{"/a"}, 2},
		{"", []string{ctl.Users + "/ann"}, 2},
		{"", []string{ctl.Services + "/a"}, 2},
	} {
		st, err := store.Restore(store.Config{}, 1, 1, func(yield func(store.File) bool) {
			for _, path := range c.deletes {
				yield(store.File{Path: path, Rev: 1})
			}
		})
		assert.Equal(t, nil, err)
		r, err := st.Replay(store.Config{})
		assert.Equal(t, nil, err)
		fields := (&origin.Origin{Author: c.author}).AppendFields(nil)
		for i, path := range c.deletes {
			e := store.Event{Seqn: 2, Path: path, Del: true, Fields: fields, More: i+1 < len(c.deletes)}
			assert.Equal(t, nil, r.Add(&e))
		}
		st, err = r.Store(2, 2)
		assert.Equal(t, nil, err)
		assert.Equal(t, c.want, WrittenIn(st.View()), c)
	}
}

func TestSurvivorWithDroppedWriteJoins(t *testing.T) {
	k := firstAt(100, "ABCDE")
	l := recovered(k, "L", 1000, "ABCDE")
	k.Rev, k.Written = 105, 105
	a, b := freeAt("A", l), freeAt("B", k)
	plan, err := PlanForce(a, []Reply{a, b})
	assert.Equal(t, nil, err)
	assert.Equal(t, 2, len(plan.Survivors))

	f := declaring(l, "F", 2000, "AB")
	assert.Equal(t, Refused, b.Following(f))
	b.Decision = Decision{Force: new(plan.Confirmed()), Supersede: true}
	assert.Equal(t, Discarding, b.Following(f))
	assert.Equal(t, Refused, b.Following(declaring(l, "G", 2000, "A")))
	b.State.Durable = 105
	assert.Equal(t, Refused, b.Following(f))
}

func TestReversalNamesLatestDeclaration(t *testing.T) {
	k := firstAt(100, "ABC")
	g := declared(declared(k, "F", 1000, "C"), "G", 2000, "C")
	replies := []Reply{{SupersededBy: g.Line}, servesAt("C", recovered(g, "H", 3000, "C"))}
	for id, want := range map[string]bool{"": false, k.Cluster: false, "F": false, "G": true, "H": true} {
		assert.Equal(t, want, CheckReversal(k, id, replies) == nil, id)
	}
	assert.Equal(t, nil, CheckReversal(g, "", replies))
}
