package consensus

import (
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

// followerWithTarget returns a cluster with the follower f, and the member to which f forwards.
func followerWithTarget(t *testing.T) (*cluster, ID) {
	c := newCluster(t, 64, "a", "b", "c")
	c.join("f", 64, State{Configs: []Membership{{From: 1, Members: []ID{"a", "b", "c"}}}})
	c.propose("f", 100)
	c.pass(time.Second)
	assert.Equal(t, false, c.mustEnd("f", 100, OK).Resent)
	return c, c.ms["f"].forwards.via.id
}

func TestRepeatableWritesLeaveFailedTargetInOrder(t *testing.T) {
	for _, fault := range []string{"killed", "silent", "cut off from the members"} {
		c, target := followerWithTarget(t)
		c.drop = func(from, to ID, _ *Message) bool {
			return (from == target || to == target) && (fault != "cut off from the members" || from != "f" && to != "f")
		}
		for key := range uint64(5) {
			c.ms["f"].ProposeRepeatable(c.now, key, []byte{byte(key)})
		}
		c.run()
		if fault == "killed" {
			c.kill(target)
		}
		for since := c.now; c.ended("f", 4) == nil; c.pass(10 * time.Millisecond) {
			assert.T(t, c.now-since < 400*ms, fault)
		}

		var before int64
		for key := range uint64(5) {
			d := c.mustEnd("f", key, OK)
			assert.T(t, d.Resent && d.Seqn > before, fault, d)
			before = d.Seqn
		}
	}
}

func TestOtherWritesAreNeverResent(t *testing.T) {
	c, target := followerWithTarget(t)
	c.drop = func(from, to ID, _ *Message) bool { return from == target || to == target }
	c.propose("f", 1)
	c.pass(time.Second)
	c.kill(target)
	c.pass(time.Second)
	c.mustEnd("f", 1, Unknown)
}

func TestResentWriteIsNeverCalledUnwritten(t *testing.T) {
	c, _ := followerWithTarget(t)
	c.drop = func(_, _ ID, _ *Message) bool { return true }
	c.ms["f"].ProposeRepeatable(c.now, 1, []byte("x"))
	c.run()
	for _, id := range []ID{"a", "b", "c"} {
		c.kill(id)
	}
	c.pass(DefaultTimeout + time.Second)
	c.mustEnd("f", 1, Unknown)
}

func TestForwarderThatHearsNoMemberKeepsItsTarget(t *testing.T) {
	c, target := followerWithTarget(t)
	c.drop = func(_, to ID, _ *Message) bool { return to == "f" }
	f := c.ms["f"]
	c.pass(DefaultFill / 5)
	f.ProposeRepeatable(c.now, 1, []byte("x"))
	c.pass(time.Second)
	assert.Equal(t, 1, len(f.forwardsTo(f.byID[target])))
}
