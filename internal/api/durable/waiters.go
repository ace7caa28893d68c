package durable

import (
	"container/heap"
	"sync"
	"sync/atomic"
)

// Waiter waits until a revision is durable, or until the durable mode ends.
type Waiter struct {
	Rev int64 // the awaited revision, which must not change during the wait
	// Wake is called once, by Update, UpdateNodes or NoteSaved, and must not block. If the durable mode
	// has ended, Rev may not be durable yet.
	Wake func()

	place int // its index in the heap, plus 1; 0 if it does not wait
}

// Add makes w wait. It returns false if the revision is durable already. Then Wake is not called.
func (t *Tracker) Add(w *Waiter) bool {
	isFirst := t.waiters.lowest.Load() != w.Rev // A thousand watches can wait for one change.
	waits := t.addWaiter(w)
	if waits && isFirst && t.Awaited != nil {
		t.Awaited()
	}
	return waits
}

func (t *Tracker) addWaiter(w *Waiter) bool {
	ws := &t.waiters
	ws.mu.Lock()
	defer ws.mu.Unlock()
	heap.Push(&ws.heap, w)
	ws.lowest.Store(ws.heap[0].Rev)
	// Update and NoteSaved publish the revision first and look for waiters second, so a waiter that
	// was added before this check is not missed.
	if t.Rev() < w.Rev {
		return true
	}
	ws.removeLocked(w)
	return false
}

// Remove ends the wait of w. A concurrent wake-up may still call w.Wake after Remove has returned.
func (t *Tracker) Remove(w *Waiter) {
	t.waiters.mu.Lock()
	defer t.waiters.mu.Unlock()
	t.waiters.removeLocked(w)
}

// waiters is a priority queue, the lowest revision first.
type waiters struct {
	lowest atomic.Int64 // the lowest awaited revision, or 0

	mu   sync.Mutex
	heap waiterHeap
	woke []*Waiter // a buffer that wakeUpTo reuses
}

func (ws *waiters) removeLocked(w *Waiter) {
	if w.place == 0 {
		return
	}
	heap.Remove(&ws.heap, w.place-1)
	ws.lowest.Store(0)
	if len(ws.heap) > 0 {
		ws.lowest.Store(ws.heap[0].Rev)
	}
}

// wakeUpTo wakes the waiters for revisions up to rev. It calls them without the mutex, because they
// may add themselves again.
func (ws *waiters) wakeUpTo(rev int64) {
	if low := ws.lowest.Load(); low == 0 || low > rev {
		return
	}
	ws.mu.Lock()
	for len(ws.heap) > 0 && ws.heap[0].Rev <= rev {
		w := ws.heap[0]
		ws.removeLocked(w)
		ws.woke = append(ws.woke, w)
	}

	ws.mu.Unlock()
	for _, w := range ws.woke {
		w.Wake()
	}
	clear(ws.woke)
	ws.woke = ws.woke[:0]
}

type waiterHeap []*Waiter

func (h waiterHeap) Len() int           { return len(h) }
func (h waiterHeap) Less(i, j int) bool { return h[i].Rev < h[j].Rev }
func (h waiterHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].place, h[j].place = i+1, j+1
}

func (h *waiterHeap) Push(x any) {
	w := x.(*Waiter)
	*h = append(*h, w)
	w.place = len(*h)
}

func (h *waiterHeap) Pop() any {
	n := len(*h) - 1
	w := (*h)[n]
	(*h)[n], *h = nil, (*h)[:n]
	w.place = 0
	return w
}
