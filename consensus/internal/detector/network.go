package detector

import (
	"slices"
	"time"
)

// Timeouts adapt to the delays of the fastest members that form a quorum with this node. So a network
// that is slow for all makes no member suspect. And one member's jitter does not lengthen the wait for
// that member, as long as the others form a quorum.

// maxDelay caps the measured delays from which timeouts are computed. On a slower network, requests fail
// anyway.
const maxDelay = int64(1500 * time.Millisecond)

// Network describes the links of this node.
type Network struct {
	Nearest  RTT   // the RTT of the slowest member in the nearest quorum, or zero
	Farthest int64 // the highest base RTT among the members that this node hears and waits for
	IsSlow   bool  // even the nearest quorum answers late: see isNetworkSlow
}

// Network returns the present state of the links.
func (d *Detector) Network() Network {
	return Network{Nearest: d.nearest, Farthest: d.farthest, IsSlow: d.isNetworkSlow()}
}

// delays holds the recent network delays between this node and the fastest members that form a quorum
// with it.
type delays struct {
	longestRTT int64 // the longest recent RTT; an unanswered heartbeat contributes the time since it was sent
	rttRise    int64 // how far the longest recent RTT is above the base RTT
	longestGap int64 // the longest gap between two messages in the last seconds
}

// measureNetwork updates d.network. For an unanswered heartbeat it takes the time since sending as the
// RTT. So the RTT rises as soon as the network slows down, a whole round trip before the first late
// answer. A gap between a member's messages is measured only when it has ended, so a node that is cut
// off notices that at once. A gap is also capped at the latest RTT plus one heartbeat interval: a prompt
// answer shows that the gap was a pause of the member, and not network jitter.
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
		latestRTT := slowFills * d.fill // an assumed value, since a follower measures no RTTs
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

// slowFills is the RTT, in units of Config.Fill, above which distance is an unlikely cause: by default
// 350 ms.
const slowFills = 5

// isNetworkSlow reports whether even the nearest quorum answers late. Either its RTT is higher than
// distance explains, or its RTT exceeds Config.Fill and there has been jitter for three times
// LastingTime. A single gap between messages cannot cause that, because it is forgotten after twice
// LastingTime.
func (d *Detector) isNetworkSlow() bool {
	fill := max(d.fill, int64(DefaultFill))
	jitters := d.nearest.Usual > fill && d.now-d.steadyAt > 3*d.LastingTime()
	return jitters || (d.distant && d.nearest.Usual > slowFills*fill)
}

// delayOfQuorum returns the needed-th shortest of times, or the longest if there are fewer. The result
// is at most maxDelay.
func delayOfQuorum(times []int64, needed int) int64 {
	if needed = min(needed, len(times)); needed == 0 {
		return 0
	}
	slices.Sort(times)
	return min(times[needed-1], maxDelay)
}

// unansweredFor returns a lower bound on the age of the oldest heartbeat that p has not answered.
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

// doubt returns how long to wait before acting on a suspicion, because network delays may have caused
// it. It is 0 on a steady network. While no quorum answers, it grows faster than time passes, up to
// twice maxDelay.
func (d *Detector) doubt() int64 { return max(d.extraSilence(), 2*d.network.rttRise-d.fill) }

// peak is the highest value of the present period and the previous one. So it rises at once, and
// falls after one to two periods.
type peak struct {
	present, previous int64
	begun             int64 // when the present period began
}

func (k *peak) add(value, now, period int64) {
	if now-k.begun > period {
		*k = peak{previous: k.present, begun: now}
	}
	k.present = max(k.present, value)
}

func (k *peak) longest() int64 { return max(k.present, k.previous) }
