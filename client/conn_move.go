package client

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ha/doozer/internal/api/verbs"
	"github.com/ha/doozer/internal/ctl"
)

const moveTimeout = 2 * time.Second // for finding a better node

var errNodeLeaves = errors.New("the node is about to stop")

// move is a request to leave a node that answers, but cannot serve some calls.
//
// There is at most one at a time: requests that arrive during a move share it. It ends exactly
// once, and done is closed then. That cannot be missed: requestMove creates a move only while
// calls may wait and run manages the current connection. It puts a token into wake, so monitor
// looks for a node, and ends the move if there is none. If the connection is lost first, the move
// ends with the next connection, or when calls fail. When run ends it ends the move too.
type move struct {
	why    error
	rev    int64         // if not 0, skip nodes that are known not to have this revision
	probes bool          // rev is that of a watch, so ask each node where its history begins
	urgent bool          // the node is about to stop, so moveLimiter does not count
	done   chan struct{} // closed when the move has ended, with another node or without
}

// moveAway leaves a node that refused a call, and returns the connection to a better one: one that
// answers and reaches a majority. It returns nil if there is no better node, if none was found a
// moment ago, or if there were many moves lately. It returns an error if ctx has ended, or if no
// node can be reached.
func (cm *connManager) moveAway(ctx context.Context, from *conn, why error) (*conn, error) {
	return cm.awaitMove(ctx, from, cm.requestMove(from, &move{why: why}), why)
}

// moveForHistory is moveAway for a read or a stream whose node no longer has a revision. It also
// returns nil if enough nodes have been asked for that revision. A patient call waits until the
// next move is allowed, while other nodes may have it. It also tries a second time, because a node
// may have been about to start.
func (cm *connManager) moveForHistory(ctx context.Context, from *conn, q *request, patient bool) (*conn, error) {
	cn, err := cm.tryMoveForHistory(ctx, from, q, patient)
	if cn == nil && err == nil && patient {
		return cm.tryMoveForHistory(ctx, from, q, patient)
	}
	return cn, err
}

// wantsAll is the highest revision with which a watch asks for all changes of its cluster. A node
// may have these although its history begins at a higher revision.
const wantsAll = 16384

// tryMoveForHistory is one attempt of moveForHistory.
func (cm *connManager) tryMoveForHistory(ctx context.Context, from *conn, q *request, patient bool) (*conn, error) {
	rev := max(q.rev, 1)
	probes := q.info.Does == verbs.Follows && rev > wantsAll
	cm.nodes.noteForgotten(from.id, rev)
	for !cm.nodes.allForgot(rev, !probes) {
		m := cm.requestMove(from, &move{why: ErrTooLate, rev: rev, probes: probes})
		cm.mu.Lock()
		pause, changed, err := time.Until(cm.moveLimiter.notBefore), cm.changed, cm.err
		cm.mu.Unlock()
		if m != nil || err != nil || !patient || cm.current.Load() != from || cm.cfg.Pinned {
			return cm.awaitMove(ctx, from, m, ErrTooLate)
		}
		select {
		case <-time.After(pause):
		case <-changed:
		case <-ctx.Done():
			return cm.awaitMove(ctx, from, nil, ErrTooLate)
		}
	}
	return nil, nil
}

// awaitMove waits for the end of a move, if m is not nil, and returns the connection if it is a new
// one.
func (cm *connManager) awaitMove(ctx context.Context, from *conn, m *move, why error) (*conn, error) {
	if m != nil {
		select {
		case <-m.done:
		case <-ctx.Done():
		}
	}

	cm.mu.Lock()
	defer cm.mu.Unlock()
	if cn := cm.current.Load(); cn != from {
		return cn, nil
	}
	if cm.err != nil && !cm.cfg.Pinned {
		return nil, cm.err
	}

	if err := ctx.Err(); err != nil {
		return nil, fmt.Errorf("%w (the node had refused: %v)", err, why)
	}
	return nil, nil
}

// suggestMove is moveAway without waiting.
func (cm *connManager) suggestMove(from *conn, why error) { cm.requestMove(from, &move{why: why}) }

// moveFromLeavingNode leaves a node that has deleted its registration. It will stop soon, and
// serves its clients until they have moved.
func (cm *connManager) moveFromLeavingNode(id string) {
	from := cm.current.Load()
	if from.id != id {
		return
	}
	cm.startBackground(func() {
		begun := time.Now()
		from.refreshSpread(cm.ctx)
		if sleep(cm.ctx, from.pauseBeforeLeaving()-time.Since(begun)) {
			from.askProgress() // the next node may have started a moment ago, with no earlier history
			cm.requestMove(from, &move{why: errNodeLeaves, urgent: true})
		}
	})
}

// requestMove asks run to leave a connection. It returns the move to wait for, or nil if there can
// be none now.
func (cm *connManager) requestMove(from *conn, m *move) *move {
	cm.mu.Lock()
	defer cm.mu.Unlock()
	if cm.cfg.Pinned || cm.err != nil || cm.current.Load() != from {
		return nil
	}
	if cm.pendingMove != nil {
		return cm.pendingMove
	}
	if !m.urgent && time.Now().Before(cm.moveLimiter.notBefore) {
		return nil
	}

	m.done = make(chan struct{})
	cm.pendingMove = m
	notify(cm.wake)
	return m
}

// requestedMove returns the move that run is to make, or nil.
func (cm *connManager) requestedMove() *move {
	cm.mu.Lock()
	defer cm.mu.Unlock()
	return cm.pendingMove
}

// endMove ends a move that found no better node.
func (cm *connManager) endMove() {
	cm.mu.Lock()
	defer cm.mu.Unlock()
	cm.endMoveLocked(false)
}

// endMoveLocked ends the move, if there is one. made says whether there is another connection. mu
// is held.
func (cm *connManager) endMoveLocked(made bool) {
	if cm.pendingMove == nil {
		return
	}
	close(cm.pendingMove.done)
	if !cm.pendingMove.urgent {
		cm.moveLimiter.noteMove(time.Now(), made)
	}
	cm.pendingMove = nil
}

// findBetterNode connects to a better node than that of cn, or returns nil.
func (cm *connManager) findBetterNode(ctx context.Context, cn *conn, m *move) *conn {
	limit := moveTimeout
	if cn.spreadTime() > 0 { // the other nodes are busy, too, and a second attempt would add to that
		limit = answerTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	cm.nodes.noteFailureOf(cn)
	next, err := cm.dialer.dialAny(ctx, cm.nodes.dialOrder(cn), func(next *conn) bool {
		return next.id != cn.id && cm.isOurs(next) && cm.mayHaveRev(ctx, next, m)
	})
	if err != nil {
		cm.cfg.Log.Debug("no better node", "addr", cn.addr, "why", m.why, "err", err)
		return nil
	}
	cm.cfg.Log.Info("leaving", "addr", cn.addr, "why", m.why)
	return next
}

// mayHaveRev reports whether a node may have the revision that a move is for. With probes, a single
// move finds a node that has it, however many others do not.
func (cm *connManager) mayHaveRev(ctx context.Context, cn *conn, m *move) bool {
	if m.probes {
		ctx, cancel := context.WithTimeout(ctx, quorumWait)
		defer cancel()
		probe := localGet(ctl.ID)
		probe.setRev(-1) // too late at each node
		if kept, ok := FirstKept(cn.roundTrip(ctx, probe).err); ok && m.rev <= kept {
			cm.nodes.noteForgotten(cn.id, m.rev)
		}
	}
	return !cm.nodes.hasForgotten(cn.id, m.rev)
}

const (
	freeMoves  = maxRefusals - 1 // in a row without a pause: as many other nodes as one request may try
	vainPause  = time.Second     // after a move that found no better node
	firstPause = time.Second     // after the last free move
	maxPause   = 30 * time.Second
	calmAfter  = 10 * time.Second // after the pause; if there was no move for so long, the count restarts
)

// moveLimiter limits how often a client leaves nodes that work. If all nodes refuse for the same
// reason, such as an overload, more connections would only add to it.
type moveLimiter struct {
	inARow    int       // successful moves in a row
	notBefore time.Time // no move before this time
}

// noteMove notes the end of a move, and whether it found a better node.
func (p *moveLimiter) noteMove(now time.Time, made bool) {
	if now.Sub(p.notBefore) > calmAfter {
		p.inARow = 0
	}
	pause := vainPause
	if made {
		pause = 0
		if p.inARow++; p.inARow >= freeMoves {
			pause = min(maxPause, firstPause<<min(p.inARow-freeMoves, 16))
		}
	}
	p.notBefore = now.Add(jitter(pause))
}
