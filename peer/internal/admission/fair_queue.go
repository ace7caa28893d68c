package admission

import (
	"cmp"
	"container/list"
	"slices"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/store"
)

// Limits on all writes that wait. Further ones are refused, and the client may try another node.
const (
	MaxWaiting      = 1 << 18
	MaxWaitingBytes = 256 << 20
)

const (
	// flowTurn is how many writes a connection passes on in its turn. They are answered together,
	// because a single answer costs a system call at both ends, more than everything else about it.
	flowTurn = 32
	// maxInteractive is the most writes that a connection can have in progress, in the queue or in
	// consensus, and still count as interactive. With more, it is a bulk connection.
	maxInteractive = 4
	// Bulk connections leave 1/interactiveShare of the queue's capacity to interactive connections.
	interactiveShare = 8
	// The last 1/modestShare of the queue's capacity is reserved for users whose queued writes take less
	// than half of that reserve.
	modestShare = 32
)

// fairQueue holds the writes that wait for consensus, in order for each connection. It is fair to
// users first, and then to the connections of each. A client without a user counts by its address.
//
// Large writes take turns by their bytes, and only while the in-flight limit has room. The small writes of
// other connections pass them, and take turns by their number.
type fairQueue struct {
	flows    map[flowKey]*flow
	shares   map[string]*share
	small    list.List         // each *share with a flow whose next write is small
	large    byteTurns[*share] // the shares with a flow whose next write is large
	wasLarge bool              // the last write was large
	backlog
	maxBytes int // limit for bytes; 0: MaxWaitingBytes
}

// backlog counts writes that wait.
type backlog struct{ n, bytes int }

func (b *backlog) add(n, bytes int) { b.n, b.bytes = b.n+n, b.bytes+bytes }

// share holds the flows of one user. Among its small writes, one renewal of each session goes first.
// Then the share distinguishes interactive connections, with few writes in progress, from bulk
// connections, with many. While both kinds wait, they take turns, with one write each. So a client that
// sends one write at a time does not wait for clients that pipeline many, and those do not starve.
// Within each kind the order is round robin.
type share struct {
	user  string
	flows int
	backlog

	renewals, interactive, bulk list.List // round-robin lists of *flow
	bulkNext                    bool      // the last write was from an interactive connection
	large                       byteTurns[*flow]

	place *list.Element    // the share's element in fairQueue.small, or nil
	left  int              // small writes that the user may still propose in this turn
	turn  byteTurn[*share] // the share's entry in fairQueue.large
}

// flowKey identifies a flow. A session renewal gets a flow of its own, keyed by the session. Further
// concurrent renewals of that session go into a second flow of their connection, so they still overtake
// the connection's other writes.
type flowKey struct {
	to      api.Completer
	renews  bool
	session string
}

// flow holds the writes of one connection that are in progress.
type flow struct {
	flowKey
	share *share
	items []waiting
	head  int
	open  int             // number of proposed writes that have not finished
	left  int             // writes left in the flow's turn; 0 before the turn begins
	ring  *list.List      // the share's list that holds the flow; nil unless a small write is next
	place *list.Element   // the flow's element in ring
	turn  byteTurn[*flow] // the flow's entry in share.large

	isHeld bool // the flow takes no turns, because its next write waits for a window
}

// waiting is a write in the queue.
type waiting struct {
	p     api.Proposal
	since int64 // when the node's loop received the write
}

// push adds p, unless too many writes wait.
func (q *fairQueue) push(now int64, p api.Proposal) bool {
	l := q.flowOf(&p)
	if !q.hasRoom(l, isLarge(p.Mutation)) {
		q.forgetIdle(l)
		return false
	}
	l.items = append(l.items, waiting{p, now})
	q.add(1, len(p.Mutation))
	l.share.add(1, len(p.Mutation))
	if l.turn.place == 0 {
		q.placeFlow(l)
	}
	return true
}

// renewedSession returns the path of the first session file that a mutation may change, or "".
func renewedSession(mutation []byte) (file string) {
	store.MayChangeAny(mutation, func(path string) bool {
		if store.IsSession(path) {
			file = path
		}
		return file != ""
	})
	return file
}

// flowOf returns the flow for a write. It makes one if there is none.
func (q *fairQueue) flowOf(p *api.Proposal) *flow {
	key := flowKey{to: p.To, renews: p.Renews}
	if l := q.flows[key]; l != nil {
		return l
	}
	if p.Renews {
		if first := (flowKey{session: renewedSession(p.Mutation)}); first.session != "" && q.flows[first] == nil {
			key = first
		}
	}
	if q.flows == nil {
		q.flows, q.shares = make(map[flowKey]*flow), make(map[string]*share)
	}

	l := &flow{flowKey: key, share: q.shareOf(p.Author)}
	l.turn.party, q.flows[key] = l, l
	l.share.flows++
	return l
}

// shareOf returns the share for the author of a write. It makes one if there is none.
func (q *fairQueue) shareOf(author string) *share {
	user := origin.UserOrAddr(author)
	s := q.shares[user]
	if s == nil {
		s = &share{user: user}
		s.turn.party, q.shares[user] = s, s
	}
	return s
}

func (l *flow) queued() int { return len(l.items) - l.head }

func (l *flow) inProgress() int { return l.open + l.queued() }

func (l *flow) hasLargeNext() bool { return l.queued() > 0 && isLarge(l.items[l.head].p.Mutation) }

// placeFlow puts a flow into the queue that matches its next write. A large write is charged in advance,
// so smaller writes of the same user overtake it. A bulk flow remains a bulk flow as long as its next
// write is small.
func (q *fairQueue) placeFlow(l *flow) {
	s := l.share
	defer q.placeShare(s)
	if !l.isHeld && l.hasLargeNext() {
		l.leaveRing()
		s.large.charge(&l.turn, len(l.items[l.head].p.Mutation))
		return
	}

	s.large.leave(&l.turn)
	switch {
	case l.queued() == 0, l.isHeld:
		l.leaveRing()
	case l.session != "":
		l.joinRing(&s.renewals)
	case l.ring == &s.bulk || l.inProgress() > maxInteractive:
		l.joinRing(&s.bulk)
	default:
		l.joinRing(&s.interactive)
	}
}

// placeShare keeps a share in q.small if any of its flows has a small write next, and in q.large if any
// has a large write next.
func (q *fairQueue) placeShare(s *share) {
	switch hasSmall := s.renewals.Len()+s.interactive.Len()+s.bulk.Len() > 0; {
	case hasSmall && s.place == nil:
		s.place, s.left = q.small.PushBack(s), flowTurn
	case !hasSmall && s.place != nil:
		q.small.Remove(s.place)
		s.place = nil
	}
	if s.large.isEmpty() {
		q.large.leave(&s.turn)
	} else {
		q.large.charge(&s.turn, 0)
	}
}

// hasRoom reports whether the queue accepts one more write of a flow. Large writes may use only half of
// the reserve for interactive connections, because each HTTP request looks like such a connection.
func (q *fairQueue) hasRoom(l *flow, large bool) bool {
	n, bytes := MaxWaiting, cmp.Or(q.maxBytes, MaxWaitingBytes)
	leaves := func(part int) bool { return q.n < n-n/part && q.bytes <= bytes-bytes/part }
	switch {
	case l.share.n < n/modestShare/2 && l.share.bytes < bytes/modestShare/2:
		return q.n < n && q.bytes <= bytes
	case l.inProgress() >= maxInteractive:
		return leaves(interactiveShare)
	case large:
		return leaves(2 * interactiveShare)
	}
	return leaves(modestShare)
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
		l.ring, l.place, l.left = nil, nil, 0
	}
}

// canPop reports whether pop would return a write.
func (q *fairQueue) canPop(largeToo bool) bool {
	return q.small.Len() > 0 || largeToo && !q.large.isEmpty()
}

// pop takes the next write. It is in progress until finish is called with its flow. Large writes wait
// unless largeToo is set. If it is set, they alternate with small ones.
func (q *fairQueue) pop(largeToo bool) (w waiting, from *flow, ok bool) {
	if !q.canPop(largeToo) {
		return w, nil, false
	}
	q.wasLarge = largeToo && !q.large.isEmpty() && (!q.wasLarge || !q.canPop(false))
	if q.wasLarge {
		from = q.nextLarge()
	} else {
		from = q.nextSmall()
	}
	from.open++
	return q.takeFirst(from), from, true
}

// hold undoes the pop of w from a flow. The flow then takes no turns until popHeld.
func (q *fairQueue) hold(l *flow, w waiting) {
	if l.head > 0 {
		l.head--
		l.items[l.head] = w
	} else {
		l.items = slices.Insert(l.items, 0, w)
	}
	q.add(1, len(w.p.Mutation))
	l.share.add(1, len(w.p.Mutation))
	l.open--
	l.isHeld = true
	q.placeFlow(l)
}

// popHeld lets a held flow take turns again, and pops its first write. ok is false if dropOld has ended all
// its writes.
func (q *fairQueue) popHeld(l *flow) (w waiting, ok bool) {
	if l.isHeld = false; l.queued() == 0 {
		return w, false
	}
	l.open++
	return q.takeFirst(l), true
}

// nextLarge returns the flow whose large write is next, and charges the write's bytes to its user.
func (q *fairQueue) nextLarge() *flow {
	s := q.large.next()
	l := s.large.next()
	q.large.chargeServed(&s.turn, len(l.items[l.head].p.Mutation))
	return l
}

// nextSmall returns the flow whose small write is next, and advances the round robin.
func (q *fairQueue) nextSmall() *flow {
	s := q.small.Front().Value.(*share)
	s.left--
	if s.left == 0 {
		s.left = flowTurn
		q.small.MoveToBack(s.place)
	}
	if s.renewals.Len() > 0 {
		return s.renewals.Front().Value.(*flow)
	}

	ring := &s.interactive
	if ring.Len() == 0 || s.bulkNext && s.bulk.Len() > 0 {
		ring = &s.bulk
	}
	s.bulkNext = ring == &s.interactive
	l := ring.Front().Value.(*flow)
	if l.left == 0 {
		l.left = min(l.queued(), flowTurn) // writes that come meanwhile wait for the next turn
	}
	l.left--
	if l.left == 0 {
		ring.MoveToBack(l.place)
	}
	return l
}

// finish ends a write that pop has returned.
func (q *fairQueue) finish(from *flow) {
	from.open--
	q.forgetIdle(from)
}

// forgetIdle deletes a flow that has no write in progress, and a share with its last flow.
func (q *fairQueue) forgetIdle(l *flow) {
	if l.inProgress() > 0 {
		return
	}
	delete(q.flows, l.flowKey)
	l.share.flows--
	if l.share.flows == 0 {
		delete(q.shares, l.share.user)
	}
}

// dropOld ends the writes that are older than a time, and calls refuse with each.
func (q *fairQueue) dropOld(before int64, refuse func(api.Proposal)) {
	for _, l := range q.flows {
		for l.queued() > 0 && l.items[l.head].since < before {
			refuse(q.takeFirst(l).p)
		}
		q.forgetIdle(l)
	}
}

// countByAuthor returns how many writes of each author wait.
func (q *fairQueue) countByAuthor() map[string]int64 {
	if q.n == 0 {
		return nil
	}
	counts := make(map[string]int64)
	for _, l := range q.flows {
		if l.queued() > 0 {
			counts[l.items[l.head].p.Author] += int64(l.queued())
		}
	}
	return counts
}

// compactFrom is the number of consumed items at the front of flow.items above which the slice may be
// compacted. Otherwise a flow that never empties would grow without limit.
const compactFrom = 64

// takeFirst takes the first write of a flow.
func (q *fairQueue) takeFirst(l *flow) waiting {
	w := l.items[l.head]
	l.items[l.head] = waiting{}
	l.head++
	q.add(-1, -len(w.p.Mutation))
	l.share.add(-1, -len(w.p.Mutation))
	q.placeFlow(l)
	if l.queued() == 0 {
		l.items, l.head = l.items[:0], 0
	} else if l.head > compactFrom && l.head > len(l.items)/2 {
		n := copy(l.items, l.items[l.head:])
		clear(l.items[n:])
		l.items, l.head = l.items[:n], 0
	}
	return w
}
