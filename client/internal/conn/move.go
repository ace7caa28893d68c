package conn

import (
	"context"
	"fmt"
	"time"

	"github.com/ha/doozer/client/internal/reconnect"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/proto/verbs"
)

// move is a request to leave a node that answers, but cannot serve some calls.
//
// There is at most one at a time: requests that arrive during a move share it. It ends exactly once, and
// done is closed then. That cannot be missed: requestMove creates a move only while calls may wait, and
// wakes the linkLoop. The move ends when the state machine decides to stay, when the connection is
// replaced or resumed, or when calls fail.
type move struct {
	rev      int64         // if not 0, skip nodes that are known not to have this revision
	probes   bool          // a watch needs rev, so ask each node where its history begins
	needsNew bool          // skip nodes of release 1.11.0
	done     chan struct{} // closed when the move has ended, with another node or without
	pause    time.Duration // time until the next move is allowed; set before done is closed
}

// moveAway leaves a node that refused a call, and returns the connection to a better one: one that
// answers and reaches a majority. It returns nil if there is no better node, if none was found a
// moment ago, or if there were many moves lately. It returns an error if ctx has ended, or if no
// node can be reached.
func (cm *Manager) moveAway(ctx context.Context, from *Conn, why error) (*Conn, error) {
	return cm.awaitMove(ctx, from, cm.requestMove(from, new(move)), why)
}

// moveForHistory moves the client to another node for a read or a stream whose node no longer has the
// needed revision. It returns the new connection, or nil if it finds no such node, or enough nodes have
// been asked. If patient is set, it waits out the pause between moves while other nodes may have the
// revision. It then also tries a second time, because a node may have been about to start.
func (cm *Manager) moveForHistory(ctx context.Context, from *Conn, q *Request, patient bool) (*Conn, error) {
	cn, err := cm.tryMoveForHistory(ctx, from, q, patient)
	if cn == nil && err == nil && patient {
		return cm.tryMoveForHistory(ctx, from, q, patient)
	}
	return cn, err
}

// wantsAll is the highest start revision that means "all changes since the cluster was founded". A node
// may be able to serve such a watch although its history begins at a higher revision.
const wantsAll = 16384

// tryMoveForHistory is one attempt of moveForHistory.
func (cm *Manager) tryMoveForHistory(ctx context.Context, from *Conn, q *Request, patient bool) (*Conn, error) {
	rev := max(q.rev, 1)
	probes := q.info.Does == verbs.Follows && rev > wantsAll
	cm.nodes.noteForgotten(from.id, rev)
	for !cm.nodes.allForgot(rev, !probes) {
		_, changed, _ := cm.Latest()
		m := cm.requestMove(from, &move{rev: rev, probes: probes})
		if cn, err := cm.awaitMove(ctx, from, m, errs.TooLate); cn != nil || err != nil || !patient || m == nil || m.pause == 0 {
			return cn, err
		}
		select {
		case <-time.After(m.pause):
		case <-changed:
		case <-ctx.Done():
			return cm.awaitMove(ctx, from, nil, errs.TooLate)
		}
	}
	return nil, nil
}

// awaitMove waits for the end of a move, if m is not nil, and returns the connection if it is a new
// one.
func (cm *Manager) awaitMove(ctx context.Context, from *Conn, m *move, why error) (*Conn, error) {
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

// SuggestMove asks the client to leave the node of from for a better one, and does not wait for the
// result.
func (cm *Manager) SuggestMove(from *Conn) { cm.requestMove(from, new(move)) }

// moveToSecond moves to a connection that has answered a late call first. It waits for that, so
// that the caller's next call does not go to the old node.
func (cm *Manager) moveToSecond(ctx context.Context, second *Conn) {
	moved := make(chan struct{})
	if cm.post(ctx, func(lp *linkLoop) { lp.noteOvertaking(second); close(moved) }) {
		select {
		case <-moved:
		case <-ctx.Done():
		}
	}
}

// moveFromLeavingNode leaves a node that has deleted its registration. It will stop soon, and
// serves its clients until they have moved.
func (cm *Manager) moveFromLeavingNode(id string) {
	if from := cm.current.Load(); from.id == id {
		// Fetch a new reconnect hint: in a rolling restart the node has just taken over another node's
		// clients, so its last hint is too short. The node answers in order, so the hint arrives before
		// the answer to REV.
		from.askProgress()
		from.roundTrip(cm.ctx, localCall(proto.Request_REV))
		cm.PostEvent(from, reconnect.NodeLeaves{})
	}
}

// requestMove asks for another node. It returns the move to wait for, or nil if there can be
// none now.
func (cm *Manager) requestMove(from *Conn, m *move) *move {
	cm.mu.Lock()
	defer cm.mu.Unlock()
	if cm.cfg.Pinned || cm.err != nil || cm.current.Load() != from {
		return nil
	}
	if cm.pendingMove != nil {
		return cm.pendingMove
	}

	m.done = make(chan struct{})
	cm.pendingMove = m
	notify(cm.wake)
	return m
}

// requestedMove returns the move that calls wait for, or nil.
func (cm *Manager) requestedMove() *move {
	cm.mu.Lock()
	defer cm.mu.Unlock()
	return cm.pendingMove
}

// endMove ends m, a request for a better node, after none was found. pause is the time until the next
// move is allowed. It does nothing if m has already ended.
func (cm *Manager) endMove(m *move, pause time.Duration) {
	cm.mu.Lock()
	defer cm.mu.Unlock()
	cm.endMoveLocked(m, pause)
}

func (cm *Manager) endMoveLocked(m *move, pause time.Duration) {
	if m != nil && m == cm.pendingMove {
		m.pause, cm.pendingMove = pause, nil
		close(m.done)
	}
}

// probeHistory finds out whether a node has the revision of a watch. So a single move finds a node
// that has it, however many others do not.
func (cm *Manager) probeHistory(ctx context.Context, cn *Conn, m *move) {
	if !m.probes {
		return
	}
	probe := LocalGet(ctl.ID)
	probe.SetRev(-1) // every node refuses this revision, and says where its history begins
	if refusal, _ := errs.Find(cn.roundTrip(ctx, probe).Err); refusal.Code == proto.Response_TOO_LATE && m.rev <= refusal.At {
		cm.nodes.noteForgotten(cn.id, m.rev)
	}
}
