package consensus

import (
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/consensus/internal/detector"
)

// reportFar gives a the heartbeat in which b calls a and c far.
func reportFar(a *Machine) {
	a.byID["b"].SetReport(detector.Report{Hears: []ID{"a", "c"}, Paces: detector.Paces{Low: 0b11}})
}

// No heartbeat follows the writes, so each member seems to lack them all.
func TestWhichMemberHoldsWindowBack(t *testing.T) {
	for _, isSlow := range []bool{false, true} {
		c := newCluster(t, 1024, "a", "b", "c")
		c.drop = func(from, _ ID, msg *Message) bool {
			if from == "b" && msg.Kind == Beat && isSlow {
				msg.VRound, msg.Round = 0b10, 0b10 // c is slow
			}
			return false
		}
		c.pass(DefaultTimeout + time.Second)
		a := c.ms["a"]
		write := func(from, to uint64) {
			for key := from; key < to; key++ {
				c.propose("b", key)
				c.run()
			}
		}

		write(1, 40)
		assert.T(t, !a.needsFilling(a.byID["c"]), "it lacks less than an eighth of the window")
		write(40, 50)
		assert.Equal(t, isSlow, a.needsFilling(a.byID["c"]))
		assert.T(t, !a.needsFilling(a.self), "a fills no slots of its own")
	}
}

func TestWhichMemberMayBeFilledAhead(t *testing.T) {
	for name, tt := range map[string]struct {
		cause              func(c *starved)
		mayBeFilled, needs bool
	}{
		"healthy":      {func(*starved) {}, false, false},
		"partitioned":  {func(c *starved) { c.kill("c"); c.pass(DefaultFill) }, true, true},
		"far":          {func(c *starved) { reportFar(c.ms["a"]) }, true, false},
		"soon lagging": {func(c *starved) { c.write(1500 * time.Millisecond) }, true, false},
		"lagging by its queue": {func(c *starved) {
			c.drop = func(from, _ ID, msg *Message) bool { return from == "c" && msg.Kind == Grant }
			c.pass(3 * time.Second)
		}, true, true},
	} {
		c := newStarved(t, Config{Alpha: 8192})
		tt.cause(c)
		a := c.ms["a"]
		assert.Equal(t, tt.mayBeFilled, a.mayBeFilledAhead(a.byID["c"]), name)
		assert.Equal(t, tt.needs, a.needsFilling(a.byID["c"]), name)
	}
}

func TestOnlyLinkedAndTrustedNodesAreAhead(t *testing.T) {
	c := newCluster(t, 64, "a", "b", "c")
	a := c.ms["a"]
	a.LinkUp(c.now, "z")
	for id, applied := range map[ID]int64{"b": 20, "c": 10, "z": 30} {
		a.byID[id].SetReport(detector.Report{Applied: applied})
	}
	assert.Equal(t, int64(20), a.newestApplied())
	a.LinkDown(c.now, "b")
	assert.Equal(t, int64(10), a.newestApplied())
}

func TestRoundsResumeOnlyWhenAnotherMemberCatchesUp(t *testing.T) {
	c := newStarved(t, Config{Alpha: 8192})
	c.write(3 * time.Second)
	c.dead["b"] = true
	c.propose("a", 1<<20)
	c.pass(time.Second)
	a := c.ms["a"]
	open := a.win.at(a.lastNominated)
	assert.T(t, a.byID["c"].IsLagging() && open.times > 1, open.times)

	a.self.wasLagging = true
	a.resumeCaughtUp()
	assert.T(t, open.times > 1)
	a.byID["b"].wasLagging = true
	a.resumeCaughtUp()
	assert.Equal(t, uint8(0), open.times)
}

func TestOutlyingWriterKeepsItsSlots(t *testing.T) {
	c := newCluster(t, 1024, "a", "b", "c", "d", "e")
	c.drop = func(from, _ ID, msg *Message) bool {
		if from != "a" && from != "e" && msg.Kind == Beat {
			msg.VRound = 0b1000 // e is far
		}
		return false
	}
	c.pass(DefaultTimeout + time.Second)
	for key := range uint64(50) {
		c.propose("b", key)
		c.run()
	}
	a := c.ms["a"]
	assert.T(t, a.needsFilling(a.byID["e"]))
	a.byID["e"].nominatedAt = c.now
	assert.T(t, !a.needsFilling(a.byID["e"]))
}
