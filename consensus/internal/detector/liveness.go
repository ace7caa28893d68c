package detector

import "slices"

// Liveness means here: which members are suspect or partitioned, which one fills their slots, and
// whether two members do not hear each other. A write needs it several times. So updateLiveness
// computes it in advance, and a write only reads fields.
//
// It depends on the links, the reports, the groups, and the time. Each of the first three has one
// setter, which ends with updateLiveness (TestLivenessIsUpdated). Judge calls it with every
// heartbeat of this node, so a silence is noticed at most one heartbeat late.

// IsLinked reports whether there is a connection to p.
func (p *Peer) IsLinked() bool { return p.linked }

// HeardAt returns when p's last message arrived or its link came up, or 0 if neither has happened. Each
// pause or rest of this node moves that time forward.
func (p *Peer) HeardAt() int64 { return p.heardAt }

// IsHeard reports whether p is this node, or is not silent.
func (p *Peer) IsHeard() bool {
	return p == p.d.self || (p.linked && !p.silent && p.silence() <= p.SilenceLimit())
}

func (p *Peer) silence() int64 { return p.d.now - p.heardAt }

// Hears reports whether p hears q: by p's last heartbeat, or directly if p is this node.
func (p *Peer) Hears(q *Peer) bool {
	if p == p.d.self {
		return q.IsHeard()
	}
	return p == q || slices.Contains(p.report.Hears, q.id)
}

// isDeaf reports whether p does not hear this node. A follower cannot know, since heartbeats list
// members only.
func (p *Peer) isDeaf() bool { return !p.Hears(p.d.self) && p.d.self.isMember() }

// isSurelyDeaf reports whether p does not hear this node, and a slow network does not explain that.
func (p *Peer) isSurelyDeaf() bool { return p.isDeaf() && p.unansweredFor() > maxDelay }

// IsReachable reports whether writes may be forwarded to p. inUse says that writes already go to p. In
// that case p remains reachable during a silence that one lost packet explains.
func (p *Peer) IsReachable(inUse bool) bool {
	return (p.IsHeard() || (inUse && p.isHeldUp())) && !p.isSurelyDeaf()
}

// IsSuspect reports whether p is considered failed: it is silent, does not hear this node, is lagging,
// or is so far behind that entries beyond its window are in use.
func (p *Peer) IsSuspect() bool {
	return p != p.d.self && (!p.IsHeard() || p.isDeaf() || p.IsLagging() || p.report.OutsideWindow)
}

// countLinks returns how many current members have a two-way link to p. The number includes p if p is a
// current member.
func (p *Peer) countLinks() (n int) {
	for _, q := range p.d.groups[0].members {
		if q == p || hearEachOther(p, q) {
			n++
		}
	}
	return n
}

// hearEachOther reports whether two members have a two-way link. The last report of a silent member may
// be long outdated, so the other member's report then decides both directions.
func hearEachOther(p, q *Peer) bool {
	if !p.IsHeard() {
		p, q = q, p
	}
	switch {
	case !p.IsHeard() || !p.Hears(q):
		return false
	case q.IsHeard():
		return q.Hears(p)
	}
	return !slices.Contains(p.report.Deaf, byte(slices.Index(p.report.Hears, q.id)))
}

// IsPartitioned reports whether p is a member with two-way links to less than a quorum.
func (p *Peer) IsPartitioned() bool { return p.partitioned.active }

// PartitionedAt returns when p last became partitioned.
func (p *Peer) PartitionedAt() int64 { return p.partitioned.begun }

// IsSurelyPartitioned reports whether p is partitioned, and a slow network does not explain that.
func (p *Peer) IsSurelyPartitioned() bool {
	return p.partitioned.active && (!p.linked || p.d.now-p.partitioned.begun >= p.d.doubt())
}

// IsHealthy reports whether p is not suspect, partitioned or sick.
func (p *Peer) IsHealthy() bool { return !p.IsSuspect() && !p.partitioned.active && !p.sick }

// IsWellConnected reports whether p is not suspect, and has two-way links to all members that are
// not suspect either.
func (p *Peer) IsWellConnected() bool {
	for _, q := range p.d.peers {
		if q.isMember() && !q.IsSuspect() && !(p.Hears(q) && q.Hears(p)) {
			return false
		}
	}
	return !p.IsSuspect()
}

// IsFiller reports whether p is the healthy member with the lowest id, which fills the slots of
// partitioned ones. A member with the pace Slow comes after all others.
func (p *Peer) IsFiller() bool { return p == p.d.filler }

// HasBrokenLink reports whether this node hears two members, one of which does not hear the other.
func (d *Detector) HasBrokenLink() bool { return d.brokenLink }

// updateLiveness computes the liveness of the members.
func (d *Detector) updateLiveness() {
	current := d.groups[0]
	d.filler, d.brokenLink = nil, false
	for _, g := range d.groups {
		g.suspects = 0
		for place, p := range g.members {
			if p.IsSuspect() {
				g.suspects |= 1 << place
			}
			p.partitioned.set(d.now-p.since > d.fill && p.countLinks() < current.quorum(), d.now)
			d.brokenLink = d.brokenLink || p.missesAnyOf(g)
		}
	}

	d.updateSickness()
	for _, g := range d.groups {
		g.updatePaces()
	}
	for _, p := range current.members {
		isBetter := d.filler == nil || (d.filler.pace == Slow && p.pace < Slow)
		if isBetter && p.IsHealthy() {
			d.filler = p
		}
	}
}

// missesAnyOf reports whether this node hears both p and a third member of g, while p does not hear that
// member.
func (p *Peer) missesAnyOf(g *Group) bool {
	return p.IsHeard() && slices.ContainsFunc(g.members, func(q *Peer) bool {
		return q != p.d.self && q.IsHeard() && !p.Hears(q)
	})
}
