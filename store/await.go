package store

import (
	"container/heap"
	"context"
	"sync"
	"sync/atomic"
)

// Await returns when revision rev is applied, or with the context's error.
func (s *Store) Await(ctx context.Context, rev int64) error {
	if s.now.Load().applied >= rev {
		return nil
	}
	w := &waiter{rev: rev, done: make(chan struct{})}
	s.waiters.add(w)
	defer s.waiters.remove(w)

	// The writer publishes first and looks for waiters second, so a waiter that was added before
	// this check is not missed.
	if s.now.Load().applied >= rev {
		return nil
	}

	select {
	case <-w.done:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// waiters is a priority queue of the calls of Await, the lowest revision first.
type waiters struct {
	lowest atomic.Int64 // the lowest awaited revision, or 0; lets the writer check without locking

	mu   sync.Mutex
	heap waiterHeap
}

type waiter struct {
	rev   int64
	place int // index in the heap; -1 if removed
	done  chan struct{}
}

func (ws *waiters) add(w *waiter) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	heap.Push(&ws.heap, w)
	ws.updateLowest()
}

func (ws *waiters) remove(w *waiter) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if w.place >= 0 {
		heap.Remove(&ws.heap, w.place)
		ws.updateLowest()
	}
}

// updateLowest must be called after each change of the heap.
func (ws *waiters) updateLowest() {
	if len(ws.heap) == 0 {
		ws.lowest.Store(0)
		return
	}
	ws.lowest.Store(ws.heap[0].rev)
}

// wakeUpTo ends the calls that wait for revision applied or for a lower one.
func (ws *waiters) wakeUpTo(applied int64) {
	if low := ws.lowest.Load(); low == 0 || low > applied {
		return
	}
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for len(ws.heap) > 0 && ws.heap[0].rev <= applied {
		close(heap.Pop(&ws.heap).(*waiter).done)
	}
	ws.updateLowest()
}

type waiterHeap []*waiter

func (h waiterHeap) Len() int           { return len(h) }
func (h waiterHeap) Less(i, j int) bool { return h[i].rev < h[j].rev }
func (h waiterHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].place, h[j].place = i, j
}

func (h *waiterHeap) Push(x any) {
	w := x.(*waiter)
	w.place = len(*h)
	*h = append(*h, w)
}

func (h *waiterHeap) Pop() any {
	n := len(*h) - 1
	w := (*h)[n]
	(*h)[n], *h = nil, (*h)[:n]
	w.place = -1
	return w
}
