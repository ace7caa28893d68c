package consensus

import (
	"math"
	"slices"
	"time"

	"github.com/ha/doozer/consensus/internal/detector"
)

// ClockError is the largest error of a clock's rate: a clock shows between 1-ClockError and
// 1+ClockError seconds in a second. Quartz is far better, but the daemons that set a clock may slew
// it by nearly as much for a while.
const ClockError = 0.1

// A read lease lets a member (the holder) read without a message. It has nothing to do with the
// lease of a client's session.
//
// Writes wait for the votes of holders. So a member requests read leases only while it reads, and
// for Config.LeaseIdle after that.
//
// Let h be the holder, g a grantor, L the length of a read lease, and e the clock error.
//
//   - A heartbeat of h that requests a read lease contains the time t0 of h's clock. Then g holds h
//     for L(1 + e), by its own clock, and answers GRANT with t0, L and its highestVoted from when
//     it began to hold h. A renewal repeats that value. Only the grantor's clock decides whether
//     there was a gap between two holds (TestScriptReadLeaseGap).
//   - h counts the grant until t0 + L(1 - e), with the shorter L of the two nodes
//     (TestScriptClocks).
//   - A VOTE for a mutation names the members that the voter holds. The holder rule: a mutation is
//     chosen only when there is a majority of voters whose named holders have all voted, too
//     (TestWriteWaitsForHolder). Nops are exempt.
//   - A voter votes again when a hold ends. If it named h in one vote and not in another, h no
//     longer has to vote on its account.
//   - At a time t, taken after the read arrived, let G be h and the grantors whose grants count.
//     Let p be the highest of h's applied and highestVoted, and of the values in these grants. h
//     reads once applied >= p, if h is a member, and G a majority, of every config in (applied,
//     applied + alpha]. Otherwise it asks the missing members.
//
// Why this suffices: let s be the first mutation above applied, acknowledged before the read began,
// as in read.go. Some g of G voted for s before t. If g is h, its own highestVoted includes s. If g
// began to hold h after that vote, its grant says at least s, which h has applied. If g began
// before the vote, it held h when it voted: h still counts the grant at t, which is later, and g
// holds for longer than h counts. So the vote named h. By the holder rule h had voted for s before
// s was chosen, and h's own highestVoted includes s. A vote of g that does not name h proves that g
// did not hold h: any later grant of g says a value that includes s, and any earlier one has ended.
//
// The argument needs no particular L, and no agreement on it. Each grant carries its own L, h
// counts no more than that, and g never shortens a hold (TestReadLeaseOutlastsAShorterOne). So L
// may follow the measured RTT between the two, may change with each grant, and may differ between nodes.
// A wrong measurement costs only time, and so does an omitted heartbeat: a read lease that is not renewed
// just ends.
//
// Only a recovery needs a limit of L, since the recovered cluster knows no holds. It waits until h
// has stopped reading, and h applies the limit itself, whatever g says: see MaxDefaultLease. This
// assumes that h and the node that recovers have the same Config.Fill and Config.PreferReads.
//
// A silent holder delays writes by at most L(1 + e). So g grants read leases only to a member that is
// not suspect, and that hears, and is heard by, all other such members (TestNoReadLeaseForTheDeaf). It
// grants none to a member whose vote would delay writes, and none while a mutation is stuck.

// leases is the state of read leases that is not specific to one other node.
type leases struct {
	holdsAny   bool  // a read lease that this node granted is running, or was at the last tick
	grantAfter int64 // this node grants no read leases before this time
	readAt     int64 // when this node last read, as far as it knows
}

// readGrant is the read lease that another node granted this one, the holder.
type readGrant struct {
	until int64 // when the read lease ends, by this node's clock
	seen  int64 // the grantor's highestVoted when it first granted the lease; renewals keep it
	took  int64 // the time from the request to the answer
}

// readHold is the read lease that this node, the grantor, granted another one.
type readHold struct {
	until int64 // when the granted read lease ends, by this node's clock
	seen  int64 // this node's highestVoted when it first granted the lease; renewals keep it
}

// readLeaseRequest returns Message.Num for a heartbeat. The current time requests a read lease. The
// negated time requests only an answer, by which this node measures the RTT. 0 requests nothing.
func (m *Machine) readLeaseRequest() int64 {
	switch {
	case !m.isMember(m.self):
		return 0
	case !m.mayRequestReadLeases() || !m.wantsReadLeases():
		return -m.now
	}
	return m.now
}

// mayRequestReadLeases reports whether read leases are enabled, and this node is a member of every known
// config.
func (m *Machine) mayRequestReadLeases() bool {
	return m.cfg.ReadLease > 0 && m.inAllConfigs(m.self)
}

// wantsReadLeases reports whether this node reads, or did so lately, and has not retired.
func (m *Machine) wantsReadLeases() bool {
	return m.now-m.leases.readAt < int64(m.cfg.LeaseIdle) && !m.retirement.begun
}

// NoteReads says that this node reads now. The driver calls it before a tick if it has read without
// the machine since the last one. The first read after a pause requests read leases at once.
func (m *Machine) NoteReads(now int64) {
	m.advanceClock(now)
	if !m.wantsReadLeases() && m.mayRequestReadLeases() && !m.retirement.begun {
		m.beats.early, m.beats.tickDue = true, m.now
	}
	m.leases.readAt = m.now
}

// inAllConfigs reports whether x is a member of every config that this node knows.
func (m *Machine) inAllConfigs(x *node) bool {
	for i := range m.configs {
		if m.configs[i].place(x) < 0 {
			return false
		}
	}
	return true
}

// onReadLeaseRequest grants or extends x's read lease, if x requests one and may hold it. Otherwise
// it answers without one, so that x can measure how soon this node answers.
func (m *Machine) onReadLeaseRequest(x *node, at int64) {
	if at < 0 || !m.mayHoldReadLease(x) {
		m.send(x, Message{Kind: Grant, Num: max(at, -at)})
		return
	}
	if m.now >= x.held.until {
		m.expireReadLeases()         // votes again, so that no mutation waits for x because of its expired lease
		x.held.seen = m.highestVoted // later grants that extend this lease repeat this value
	}

	length := m.readLeaseLength(x)
	x.held.until = max(x.held.until, m.now+scaleDuration(length, 1+ClockError))
	m.leases.holdsAny = true
	m.send(x, Message{Kind: Grant, Num: at, Lo: x.held.seen, Round: int64(length)})
}

// The limits of a read lease that is longer than Config.ReadLease because members are far apart. A
// recovery has to wait until a silent member has stopped reading. Nodes wait for 500 ms, and for longer
// only if they prefer reads. The node that recovers can run the previous release, so neither limit may
// grow.
const (
	MaxDefaultLease = 400 * time.Millisecond // enough for an RTT of 320 ms
	MaxDistantLease = 600 * time.Millisecond // the limit if Config.PreferReads is set
)

// readLeaseLength returns the length of the read leases between this node and x. Between regions, it
// grows with the RTT, because a grant has to remain valid until the next grant arrives.
func (m *Machine) readLeaseLength(x *node) time.Duration {
	if !m.detector.IsDistant() && !x.HasHighRTT() {
		return m.cfg.ReadLease
	}
	limit := MaxDefaultLease
	if m.cfg.PreferReads {
		limit = MaxDistantLease
	}
	return max(m.cfg.ReadLease, min(limit, m.cfg.ReadLease+time.Duration(x.RTT().Base)/2*3))
}

// isInReach reports whether x is near enough for a read lease: the grant has to arrive before the lease
// ends. For a far member, the test uses Config.ReadLease rather than the longer length between regions.
// Otherwise the first writes after a pause would wait long for that member's vote, and even longer if it
// has died. The same applies to a member that has just returned, and whose pace is not yet known.
func (m *Machine) isInReach(x *node) bool {
	length := m.readLeaseLength(x)
	if x.MayBeFar() {
		length = m.cfg.ReadLease
	}
	return x.RTT().Base < scaleDuration(length, 1-ClockError)
}

func scaleDuration(d time.Duration, by float64) int64 { return int64(float64(d) * by) }

// mayHoldReadLease reports whether x may hold a read lease. Mutations wait for the vote of each holder,
// so being able to request a lease is not enough: x must also be able to vote promptly. It must be a
// member of every config that this node knows, and be well connected to all members that are not
// suspect. While a mutation is stuck, and for a while after, there are no read leases.
func (m *Machine) mayHoldReadLease(x *node) bool {
	if m.cfg.ReadLease <= 0 {
		return false
	}
	if m.now < m.leases.grantAfter || m.mutationStuck() || !m.inAllConfigs(x) || !m.isMember(m.self) {
		return false
	}
	if x.Pace() >= detector.Awaited || !m.isInReach(x) {
		return false // writes would wait for x, or the grant would arrive too late
	}
	return x.IsWellConnected()
}

// mutationStuck reports whether a mutation that this node knows has not been learned for longer
// than healthy members need.
func (m *Machine) mutationStuck() bool {
	return m.learnedIndex < m.highestVoted && m.now-m.progressAt > m.detector.Waits().Answer
}

// onGrant records how soon x answered a heartbeat, and the read lease that x granted, if any. The
// lease's duration is measured from the time of the request.
func (m *Machine) onGrant(x *node, msg *Message) {
	if msg.Num <= 0 || msg.Num > m.now {
		return
	}
	x.NoteAnswer(msg.Num)
	until := msg.Num + scaleDuration(min(time.Duration(msg.Round), m.readLeaseLength(x)), 1-ClockError)
	if until <= max(msg.Num, x.granted.until) {
		return
	}
	x.granted = readGrant{until: until, seen: msg.Lo, took: m.now - msg.Num}
}

// readLeaseHolders returns the members of c that have a running read lease from this node. This node's
// votes for mutations name them.
func (m *Machine) readLeaseHolders(c *config) members {
	var held members
	if !m.leases.holdsAny {
		return held
	}
	for place, x := range c.nodes {
		if m.now < x.held.until {
			held = held.with(place)
		}
	}
	return held
}

// expireReadLeases ends the read leases that this node has granted and whose time is over. Then it
// repeats its votes without naming these holders, so that no mutation waits for them.
func (m *Machine) expireReadLeases() {
	if m.mutationStuck() {
		m.leases.grantAfter = m.now + 8*int64(m.cfg.Fill)
	}
	if !m.leases.holdsAny {
		return
	}

	m.leases.holdsAny = false
	ended := false
	for _, x := range m.nodes {
		switch {
		case m.now < x.held.until:
			m.leases.holdsAny = true
		case x.held.until > 0:
			x.held, ended = readHold{}, true
		}
	}
	if ended {
		m.voteAgain()
	}
}

// voteAgain repeats this node's votes for mutations that are not learned yet. The new votes name the
// members that now have a read lease from this node.
func (m *Machine) voteAgain() {
	for s, in := range m.win.instances(m.win.lo, min(m.highestVoted, m.win.hi)) {
		if m.win.isLearned(s) || in.vval == nil || in.voted() == 0 {
			continue
		}
		c := m.configs.at(s)
		if x := c.coordinator(s, in.vrnd); x != m.self {
			m.sendVote(x, s, in, c)
		} else {
			m.countVote(s, in, c, c.self, in.vrnd, m.readLeaseHolders(c))
		}
	}
}

// ReadUntil returns the time, by this node's clock, until which the applied state can be read
// linearizably without a message, or 0. It may change with every input.
//
// A driver that reads in another goroutine has to publish the new value there before it sends the
// messages that follow from the input. The reader takes the time after its read arrived, compares
// it, and then reads the store.
func (m *Machine) ReadUntil() int64 {
	if m.applied < m.highestVoted {
		return 0
	}
	return m.readLeasesEnd()
}

// readLeasesEnd returns until when this node has read leases in all configs, or 0.
func (m *Machine) readLeasesEnd() int64 {
	until := int64(math.MaxInt64)
	for i := range m.configs {
		until = min(until, m.readLeaseIn(&m.configs[i]))
	}
	if until <= m.now {
		return 0
	}
	return until
}

// readLeaseIn returns the time until which this node has read leases from a majority of c, counting
// itself. A grant counts only if this node has applied the seqn that the grant carries.
func (m *Machine) readLeaseIn(c *config) int64 {
	if c.self < 0 {
		return 0
	}
	var buf [MaxMembers]int64
	ends := buf[:0]
	for _, x := range c.nodes {
		switch {
		case x == m.self:
			ends = append(ends, math.MaxInt64)
		case x.granted.seen <= m.applied:
			ends = append(ends, x.granted.until)
		}
	}

	if len(ends) < quorum(c) {
		return 0
	}
	slices.Sort(ends)
	return ends[len(ends)-quorum(c)]
}

// readLeaseGrantors returns the nodes from which this node has an unexpired read lease.
func (m *Machine) readLeaseGrantors() []*node {
	var list []*node
	for _, x := range m.nodes {
		if m.now < x.granted.until {
			list = append(list, x)
		}
	}
	return list
}
