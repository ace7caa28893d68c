package consensus

import (
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

// transferSlowly lets a large write of a, and all its later messages, wait on its links for a time.
// Meanwhile b writes. It returns how many copies of the value were sent, and when b's writes had ended.
func transferSlowly(c *cluster, span time.Duration) (copies int, waited time.Duration) {
	held := make(map[ID][]Message)
	c.drop = func(from, to ID, msg *Message) bool {
		if len(msg.Value) == largeValue {
			copies++
		}
		if from != "a" || held == nil {
			return false
		}
		held[to] = append(held[to], *msg)
		return true
	}
	c.ms["a"].Propose(c.now, 1, make([]byte, largeValue))
	c.propose("b", 1)
	c.propose("b", 2)
	const step = 10 * time.Millisecond
	for range span / step {
		c.ms["b"].NoteArriving(c.now, "a")
		c.ms["c"].NoteArriving(c.now, "a")
		if c.pass(step); c.ended("b", 2) == nil {
			waited += step
		}
	}
	for to, msgs := range held {
		c.ms[to].Step(c.now, "a", msgs)
	}
	held = nil
	c.pass(time.Second)
	return copies, waited
}

func TestSlowValueIsSentOnce(t *testing.T) {
	c := newCluster(t, 64, "a", "b", "c")
	c.pass(time.Second)
	copies, _ := transferSlowly(c, 600*time.Millisecond)
	assert.Equal(t, 2, copies)
	assert.Equal(t, OK, c.ended("a", 1).Status)
}

func TestWaitForSlowValueEnds(t *testing.T) {
	c := newCluster(t, 64, "a", "b", "c")
	c.pass(time.Second)
	_, waited := transferSlowly(c, 3*time.Second)
	assert.T(t, waited < 1500*time.Millisecond, waited)
}

func TestLostLargeValueIsRepeated(t *testing.T) {
	c := newCluster(t, 64, "a", "b", "c")
	sent := 0
	c.drop = func(_, _ ID, msg *Message) bool {
		if msg.Kind != Nominate || msg.Round != 1 {
			return msg.Kind == Invite // so no higher round helps
		}
		sent++
		return sent <= 2
	}
	c.ms["a"].Propose(c.now, 1, make([]byte, largeValue))
	c.pass(DefaultFill)
	assert.T(t, c.ended("a", 1) != nil)
}

// Otherwise a lost value counts as on its way for as long as a round trip exceeds the longest pause.
func TestPostponedRepetitionKeepsItsTime(t *testing.T) {
	c := newCluster(t, 64, "a", "b", "c")
	c.pass(time.Second)
	c.drop = func(from, _ ID, _ *Message) bool { return from == "a" }
	a := c.ms["a"]
	a.Propose(c.now, 1, make([]byte, largeValue))
	sentAfter := func(span time.Duration) int64 {
		c.pass(span)
		for _, in := range a.win.instances(a.win.lo, a.win.hi) {
			if len(in.coord.cval) == largeValue {
				return in.sent
			}
		}
		t.Fatal("the value has no open round")
		return 0
	}
	first := sentAfter(5 * time.Millisecond)
	assert.Equal(t, first, sentAfter(DefaultFill*3/4))
}

func TestLargeAnswerIsRepeatedOnlyIfLost(t *testing.T) {
	c := newCluster(t, 64, "a", "b", "c")
	a := c.ms["a"]
	answers := 0
	c.drop = func(_, _ ID, msg *Message) bool {
		if msg.Kind == Value {
			answers++
		}
		return msg.Kind == Value
	}
	for want := 1; want <= 2; want++ {
		for range 3 {
			a.send(a.byID["b"], Message{Kind: Value, Lo: 1, Hi: 2, Value: make([]byte, largeValue)})
		}
		c.pass(2 * DefaultFill)
		assert.Equal(t, want, answers)
	}
}

func TestSmallValuesAreRepeatedEarlyUnlessMany(t *testing.T) {
	const size = largeValue / 2
	for count, isRepeated := range map[int]bool{2: true, largeLoad / size: false} {
		c, sent := newCluster(t, 256, "a", "b", "c"), 0
		c.pass(time.Second)
		c.drop = func(from, to ID, msg *Message) bool {
			if to == "b" && len(msg.Value) == size {
				sent++
			}
			return from == "a"
		}
		for i := range count {
			c.ms["a"].Propose(c.now, uint64(1+i), make([]byte, size))
		}
		c.pass(DefaultFill * 3 / 4)
		assert.Equal(t, isRepeated, sent > count, count, sent)
	}
}
