package web

import (
	"cmp"
	"context"
	"net/http"
	"sync"
	"time"
)

// A list takes megabytes while it is built, and the processors switch between all requests in
// progress. So the requests of a fleet that starts take turns, in the order of their arrival. A
// turn ends when the answer is built, which then counts as unread, or after longestTurn. Each user
// has turns of its own, because its searches among hidden files can be slow on purpose.
const (
	turnsOfUser = 32
	longestTurn = time.Second
)

// listTurns has the turns of the users that ask for lists. The zero value is ready.
type listTurns struct {
	perUser int // 0: turnsOfUser

	mu     sync.Mutex
	byUser map[string]*userTurns
}

type userTurns struct {
	taken    chan struct{}
	requests int // that have a turn, or wait for one
}

// take waits for a turn. It returns the function that ends it, or nil if ctx ends first.
func (l *listTurns) take(ctx context.Context, user string) (end func()) {
	turns := l.count(user, 1)
	select {
	case turns.taken <- struct{}{}: // also if ctx has ended: the client may have closed only its sending half
	default:
		select {
		case turns.taken <- struct{}{}:
		case <-ctx.Done():
			l.count(user, -1)
			return nil
		}
	}
	return func() {
		<-turns.taken
		l.count(user, -1)
	}
}

// count adds n to the requests of a user.
func (l *listTurns) count(user string, n int) *userTurns {
	l.mu.Lock()
	defer l.mu.Unlock()
	turns := l.byUser[user]
	if turns == nil {
		if l.byUser == nil {
			l.byUser = make(map[string]*userTurns)
		}
		turns = &userTurns{taken: make(chan struct{}, cmp.Or(l.perUser, turnsOfUser))}
		l.byUser[user] = turns
	}
	if turns.requests += n; turns.requests == 0 {
		delete(l.byUser, user)
	}
	return turns
}

// awaitTurn returns when the request may build a list.
func (rq *request) awaitTurn() error {
	end := rq.turns.take(rq.ctx, rq.who.Name())
	if end == nil {
		return errSearchEnded
	}
	turn, built := context.WithTimeout(rq.ctx, longestTurn)
	context.AfterFunc(turn, end)
	rq.w = turnWriter{rq.w, built}
	return nil
}

// turnWriter ends a turn at the first write.
type turnWriter struct {
	http.ResponseWriter
	end func()
}

// Write implements http.ResponseWriter.
func (w turnWriter) Write(p []byte) (int, error) {
	w.end()
	return w.ResponseWriter.Write(p)
}
