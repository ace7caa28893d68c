package detector

import (
	"slices"
	"time"
)

const (
	// MaxMembers is the largest size of a Group.
	MaxMembers = 16

	// MaxReported limits the members in a Report.
	MaxReported = 64

	// DefaultFill is the default of Config.Fill. A longer Fill does not raise the threshold above which
	// an RTT counts as high.
	DefaultFill = 70 * time.Millisecond
)

// Config configures a Detector.
type Config struct {
	Self        string        // this node's id
	Fill        time.Duration // how long a member may be silent on a quiet network
	LagTime     time.Duration // how long a member may lack an entry before it is lagging
	PreferReads bool          // rate far members as Quick, so that they keep their read leases
}

// Detector is one node's view of the other nodes, and of the links between them. All times are
// nanoseconds of the node's monotonic clock.
type Detector struct {
	fill        int64
	lagTime     int64
	preferReads bool

	now      int64
	pausedAt int64 // when this node's last pause ended
	idle     bool  // this node has no work, so its heartbeats are rarer

	lateSyncs   int64 // the total time by which this node's journal syncs have exceeded Config.Fill
	periodBegun int64 // when the current period of every lateTime began

	ownLog    progress // what this node has applied
	newestLog progress // what any node is known to have applied

	self   *Peer
	peers  []*Peer  // all known nodes, including self, in the order in which they became known
	groups []*Group // the current members, followed by those of each pending change

	heard    []*Peer // the members that this node hears
	heardIDs []string
	own      Report // this node's report; messages share its slices, so they are never modified

	// Computed by updateLiveness.
	filler     *Peer
	brokenLink bool

	// Computed by Judge.
	network  delays
	steadyAt int64 // when the network was last steady, meaning that doubt returned 0
	farthest int64 // the highest base RTT among the members that this node hears and waits for
	nearest  RTT   // the RTT of the slowest member in the nearest quorum
	distant  bool
	nearAt   int64 // when the nearest quorum last had a low base RTT, or 0 if never
}

// Peer is what a Detector knows about one node. The local node has a Peer too.
type Peer struct {
	d  *Detector
	id string

	linked  bool
	since   int64 // when the peer became a member
	heardAt int64 // when the peer was last heard, or 0 if never: see HeardAt
	// spoke is true once a message has arrived on the current link. The wait for the first message
	// reflects only distance, so it does not count as a gap.
	spoke bool
	// silent is true if the peer has exceeded the silence limit since heardAt. It stays true even if the
	// limit rises afterwards.
	silent bool
	// report is the peer's view from its heartbeats. Its fields Applied and LateSyncs may be outdated,
	// because it is replaced only when another field changes.
	report Report

	gaps peak // the longest recent gap between the peer's messages
	// answeredTo is when this node sent the latest heartbeat that the peer has answered. Before the first
	// answer, it is when the link came up.
	answeredTo int64
	trips      roundTrips
	// distance is the peer's base RTT, capped by maxBaseRTT. It does not rise while the peer's pace is
	// Slow, because such a rise comes from queueing.
	distance int64
	rating   rating // the peer's pace by this node's own measurements

	lag       lag
	late      lateTime
	lateSyncs int64 // the highest Report.LateSyncs so far
	complaint complaint

	// Computed by updateLiveness.
	sick        bool
	partitioned episode
	pace        Pace
	awaitedBy   int
	outlying    bool

	slowPace episode // whether the peer's pace is Slow, and since when
}

// Group is a set of members.
type Group struct {
	members  []*Peer
	suspects uint64 // a bit set of the members considered failed, computed by updateLiveness
}

// NewGroup returns the group of these members.
func NewGroup(members []*Peer) *Group { return &Group{members: members} }

// Suspects returns the suspect members as a bit set: bit i stands for the group's member i.
func (g *Group) Suspects() uint64 { return g.suspects }

func (g *Group) quorum() int { return len(g.members)/2 + 1 }

// minority returns how many members a quorum can do without.
func (g *Group) minority() int { return max(0, len(g.members)-g.quorum()) }

// New returns a detector that knows only its own node. The caller has to call SetGroups next.
func New(cfg Config) *Detector {
	d := &Detector{fill: int64(cfg.Fill), lagTime: int64(cfg.LagTime), preferReads: cfg.PreferReads}
	d.self = d.AddPeer(cfg.Self)
	return d
}

// Self returns the detector's own node.
func (d *Detector) Self() *Peer { return d.self }

// AddPeer adds a node, which has no link yet.
func (d *Detector) AddPeer(id string) *Peer {
	p := &Peer{d: d, id: id}
	d.peers = append(d.peers, p)
	return p
}

// RemovePeer removes a node that is neither linked nor a member.
func (d *Detector) RemovePeer(gone *Peer) {
	d.peers = slices.DeleteFunc(d.peers, func(p *Peer) bool { return p == gone })
}

// SetGroups sets the membership. groups[0] holds the current members, and each further group the members
// after one pending change.
func (d *Detector) SetGroups(groups []*Group) {
	d.groups = groups
	for _, p := range d.peers {
		p.sick = false // p may no longer be a member, and only members are reassessed
	}
	d.updateLiveness()
}

// SetTime advances the time. If this node did not run for the last paused nanoseconds, it does not
// blame the others for their silence during that time.
func (d *Detector) SetTime(now, paused int64) {
	if d.now == 0 {
		for _, p := range d.peers {
			p.since = now
		}
	}
	d.now = now
	if paused <= 0 {
		return
	}

	d.pausedAt = now
	d.NoteRest(paused)
}

// NoteRest says that heartbeats were paused for the last rested nanoseconds. That time does not count as
// silence of the peers.
func (d *Detector) NoteRest(rested int64) {
	for _, p := range d.peers {
		if p.heardAt > 0 {
			p.heardAt += rested
			p.answeredTo += rested
		}
	}
}

// IsCalm reports whether all members are healthy and near, hear each other, and have hardly been late
// within the last seconds. Only then may heartbeats pause, since otherwise their measurements are
// needed.
func (d *Detector) IsCalm() bool {
	return !d.brokenLink && !slices.ContainsFunc(d.groups[0].members, func(p *Peer) bool {
		return !p.IsHealthy() || p.pace == Slow || p.trips.Usual > d.fill/16 || p.late.total() > d.fill/2
	})
}

// SetIdle says whether this node has no work, and may send fewer heartbeats.
func (d *Detector) SetIdle(idle bool) { d.idle = idle }

// NoteJoined says that p becomes a member. It is not partitioned until the others have had the time
// to report on it.
func (p *Peer) NoteJoined() { p.since = p.d.now }

// SetLinked says that a connection to p has begun or ended.
func (p *Peer) SetLinked(linked bool) {
	p.linked, p.spoke = linked, false
	p.lag.episode, p.lag.isCurrent = episode{}, false
	if linked {
		p.heardAt, p.answeredTo, p.silent = p.d.now, p.d.now, false
	}
	p.d.updateLiveness()
}

// NoteMessage says that a message from p has arrived.
func (p *Peer) NoteMessage() {
	if p.spoke {
		p.gaps.add(p.silence(), p.d.now, p.d.LastingTime())
	}
	p.heardAt, p.spoke, p.silent = p.d.now, true, false
}

// NoteAnswer says that p has answered the heartbeat that this node sent at sentAt.
func (p *Peer) NoteAnswer(sentAt int64) {
	p.answeredTo = max(p.answeredTo, sentAt)
	if p.d.now != p.d.pausedAt {
		p.trips.add(p.d.now - sentAt)
		p.late.addAnswer(p.answerDue(sentAt), p.d.now)
	}
}

// ReviewHearing lists the members that this node hears, and reports whether they have changed. Then
// the caller has to call Judge, and send heartbeats.
func (d *Detector) ReviewHearing() (changed bool) {
	d.heard = d.heard[:0]
	for _, p := range d.peers {
		p.silent = !p.IsHeard()
		if len(d.heard) < MaxReported && p != d.self && !p.silent && p.isMember() {
			d.heard = append(d.heard, p)
		}
	}
	if slices.EqualFunc(d.heard, d.heardIDs, func(p *Peer, id string) bool { return p.id == id }) {
		return false
	}

	d.heardIDs = nil
	for _, p := range d.heard {
		d.heardIDs = append(d.heardIDs, p.id)
	}
	return true
}

// Status has the facts about a member that are computed on demand, mainly for monitoring.
type Status struct {
	Links  int  // counts the current members with a two-way link to this member, including itself
	Late   bool // at least one member finds this member repeatedly late
	Behind bool // the member has been lagging for longer than Config.LagTime
}

// Status returns the status of p.
func (p *Peer) Status() Status {
	late := slices.ContainsFunc(p.d.groups[0].members, func(q *Peer) bool { return q.complainsOf(p) })
	return Status{Links: p.countLinks(), Late: late, Behind: p.staysBehind()}
}

// isMember reports whether p is a member now, or will be after a pending membership change.
func (p *Peer) isMember() bool {
	return slices.ContainsFunc(p.d.groups, func(g *Group) bool { return slices.Contains(g.members, p) })
}
