package secure

import (
	"container/list"
	"runtime"
	"sync"
)

// handshakeLimiter limits how many handshakes are computed at the same time. The others wait in
// memory. A handshake takes half a millisecond of CPU time. When a node fails, thousands of clients
// may connect to another one at once, and would keep that one from all other work.
//
// Waiters are served last in, first out: handshakes in progress finish first, and clients that have
// probably timed out do not delay the others.
type handshakeLimiter struct {
	mu      sync.Mutex
	free    int
	waiting list.List // of chan struct{}, closed to grant a permit; the newest last
}

// newHandshakeLimiter uses half of the processors.
func newHandshakeLimiter() *handshakeLimiter {
	return &handshakeLimiter{free: max(1, runtime.GOMAXPROCS(0)/2)}
}

// acquire waits for a permit. It returns false if gone is closed first.
func (l *handshakeLimiter) acquire(gone <-chan struct{}) bool {
	turn := make(chan struct{})
	place := l.takePermit(turn)
	select {
	case <-turn:
		return true
	case <-gone:
		l.mu.Lock()
		defer l.mu.Unlock()
		select {
		case <-turn: // granted at the same time
			l.releaseLocked()
		default:
			l.waiting.Remove(place)
		}
		return false
	}
}

func (l *handshakeLimiter) takePermit(turn chan struct{}) *list.Element {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.free > 0 {
		l.free--
		close(turn)
		return nil
	}
	return l.waiting.PushBack(turn)
}

// release gives the permit to the next waiter.
func (l *handshakeLimiter) release() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.releaseLocked()
}

func (l *handshakeLimiter) releaseLocked() {
	if last := l.waiting.Back(); last != nil {
		close(l.waiting.Remove(last).(chan struct{}))
	} else {
		l.free++
	}
}
