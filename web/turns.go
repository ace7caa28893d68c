package web

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/rights/visible"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// This file passes expensive reads through the node's admission, api.Holder.AwaitTurn. A read first finishes its
// other waits, and estimates its memory: see footprint.go. It then waits for its turn, and builds its answer.
// request.send reduces the reservation to the size of that answer, and the end of the request frees it.

// smallRead is the memory up to which a read needs no turn. So renewals, checks of locks and reads of single files
// do not queue behind lists.
const smallRead = 64 << 10

// turnWait is how long a read waits for its turn. With the waits before it, the refusal arrives before a proxy's
// timeout: see maxWait.
const turnWait = 45 * time.Second

var errNoTurn = newError(http.StatusServiceUnavailable, proto.Response_READONLY,
	"earlier large reads have left this one no turn in time; try again, or ask another node")

// readTurn is the turn of a request, if it has one. The zero value is for a request of another HTTP server, which
// has no account, and so never waits.
type readTurn struct {
	memory   *api.Holder
	turn     *api.Turn
	reserved int // the bytes that the read may build; 0 without a turn
}

// await replaces the turn by one for some bytes, which must be positive. If ctx has already ended, await succeeds
// only if the read can start at once.
func (t *readTurn) await(ctx context.Context, bytes int) (err error) {
	t.end()
	if t.turn, err = t.memory.AwaitTurn(ctx, bytes); err != nil {
		return err
	}
	t.reserved = bytes
	return nil
}

// try is await for a read that must not wait. It reports whether the read has its turn.
func (t *readTurn) try(bytes int) (ok bool) {
	t.end()
	if t.turn, ok = t.memory.TryTurn(bytes); ok {
		t.reserved = bytes
	}
	return ok
}

// built lets the user's next read build. Only bytes stay reserved.
func (t *readTurn) built(bytes int) { t.turn.Built(bytes) }

func (t *readTurn) isHeld() bool { return t.reserved > 0 }

func (t *readTurn) end() {
	t.turn.End()
	t.turn, t.reserved = nil, 0
}

// awaitTurn returns when the request may build an answer that takes some bytes of memory at its peak. The caller
// has no view yet. A request with a smaller turn gives that up, and joins the queue again.
func (rq *request) awaitTurn(bytes int) error {
	if ok, err := rq.tryTurn(bytes); ok || err != nil {
		return err
	}
	return rq.queueForTurn(bytes)
}

// turnWithView is awaitTurn for a caller that has the view v, and uses only the result afterwards. That is v, or
// after a wait the result of again. So a waiting read keeps no old tree, and a watch can continue from the revision
// of its answer.
func (rq *request) turnWithView(v visible.View, bytes int, again func() (visible.View, error)) (visible.View, error) {
	if ok, err := rq.tryTurn(bytes); ok || err != nil {
		return v, err
	}
	if err := rq.queueForTurn(bytes); err != nil {
		return visible.View{}, err
	}
	return again()
}

// tryTurn reports whether the request may build its answer without a wait. A client that has closed its sending half,
// and so has ended the request's context, is served in that case.
func (rq *request) tryTurn(bytes int) (ok bool, _ error) {
	if bytes <= max(smallRead, rq.turn.reserved) {
		return true, nil
	}
	if err := rq.noteRefusal(rq.limits.BeginRead(rq.place)); err != nil {
		return false, err
	}
	rq.allowWait(treeTimeout) // This covers the wait and the work. Then pacedWriter sets the deadlines.
	return rq.turn.try(bytes), nil
}

// queueForTurn waits for a turn until turnWait is over, the client leaves, or the server shuts down.
func (rq *request) queueForTurn(bytes int) error {
	rq.keep(store.Kept{})
	rq.hasQueued = true
	ctx, stop := rq.waitContext(time.Now().Add(turnWait))
	defer stop()
	switch err := rq.turn.await(ctx, bytes); {
	case err == nil:
		return nil
	case errors.Is(err, context.DeadlineExceeded):
		return rq.noteRefusal(errNoTurn)
	case rq.serving.Err() != nil:
		return api.ErrReadonly
	}
	return errSearchEnded
}
