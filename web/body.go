package web

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// Limits on request bodies, and the memory budget for large ones.
const (
	smallBody  = 64 << 10         // Request bodies up to this size are read without reserving memory.
	bodyCopies = 4                // copies of a body in memory at most, until its request is answered
	bodyWait   = 15 * time.Second // how long a request waits for memory for its body

	smallestBody = 16 // how many bytes checkNoBody reads to see whether a body is empty

	// These constants limit how much of a refused request's body is read and discarded. Beyond them, the
	// connection is closed with the body unread.
	discardBytes   = 64 << 20
	discardChunked = maxTxn / 2 // the limit for a body without Content-Length
	discardTime    = 2 * time.Second
)

var errBodies = newError(http.StatusServiceUnavailable, proto.Response_READONLY,
	"too many large requests are under way; try again, or ask another node")

// reserveBody waits until there is memory for a request's body. most is the limit on its length in
// bytes. A body of up to smallBody bytes never waits. After bodyWait, the error is errBodies.
func (rq *request) reserveBody(most int64) error {
	if rq.r.ContentLength >= 0 {
		most = rq.r.ContentLength
	}
	if most <= smallBody {
		return nil
	}

	ctx, cancel := context.WithTimeout(rq.ctx, bodyWait)
	defer cancel()
	user := origin.UserOrAddr(rq.who.Author(rq.remoteHost()))
	release, err := rq.bodyTurns.reserve(ctx, &rq.limits.Bulk, user, bodyCopies*int(most))
	if err != nil {
		rq.w.Header().Set("Retry-After", "5")
		return errBodies
	}

	context.AfterFunc(rq.ctx, release) // The context ends when the request is answered.
	// Restart the timeouts, because the client did not cause the wait. Errors are ignored, since the
	// writers of tests have no deadlines.
	conn := http.NewResponseController(rq.w)
	_ = conn.SetReadDeadline(time.Now().Add(readTimeout))
	_ = conn.SetWriteDeadline(time.Now().Add(writeTimeout))
	return nil
}

// bodyTurns shares the memory for request bodies fairly among users. Memory is granted first come, first
// served, so bodyTurns lets only one request of each user queue for it.
type bodyTurns struct {
	mu    sync.Mutex
	users map[string]*bodyTurn
}

// bodyTurn is the queue of one user's request bodies that wait for memory.
type bodyTurn struct {
	first  chan struct{} // a semaphore, held by the user's one request that is in ReadBufferBudget.Reserve
	bodies int
}

// reserve reserves memory for a request body. It first waits until no other request of the same user is
// blocked in budget.Reserve.
func (b *bodyTurns) reserve(ctx context.Context, budget *proto.ReadBufferBudget, user string, bytes int) (func(), error) {
	turn := b.countBodies(user, 1)
	defer b.countBodies(user, -1)
	select {
	case turn.first <- struct{}{}:
		defer func() { <-turn.first }()
		return budget.Reserve(ctx, bytes)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// countBodies adds n to the number of a user's request bodies that wait for memory, and returns the
// user's queue. At 0 it drops the queue.
func (b *bodyTurns) countBodies(user string, n int) *bodyTurn {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.users == nil {
		b.users = make(map[string]*bodyTurn)
	}
	turn := b.users[user]
	if turn == nil {
		turn = &bodyTurn{first: make(chan struct{}, 1)}
		b.users[user] = turn
	}
	if turn.bodies += n; turn.bodies == 0 {
		delete(b.users, user)
	}
	return turn
}

// readBody reads a request's body, and refuses one that is longer than most bytes.
func (rq *request) readBody(most int64) ([]byte, error) {
	for _, name := range []string{"Content-Encoding", "Content-Range"} {
		if rq.r.Header.Get(name) != "" {
			return nil, otherError(http.StatusUnsupportedMediaType,
				name+" is not supported: send the whole body without encoding")
		}
	}

	if rq.r.ContentLength > most {
		return nil, store.ErrValueTooLarge
	}
	if err := rq.reserveBody(most); err != nil {
		return nil, err
	}

	body, err := io.ReadAll(http.MaxBytesReader(rq.w, rq.r.Body, most))
	connOf(rq.r).meter().Received.Add(int64(len(body)))
	if errors.As(err, new(*http.MaxBytesError)) {
		return nil, store.ErrValueTooLarge
	}
	if err != nil {
		return nil, badRequest("the body cannot be read: %v", err)
	}
	return body, nil
}

// discardBody reads the rest of a refused request. Closing a connection with unread data resets it,
// and a client or proxy that still sends then reports that error in place of the refusal.
// It does not extend readTimeout, which counts from begun.
func discardBody(w http.ResponseWriter, r *http.Request, begun time.Time) {
	size, left := r.ContentLength, min(discardTime, readTimeout-time.Since(begun))
	if size < 0 {
		size = discardChunked
	}
	if size == 0 || size > discardBytes || left <= 0 || r.Header.Get("Expect") != "" {
		return
	}
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(left)) // tests have no deadlines
	_, _ = io.CopyN(io.Discard, r.Body, size)                               // An error here does not change the response.
}

// checkNoBody returns an error if a request has a body that its endpoint does not read. Its sender
// expects that the body counts, as with curl -d lease=20. An empty JSON object means nothing, and
// some libraries always send one.
func checkNoBody(verb proto.Request_Verb, r *http.Request) error {
	switch verb {
	case proto.Request_SET, proto.Request_TXN, proto.Request_ESET, proto.Request_REPORT:
		return nil
	case proto.Request_WATCH:
		if r.Method == http.MethodPost {
			return nil
		}
	}

	if r.Body == nil || r.Body == http.NoBody {
		return nil
	}
	begin, err := io.ReadAll(io.LimitReader(r.Body, smallestBody))
	if err != nil {
		return badRequest("the body cannot be read: %v", err)
	}

	switch strings.TrimSpace(string(begin)) {
	case "", "{}", "null":
		return nil
	}
	return badRequest("this request takes no body: put its parameters into the URL, as in ?name=value")
}
