package peer

import (
	"cmp"
	"container/list"

	"github.com/ha/doozer/server"
)

// Limits on all writes that wait. Further ones are refused, and the client may try another node.
const (
	maxWaiting      = 1 << 18
	maxWaitingBytes = 256 << 20
)

const (
	// flowTurn is how many writes a connection passes on in its turn. They are answered together,
	// because a single answer costs a system call at both ends, more than everything else about it.
	flowTurn = 32
	// maxInteractive is how many writes an interactive connection has in progress, in the queue or
	// in consensus.
	maxInteractive = 4
	// interactiveShare is the part of the limits that bulk connections leave to interactive ones:
	// one in so many.
	interactiveShare = 8
	// largeWrite is the size from which a write takes turns by its bytes.
	largeWrite = 4 << 10
	// largeTurn is how many bytes of large writes end the turn of a connection.
	largeTurn = 512 << 10
)

// fairQueue holds the writes that wait for consensus, in order for each connection. It tells
// interactive connections, with few writes in progress, from bulk connections, with many. While
// both kinds wait, they take turns, with one write each. So a client that sends one write at a time
// does not wait for clients that pipeline many, and those do not starve. Within each kind the order
// is round robin.
//
// A connection whose next write is large waits in a third ring, because consensus takes only a few
// such writes at a time. The small writes of other connections pass them.
type fairQueue struct {
	flows       map[flowKey]*flow
	interactive list.List // of *flow: those with writes that wait
	bulk        list.List
	large       list.List
	// the next write is from a bulk connection, if one waits, because the last was from an
	// interactive one
	bulkNext bool
	wasLarge bool  // the last write was large
	heldFrom int64 // large writes from before this time wait in the bulk ring
	n        int
	bytes    int
	maxBytes int // limit for bytes; 0: maxWaitingBytes
}

// flowKey names a flow. The renewals of a connection are a flow of their own, so that they pass its
// other writes.
type flowKey struct {
	to     server.Completer
	renews bool
}

// flow holds the writes of one connection that are in progress.
type flow struct {
	flowKey
	items []waiting
	head  int
	open  int           // writes that consensus has
	left  int           // how many more it passes on in this turn; 0: its turn has not begun
	spent int           // bytes of large writes in this turn
	ring  *list.List    // one of the queue's; nil: none of its writes waits
	place *list.Element // its element in the ring
}

// waiting is a write in the queue.
type waiting struct {
	p     server.Proposal
	since int64 // the beginning of the turn that took it from the inbox
}

// push adds p, unless too many writes wait.
func (q *fairQueue) push(now int64, p server.Proposal) bool {
	key := flowKey{p.To, p.Renews}
	l := q.flows[key]
	if !q.hasRoom(l != nil && l.inProgress() >= maxInteractive, isLarge(&p)) {
		return false
	}
	if l == nil {
		if q.flows == nil {
			q.flows = make(map[flowKey]*flow)
		}
		l = &flow{flowKey: key}
		q.flows[key] = l
	}

	l.items = append(l.items, waiting{p, now})
	q.n++
	q.bytes += len(p.Mutation)
	q.chooseRing(l)
	return true
}

func isLarge(p *server.Proposal) bool { return len(p.Mutation) >= largeWrite }

func (l *flow) inProgress() int { return l.open + len(l.items) - l.head }

// chooseRing puts a flow into the ring for its next write. A bulk flow stays one while small writes
// of it wait.
func (q *fairQueue) chooseRing(l *flow) {
	switch next := &l.items[l.head]; {
	case isLarge(&next.p) && next.since >= q.heldFrom:
		l.joinRing(&q.large)
	case isLarge(&next.p) || l.ring == &q.bulk || l.inProgress() > maxInteractive:
		l.joinRing(&q.bulk)
	default:
		l.joinRing(&q.interactive)
	}
}

// releaseLarge moves the large writes that are older than a time to the bulk ring.
func (q *fairQueue) releaseLarge(before int64) {
	q.heldFrom = before
	for e := q.large.Front(); e != nil; {
		l := e.Value.(*flow)
		e = e.Next()
		q.chooseRing(l)
	}
}

// hasRoom reports whether one more write may wait. Large writes of interactive connections get half
// of their share: each HTTP request looks like such a connection.
func (q *fairQueue) hasRoom(bulk, large bool) bool {
	n, bytes := maxWaiting, cmp.Or(q.maxBytes, maxWaitingBytes)
	if bulk {
		n, bytes = n-n/interactiveShare, bytes-bytes/interactiveShare
	} else if large {
		bytes -= bytes / interactiveShare / 2
	}
	return q.n < n && q.bytes <= bytes
}

// joinRing moves a flow to the end of a ring, unless it is in it.
func (l *flow) joinRing(ring *list.List) {
	if l.ring != ring {
		l.leaveRing()
		l.ring, l.place = ring, ring.PushBack(l)
	}
}

func (l *flow) leaveRing() {
	if l.ring != nil {
		l.ring.Remove(l.place)
		l.ring, l.place, l.left, l.spent = nil, nil, 0, 0
	}
}

// canPop reports whether pop would return a write.
func (q *fairQueue) canPop(largeToo bool) bool {
	return q.interactive.Len() > 0 || q.bulk.Len() > 0 || largeToo && q.large.Len() > 0
}

// pop takes the next write. It is in progress until finish is called with its flow. Large writes
// wait unless largeToo is set. Then they alternate with small ones.
func (q *fairQueue) pop(largeToo bool) (w waiting, from *flow, ok bool) {
	if !q.canPop(largeToo) {
		return w, nil, false
	}
	q.wasLarge = largeToo && q.large.Len() > 0 && (!q.wasLarge || !q.canPop(false))
	if q.wasLarge {
		from = q.nextLarge()
	} else {
		from = q.nextSmall()
	}
	from.open++
	return q.takeFirst(from), from, true
}

// nextLarge returns the flow that passes on a large write now, and counts that for its turn.
func (q *fairQueue) nextLarge() *flow {
	l := q.large.Front().Value.(*flow)
	l.spent += len(l.items[l.head].p.Mutation)
	if l.spent >= largeTurn {
		l.spent = 0
		q.large.MoveToBack(l.place)
	}
	return l
}

// nextSmall is nextLarge for the other writes.
func (q *fairQueue) nextSmall() *flow {
	ring := &q.interactive
	if ring.Len() == 0 || q.bulkNext && q.bulk.Len() > 0 {
		ring = &q.bulk
	}

	q.bulkNext = ring == &q.interactive
	l := ring.Front().Value.(*flow)
	if l.left == 0 {
		l.left = min(len(l.items)-l.head, flowTurn) // writes that come meanwhile wait for the next turn
	}
	if l.left--; l.left == 0 {
		ring.MoveToBack(l.place)
	}
	return l
}

// finish ends a write that pop has returned.
func (q *fairQueue) finish(from *flow) {
	from.open--
	q.forgetIdle(from)
}

// forgetIdle deletes a flow that has no write in progress.
func (q *fairQueue) forgetIdle(l *flow) {
	if l.open == 0 && l.ring == nil {
		delete(q.flows, l.flowKey)
	}
}

// popOld takes a write that is older than a time, if there is one, and ends it.
func (q *fairQueue) popOld(before int64) (w waiting, ok bool) {
	for _, ring := range []*list.List{&q.interactive, &q.bulk, &q.large} {
		for e := ring.Front(); e != nil; e = e.Next() {
			if l := e.Value.(*flow); l.items[l.head].since < before {
				w = q.takeFirst(l)
				q.forgetIdle(l)
				return w, true
			}
		}
	}
	return w, false
}

// compactFrom is how many taken items may stand at the front of a flow. A flow that never gets
// empty must not grow.
const compactFrom = 64

// takeFirst takes the first write of a flow. An empty flow leaves its ring.
func (q *fairQueue) takeFirst(l *flow) waiting {
	w := l.items[l.head]
	l.items[l.head] = waiting{}
	l.head++
	q.n--
	q.bytes -= len(w.p.Mutation)
	if l.head == len(l.items) {
		l.items, l.head = l.items[:0], 0
		l.leaveRing()
		return w
	}

	q.chooseRing(l)
	if l.head > compactFrom && l.head > len(l.items)/2 {
		n := copy(l.items, l.items[l.head:])
		clear(l.items[n:])
		l.items, l.head = l.items[:n], 0
	}
	return w
}
