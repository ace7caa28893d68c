package clock

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"
)

// node has a wall clock that is ahead by a time, which a test can change.
type node struct {
	*Clock
	ahead time.Duration
}

func newNode(id string, ahead time.Duration) *node {
	n := &node{ahead: ahead}
	n.Clock = New(id, func() time.Time { return time.Now().Add(n.ahead) })
	return n
}

// ask has n ask another node. The answer is on its way for a time.
func (n *node) ask(other *node, delay time.Duration) {
	asked, answer := n.Elapsed(), other.Answer()
	time.Sleep(delay)
	n.Note(other.self, asked, answer)
}

func (n *node) expectError(t *testing.T, want time.Duration) {
	t.Helper()
	assert.Equalf(t, want, time.Until(n.Time()), "the error of the time at %s", n.self)
}

func membersOf(nodes ...*node) (members []string) {
	for _, n := range nodes {
		members = append(members, n.self)
	}
	return members
}

// compare lets some nodes ask each other and update, twice.
func compare(members []string, nodes ...*node) {
	for range 2 {
		time.Sleep(AskEvery)
		for _, n := range nodes {
			for _, other := range nodes {
				n.ask(other, 0)
			}
			n.Update(members)
		}
	}
}

// withWrongClock runs a test in virtual time, for a clock that is ahead and for one that is behind.
func withWrongClock(t *testing.T, test func(t *testing.T, wrong time.Duration)) {
	for _, wrong := range []time.Duration{time.Hour, -time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			time.Sleep(time.Until(time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC)))
			test(t, wrong)
		})
	}
}

// The time stays right at the node with the wrong clock: with all members, with one other, and
// alone. The clock of a follower does not count.
func TestOneWrongClock(t *testing.T) {
	withWrongClock(t, func(t *testing.T, wrong time.Duration) {
		a, b, c, follower := newNode("a", wrong), newNode("b", 0), newNode("c", 0), newNode("f", wrong)
		members := membersOf(a, b, c)
		for _, nodes := range [][]*node{{a, b, c, follower}, {a, b, follower}, {a, follower}} {
			compare(members, nodes...)
			for _, n := range nodes {
				n.expectError(t, 0)
				assert.Equal(t, n.ahead, n.Ahead())
			}
			time.Sleep(2 * maxAge)
		}
	})
}

// Two members keep their time if one clock jumps, and if its node restarts. They follow if both
// clocks are set.
func TestTwoMembers(t *testing.T) {
	withWrongClock(t, func(t *testing.T, wrong time.Duration) {
		a, b := newNode("a", 0), newNode("b", 0)
		members := membersOf(a, b)
		compare(members, a, b)
		a.ahead = wrong
		a.expectError(t, 0)
		compare(members, a, b)
		a.expectError(t, 0)
		b.expectError(t, 0)

		a = newNode("a", wrong)
		a.ask(b, 0) // as it looks for its cluster
		a.expectError(t, 0)
		compare(members, a, b)
		a.expectError(t, 0)
		b.expectError(t, 0)

		b.ahead = wrong
		compare(members, a, b)
		a.expectError(t, wrong)
		b.expectError(t, wrong)
	})
}

func TestFoundingTime(t *testing.T) {
	withWrongClock(t, func(t *testing.T, wrong time.Duration) {
		a := newNode("a", wrong)
		a.ask(newNode("b", 0), 0)
		lastPulse := time.Now().Add(-time.Minute).UnixNano()
		assert.Equal(t, time.Duration(0), time.Until(a.FoundingTime(lastPulse)), "two nodes recover")
		a.ask(newNode("c", 0), 0)
		assert.Equal(t, time.Duration(0), time.Until(a.FoundingTime(0)), "three nodes found a cluster")
	})
}

// Answers that are late do not shift a right clock, and correct a wrong one within their delay.
func TestSlowNetwork(t *testing.T) {
	withWrongClock(t, func(t *testing.T, wrong time.Duration) {
		a, b, c := newNode("a", 0), newNode("b", 0), newNode("c", wrong)
		for _, delay := range []time.Duration{time.Second, time.Minute} {
			for _, n := range []*node{a, c} {
				for _, other := range []*node{a, b, c} {
					n.ask(other, delay)
				}
				n.Update(membersOf(a, b, c))
			}
			a.expectError(t, 0)
			assert.T(t, time.Until(c.Time()).Abs() <= time.Second, delay, c.Time())
		}
	})
}

// Time is on the path of each write, in the place of time.Now.
func BenchmarkTime(b *testing.B) {
	for name, now := range map[string]func() time.Time{"cluster": New("a", nil).Time, "machine": time.Now} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				now()
			}
		})
	}
}
