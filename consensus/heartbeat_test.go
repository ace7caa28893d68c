package consensus

import (
	"slices"
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

// TestSleeperSuspectsNobody: a node that was paused suspects no other, and does not consider the
// log stuck.
func TestSleeperSuspectsNobody(t *testing.T) {
	c := newCluster(t, 64, "a", "b", "c")
	c.propose("a", 1)
	c.run()
	m := c.ms["a"]
	c.now += int64(10 * DefaultFill)
	m.Tick(c.now)
	for _, x := range m.nodes {
		assert.T(t, !x.IsSuspect() && !x.IsPartitioned(), x.id)
		assert.T(t, x.HeardAt() <= c.now)
	}
	assert.T(t, m.progressAt <= c.now)
}

// idle lets time pass with only the ticks that are due, up to late afterwards, and not at the same
// time on all nodes. It calls check every millisecond, and returns the number of ticks.
func (c *cluster) idle(d time.Duration, late int64, check func()) (ticks int) {
	for _, id := range c.ids {
		c.pass(5 * time.Millisecond)
		c.ms[id].beats.sentAt = 0 // it sends a heartbeat now, not together with the others
		c.ms[id].Tick(c.now)
	}

	for end := c.now + int64(d); c.now < end; {
		c.now += ms
		for i, id := range c.ids {
			if m := c.ms[id]; !c.dead[id] && c.now >= m.Due()+late*int64(i)/int64(len(c.ids)) {
				m.Tick(c.now)
				ticks++
			}
		}
		c.run()
		check()
	}
	return ticks
}

// TestIdleClusterKeepsReadLeases: there are no more ticks than heartbeats, though the ticks are
// late, and all nodes can always read by their read leases.
func TestIdleClusterKeepsReadLeases(t *testing.T) {
	for _, ids := range [][]ID{{"a", "b", "c"}, {"a", "b", "c", "d", "e"}} {
		c := newCluster(t, 64, ids...)
		c.propose("a", 1)
		c.run()
		ticks := c.idle(2*time.Second, 4, func() {
			for _, id := range ids {
				assert.T(t, c.mayRead(id), ids, id)
			}
		})
		beats := len(ids) * int(2*time.Second/(DefaultFill/2))
		assert.T(t, ticks <= beats+beats/10 && ticks >= beats*3/4, ids, ticks, beats)
	}
}

// TestIdleClusterWakesAtOnce: the nodes send their heartbeats at different times first. Soon all of
// them are awake only at the same times, for heartbeats and answers. This also holds after the
// death of the member that sets the pace.
func TestIdleClusterWakesAtOnce(t *testing.T) {
	c := newCluster(t, 64, "a", "b", "c", "d")
	wakes := func() int {
		c.idle(time.Second/2, 0, func() {})
		awake := map[int64]bool{}
		c.drop = func(ID, ID, *Message) bool { awake[c.now] = true; return false }
		c.idle(2*time.Second, 0, func() {})
		return len(awake)
	}
	n, most := wakes(), 2*int(2*time.Second/(DefaultFill/2))
	assert.T(t, n <= most+most/10, n, most)
	c.kill("a")
	n = wakes()
	assert.T(t, n <= most+most/10, n, most)
}

// TestDistantNodesKeepTheirPace: slow heartbeats do not trigger each other at an ever higher rate.
// Heartbeats stay frequent enough for the read leases to continue.
func TestDistantNodesKeepTheirPace(t *testing.T) {
	type letter struct {
		at       int64
		from, to ID
		msg      Message
	}
	for delay := range int64(20) {
		c := newCluster(t, 64, "a", "b", "c")
		var coming []letter
		beats, settled := 0, c.now+int64(time.Second)
		c.drop = func(from, to ID, msg *Message) bool {
			coming = append(coming, letter{c.now + delay*ms, from, to, *msg})
			if msg.Kind == Beat && c.now >= settled {
				beats++
			}
			return true
		}

		c.idle(3*time.Second, 0, func() {
			for len(coming) > 0 && coming[0].at <= c.now {
				l := coming[0]
				coming = coming[1:]
				c.ms[l.to].Step(c.now, l.from, []Message{l.msg})
			}
			for _, id := range c.ids {
				assert.T(t, delay > 12 || c.now < settled || c.mayRead(id), delay, id)
			}
		})

		every := DefaultFill / 4
		if delay == 0 {
			every = DefaultFill / 2
		}
		most := 6 * int(2*time.Second/every)
		assert.T(t, beats <= most+most/10, delay, beats, most)
	}
}

// TestNobodyWaitsForATick: writes and reads in an idle cluster end without a tick.
func TestNobodyWaitsForATick(t *testing.T) {
	c := newCluster(t, 64, "a", "b", "c")
	c.idle(time.Second, 0, func() {})
	key, next := uint64(0), c.now
	c.idle(20*time.Second, 0, func() {
		if c.now < next {
			return
		}
		id := c.ids[key%3]
		key++
		next = c.now + (20+int64(key)*7%61)*ms
		c.propose(id, key)
		c.run()
		c.mustEnd(id, key, OK)
		assert.T(t, c.readsAtOnce(id, 1<<32+key), id, key)
	})
}

// TestIdleClusterSeesWhoIsSilent: a node with rare ticks does not take the time between them for a
// pause of its own, even without other input, as with two members. Writes take no longer either.
func TestIdleClusterSeesWhoIsSilent(t *testing.T) {
	for _, ids := range [][]ID{{"a", "z"}, {"a", "b", "z"}} {
		c := newCluster(t, 64, ids...)
		c.idle(time.Second, 0, func() {})
		c.dead["z"] = true // its links remain
		c.idle(DefaultFill*3/2, 0, func() {})
		for _, id := range ids[:len(ids)-1] {
			assert.T(t, !c.ms[id].nodeByID("z").IsHeard(), ids, id)
		}
		if len(ids) > 2 {
			c.propose("a", 1)
			c.run()
			c.pass(DefaultFill / 4)
			c.mustEnd("a", 1, OK)
		}
	}
}

// TestNeverHeard: a member that was never heard stays so, also for a node that was late itself.
func TestNeverHeard(t *testing.T) {
	m, err := New(Config{Self: "a", Alpha: 64}, State{Configs: []Membership{{From: 1, Members: []ID{"a", "b"}}}})
	assert.Equal(t, nil, err)
	now := int64(time.Hour)
	m.Tick(now)
	m.Tick(now + int64(time.Second))
	assert.Equal(t, MemberInfo{ID: "b", Links: 1, Suspect: true}, m.Info().Members[1])
}

// TestReportedCutIsRelayedAtOnce: c reports that it no longer hears b. From then on, a relays
// values from b to c, without waiting for its own next heartbeat.
func TestReportedCutIsRelayedAtOnce(t *testing.T) {
	c := newCluster(t, 64, "a", "b", "c")
	m := c.ms["a"]
	next := m.applied + 1
	told := func() bool {
		return slices.ContainsFunc(m.nodeByID("c").out, func(msg Message) bool {
			return msg.Kind == Value && msg.Lo == next
		})
	}
	m.Step(c.now, "c", []Message{{Kind: Beat, Lo: m.applied, Hi: m.applied, IDs: []ID{"a"}}})
	assert.T(t, !told())
	m.Step(c.now, "b", []Message{{Kind: Value, Lo: next, Hi: next + 1, Value: []byte("x")}})
	assert.T(t, told())
}

// A node applies nops ahead of use if another one has done so. If its heartbeats reported them as
// use, the members would skip further, without end.
func TestAppliedNopsAreNoUse(t *testing.T) {
	c := newCluster(t, 64, "a", "b", "c")
	c.ms["a"].Step(c.now, "b", []Message{{Kind: Value, Lo: 1, Hi: 10}, {Kind: Beat, Lo: 9, IDs: []ID{"a", "c"}}})
	c.run()
	assert.Equal(t, int64(9), c.ms["a"].applied)
	c.pass(DefaultFill)
	assert.Equal(t, int64(0), c.ms["c"].highestInUse)
}
