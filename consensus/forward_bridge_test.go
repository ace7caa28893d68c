package consensus

import (
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

// clusterWithLinks returns the members a to g and the follower z, with only some links, such as "ab bc".
func clusterWithLinks(t *testing.T, links string) *cluster {
	members := []ID{"a", "b", "c", "d", "e", "f", "g"}
	c := newCluster(t, 64, members...)
	c.join("z", 64, State{Configs: []Membership{{From: 1, Members: members}}})
	c.drop = func(from, to ID, _ *Message) bool {
		return !strings.Contains(links, from+to) && !strings.Contains(links, to+from)
	}
	for from, m := range c.ms {
		for to := range c.ms {
			if from != to && c.drop(from, to, nil) {
				m.LinkDown(c.now, to)
			}
		}
	}
	c.pass(time.Second)
	return c
}

// Only a has quorum. Of the members that z reaches, only d hears a.
func TestCutOffMemberForwardsToBridge(t *testing.T) {
	c := clusterWithLinks(t, "ab ac ad de dz ez fz gz")
	c.propose("d", 1)
	c.propose("z", 2)
	c.propose("z", 3)
	c.pass(2 * time.Second)
	c.mustEnd("d", 1, OK)
	assert.T(t, c.mustEnd("z", 2, OK).Seqn < c.mustEnd("z", 3, OK).Seqn)
	assert.Equal(t, 0, c.ms["d"].byID["z"].passedOn)
}

func TestCutOffMemberWithoutBridgeRefuses(t *testing.T) {
	c := clusterWithLinks(t, "ab az")
	c.propose("z", 1)
	c.pass(DefaultTimeout + time.Second)
	c.mustEnd("z", 1, Readonly)
	assert.T(t, c.ms["z"].forwards.lastNum < 20, c.ms["z"].forwards.lastNum)
}

// The bridge refuses two writes of z, one at a time, after d has regained its quorum.
func TestRefusalsOfBridgeKeepOrder(t *testing.T) {
	c := clusterWithLinks(t, "ab ac ad dz")
	isCut := c.drop
	c.drop = func(from, to ID, msg *Message) bool {
		return (to == "a" && msg.Kind == Forward) || isCut(from, to, msg)
	}
	c.propose("z", 1)
	c.propose("z", 2)
	c.run()

	for _, id := range []ID{"b", "c"} {
		c.ms["d"].LinkUp(c.now, id)
		c.ms[id].LinkUp(c.now, "d")
	}
	c.drop = func(from, to ID, msg *Message) bool { return max(from, to) != "d" && isCut(from, to, msg) }
	c.pass(DefaultFill)
	for num := range int64(2) {
		c.ms["d"].Step(c.now, "a", []Message{{Kind: ForwardRefused, Num: num + 1}})
		c.run()
	}
	c.pass(3 * time.Second)
	assert.T(t, c.mustEnd("z", 1, OK).Seqn < c.mustEnd("z", 2, OK).Seqn)
}

// d regains its quorum while a write of z is on its way to the bridge.
func TestWriteDoesNotOvertakeThoseAtBridge(t *testing.T) {
	c := clusterWithLinks(t, "ab ac ad dz")
	isCut := c.drop
	var delayed []Message
	c.drop = func(from, to ID, msg *Message) bool {
		if to == "a" && msg.Kind == Forward {
			delayed = append(delayed, *msg)
			return true
		}
		return isCut(from, to, msg)
	}
	c.propose("z", 1)
	c.run()
	assert.Equal(t, 1, len(delayed))

	for _, id := range []ID{"b", "c"} {
		c.ms["d"].LinkUp(c.now, id)
		c.ms[id].LinkUp(c.now, "d")
	}
	c.drop = func(from, to ID, msg *Message) bool { return max(from, to) != "d" && isCut(from, to, msg) }
	c.pass(DefaultFill)
	assert.T(t, !c.ms["d"].self.IsPartitioned())
	c.propose("z", 2)
	c.pass(DefaultFill)
	c.ms["a"].Step(c.now, "d", delayed)
	c.pass(time.Second)
	assert.T(t, c.mustEnd("z", 1, OK).Seqn < c.mustEnd("z", 2, OK).Seqn)
}

// Otherwise members that take each other for bridges could pass a write around in a cycle.
func TestWritesOfMembersAreNotPassedToBridge(t *testing.T) {
	c := clusterWithLinks(t, "ab ac ad de")
	d, isCut := c.ms["d"], c.drop
	assert.T(t, d.findBridge() == d.byID["a"])
	sent := map[Kind]int{}
	c.drop = func(from, to ID, msg *Message) bool {
		sent[msg.Kind]++
		return isCut(from, to, msg)
	}
	d.Step(c.now, "e", []Message{{Kind: Forward, Num: 1, Round: 1, Value: []byte("e-1")}})
	c.run()
	assert.Equal(t, []int{0, 1}, []int{sent[Forward], sent[ForwardRefused]})
}

// The links of f and g stay open, but f hears only a, and g only f. Both learn that their slots are filled.
func TestPartitionedMembersUseUpNoWindow(t *testing.T) {
	const alpha = 1024
	c := newCluster(t, alpha, "a", "b", "c", "d", "e", "f", "g")
	c.drop = func(from, to ID, _ *Message) bool {
		link := min(from, to) + max(from, to)
		return max(from, to) > "e" && link != "af" && link != "fg"
	}
	c.pass(time.Second)
	c.propose("f", 1)
	c.propose("g", 2)
	c.pass(DefaultTimeout + time.Second)
	c.mustEnd("f", 1, OK)
	c.mustEnd("g", 2, Readonly)
	assert.T(t, c.ms["a"].highestInUse < alpha/4, c.ms["a"].highestInUse)
}
