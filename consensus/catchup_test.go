package consensus

import (
	"fmt"
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

// TestStrangerIsNoSource: a node that is neither a member nor registered claims to be ahead. The
// others neither believe nor ask it.
func TestStrangerIsNoSource(t *testing.T) {
	c := newCluster(t, 64, "a", "b", "c")
	c.propose("a", 1)
	c.run()
	m := c.ms["a"]
	m.LinkUp(c.now, "z")
	for range 20 {
		m.Step(c.now, "z", []Message{{Kind: Beat, Lo: 1 << 40, Hi: 1 << 40, IDs: []ID{"a"}}})
		next := m.applied + 1
		m.Step(c.now, "z", []Message{
			{Kind: Value, Lo: next, Hi: next + 1, Value: []byte("evil")},
			{Kind: Behind, Lo: 1 << 30},
		})
		c.pass(20 * time.Millisecond)
		assert.T(t, m.catchUp.source == nil && m.out.Snapshot == "")
	}
	assert.Equal(t, 1, len(c.logs["a"]))
}

// TestRegisteredNodeMayBeSource: a member learns from a follower what no other live node has.
func TestRegisteredNodeMayBeSource(t *testing.T) {
	c := newCluster(t, 64, "a", "b")
	c.kill("b")
	m := c.ms["a"]
	m.LinkUp(c.now, "f")
	m.Vouch("f", true)
	for range 20 {
		m.Step(c.now, "f", []Message{
			{Kind: Beat, Lo: 2, Hi: 2},
			{Kind: Value, Lo: 1, Hi: 2, Value: []byte("v")},
			{Kind: Value, Lo: 2, Hi: 3},
		})
		c.pass(20 * time.Millisecond)
	}
	assert.Equal(t, []Entry{{1, []byte("v")}}, c.logs["a"])
}

// TestFutureMemberFollows: a node that is a member from a later seqn on needs a source until then,
// because the members do not ask it to vote.
func TestFutureMemberFollows(t *testing.T) {
	m, err := New(Config{Self: "d", Alpha: 64}, State{
		Configs: []Membership{{From: 1, Members: []ID{"a", "b"}}, {From: 9, Members: []ID{"a", "b", "d"}}},
	})
	assert.Equal(t, nil, err)
	m.LinkUp(1, "a")
	m.Tick(2)
	assert.T(t, m.catchUp.source != nil)
}

// TestFollowerWithoutMembers: a follower catches up with the others although it knows no living
// member, and its window holds nothing but nops. One heartbeat suffices, although it counts as use
// for only two windows.
func TestFollowerWithoutMembers(t *testing.T) {
	m, err := New(Config{Self: "f", Alpha: 64}, State{Configs: []Membership{{From: 1, Members: []ID{"dead", "gone"}}}})
	assert.Equal(t, nil, err)
	m.LinkUp(1, "a")
	m.Vouch("a", true)
	m.Step(2, "a", []Message{{Kind: Beat, Lo: 200, Hi: 200}})
	m.Tick(3)
	for lo := int64(1); lo < 3*64; lo += 64 {
		m.Step(4, "a", []Message{{Kind: Value, Lo: lo, Hi: lo + 64}})
		entries, to, ok := m.Entries()
		assert.T(t, ok, lo)
		assert.Equal(t, 0, len(entries))
		assert.Equal(t, lo+63, to)
		m.Applied(4, nil, nil)
	}
}

// TestFollowersSpread: the followers choose different members as their sources.
func TestFollowersSpread(t *testing.T) {
	c := newCluster(t, 64, "a", "b", "c")
	const followers = 60
	sources := map[ID]int{}
	for i := range followers {
		f, err := New(Config{Self: fmt.Sprintf("f%02d", i), Alpha: 64, Seed: uint64(i)},
			State{Configs: c.ms["a"].Configs()})
		assert.Equal(t, nil, err)
		for _, id := range []ID{"a", "b", "c"} {
			f.LinkUp(c.now, id)
		}
		f.Tick(c.now)
		sources[f.catchUp.source.id]++
	}

	for id, n := range sources {
		assert.T(t, n > followers/6 && n < followers/2, id, n)
	}
	assert.Equal(t, 3, len(sources))
}

// TestReturningMemberGetsNoDistantNops: a member returns far behind, and its heartbeats show no
// progress for a while. The others must not answer each with all nops that it has missed.
func TestReturningMemberGetsNoDistantNops(t *testing.T) {
	const alpha, writes = 64, 1000
	c := newCluster(t, alpha, "a", "b", "c")
	c.kill("c")
	for key := range uint64(writes) {
		c.propose("a", key)
		c.pass(2 * time.Millisecond)
	}
	c.pass(2 * DefaultFill)
	assert.Equal(t, writes, len(c.logs["a"]))

	behind, distant, isBusy := c.ms["c"], 0, true
	c.drop = func(_, to ID, msg *Message) bool {
		if to != "c" || msg.Kind != Value {
			return false
		}
		if msg.Flag && msg.Lo > behind.win.hi+alpha {
			distant++
		}
		return isBusy
	}
	c.dead["c"] = false
	c.ms["a"].LinkUp(c.now, "c")
	c.ms["b"].LinkUp(c.now, "c")
	c.pass(2 * DefaultFill)
	assert.Equal(t, 0, distant)

	isBusy = false
	c.pass(2 * time.Second)
	assert.Equal(t, c.logs["a"], c.logs["c"])
}

// Only heartbeats tell c that it has missed a write. It repeats its request, long before it would
// fill the slot.
func TestMemberRequestsWhatItMissed(t *testing.T) {
	c := newClusterWith(t, Config{Alpha: 64, ReadLease: -1}, "a", "b", "c")
	c.drop = func(_, to ID, _ *Message) bool { return to == "c" }
	c.propose("b", 1)
	c.run()
	c.mustEnd("b", 1, OK)
	c.drop = func(_, _ ID, msg *Message) bool { return msg.Kind == Follow }
	c.pass(DefaultFill)
	assert.Equal(t, 0, len(c.logs["c"]))
	c.drop = nil
	c.pass(DefaultFill / 2)
	assert.Equal(t, c.logs["b"], c.logs["c"])
}
