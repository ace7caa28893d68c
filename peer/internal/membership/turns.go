package membership

import "github.com/ha/doozer/consensus"

// One member acts for the whole cluster, for example to remove a dead node or to end a session.
//
// All members observe the same condition. The first healthy one acts on it. The others stand by:
// they act later, in case it cannot. Each member has to answer two questions before it acts, by a
// Turn and an AwakeClock: is it my turn, and was I awake all the time? A member that was paused has
// missed signs of life. So it must not judge other nodes by the time that has passed.

// Turn is the position of a member in the order in which members act.
type Turn struct {
	First   bool  // the member has the lowest id of all members
	Before  int64 // how many healthy members have a lower id
	Healthy int   // how many members are healthy
	HasSlow bool  // clients may be delayed: a member is slow, or TLS handshakes queue up here
}

// TurnOf returns the position of the node self in the order in which members act for the cluster. ok is
// false unless the node is a healthy member: one that has links with a majority.
func TurnOf(self consensus.ID, info *consensus.Info) (at Turn, ok bool) {
	at.First, at.HasSlow = true, info.Strained
	for _, m := range info.Members {
		at.First = at.First && m.ID >= self
		if m.Links >= info.Quorum {
			at.Healthy++
		}
		switch {
		case m.Links < info.Quorum:
		case m.ID == self:
			ok = true
		case m.ID < self:
			at.Before++
		}
	}
	return at, ok
}

// Delay returns how much longer than the first healthy member this member waits before it acts: a
// quarter of timeout for each member before it.
func (at Turn) Delay(timeout int64) int64 { return at.Before * timeout / 4 }

// AwakeClock counts the time, in nanoseconds, in which a node was awake and could see changes. Of each
// interval between two checks it counts no more than a limit. So the node blames no other node for
// changes that it missed itself, and the clock still advances on a busy machine, where every check is
// late.
type AwakeClock struct {
	Now  int64
	last int64 // the monotonic time of the latest Advance
}

// Advance adds the time since the last check, limited to the value most. at is the monotonic time. It
// reports whether the node was paused, that is, whether the interval exceeded the limit. The first check
// adds nothing, and its interval counts from the time 0.
func (c *AwakeClock) Advance(at, most int64) (paused bool) {
	since := at - c.last
	if c.last != 0 {
		c.Now += max(0, min(since, most))
	}
	c.last = at
	return since > most
}
