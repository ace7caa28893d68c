package membership

import (
	"slices"
	"time"

	"github.com/ha/doozer/consensus"
)

// The detectors decide which nodes have ended or are slow, and whether this node has lost its
// cluster. They only decide, by the state of the cluster at regular times. All times are in
// nanoseconds.

// maxMissedChecks is the longest gap between two checks, in check intervals. After a longer gap, the
// detectors assume that this node was paused.
const maxMissedChecks = 4

// conditionTimer finds the nodes for which a condition has held for long.
type conditionTimer struct {
	every int64 // the time between two checks
	clock AwakeClock
	nodes map[consensus.ID]condition
}

// condition is the state of one node's timer at the latest check.
type condition struct {
	version int64 // a change of version restarts the timer
	since   int64
	isDue   bool // due at the next check, regardless of the elapsed time
}

// due returns the nodes whose condition has held with the same version for the time wait. versions has
// an entry for each node whose condition holds now. A node that is returned becomes due again after
// another wait. After a pause of this node all timers restart.
func (t *conditionTimer) due(now, wait int64, versions map[consensus.ID]int64) (ids []consensus.ID) {
	paused, before := t.clock.Advance(now, maxMissedChecks*t.every), t.nodes
	t.nodes = make(map[consensus.ID]condition, len(versions))
	for id, version := range versions {
		c, known := before[id]
		if !known || paused || c.version != version {
			c = condition{version: version, since: now}
		}
		if c.isDue || now-c.since >= wait {
			ids = append(ids, id)
			c.since, c.isDue = now, false
		}
		t.nodes[id] = c
	}
	slices.Sort(ids)
	return ids
}

// keepDue lets due return a node again without a wait, if its condition still holds.
func (t *conditionTimer) keepDue(id consensus.ID) {
	if c, ok := t.nodes[id]; ok {
		c.isDue = true
		t.nodes[id] = c
	}
}

// deadNodeDetector finds members that were cut off for too long, and spares that have ended. Of the
// healthy members, the one with the lowest id acts first.
type deadNodeDetector struct {
	self    consensus.ID
	timeout int64 // how long a member may be cut off, and a spare show no sign of life
	members conditionTimer
	spares  conditionTimer
	applied map[consensus.ID]int64 // the revision that each cut-off member had applied at the latest check
}

func newDeadNodeDetector(self consensus.ID, timeout, every time.Duration) *deadNodeDetector {
	timer := conditionTimer{every: int64(every)}
	return &deadNodeDetector{self: self, timeout: int64(timeout), members: timer, spares: timer}
}

// wait returns how long a condition has to hold before this node acts on it.
func (d *deadNodeDetector) wait(at Turn) int64 { return d.timeout + at.Delay(d.timeout) }

// membersToRemove returns the members that this node has to remove now. A member is cut off while it has
// links in both directions with less than a majority, itself included. So one broken link does not make
// two healthy members remove each other.
//
// A check without quorum counts as missed. So a short lapse on a lossy link keeps the timers running,
// and a long one restarts them, as a pause of this node does.
func (d *deadNodeDetector) membersToRemove(info *consensus.Info) []consensus.ID {
	at, ok := TurnOf(d.self, info)
	if !ok {
		d.noteReturns(info)
		return nil
	}

	cutOff := make(map[consensus.ID]int64)
	d.applied = make(map[consensus.ID]int64)
	for _, m := range info.Members {
		if m.ID != d.self && m.Links < info.Quorum {
			cutOff[m.ID] = 0
			d.applied[m.ID] = m.Applied
		}
	}
	return d.members.due(info.Now, d.wait(at), cutOff)
}

// keepDue makes the next call of membersToRemove return a member again, if it is still cut off then.
func (d *deadNodeDetector) keepDue(id consensus.ID) { d.members.keepDue(id) }

// hasCutOff reports whether a member was cut off at the latest check, and has not returned since.
func (d *deadNodeDetector) hasCutOff() bool { return len(d.members.nodes) > 0 }

// noteReturns is called between two regular checks. It resets the timer of each member that is no longer
// cut off and has applied new entries. Links alone are not enough here: a node whose loop hangs still
// accepts new links, and each counts as heard for a moment.
func (d *deadNodeDetector) noteReturns(info *consensus.Info) {
	for _, m := range info.Members {
		if m.Links >= info.Quorum && m.Applied > d.applied[m.ID] {
			delete(d.members.nodes, m.ID)
		}
	}
}

// sparesToForget returns the spares that have shown no sign of life for too long. revs maps each spare
// without a link to this node to the highest revision of its files in /ctl/node. A link is a sign of
// life. So is a pulse, which changes those files through any member.
func (d *deadNodeDetector) sparesToForget(now int64, at Turn, revs map[consensus.ID]int64) []consensus.ID {
	return d.spares.due(now, d.wait(at), revs)
}

// lostQuorumDetector detects that a node has lost its cluster. While the node hears a majority of
// the members that it knows, they agree with it on every change. Otherwise the cluster may have
// continued without it.
type lostQuorumDetector struct {
	self  consensus.ID
	after int64 // time without a majority after which quorum counts as lost
	every int64 // the time between two checks
	clock AwakeClock
	lost  bool  // the node has tried to reattach since it last heard a majority
	next  int64 // the time of the next attempt to reattach
	pause int64 // the backoff that follows the next attempt
}

// tryNow reports whether to attach again now: first after a while, then less and less often.
func (d *lostQuorumDetector) tryNow(info *consensus.Info) bool {
	switch paused := d.clock.Advance(info.Now, maxMissedChecks*d.every); {
	case paused:
		d.next, d.pause = info.Now+d.after, d.after
		return false
	case d.hearsMajority(info):
		d.lost, d.next, d.pause = false, info.Now, d.after
		return false
	case info.Now < d.next:
		return false
	}
	d.lost = true
	d.next, d.pause = info.Now+d.pause, min(2*d.pause, max(d.after, int64(maxReattachPause)))
	return true
}

// hearsMajority reports whether a majority of the members was heard recently. This node counts if
// it is a member.
func (d *lostQuorumDetector) hearsMajority(info *consensus.Info) bool {
	heard := 0
	for _, m := range info.Members {
		if m.ID == d.self || info.Now-m.Heard <= d.after {
			heard++
		}
	}
	return heard >= info.Quorum
}

// maxReattachPause is the longest time between two attempts to attach again.
const maxReattachPause = 30 * time.Second

// slowMemberDetector finds the members that became slow, and those that have been quick again for
// some time.
type slowMemberDetector struct {
	quickFor int64
	slow     map[consensus.ID]int64 // when each slow member was last seen to be slow
}

func (d *slowMemberDetector) changes(
	info *consensus.Info,
) (becameSlow []consensus.MemberInfo, becameQuick []consensus.ID) {
	before := d.slow
	d.slow = make(map[consensus.ID]int64)
	for _, m := range info.Members {
		since, wasSlow := before[m.ID]
		switch {
		// A member that is still late has not recovered, even if a member that called it slow is gone.
		case m.Slow, wasSlow && m.Late:
			d.slow[m.ID] = info.Now
			if !wasSlow {
				becameSlow = append(becameSlow, m)
			}
		case wasSlow && info.Now-since < d.quickFor:
			d.slow[m.ID] = since
		case wasSlow:
			becameQuick = append(becameQuick, m.ID)
		}
	}
	return becameSlow, becameQuick
}
