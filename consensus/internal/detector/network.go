package detector

import (
	"slices"
	"time"
)

// Timeouts follow the members that this node needs for a quorum, and only the most prompt of them.
// So a network that is slow for all makes no member suspect, and a member's own jitter does not
// lengthen the wait for it while the others are a quorum.

// maxDelay limits the delays that timeouts follow. A request fails anyway on a slower network.
const maxDelay = int64(1500 * time.Millisecond)

// Network describes the links of this node.
type Network struct {
	Nearest  RTT   // of the last member that this node needs for a quorum, or zero
	Farthest int64 // the highest distance of a member that this node hears, and waits for
	IsSlow   bool  // see isNetworkSlow
}

// Network returns the present state of the links.
func (d *Detector) Network() Network {
	return Network{Nearest: d.nearest, Farthest: d.farthest, IsSlow: d.isNetworkSlow()}
}

// delays is the state of the links to the most prompt quorum.
type delays struct {
	longestRTT int64 // of the latest answers, and of those that are still missing
	rttRise    int64 // how far that is above the base RTT
	longestGap int64 // between two messages, in the last seconds
}

// measureNetwork updates d.network. A missing answer counts by its age, so the RTT rises as soon as
// the network slows down, a whole round trip before the first late answer. A gap counts only when it
// has ended, so a node that is cut off notices that at once. And it counts only as far as the RTT
// at the last message leaves room for such jitter: a prompt answer shows that it was a pause.
func (d *Detector) measureNetwork() {
	g := d.groups[0]
	var bufs [3][MaxMembers]int64
	rtts, rises, gaps := bufs[0][:0], bufs[1][:0], bufs[2][:0]
	needed, asks := g.quorum(), d.self.isMember()
	for _, p := range g.members {
		if p == d.self {
			needed--
			continue
		}
		latestRTT := slowFills * d.fill // a follower measures none
		if p.linked && asks {
			latestRTT = p.heardAt - p.answeredTo
			rtt := max(p.trips.longest, p.unansweredFor())
			rtts, rises = append(rtts, rtt), append(rises, rtt-p.trips.Base)
		}
		if p.IsHeard() && !p.isSurelyDeaf() {
			gaps = append(gaps, min(p.gaps.longest(), latestRTT+d.idleBeatInterval()))
		}
	}
	d.network = delays{delayOfQuorum(rtts, needed), delayOfQuorum(rises, needed), delayOfQuorum(gaps, needed)}
	if d.doubt() == 0 {
		d.steadyAt = d.now
	}
}

// slowFills is the RTT, in fill times, that distance hardly explains: by default 350 ms.
const slowFills = 5

// isNetworkSlow reports whether the nearest quorum answers later than distance explains, or later
// than fill and with a jitter that lasts. A single gap is forgotten after twice LastingTime.
func (d *Detector) isNetworkSlow() bool {
	fill := max(d.fill, int64(DefaultFill))
	jitters := d.nearest.Usual > fill && d.now-d.steadyAt > 3*d.LastingTime()
	return jitters || (d.distant && d.nearest.Usual > slowFills*fill)
}

// delayOfQuorum returns the longest of the needed shortest delays, or of all if there are fewer.
func delayOfQuorum(times []int64, needed int) int64 {
	if needed = min(needed, len(times)); needed == 0 {
		return 0
	}
	slices.Sort(times)
	return min(times[needed-1], maxDelay)
}

// unansweredFor returns the least age of the oldest heartbeat that p has not answered.
func (p *Peer) unansweredFor() int64 {
	sentAt := max(p.answeredTo, p.d.self.since) + p.d.idleBeatInterval()
	if p.HasHighRTT() {
		sentAt += OmittedBeats * p.d.BusyBeatInterval()
	}
	return p.d.now - sentAt
}

// extraSilence returns how much longer than on a quiet network a member may be silent. The next gap
// may well be longer than the recent ones, so their excess over the heartbeat interval counts thrice.
func (d *Detector) extraSilence() int64 {
	return max(0, 3*(d.network.longestGap-d.idleBeatInterval())-d.fill)
}

// doubt returns how long a suspicion may be an effect of the network. It is 0 on a steady one. While
// no quorum answers, it grows faster than the time, up to twice maxDelay.
func (d *Detector) doubt() int64 { return max(d.extraSilence(), 2*d.network.rttRise-d.fill) }

// peak is the highest value of the present period and the previous one. So it rises at once, and
// falls after one to two periods.
type peak struct {
	present, previous int64
	begun             int64 // the present period
}

func (k *peak) add(value, now, period int64) {
	if now-k.begun > period {
		*k = peak{previous: k.present, begun: now}
	}
	k.present = max(k.present, value)
}

func (k *peak) longest() int64 { return max(k.present, k.previous) }
