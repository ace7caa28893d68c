package conn

import (
	"time"

	"github.com/ha/doozer/client/internal/reconnect"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/proto/verbs"
)

// callKind classifies calls by what the node needs to answer them, such as a quorum. Lateness is tracked
// separately for each kind, because quick answers of one kind say nothing about the others: a node
// without quorum still reads its own copy.
type callKind uint8

const (
	neverLate callKind = iota // the call waits on purpose, may take long, or must not be repeated
	localRead
	quorumRead
	quorumWrite
	longRead  // a read of the journal, the history, the users' rules, or the node's status
	sickCheck // a quorum check at a node that reports itself as sick
	callKinds
)

// kind returns the kind of a request. seen is the highest revision that the client knows.
func (q *Request) kind(seen int64) callKind {
	switch {
	case !q.hedges:
		return neverLate
	case q.isCheck:
		return sickCheck
	case q.isStamped(), q.Verb == proto.Request_NOP, q.Verb == proto.Request_REGISTER,
		q.Verb == proto.Request_TXN && q.Idempotent:
		return quorumWrite
	case q.Verb == proto.Request_SELF:
		return localRead
	case q.beginsNow():
		return quorumRead
	case q.readsJournal() && q.Verb != proto.Request_WALK && q.Verb != proto.Request_LIST && q.Verb != proto.Request_GETDIR &&
		q.Msg.Local == nil:
		// Listings are excluded: a listing cannot be open at two nodes, and other nodes may lack
		// its revision.
		return longRead
	case q.Msg.Until != nil && *q.Msg.Until <= seen, q.Verb == proto.Request_CLIENTS, q.Verb == proto.Request_STATUS,
		q.Verb == proto.Request_EXPOSURE, q.Verb == proto.Request_WATCHERS, q.Verb == proto.Request_RULES:
		return longRead
	case q.info.Does != verbs.Reads, q.readsJournal(), q.Msg.Durable != nil, q.Msg.GetRev() > seen:
		return neverLate
	case q.Msg.Local != nil, q.Msg.Rev != nil:
		return localRead
	}
	return quorumRead
}

// lateCalls finds the late calls of a connection, whose mu guards it. One timer serves all calls.
// It runs while any is open, and answers do not reset it.
type lateCalls struct {
	least    time.Duration // minimum time until a call is late; 0: no call is ever late
	backlogs [callKinds]reconnect.Backlog
	timer    *time.Timer
	timerSet bool
	probing  bool // a read that checks whether the node still works (workProbe) is unanswered

	// frame identifies the answer that had arrived only in part at the last call of notePartialAnswer, or
	// is 0. received is the number of bytes that the connection had read by then.
	frame, received uint64
}

// lateAt returns when the calls of a kind are late.
func (l *lateCalls) lateAt(kind callKind) reconnect.Time {
	switch kind {
	case sickCheck: // Wait longer: a sick node answers slowly, and that is no reason to move to a distant node.
		return l.backlogs[kind].LateAt(6 * l.least)
	case longRead:
		return l.backlogs[kind].LateAt(2 * l.least) // doubled, to leave time for a workProbe
	}
	return l.backlogs[kind].LateAt(l.least)
}

// firstLateAt returns the earliest time at which an open call becomes late.
func (l *lateCalls) firstLateAt() reconnect.Time {
	return min(l.lateAt(localRead), l.lateAt(quorumRead), l.lateAt(quorumWrite), l.lateAt(longRead), l.lateAt(sickCheck))
}

// age returns the time since the connection was opened. Calls are timed by this clock.
func (c *Conn) age() reconnect.Time { return time.Since(c.opened) }

// timeCalls turns on the detection of late calls. least is the minimum time until a call is late, and
// roundTrip is the first estimate of the latency.
func (c *Conn) timeCalls(least, roundTrip time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.calls.least = least
	for kind := range c.calls.backlogs {
		c.calls.backlogs[kind].NoteLatency(roundTrip)
	}
}

// beginTiming notes a request that can be late. mu is held.
func (c *Conn) beginTiming(kind callKind, now reconnect.Time) {
	l := &c.calls
	l.backlogs[kind].Add(now, c.bytesInTransitLocked())
	if l.timer == nil {
		l.timer = time.AfterFunc(l.least, c.checkLateness)
	} else if !l.timerSet {
		l.timer.Reset(l.least)
	}
	l.timerSet = true
}

// timeAnswer updates the latency estimate with an answer to p, and restarts the wait of the calls of
// that kind. After its first answer a stream can no longer become late and move, because only this node
// keeps the stream's revision. mu is held.
func (c *Conn) timeAnswer(tag int32, p *openRequest, now reconnect.Time) {
	backlog := &c.calls.backlogs[p.kind]
	backlog.NoteProgress(now, c.bytesInTransitLocked())
	backlog.NoteLatency(now - p.sent)
	if p.isStream && c.requests[tag].sink != nil {
		backlog.Remove()
		p.kind = neverLate
		c.requests[tag] = *p
	}
	c.reviseLateness()
}

// notePartialAnswer restarts the wait of all calls while the bytes of a large answer keep arriving,
// since their own answers queue behind it. If the same answer was already arriving at the last check,
// the network is slow and may pause, so the calls also get the transfer time of the largest value. mu is
// held.
func (c *Conn) notePartialAnswer(now reconnect.Time) {
	l, frame, received := &c.calls, c.frames.Owed(), c.frames.Received()
	if frame != 0 && received != l.received {
		bytes := c.bytesInTransitLocked()
		if frame == l.frame {
			bytes = proto.MaxValue
		}
		for kind := range l.backlogs {
			l.backlogs[kind].NoteProgress(now, bytes)
		}
	}
	l.frame, l.received = frame, received
}

// largeValues is the size of a write's values, in bytes, from which sending the write to a second node
// costs more than probing the first node: see workProbe.
const largeValues = 16 << 10

// workProbe is a linearizable read that is sent behind slow calls that are costly to repeat: large
// writes, and reads that may take long. Its answer shows that the node has received those calls, has
// quorum, and applies changes. So the calls get more time, since repeating them at another node would
// only add to the load. If a write hangs anyway, the node's own time limit ends it, and it is then sent
// to another node.
type workProbe struct{ conn *Conn }

// needsProbe reports whether to send a workProbe: none is open, and a long read or a large write will
// soon be late. mu is held.
func (c *Conn) needsProbe(now reconnect.Time) bool {
	l := &c.calls
	soon := now + 2*l.least + reconnect.TransferTime(c.bytesInTransitLocked())/2
	return !l.probing && (l.lateAt(longRead) <= soon || c.largeWrites > 0 && l.lateAt(quorumWrite) <= soon)
}

// takeReply implements sink.
func (p workProbe) takeReply(r Reply) {
	c := p.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.calls.probing = false; r.Err != nil {
		return
	}
	c.calls.backlogs[longRead].NoteProgress(c.age(), c.bytesInTransitLocked())
	if c.largeWrites > 0 {
		c.calls.backlogs[quorumWrite].NoteProgress(c.age(), c.bytesInTransitLocked())
	}
	c.reviseLateness()
}

// isOnTime reports whether no call is late.
func (c *Conn) isOnTime() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.age() < c.calls.firstLateAt()
}

// reviseLateness clears c.late and wakes the linkLoop once all open calls are on time again. mu is held.
func (c *Conn) reviseLateness() {
	if c.late.Load() && c.age() < c.calls.firstLateAt() {
		c.late.Store(false)
		notify(c.wake)
	}
}

// checkLateness tells the linkLoop of late calls, and sets the timer. On a replaced connection it also
// moves the late calls to the current connection.
func (c *Conn) checkLateness() {
	c.mu.Lock()
	l, now := &c.calls, c.age()
	if l.timerSet = c.err == nil && l.firstLateAt() != reconnect.Never; !l.timerSet {
		c.mu.Unlock()
		return
	}

	c.notePartialAnswer(now)
	pause := l.least // a call that begins from now on cannot be late sooner
	for kind := range callKinds {
		if left := l.lateAt(kind) - now; left > 0 {
			pause = min(pause, left)
		}
	}
	l.timer.Reset(pause)
	isLate, replaced := now >= l.firstLateAt(), c.draining
	if c.late.Swap(isLate) != isLate {
		notify(c.wake)
	}
	probes := c.needsProbe(now)
	l.probing = l.probing || probes
	c.mu.Unlock()

	if probes {
		c.postRequest(&NewCall(proto.Request_REV).Request, workProbe{c})
	}
	if isLate && replaced {
		c.wakeLateCalls()
		c.moveRequests(func(p openRequest) bool { return p.isStream && now >= l.lateAt(p.kind) })
	}
}

// wakeLateCalls wakes the late calls, so that they ask other nodes too. It returns true if there are
// late requests, but only streams or quorum checks, which it does not wake. A stream cannot be open at
// two nodes.
func (c *Conn) wakeLateCalls() (onlyStreams bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.age()
	onlyStreams = now >= c.calls.firstLateAt()
	for _, p := range c.requests {
		if cl, ok := p.sink.(*Call); ok && now >= c.calls.lateAt(p.kind) {
			onlyStreams = false
			if len(cl.done) == 0 { // keep the channel's second slot free for the answer
				cl.done <- false
			}
		}
	}
	return onlyStreams
}
