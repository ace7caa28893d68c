package api

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/internal/sys/wait"
)

// HandOver moves the clients to other nodes before this node shuts down. Each move costs another node a
// handshake, and thousands at once would delay the renewals of all sessions. So the clients take turns:
// see pace. Each kind of client has its own pace, and its own sign that it has moved:
//
//	                            at its turn                          it has left when
//	a TCP client                learns that the node stops           its watch of the nodes ends
//	renewals over HTTP          the next renewal is refused          another node has renewed the session
//	a stream of HTTP watches    the stream ends                      the time of other moves has passed
//
// A crowd's streams wait for its renewals. A library that has several addresses takes its renewals along
// with its stream, so the streams' pace, which cannot see the moves, would replace that of the renewals.
//
// The zero value is ready for use. The methods may be called from any goroutine.
type HandOver struct {
	expected atomic.Bool // the node has begun to shut down
	begun    atomic.Bool // Run was called
	// hurried says that more TCP clients are moving than the other nodes can take, so they must spread their
	// reconnects.
	hurried atomic.Bool

	mu                   sync.Mutex
	serial               int // the number of clients that were ever added
	streams, nodeWatches group[Movable]
	renewers             group[Renewer]
	round                *renewalRound // nil while no renewals are moved
	start                time.Time     // when Run was called
}

// Movable is a watch whose client can continue at another node. Its dynamic type has to be comparable.
type Movable interface {
	// SendAway makes the client leave soon. It must not block, and may be called after its removal.
	SendAway()
}

// group has the clients of one kind, each with its position in the order of arrival.
type group[C comparable] map[C]int

func (g *group[C]) add(c C, serial *int) {
	if *g == nil {
		*g = make(group[C])
	}
	*serial++
	(*g)[c] = *serial
}

// oldestFirst lists the clients. That order suits Go clients: for some seconds after a move, they ignore
// that a node lets them leave without a delay.
func (g group[C]) oldestFirst() []C {
	return slices.SortedFunc(maps.Keys(g), func(c, d C) int { return cmp.Compare(g[c], g[d]) })
}

func errStopping() error { return TryAgain("the node is about to stop: ask another one") }

// Check returns an error if new streams are refused because the handover has begun.
func (h *HandOver) Check() error {
	if h.begun.Load() {
		return errStopping()
	}
	return nil
}

// Add registers a stream of HTTP watches that Check has allowed. The caller must call Remove later. If Run
// has begun since the Check, the stream is sent away at once.
func (h *HandOver) Add(w Movable) { h.addTo(&h.streams, w) }

// AddNodeWatch registers the watch by which a TCP client follows the list of nodes. The caller must call
// Remove later. If Run has begun, the client is sent away at once.
func (h *HandOver) AddNodeWatch(w Movable) { h.addTo(&h.nodeWatches, w) }

func (h *HandOver) addTo(g *group[Movable], w Movable) {
	h.mu.Lock()
	defer h.mu.Unlock()
	g.add(w, &h.serial)
	if h.begun.Load() {
		w.SendAway()
	}
}

// Remove removes a watch that has ended.
func (h *HandOver) Remove(w Movable) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.streams, w)
	delete(h.nodeWatches, w)
}

// Count returns the number of streams of HTTP watches.
func (h *HandOver) Count() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.streams)
}

// Expect notes that the node has begun to shut down. The caller must call Run or Skip after the node has
// announced that in the tree, or else close the connections.
func (h *HandOver) Expect() { h.expected.Store(true) }

// IsExpected reports whether a TCP client has to wait for its turn before it learns that the node stops.
func (h *HandOver) IsExpected() bool { return h.expected.Load() }

// Skip replaces Run, or follows a cancelled Run, if no other node stays. No client waits for a turn any
// longer.
func (h *HandOver) Skip() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.expected.Store(false)
	for w := range h.nodeWatches {
		w.SendAway()
	}
}

// hurriedSpread is the spread for TCP clients that move together with many others. Go clients derive from
// it how long they wait for a busy node before they dial again.
const hurriedSpread = 400 * time.Millisecond

// SpreadAfterTurn returns the spread for a TCP client that was sent away. It is normally 0, since the
// turns already spread the clients.
func (h *HandOver) SpreadAfterTurn() time.Duration {
	if h.hurried.Load() {
		return hurriedSpread
	}
	return 0
}

const (
	handOverTick = 5 * time.Millisecond // the time between two checks of the moving clients

	// minStreamMove is the least time that the move of a stream is assumed to take. The node cannot see
	// when the client has its next stream.
	minStreamMove = 100 * time.Millisecond
)

// Run sends the clients away within the time limit. It returns after the last one's turn, or when ctx ends.
// The result is the number of turns.
func (h *HandOver) Run(ctx context.Context, limit time.Duration) (turns int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.begun.Store(true)
	h.start = time.Now()
	nodeWatches, streams := newTurnQueue(h.nodeWatches, limit), newTurnQueue(h.streams, limit)
	streams.isFixed = true
	h.round = newRenewalRound(h.renewers, 0, limit)
	defer func() { h.round = nil }()

	for renewalTime := time.Duration(0); ; {
		now := time.Since(h.start)
		turns += nodeWatches.giveTurns(now, func(w Movable, _ time.Duration) bool { return h.nodeWatches[w] == 0 })
		h.hurried.Store(nodeWatches.isHurried())
		if h.round != nil {
			renewalTime = cmp.Or(h.round.moveTime, renewalTime)
			turns += h.advanceRenewals(now)
		}
		streams.isHeld = h.round != nil && h.round.total > fewClients && len(h.round.waiting) > minWindow
		streamTime := max(minStreamMove, nodeWatches.moveTime, renewalTime)
		turns += streams.giveTurns(now, func(_ Movable, took time.Duration) bool { return took >= streamTime })

		isDone := len(nodeWatches.waiting)+len(streams.waiting) == 0 && (h.round == nil || len(h.renewers) <= fewClients)
		if isDone || !h.sleepUnlocked(ctx) {
			return turns
		}
	}
}

func (h *HandOver) sleepUnlocked(ctx context.Context) bool {
	h.mu.Unlock()
	defer h.mu.Lock()
	return wait.Sleep(ctx, handOverTick)
}

// turnQueue has the clients of a group that wait for their turns.
type turnQueue struct {
	*pace[Movable]
	present group[Movable]
	waiting []Movable
}

func newTurnQueue(g group[Movable], limit time.Duration) *turnQueue {
	return &turnQueue{pace: newPace[Movable](len(g), 0, limit), present: g, waiting: g.oldestFirst()}
}

// giveTurns sends as many clients away as the pace allows, and returns their number.
func (q *turnQueue) giveTurns(now time.Duration, hasLeft func(Movable, time.Duration) bool) (turns int) {
	q.advance(now, hasLeft)
	for ; q.room(now, len(q.waiting)) > 0; q.waiting = q.waiting[1:] {
		if w := q.waiting[0]; q.present[w] != 0 {
			q.noteTurn(w, now)
			w.SendAway()
			turns++
		}
	}
	return turns
}
