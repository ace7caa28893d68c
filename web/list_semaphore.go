package web

import (
	"cmp"
	"context"
	"net/http"
	"sync"
	"time"
)

// An answer that lists files takes megabytes while it is built. If thousands of clients start at once,
// all their lists would be in memory together, so these requests wait for permits, in the order of their
// arrival. A permit is released after maxPermitTime, or when the answer is built; the limit on unread
// answers then covers its memory. Each user has separate permits, because the node deliberately
// throttles searches among files that are hidden from a user.
const (
	permitsPerUser = 32
	maxPermitTime  = time.Second
)

// listSemaphore limits how many costly requests, such as for lists of files, each user has in progress.
// The zero value is ready.
type listSemaphore struct {
	perUser int // the number of permits for each user; 0 means permitsPerUser

	mu     sync.Mutex
	byUser map[string]*userPermits
}

type userPermits struct {
	taken    chan struct{}
	requests int // the requests that hold a permit or wait for one
}

// take waits for a permit. It returns the function that releases it, or nil if ctx ends first.
func (l *listSemaphore) take(ctx context.Context, user string) (end func()) {
	permits := l.count(user, 1)
	select {
	// Take a free permit even if ctx has ended: the client may have closed only its sending half.
	case permits.taken <- struct{}{}:
	default:
		select {
		case permits.taken <- struct{}{}:
		case <-ctx.Done():
			l.count(user, -1)
			return nil
		}
	}
	return func() {
		<-permits.taken
		l.count(user, -1)
	}
}

// count adds n to the requests of a user.
func (l *listSemaphore) count(user string, n int) *userPermits {
	l.mu.Lock()
	defer l.mu.Unlock()
	permits := l.byUser[user]
	if permits == nil {
		if l.byUser == nil {
			l.byUser = make(map[string]*userPermits)
		}
		permits = &userPermits{taken: make(chan struct{}, cmp.Or(l.perUser, permitsPerUser))}
		l.byUser[user] = permits
	}
	if permits.requests += n; permits.requests == 0 {
		delete(l.byUser, user)
	}
	return permits
}

// acquireList waits for a permit to build an answer that lists files, which can take much memory. The
// permit is released at the first write of the answer, at the end of the request, or after
// maxPermitTime.
func (rq *request) acquireList() error {
	end := rq.permits.take(rq.ctx, rq.who.Name())
	if end == nil {
		return errSearchEnded
	}
	permit, built := context.WithTimeout(rq.ctx, maxPermitTime)
	context.AfterFunc(permit, end)
	rq.w = releasingWriter{rq.w, built}
	return nil
}

// releasingWriter releases a permit at the first write.
type releasingWriter struct {
	http.ResponseWriter
	end func()
}

// Unwrap lets an http.ResponseController reach the connection.
func (w releasingWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// Write implements http.ResponseWriter.
func (w releasingWriter) Write(p []byte) (int, error) {
	w.end()
	return w.ResponseWriter.Write(p)
}
