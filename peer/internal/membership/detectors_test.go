package membership

import (
	"fmt"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/consensus"
)

// sight is a minute's worth of a test's Info: who has how many links.
func sight(now int64, links ...int) *consensus.Info {
	info := &consensus.Info{Now: now, Quorum: len(links)/2 + 1}
	for i, n := range links {
		info.Members = append(info.Members, consensus.MemberInfo{ID: string(rune('a' + i)), Links: n})
	}
	return info
}

// lookOn checks at every tick from 1 on, and returns which members were to be removed, and when.
func lookOn(self string, ticks int64, links func(now int64) []int) string {
	w := newDeadNodeDetector(self, 100, 1)
	out := ""
	for now := int64(1); now <= ticks; now++ {
		for _, id := range w.membersToRemove(sight(now, links(now)...)) {
			out += fmt.Sprint(id, now, " ")
		}
	}
	return out
}

func always(links ...int) func(int64) []int { return func(int64) []int { return links } }

func TestMemberFailureDetector(t *testing.T) {
	assert.Equal(t, "", lookOn("a", 300, always(3, 3, 3)))
	// The lowest first, the next one later, and again while it is a member.
	assert.Equal(t, "c101 c201 ", lookOn("a", 300, always(2, 2, 1)))
	assert.Equal(t, "c126 c251 ", lookOn("b", 300, always(2, 2, 1)))
	assert.Equal(t, "a101 ", lookOn("b", 150, always(1, 2, 2)))

	// A single cut link, between b and c: both have a majority.
	assert.Equal(t, "", lookOn("b", 300, always(3, 2, 2)))
	// A member without a majority removes no member. Neither does a node that is not a member.
	assert.Equal(t, "", lookOn("c", 300, always(2, 2, 1)))
	assert.Equal(t, "", lookOn("z", 300, always(2, 2, 1)))
	assert.Equal(t, "", lookOn("a", 300, always(1)))
	assert.Equal(t, "d101 e101 ", lookOn("a", 150, always(3, 3, 3, 1, 1)))

	// Heard again in time.
	assert.Equal(t, "", lookOn("a", 300, func(now int64) []int {
		if now%90 == 0 {
			return []int{3, 3, 3}
		}
		return []int{2, 2, 1}
	}))
}

func TestMemberFailureDetectorWithoutQuorum(t *testing.T) {
	lapses := func(length int64) func(int64) []int {
		return func(now int64) []int {
			if now%40 >= 40-length {
				return []int{1, 1, 1}
			}
			return []int{2, 2, 1}
		}
	}
	assert.Equal(t, "c101 ", lookOn("a", 150, lapses(maxMissedChecks-1)))
	assert.Equal(t, "", lookOn("a", 300, lapses(maxMissedChecks)))

	// Meanwhile this node hears only e, which works with the others.
	d := newDeadNodeDetector("a", 100, 1)
	for now := int64(1); now <= 140; now++ {
		check := sight(now, 4, 4, 4, 4, 1)
		if now == 50 {
			check = sight(now, 2, 1, 1, 1, 5)
			check.Members[4].Applied = 1
		}
		assert.Equal(t, 0, len(d.membersToRemove(check)), now)
	}
}

// Between two checks, a member has returned only if it has its links and has applied more.
func TestMemberReturnsBetweenChecks(t *testing.T) {
	for _, c := range []struct {
		links   int
		applied int64
		removed string
	}{{3, 8, ""}, {3, 7, "c101 "}, {1, 8, "c101 "}} {
		d := newDeadNodeDetector("a", 100, 1)
		removed := ""
		for now := int64(1); now <= 140; now++ {
			check := sight(now, 2, 2, 1)
			check.Members[2].Applied = 7
			for _, id := range d.membersToRemove(check) {
				removed += fmt.Sprint(id, now, " ")
			}
			if now == 50 {
				between := sight(now, 3, 3, c.links)
				between.Members[2].Applied = c.applied
				d.noteReturns(between)
			}
		}
		assert.Equal(t, c.removed, removed, c)
	}
}

// A node that was paused itself does not blame other nodes for it.
func TestMemberFailureDetectorPaused(t *testing.T) {
	w := newDeadNodeDetector("a", 100, 1)
	assert.Equal(t, 0, len(w.membersToRemove(sight(1, 2, 2, 1))))
	assert.Equal(t, 0, len(w.membersToRemove(sight(1000, 2, 2, 1))))
	assert.Equal(t, 0, len(w.membersToRemove(sight(1001, 2, 2, 1))))
}

// absent looks on every tick from 1 on, and returns who was to be forgotten when.
func absent(ticks int64, revs func(now int64) map[consensus.ID]int64) string {
	a := newDeadNodeDetector("a", 100, 1)
	out := ""
	for now := int64(1); now <= ticks; now++ {
		for _, id := range a.sparesToForget(now, Turn{}, revs(now)) {
			out += fmt.Sprint(id, now, " ")
		}
	}
	return out
}

func TestStaleNodeDetector(t *testing.T) {
	still := func(int64) map[consensus.ID]int64 { return map[consensus.ID]int64{"x": 7, "y": 8} }
	assert.Equal(t, "", absent(100, still))
	assert.Equal(t, "x101 y101 x201 y201 ", absent(250, still))

	// x has a pulse; y had one until 50.
	assert.Equal(t, "y150 y250 ", absent(300, func(now int64) map[consensus.ID]int64 {
		return map[consensus.ID]int64{"x": now / 60, "y": min(now, 50)}
	}))

	// It is a member now and then, or registers again.
	assert.Equal(t, "", absent(300, func(now int64) map[consensus.ID]int64 {
		if now%90 == 0 {
			return nil
		}
		return still(now)
	}))

	a := newDeadNodeDetector("a", 100, 1)
	a.sparesToForget(1, Turn{}, still(1))
	assert.Equal(t, 0, len(a.sparesToForget(500, Turn{}, still(500)))) // it was asleep itself
	assert.Equal(t, 0, len(a.sparesToForget(501, Turn{}, still(501))))
}

// strayed checks at every tick from 1 on, and returns when node a would attach again. heard returns
// when each member was last heard. Node a is always there.
func strayed(ticks int64, heard func(now int64) map[string]int64) (tries []int64) {
	a := lostQuorumDetector{self: "a", after: 100, every: 1}
	for now := int64(1); now <= ticks; now++ {
		info := consensus.Info{Now: now}
		for id, at := range heard(now) {
			info.Members = append(info.Members, consensus.MemberInfo{ID: id, Heard: at})
		}
		info.Quorum = len(info.Members)/2 + 1
		if a.tryNow(&info) {
			tries = append(tries, now)
		}
	}
	return tries
}

func TestLostQuorumDetector(t *testing.T) {
	var never []int64
	// All heard; one of the others; itself alone.
	assert.Equal(t, never, strayed(2000, func(now int64) map[string]int64 {
		return map[string]int64{"a": 0, "b": now, "c": now}
	}))
	assert.Equal(t, never, strayed(2000, func(now int64) map[string]int64 {
		return map[string]int64{"a": 0, "b": 0, "c": now}
	}))
	assert.Equal(t, never, strayed(2000, func(now int64) map[string]int64 { return map[string]int64{"a": 0} }))

	// No majority any more from 50 on: after a while, and then less and less often.
	gone := func(now int64) map[string]int64 {
		return map[string]int64{"a": 0, "b": min(now, 50), "c": min(now, 50)}
	}
	assert.Equal(t, []int64{151, 251, 451, 851, 1651}, strayed(2000, gone))

	// Two of five are not a majority.
	two := func(now int64) map[string]int64 { return map[string]int64{"a": 0, "b": now, "c": 0, "d": 0, "e": 0} }
	assert.Equal(t, 1, len(strayed(150, two)))

	// A follower does not count.
	assert.Equal(t, 1, len(strayed(150, func(now int64) map[string]int64 {
		return map[string]int64{"b": now, "c": 0}
	})))

	// Heard again in between.
	assert.Equal(t, never, strayed(2000, func(now int64) map[string]int64 {
		return map[string]int64{"a": 0, "b": now - now%90}
	}))
}

// A node that was asleep itself gives the others time first.
func TestLostQuorumDetectorPaused(t *testing.T) {
	a := lostQuorumDetector{self: "a", after: 100, every: 1}
	info := consensus.Info{Quorum: 2, Members: []consensus.MemberInfo{{ID: "a"}, {ID: "b"}}}
	for info.Now = 1; info.Now < 150; info.Now++ {
		a.tryNow(&info)
	}
	info.Now = 1000
	assert.T(t, !a.tryNow(&info))
	for info.Now = 1001; info.Now < 1100; info.Now++ {
		assert.T(t, !a.tryNow(&info))
	}
	assert.T(t, a.tryNow(&info))
}
