package client

import (
	"time"

	"github.com/ha/doozer/client/internal/reconnect"
	"github.com/ha/doozer/internal/api/verbs"
	"github.com/ha/doozer/proto"
)

// callKind says what a node needs for an answer. Each kind has its own latency, and its answers say
// nothing about the others: a node without quorum still reads its own copy.
type callKind uint8

const (
	neverLate callKind = iota // the call waits on purpose, may take long, or must not be repeated
	localRead
	quorumRead
	quorumWrite
	longRead  // a read of the journal, the history, or the node's status
	sickCheck // a quorum check at a node that reports itself as sick
	callKinds
)

// kind returns the kind of a request. seen is the highest revision that the client knows.
func (q *request) kind(seen int64) callKind {
	switch {
	case !q.hedges:
		return neverLate
	case q.isCheck:
		return sickCheck
	case q.isStamped(), q.verb == proto.Request_NOP, q.verb == proto.Request_TXN && q.idempotent:
		return quorumWrite
	case q.verb == proto.Request_SELF:
		return localRead
	case q.readsJournal() && q.verb != proto.Request_WALK && q.verb != proto.Request_GETDIR && q.msg.Local == nil:
		// WALK and GETDIR are excluded: a listing cannot be open at two nodes, and other nodes may lack
		// its revision.
		return longRead
	case q.msg.Until != nil && *q.msg.Until <= seen, q.verb == proto.Request_CLIENTS, q.verb == proto.Request_STATUS:
		return longRead
	case q.info.Does != verbs.Reads, q.readsJournal(), q.msg.Durable != nil, q.msg.GetRev() > seen:
		return neverLate
	case q.msg.Local != nil, q.msg.Rev != nil:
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
	probing  bool // a workProbe is open

	// frame and received are the results of proto.Conn's Owed and Received at the last call of
	// notePartialAnswer.
	frame, received uint64
}

// lateAt returns when the calls of a kind are late.
func (l *lateCalls) lateAt(kind callKind) reconnect.Time {
	switch kind {
	case sickCheck: // a weak node answers slowly, and that is no reason to move far away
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
func (c *conn) age() reconnect.Time { return time.Since(c.opened) }

// timeCalls turns on the detection of late calls. least is the minimum time until a call is late, and
// roundTrip is the first estimate of the latency.
func (c *conn) timeCalls(least, roundTrip time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.calls.least = least
	for kind := range c.calls.backlogs {
		c.calls.backlogs[kind].NoteLatency(roundTrip)
	}
}

// beginTiming notes a request that can be late. mu is held.
func (c *conn) beginTiming(kind callKind, now reconnect.Time) {
	l := &c.calls
	l.backlogs[kind].Add(now, c.bytesInTransitLocked())
	if l.timer == nil {
		l.timer = time.AfterFunc(l.least, c.checkLateness)
	} else if !l.timerSet {
		l.timer.Reset(l.least)
	}
	l.timerSet = true
}

// timeAnswer notes an answer to a request that can be late. After that a stream is never late,
// because only this node keeps its revision. mu is held.
func (c *conn) timeAnswer(tag int32, p *openRequest, now reconnect.Time) {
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

// notePartialAnswer gives all calls more time while they wait behind an answer that is arriving. If
// the same one was arriving at the last check, the link is slow, and may pause. mu is held.
func (c *conn) notePartialAnswer(now reconnect.Time) {
	l, frame, received := &c.calls, c.frames.Owed(), c.frames.Received()
	if frame != 0 && received != l.received {
		bytes := c.bytesInTransitLocked()
		if frame == l.frame {
			bytes = proto.LargestValue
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

// workProbe is a linearizable read on behalf of calls that are costly to repeat: large writes, and
// long reads. Its answer shows that the node has received them, has quorum, and applies
// changes. So they get more time. A second attempt would only add to the load. A write that
// hangs nevertheless ends by the node's own time limit, and then moves.
type workProbe struct{ conn *conn }

// needsProbe reports whether to send a workProbe: none is open, and a long read or a large write will
// soon be late. mu is held.
func (c *conn) needsProbe(now reconnect.Time) bool {
	l := &c.calls
	soon := now + 2*l.least + reconnect.TransferTime(c.bytesInTransitLocked())/2
	return !l.probing && (l.lateAt(longRead) <= soon || c.largeWrites > 0 && l.lateAt(quorumWrite) <= soon)
}

// takeReply implements sink.
func (p workProbe) takeReply(r reply) {
	c := p.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.calls.probing = false; r.err != nil {
		return
	}
	c.calls.backlogs[longRead].NoteProgress(c.age(), c.bytesInTransitLocked())
	if c.largeWrites > 0 {
		c.calls.backlogs[quorumWrite].NoteProgress(c.age(), c.bytesInTransitLocked())
	}
	c.reviseLateness()
}

// isOnTime reports whether no call is late.
func (c *conn) isOnTime() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.age() < c.calls.firstLateAt()
}

// reviseLateness tells the linkLoop if no call is late any longer. mu is held.
func (c *conn) reviseLateness() {
	if c.late.Load() && c.age() < c.calls.firstLateAt() {
		c.late.Store(false)
		notify(c.wake)
	}
}

// checkLateness tells the linkLoop of late calls, and sets the timer. On a replaced connection it also
// moves the late calls to the current connection.
func (c *conn) checkLateness() {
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
		c.postRequest(&newCall(proto.Request_REV).request, workProbe{c})
	}
	if isLate && replaced {
		c.wakeLateCalls()
		c.moveRequests(func(p openRequest) bool { return p.isStream && now >= l.lateAt(p.kind) })
	}
}

// wakeLateCalls makes the late calls ask other nodes too. It reports whether only streams are late,
// which cannot be open at two nodes.
func (c *conn) wakeLateCalls() (onlyStreams bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.age()
	onlyStreams = now >= c.calls.firstLateAt()
	for _, p := range c.requests {
		if cl, ok := p.sink.(*call); ok && now >= c.calls.lateAt(p.kind) {
			onlyStreams = false
			if len(cl.done) == 0 { // keep the channel's second slot free for the answer
				cl.done <- false
			}
		}
	}
	return onlyStreams
}
