package consensus

import (
	"cmp"
	"slices"
)

// A write needs the skips of the owners below it, and the votes of members with a read lease. So
// one slow or distant member could delay all writes. Therefore each member measures how soon the
// others answer its heartbeats: usually (the median of 16 answers), and at least (the base
// RTT). It compares them with the last member that it needs for a majority, and reports the paces
// in later heartbeats. The highest pace counts.
//
//   - Far and slow members skip their slots ahead of use, twice as many as others need until the
//     next skips arrive: see skipTarget.
//   - Members do not renew the read lease of an awaited member, which delays their votes: see
//     mayHoldReadLease.
//   - A member for whose entries the others should not wait forwards its clients' writes to the
//     nearest quick member, and so keeps skipping: see delaysOthers. This has a price: if the other
//     member ends, the outcome is unknown. What others forward to such a member, it nominates
//     itself, so no write is forwarded twice.
//
// A slow member measures its own slowness. So its word "slow" counts only if no more members say
// that of it than of the other one. A member is slow after four measurements in a row, and quick
// again after 16 times fill without any. Where nodes wait for answers, fill stands for 2.5 times
// the highest base RTT to a healthy member, if that is more. With Config.PreferReads far members
// count as quick.
//
// A full load of writes can make a healthy member slow. That ends with the load, so then three
// prompt answers in a row make it quick again: see hasRecovered.
//
// Safety does not depend on paces. A read lease ends as any other does, next only grows, and a
// member forwards writes as a follower does.

// pace says how soon a member answers. Each value has the effects of the ones before it.
type pace uint8

const (
	quick   pace = iota // its answers arrive about as soon as those of the nearest majority
	far                 // its base RTT is higher: it skips its slots ahead of use
	awaited             // it is far, and a member that writes would wait for its vote: it gets no read lease
	slow                // it answers later than its RTT explains: it passes its writes on
)

// health is the part of a Machine with what it knows of the links between the members, and of their
// speed.
type health struct {
	heard        []ID       // the members that this node hears
	paces        paceSet    // of heard, as this node judges them
	disconnected bool       // two members that this node hears do not hear each other
	farthest     int64      // the highest base RTT to a healthy member
	nearest      answerTime // of the last member that this node needs for a majority
	pausedAt     int64      // when this node was last paused
	quietBeats   int        // heartbeats in a row with far fewer writes than there were lately
}

// responseTimes are the latest times from a heartbeat to its answer.
type responseTimes struct {
	last  [16]int64 // a ring
	count int       // of all so far
}

func (t *responseTimes) add(d int64) {
	t.last[t.count%len(t.last)] = d
	t.count++
}

// enough reports whether there are enough times to judge by.
func (t *responseTimes) enough() bool { return t.count >= len(t.last)/2 }

// usualAndBaseRTT returns the median, which one long pause does not change, and the least time,
// which is the base RTT.
func (t *responseTimes) usualAndBaseRTT() answerTime {
	sorted := t.last
	n := min(t.count, len(sorted))
	slices.Sort(sorted[:n])
	return answerTime{usual: sorted[n/2], baseRTT: sorted[0]}
}

// longestOfLast returns the longest of the last n times. There must be so many.
func (t *responseTimes) longestOfLast(n int) (longest int64) {
	for i := t.count - n; i < t.count; i++ {
		longest = max(longest, t.last[i%len(t.last)])
	}
	return longest
}

// answerTime is how long a member takes to answer.
type answerTime struct{ usual, baseRTT int64 }

// judgePace returns the pace of a member with the times x. nearest has those of the last member
// that a majority needs, and margin is a difference that does not count.
func judgePace(x, nearest answerTime, margin int64) pace {
	limit := nearest.usual + nearest.usual/8 + margin
	switch {
	case x.usual <= limit:
		return quick
	case x.baseRTT <= limit, x.usual-x.baseRTT > 2*(nearest.usual-nearest.baseRTT)+2*margin:
		return slow
	}
	return far
}

// paceMargin is how much later an answer may come, as a part of the fill time: 2 ms of 70.
const paceMargin = 32

// maxBaseRTT limits the RTT with which this node's timeouts grow, in fill times.
const maxBaseRTT = 8

// calmFills is the time, in fill times, after which a member that answers more quickly gets a
// better pace.
const calmFills = 16

// judgePaces rates each other member as quick, far, awaited or slow, by comparing its RTTs with
// those of the nearest majority. The next heartbeat carries the ratings.
func (m *Machine) judgePaces() {
	nearest, ok := m.nearestMajority(m.currentConfig())
	m.health.nearest = nearest
	if ok {
		m.judgeDistance(nearest.baseRTT)
	}
	margin := int64(min(m.cfg.Fill, DefaultFill)) / paceMargin
	m.health.farthest = 0
	for _, x := range m.nodes {
		if x == m.self {
			continue
		}
		if m.isMember(x) && m.hearsFrom(x) {
			m.health.farthest = max(m.health.farthest, min(x.answers.baseRTT, maxBaseRTT*int64(m.cfg.Fill)))
		}
		p := quick
		if ok && x.times.enough() && m.isMember(x) {
			p = judgePace(x.answers, nearest, margin)
		}
		switch {
		case p == far && m.cfg.PreferReads:
			p = quick
		case p == far && m.writesMuch():
			p = awaited
		}
		if m.hasRecovered(x, nearest.baseRTT+margin) {
			p, x.judged = quick, quick
		}
		x.judgeAs(p, m.now, calmFills*int64(m.cfg.Fill))
	}

	m.health.paces = paceSet{}
	for i, id := range m.health.heard {
		m.health.paces = m.health.paces.with(i, m.byID[id].judged)
	}

	m.updateLiveness()
	for _, x := range m.nodes {
		if x.pace < slow {
			x.slowSince = 0
		} else if x.slowSince == 0 {
			x.slowSince = m.now
		}
	}
}

const (
	quietPart   = 8 // a load has ended when the writes fall below this part of it
	promptInRow = 3
	maxRetests  = 8 // of a slow member: if it is slow by itself, it also answers promptly at times
)

// countQuietBeat counts the heartbeats in a row whose interval had less than 1/quietPart of the
// recent writes, which shows that a load has ended. It runs before the count of writes is reset.
func (m *Machine) countQuietBeat() {
	m.health.quietBeats++
	if m.writes[0] >= m.writes[1]/quietPart {
		m.health.quietBeats = 0
	}
}

// hasRecovered reports whether a load has just ended, and x's latest answers took at most limit.
// The median of its answers then still describes the load. It is called once for each judgement.
func (m *Machine) hasRecovered(x *node, limit int64) bool {
	if x.judged != slow {
		x.retests = 0
	}
	if m.health.quietBeats < promptInRow || x.retests >= maxRetests || !x.times.enough() {
		return false
	}
	x.retests++
	return x.times.longestOfLast(promptInRow) <= limit
}

// writesMuch reports whether this node writes more than the pulse of an idle one.
func (m *Machine) writesMuch() bool { return m.wroteTwiceWithin(calmFills / 2) }

// wroteTwiceWithin reports whether this node nominated two mutations within the last fills fill
// times.
func (m *Machine) wroteTwiceWithin(fills int64) bool {
	return m.wroteAt[0] > 0 && m.now-m.wroteAt[0] < fills*int64(m.cfg.Fill)
}

// updatePaces sets the pace of each member of c to the highest that this node or a member that it
// hears says. A slow member cannot measure the others: its own stops make them look slow. So it
// counts only if no fewer members say that of the other one.
func (m *Machine) updatePaces(c *config) {
	var slowFor [MaxMembers]int
	for i, y := range c.nodes {
		y.awaitedBy = 0
		for _, x := range c.nodes {
			switch m.paceBy(x, y) {
			case slow:
				slowFor[i]++
				fallthrough
			case far, awaited:
				y.awaitedBy++
			}
		}
		y.outlying = (y.awaitedBy > 0 || y.outlying) && m.isOutlying(c, y)
	}

	for i, y := range c.nodes {
		y.pace = quick
		for k, x := range c.nodes {
			if p := m.paceBy(x, y); p < slow || slowFor[k] <= slowFor[i] {
				y.pace = max(y.pace, p)
			}
		}
	}
}

// isLastinglySlow reports whether x has been slow for so long that its slowness was measured more
// than once. Only then does a member pass its writes on: if the other one dies, their outcome is
// unknown. A busy machine can make a healthy member look slow for a moment.
func (m *Machine) isLastinglySlow(x *node) bool {
	return x.slowSince > 0 && m.now-x.slowSince > m.lastingTime()
}

// lastingTime returns how long a state such as slow or distant has to last before this node acts on
// it: by default 2.2 s. A single wrong measurement expires in half of that time.
func (m *Machine) lastingTime() int64 { return 2 * calmFills * int64(m.cfg.Fill) }

// isOutlying reports whether a majority of c says that y is not quick. One lost packet can silence
// a distant member for longer than fill, and that changes nothing: the last word of a member counts
// until it is partitioned, and one that does not hear y agrees with the previous result.
func (m *Machine) isOutlying(c *config, y *node) bool {
	var by members
	for place, x := range c.nodes {
		says := y.judged > quick
		if x != m.self {
			i := slices.Index(x.hears, y.id)
			says = x.linked && (x.paces.of(i) > quick || i < 0 && y.outlying)
		}
		if says && x != y && !x.partitioned {
			by = by.with(place)
		}
	}
	return by.majority(len(c.nodes))
}

// paceBy returns how x rates the speed of y, by x's last heartbeat or this node's own measurements.
// It returns quick if this node does not hear x.
func (m *Machine) paceBy(x, y *node) pace {
	switch {
	case x == y || !m.hearsFrom(x):
		return quick
	case x == m.self:
		return y.judged
	}
	return x.paces.of(slices.Index(x.hears, y.id))
}

// paceSet has the paces of a list of nodes, as two bits for each.
type paceSet struct{ low, high int64 }

func (s paceSet) of(i int) pace {
	if i < 0 {
		return quick
	}
	return pace(s.low>>i&1 | s.high>>i&1<<1)
}

func (s paceSet) with(i int, p pace) paceSet {
	return paceSet{low: s.low | int64(p&1)<<i, high: s.high | int64(p>>1)<<i}
}

// answerWait returns how long this node waits for answers before it does something else:
// Config.Fill, or longer if members are far away.
func (m *Machine) answerWait() int64 { return max(int64(m.cfg.Fill), m.health.farthest/2*5) }

// lateInRow is how many judgements in a row make a member slower. The first ones may compare times
// from before and after a change of the network.
const lateInRow = 4

// judgeAs sets x's pace to p: after a few judgements in a row if that is slower than before, and
// after calm without such a one if it is quicker.
func (x *node) judgeAs(p pace, now, calm int64) {
	if p > x.judged {
		x.lateJudgements++
	} else {
		x.lateJudgements = 0
	}
	switch {
	case p > x.judged && x.lateJudgements < lateInRow:
	case p < x.judged && now-x.judgedAt <= calm:
	default:
		x.judged, x.judgedAt, x.lateJudgements = p, now, 0
	}
}

// nearestMajority returns the times of the last member that this node needs for a majority of c, if
// the members answer as soon as usual.
func (m *Machine) nearestMajority(c *config) (answerTime, bool) {
	others := quorum(c) - 1
	if c.self < 0 || others == 0 {
		return answerTime{}, false
	}

	var buf [MaxMembers]answerTime
	times := buf[:0]
	for _, x := range c.nodes {
		if x != m.self && x.times.enough() && m.hearsFrom(x) {
			times = append(times, x.answers)
		}
	}

	if len(times) < others {
		return answerTime{}, false
	}
	slices.SortFunc(times, func(a, b answerTime) int { return cmp.Compare(a.usual, b.usual) })
	return times[others-1], true
}
