package server

import (
	"context"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// A client learns that its node stops from its watch of the nodes' addresses: the node deletes its own
// address, or writes it again. The node holds that change back until it is the client's turn to move: see
// api.HandOver.

// addrGlob is the glob by which clients follow the list of nodes.
const addrGlob = ctl.Nodes + "/*/" + ctl.Addr

// moveTurn is the place of a watch of addrGlob in the node's handover.
type moveTurn struct {
	conn  *conn
	isDue chan struct{} // cap 1: receives at the client's turn
}

// SendAway implements api.Movable.
func (t *moveTurn) SendAway() {
	t.conn.scratch.failover.sentAway.Store(true)
	select {
	case t.isDue <- struct{}{}:
	default:
	}
}

// awaitTurn returns when the client may get ev, a change of a node's address.
func (w *watchStream) awaitTurn(ctx context.Context, ev *store.Event) error {
	if w.scratch.failover.sentAway.Load() || !w.srv.limits.HandOver.IsExpected() ||
		ev.Path != ctl.NodeFile(w.cfg.Node.ID(), ctl.Addr) {
		return nil
	}
	w.pc.Flush()
	select {
	case <-w.turn.isDue:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// spread returns the time within which the connection's client should move, if it has to.
func (f *failoverFields) spread() time.Duration {
	if f.sentAway.Load() && f.srv.limits.HandOver.IsExpected() {
		return f.srv.limits.HandOver.SpreadAfterTurn()
	}
	return f.srv.cfg.Node.Spread()
}

// enrolForHandOver gives a watch of the nodes' addresses its turn in the node's handover. It does nothing
// for other watches.
func (w *watchStream) enrolForHandOver() {
	if w.request.Glob.String() == addrGlob {
		w.turn = &moveTurn{conn: w.conn, isDue: make(chan struct{}, 1)}
		w.srv.limits.HandOver.AddNodeWatch(w.turn)
	}
}
