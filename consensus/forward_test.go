package consensus

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

func TestNumbersAreTakenOnce(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var n numbers
	took := map[int64]bool{}
	high := int64(0)
	for range 200_000 {
		num := max(1, high+r.Int64N(3*numbersKept)-2*numbersKept)
		if r.IntN(100) > 0 {
			num = max(1, high+r.Int64N(20)-15)
		}
		got := n.takeOnce(num)
		assert.T(t, !got || !took[num], "taken twice", num)
		assert.T(t, got || took[num] || num <= high-numbersKept, "a fresh one was refused", num, high)
		took[num] = true
		high = max(high, num)
	}
}

// TestPassedBytesAreBounded: a follower forwards no more than fits into the queue of its link, and
// the rest when there is room.
func TestPassedBytesAreBounded(t *testing.T) {
	c := newCluster(t, 64, "a", "b", "c")
	c.join("f", 64, State{Configs: []Membership{{From: 1, Members: []ID{"a", "b", "c"}}}})
	m, most := c.ms["f"], int64(0)
	c.drop = func(_, _ ID, _ *Message) bool {
		most = max(most, m.forwards.bytes)
		return false
	}

	for key := range uint64(40) {
		m.Propose(c.now, key, make([]byte, 1<<20))
	}
	c.pass(time.Second)
	for key := range uint64(40) {
		c.mustEnd("f", key, OK)
	}
	assert.T(t, most > 0 && most <= defaultMaxInflight)
	assert.Equal(t, int64(0), m.forwards.bytes)
}

// TestEndedProposalsAreLetGo: one open proposal does not hold the memory of later ones that have
// ended.
func TestEndedProposalsAreLetGo(t *testing.T) {
	c := newCluster(t, 4096, "a", "b", "c")
	c.discard = true
	m := c.ms["a"]
	c.join("f", 4096, State{Applied: m.applied, Configs: m.Configs()})
	f, hung := c.ms["f"], ID("")
	c.drop = func(_, to ID, msg *Message) bool {
		if msg.Kind == Forward && hung == "" {
			hung = to
			return true // it is never answered
		}
		return false
	}

	f.Propose(c.now, 1, []byte("hung"))
	c.run()
	for key := range uint64(5000) {
		f.Propose(c.now, 2+key, make([]byte, 100))
		c.run()
		f.Tick(c.now)
	}

	kept := 0
	for _, p := range f.proposals.deadlines.items[f.proposals.deadlines.head:] {
		kept += len(p.value)
	}
	assert.T(t, kept < 1000 && f.proposals.deadlines.len() < 2100, kept, f.proposals.deadlines.len())
}

// TestRefusedIsNotPassedOnInALoop: after a refusal, a follower waits before it asks again.
func TestRefusedIsNotPassedOnInALoop(t *testing.T) {
	c := newCluster(t, 64, "a")
	c.join("f", 64, State{Configs: []Membership{{From: 1, Members: []ID{"a"}}}})
	passes := 0
	f := c.ms["f"]
	c.drop = func(from, _ ID, msg *Message) bool {
		if msg.Kind != Forward {
			return false
		}
		passes++
		f.Step(c.now, "a", []Message{{Kind: ForwardRefused, Num: msg.Num}})
		return true
	}
	f.Propose(c.now, 1, []byte("x"))
	c.pass(DefaultFill)
	assert.T(t, passes > 1 && passes < 10, passes)
}

// Each write that z sends while a refusal is on its way is refused, too.
func TestOneRefusalOnSlowLinkCausesNoChain(t *testing.T) {
	for _, rtt := range []int64{200 * ms, 400 * ms, 1000 * ms} {
		c := clusterWithLinks(t, "ab ac ad az")
		isCut, arriving := c.drop, map[int64][]Message{}
		c.drop = func(from, to ID, msg *Message) bool {
			if msg.Kind == ForwardRefused {
				arriving[c.now+rtt] = append(arriving[c.now+rtt], *msg)
			}
			return msg.Kind == ForwardRefused || isCut(from, to, msg)
		}
		pass := func(span int64) {
			for end := c.now + span; c.now < end; c.pass(2 * time.Millisecond) {
				c.ms["z"].Step(c.now, "a", arriving[c.now])
			}
		}

		c.ms["a"].byID["z"].openForwards += maxForwards
		c.propose("z", 1)
		pass(rtt / 2)
		c.ms["a"].byID["z"].openForwards -= maxForwards
		c.propose("z", 2)
		pass(int64(DefaultTimeout))

		assert.T(t, c.mustEnd("z", 1, OK).Seqn < c.mustEnd("z", 2, OK).Seqn, rtt)
		assert.Equal(t, int64(4), c.ms["z"].forwards.lastNum, rtt)
	}
}

func TestBriefSlownessKeepsForwardTarget(t *testing.T) {
	c := newCluster(t, 64, "a", "b", "c")
	c.drop = func(from, _ ID, msg *Message) bool {
		if from == "b" && msg.Kind == Beat {
			msg.VRound, msg.Round = 0b10, 0b10 // c has the pace Slow
		}
		return false
	}
	a := c.ms["a"]
	c.pass(2 * time.Second)
	assert.Equal(t, central, a.fitnessOf(a.byID["c"]))
	c.pass(time.Second)
	assert.Equal(t, sluggish, a.fitnessOf(a.byID["c"]))
}

func TestOnlyTargetAnswersForward(t *testing.T) {
	ids := []ID{"a", "b", "c"}
	for _, kind := range []Kind{ForwardApplied, ForwardRefused} {
		c := newCluster(t, 64, ids...)
		c.join("f", 64, State{Configs: []Membership{{From: 1, Members: ids}}})
		f := c.ms["f"]
		f.forwards.via = f.byID["a"]
		c.propose("f", 1)
		c.drive("f")
		f.Step(c.now, "b", []Message{{Kind: kind, Num: f.forwards.lastNum, Lo: 1}})
		c.pass(DefaultFill)
		assert.Equal(t, 1, len(c.logs["f"]), kind)
		assert.Equal(t, c.logs["f"][0].Seqn, c.mustEnd("f", 1, OK).Seqn, kind)
	}
}
