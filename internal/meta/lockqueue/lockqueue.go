// Package lockqueue reads the queues of locks and semaphores in a node's store, and lets requests wait
// for their turn. TCP and HTTP share it. A place is a contender's file in a queue, and its token is that
// file's revision. internal/ctl/queue.go says which places hold the lock.
package lockqueue

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// PlaceAt returns the place of a file. Its token is store.Missing if there is no such file.
func PlaceAt(v store.View, file string) ctl.Place {
	value, rev := v.Get(file)
	return ctl.NewPlace(file, value, max(rev, store.Missing))
}

// Head returns the first place of a queue. ok is false if the queue is empty.
func Head(v store.View, lock string) (head ctl.Place, ok bool) {
	v.Oldest(lock, func(path string, _ int64) bool { head.Path = path; return false })
	if head.Path == "" {
		return head, false
	}
	return PlaceAt(v, head.Path), true
}

// LatestUpTo returns the last n > 0 places of a queue up to a revision, the latest first.
func LatestUpTo(v store.View, lock string, rev int64, n int) (places []ctl.Place) {
	v.LatestUpTo(rev, lock, func(path string, _ int64) bool {
		places = append(places, ctl.Place{Path: path})
		return len(places) < n
	})
	for i, p := range places {
		places[i] = PlaceAt(v, p.Path)
	}
	return places
}

// Blockers returns the earlier places in v that keep p from holding the lock: see ctl.Place.Blockers. It
// returns nil if p's file is missing.
func Blockers(v store.View, lock string, p ctl.Place) []ctl.Place {
	return p.Blockers(LatestUpTo(v, lock, p.Token-1, p.Limit))
}

// isWaiting reports whether a place exists, and does not hold the lock yet.
func isWaiting(v store.View, lock string, p ctl.Place) bool {
	return PlaceAt(v, p.Path) == p && Blockers(v, lock, p) != nil
}

// Waiters has the requests that wait in the queues of one store. The zero value is ready.
//
// Any holder of a semaphore can leave first, so no single file tells a waiter that its turn has come.
// Instead each queue has one watch. While a place waits, all later places wait too. A change therefore
// needs only a check of the first waiter, and wakes only the requests that it concerns.
type Waiters struct {
	mu     sync.Mutex        // not held while a queue is read, so that a large directory delays no other lock
	queues map[string]*queue // keyed by the lock's path; only queues with waiters
}

type queue struct {
	lock    string
	watch   *store.Watch
	waiters []*waiter // waiters is sorted by token. Its length is bounded, since api.Limits counts each waiter as a watch.
}

type waiter struct {
	ctl.Place
	woken chan struct{}
}

// Await waits until the place p holds the lock, or its file has changed. It also returns nil if the
// history has dropped changes of the queue, so the caller has to read the queue again.
func (ws *Waiters) Await(ctx context.Context, st *store.Store, lock string, p ctl.Place) error {
	w := &waiter{p, make(chan struct{})}
	q, err := ws.addWaiter(st, lock, w)
	if err != nil {
		return err
	}
	if !isWaiting(st.View(), lock, p) { // read after the watch has begun, so no change is missed
		ws.removeWaiter(q, w)
		return nil
	}
	select {
	case <-w.woken:
		return nil
	case <-ctx.Done():
		ws.removeWaiter(q, w)
		return ctx.Err()
	}
}

// addWaiter returns the waiter's queue.
func (ws *Waiters) addWaiter(st *store.Store, lock string, w *waiter) (*queue, error) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	q, err := ws.openQueue(st, lock)
	if err != nil {
		return nil, err
	}
	q.waiters = slices.Insert(q.waiters, q.indexOf(w.Token+1), w)
	return q, nil
}

func (ws *Waiters) removeWaiter(q *queue, w *waiter) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if i := slices.Index(q.waiters, w); i >= 0 {
		q.wakeRange(i, i+1)
		ws.closeIfEmpty(q)
	}
}

// openQueue returns the queue of a lock, with a running watch. mu is held.
func (ws *Waiters) openQueue(st *store.Store, lock string) (*queue, error) {
	if q := ws.queues[lock]; q != nil {
		return q, nil
	}
	places, err := store.CompileGlob(lock + "/*")
	if err != nil {
		return nil, err
	}
	watch, err := st.Watch(places, 0)
	if err != nil {
		return nil, err
	}
	watch.IncludePrevious()

	q := &queue{lock: lock, watch: watch}
	if ws.queues == nil {
		ws.queues = make(map[string]*queue)
	}
	ws.queues[lock] = q
	go ws.followQueue(st, q)
	return q, nil
}

// closeIfEmpty ends the watch of a queue without waiters, and so its goroutine. mu is held.
func (ws *Waiters) closeIfEmpty(q *queue) {
	if len(q.waiters) == 0 && ws.queues[q.lock] == q {
		delete(ws.queues, q.lock)
		q.watch.Close()
	}
}

// changesAtOnce is how many changes a queue takes from its watch at a time.
const changesAtOnce = 256

// followQueue wakes the waiters of a queue until its watch ends.
func (ws *Waiters) followQueue(st *store.Store, q *queue) {
	for ended := false; !ended; {
		<-q.watch.Ready()
		changes, err := q.watch.Next(nil, changesAtOnce)

		ws.mu.Lock()
		if ended = err != nil; ended {
			q.wakeRange(0, len(q.waiters))
		}
		hasMoved := q.wakeChanged(changes)
		ws.closeIfEmpty(q)
		ws.mu.Unlock()

		if hasMoved { // only a changed or deleted place can end a wait
			ws.wakeHolders(st, q)
		}
	}
}

// wakeChanged wakes the waiters whose files have changed. It reports whether any place was changed or
// deleted.
func (q *queue) wakeChanged(changes []store.Event) (hasMoved bool) {
	for _, ev := range changes {
		if old := ev.Previous; old != nil {
			hasMoved = true
			q.wakeRange(q.indexOf(old.Rev), q.indexOf(old.Rev+1))
		}
	}
	return hasMoved
}

// wakeHolders wakes the waiters that hold the lock now.
func (ws *Waiters) wakeHolders(st *store.Store, q *queue) {
	for w := ws.firstWaiter(q); w != nil && !isWaiting(st.View(), q.lock, w.Place); w = ws.firstWaiter(q) {
		ws.removeWaiter(q, w)
	}
}

// firstWaiter returns the waiter with the lowest token, or nil.
func (ws *Waiters) firstWaiter(q *queue) *waiter {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if len(q.waiters) == 0 {
		return nil
	}
	return q.waiters[0]
}

// indexOf returns the number of waiters whose token is lower than token.
func (q *queue) indexOf(token int64) int {
	i, _ := slices.BinarySearchFunc(q.waiters, token, func(w *waiter, t int64) int { return cmp.Compare(w.Token, t) })
	return i
}

// wakeRange wakes and removes waiters[from:to].
func (q *queue) wakeRange(from, to int) {
	for _, w := range q.waiters[from:to] {
		close(w.woken)
	}
	q.waiters = slices.Delete(q.waiters, from, to)
}
