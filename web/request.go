package web

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/visible"
	"github.com/ha/doozer/store"
)

// request is a request of a client, on its way through an endpoint.
type request struct {
	*Server
	w   http.ResponseWriter
	r   *http.Request
	ctx context.Context // the context of r
	who *rights.Login   // the sender: see authenticate

	place *api.Request // the request's share of the node's limits
	turn  readTurn     // the turn of an expensive read

	hasQueued bool // the request has waited for a turn

	write api.Write // what the client has sent with its write, except for the steps
	waits bool      // the request counts among its client's watches

	lockWait time.Duration // of the latest write: see api.Outcome.LockWait

	globBytes int // the memory of the globs that the request watches

	hasBegun bool // hasLeft has sent the beginning of the answer

	// For the audit log.
	loginFailed bool   // the request is already logged as a failed login
	refusedPath string // the path for which a write was refused
	isDryRun    bool   // the refused write was only a preview
}

// endpoint serves one kind of request. If it returns an error, it has sent no answer, and the
// caller sends the error.
type endpoint func(*request) error

// admittedKey is the key of the *request that route has admitted, in the context that it passes on.
type admittedKey struct{}

// handlerOf returns the handler that serves requests with an endpoint.
func (s *Server) handlerOf(serve endpoint) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		rq := &request{Server: s, w: w, r: r, ctx: r.Context(), who: rights.AsNobody()}
		if admitted, ok := rq.ctx.Value(admittedKey{}).(*request); ok {
			rq.who, rq.place = admitted.who, admitted.place
		}
		rq.turn.memory = connOf(r).holder()
		defer rq.turn.end()
		defer rq.uncountWatch()
		defer rq.keep(store.Kept{})
		if err := serve(rq); err != nil && !rq.hasBegun {
			rq.auditError(err)
			refuseRequest(w, r, err)
		}
	}
}

// send answers with JSON. It returns nil, for an endpoint to return.
func (rq *request) send(answer any) error {
	switch _, isEncoded := answer.(*pieces); {
	case isEncoded || rq.turn.isHeld():
		rq.sendPieces(encodePieces(answer))
	case rq.hasBegun:
		encodeJSON(rq.w, answer)
	default:
		writeJSON(rq.w, http.StatusOK, answer)
	}
	return nil
}

// hasLeft reports whether the client has left. The request's context also ends if the client has closed
// only its sending half, and only a failed write tells the two apart. So hasLeft then sends status 200 and
// a space, with which JSON may begin. The endpoint must then answer with send. If the endpoint returns an
// error instead, the response ends after that space.
func (rq *request) hasLeft() bool {
	if rq.ctx.Err() == nil {
		return false
	}
	rq.hasBegun = true
	rq.w.Header().Set("Content-Type", jsonType)
	rq.w.Header().Set("Transfer-Encoding", "identity") // scripts that use nc cannot read chunks
	_, err := io.WriteString(rq.w, " ")
	// The answer to HEAD is complete with its header, and no later write could fail.
	return err != nil || http.NewResponseController(rq.w).Flush() != nil || rq.r.Method == http.MethodHead
}

// sendBytes answers with content, or with the part that the headers of the request ask for. It copies
// nothing, and so needs no turn.
func (rq *request) sendBytes(content []byte, mediaType, etag string) error {
	rq.turn.end()
	w := &contentWriter{rq.w, connOf(rq.r), content, bytes.NewReader(content)}
	if len(content) > chunk {
		w.ResponseWriter = &pacedWriter{ResponseWriter: rq.w}
	}
	rq.w.Header().Set("Content-Type", mediaType)
	rq.w.Header().Set("ETag", etag)
	http.ServeContent(w, rq.r, "", time.Time{}, w.reader)
	return nil
}

// errSearchEnded is the error for a search that was aborted because the request's context had ended. The
// client may have closed only its sending half, and can then still receive this error.
var errSearchEnded = badRequest("the client has closed its side of the connection before the search ended")

// searchError returns errSearchEnded if a search in v was aborted, and otherwise err, the search's own
// result.
func searchError(v visible.View, err error) error {
	if v.GaveUp() {
		return errSearchEnded
	}
	return err
}

// sendFound sends answer, the result of a search in v. If the search was aborted, the result is
// incomplete, and sendFound returns errSearchEnded instead.
func (rq *request) sendFound(v visible.View, answer any) error {
	if v.GaveUp() {
		return errSearchEnded
	}
	return rq.send(answer)
}

// visible returns a view as the sender sees it, by the present rules. The sender's account pays for the
// view until the request ends, waits, or takes another one.
func (rq *request) visible(v store.View) visible.View {
	rq.keep(rq.cfg.Store.KeptByView(v))
	return visible.New(rq.ctx, v, rq.who.User())
}

// endingWithClient returns a view whose searches end soon after the client has left. The endpoint must answer
// with sendFound.
func (rq *request) endingWithClient(v visible.View) visible.View { return v.EndingIf(rq.hasLeft) }

// may reports whether the sender has a permission for a file. The node checks each write, too.
func (rq *request) may(right rights.Right, path string) bool {
	ok, _ := rq.who.User().May(right, path)
	return ok
}

// seesFigures reports whether the sender may see figures about the whole tree.
func (rq *request) seesFigures() bool { return rq.who.User().SeesFigures() }
