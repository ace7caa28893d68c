package secure

import (
	"container/list"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

// lane is a queue of a handshakeLimiter.
type lane int

const (
	laneBegun  lane = iota // the node has already computed its part of the key exchange
	laneNode               // the ClientHello claims to be from a node
	laneClient             // all others
	lanes                  // the number of lanes
)

// handshakeLimiter limits how many handshakes a node computes at the same time, at its main port and
// its HTTP port together. A handshake computes only while it holds a permit. The others wait in memory.
// When a node fails, thousands of clients may connect to another one at once, and would keep that one
// from serving its links and open connections.
//
// Begun handshakes go first. Then nodes and clients alternate: a node overtakes any number of waiting
// clients, and while clients wait, strangers that claim to be nodes get only every second turn. Each
// lane is last in, first out, so that under lasting overload the permits do not go to clients that are
// about to give up.
type handshakeLimiter struct {
	queued atomic.Int64 // handshakes that have not had their first permit

	mu        sync.Mutex
	free      int
	waiting   [lanes]list.List // each waiter's channel, closed to grant a permit; the newest last
	afterNode bool             // laneNode was served more recently than laneClient
}

// newHandshakeLimiter uses half of the processors.
func newHandshakeLimiter() *handshakeLimiter {
	return &handshakeLimiter{free: max(1, runtime.GOMAXPROCS(0)/2)}
}

const (
	headStartEach = 2 * time.Millisecond // the delay of a client's handshake per queued handshake: see headStart
	maxHeadStart  = time.Second

	longQueue = 32 // IsOverloaded is true with at least this many queued handshakes
)

// headStart returns how long to delay a client's handshake, so that requests on open connections are
// served first. unread is how long the ClientHello lay in the socket, and queued is the number of
// waiting handshakes.
//
// If unread is long, the node was paused or is overloaded, and requests have waited just as long. Most
// waiting handshakes then come from clients that abandon them as soon as their old connections answer.
func headStart(unread time.Duration, queued int64) time.Duration {
	return min(unread/2, time.Duration(queued)*headStartEach, maxHeadStart)
}

// acquireFirst waits for the first permit of a handshake, like acquire. It first delays a client's
// handshake by headStart, so that open connections are served before it. unread is how long the
// ClientHello lay in the socket.
func (l *handshakeLimiter) acquireFirst(in lane, unread time.Duration, gone <-chan struct{}) bool {
	l.queued.Add(1)
	defer l.queued.Add(-1)
	for began := time.Now(); in == laneClient; {
		rest := headStart(unread, l.queued.Load()) - time.Since(began)
		if rest <= 0 {
			break
		}
		select {
		case <-time.After(rest): // compute the delay again: the queue may have grown
		case <-gone:
			return false
		}
	}
	return l.acquire(in, gone)
}

// acquire waits for a permit. It returns false if gone is closed first.
func (l *handshakeLimiter) acquire(in lane, gone <-chan struct{}) bool {
	turn := make(chan struct{})
	place := l.takePermit(in, turn)
	if place == nil {
		return true
	}

	select {
	case <-turn:
		if in == laneClient {
			// Yield, or the scheduler would run this newly woken goroutine ahead of those that serve
			// requests.
			runtime.Gosched()
		}
		return true
	case <-gone:
		l.mu.Lock()
		defer l.mu.Unlock()
		select {
		case <-turn: // the permit arrived at the same moment, so pass it on
			l.releaseLocked()
		default:
			l.waiting[in].Remove(place)
		}
		return false
	}
}

// takePermit takes a free permit and returns nil. If none is free, it appends the waiter's channel turn
// to the given lane's queue, and returns the list element.
func (l *handshakeLimiter) takePermit(in lane, turn chan struct{}) *list.Element {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.free > 0 {
		l.free--
		return nil
	}
	return l.waiting[in].PushBack(turn)
}

// release gives the permit to the next waiter.
func (l *handshakeLimiter) release() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.releaseLocked()
}

func (l *handshakeLimiter) releaseLocked() {
	order := [lanes]lane{laneBegun, laneNode, laneClient}
	if l.afterNode {
		order = [lanes]lane{laneBegun, laneClient, laneNode}
	}
	for _, in := range order {
		last := l.waiting[in].Back()
		if last == nil {
			continue
		}
		if in != laneBegun {
			l.afterNode = in == laneNode
		}
		close(l.waiting[in].Remove(last).(chan struct{}))
		return
	}
	l.free++
}
