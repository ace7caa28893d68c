package client

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/virtual"
)

// poolWorker is a call of Semaphore for /l with three holders.
type poolWorker struct {
	*Lock
	giveUp context.CancelFunc
	result chan error
}

// joinPool starts workers one after the other, in virtual time.
func joinPool(t *testing.T, c *Client, n int) (workers []*poolWorker) {
	for range n {
		ctx, cancel := context.WithCancel(t.Context())
		s, w := newSession(t, c), &poolWorker{giveUp: cancel, result: make(chan error, 1)}
		go func() {
			l, err := s.Semaphore(ctx, "/l", 3)
			w.Lock = l
			w.result <- err
		}()
		time.Sleep(time.Second)
		workers = append(workers, w)
	}
	return workers
}

func expectWaiting(t *testing.T, workers ...*poolWorker) {
	t.Helper()
	time.Sleep(time.Second)
	for i, w := range workers {
		assert.Equal(t, 0, len(w.result), i)
	}
}

// Any holder's release admits the first waiter, and only that one. A waiter that leaves admits none.
//
// Promise: semaphore
func TestSemaphore(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		ctx, node := t.Context(), startCluster(t, 1, steadyConfig())[0]
		c := dialClient(t, Config{}, node.Started.Addr)
		w := joinPool(t, c, 8)
		assert.Equal(t, nil, errors.Join(<-w[0].result, <-w[1].result, <-w[2].result))
		w[3].giveUp()
		assert.T(t, errors.Is(<-w[3].result, context.Canceled))

		last := w[2].Token()
		for i, holder := range []int{1, 4, 0, 2} {
			expectWaiting(t, w[4+i:]...)
			assert.Equal(t, nil, errorOf(c.Commit(ctx, w[holder].Check(new(Txn)))))
			assert.Equal(t, nil, w[holder].Unlock(ctx))
			assert.T(t, errors.Is(errorOf(c.Commit(ctx, w[holder].Check(new(Txn)))), ErrRevMismatch))
			assert.Equal(t, nil, <-w[4+i].result)
			assert.T(t, w[4+i].Token() > last)
			last = w[4+i].Token()
		}

		s, changed := newSession(t, c), node.Store.View().LastChange("/l")
		assert.T(t, errors.Is(errorOf(s.TrySemaphore(ctx, "/l", 3)), ErrLocked))
		assert.Equal(t, changed, node.Store.View().LastChange("/l"))
		assert.Equal(t, nil, w[6].Unlock(ctx))
		assert.Equal(t, nil, errorOf(s.TrySemaphore(ctx, "/l", 3)))
	})
}

func TestSemaphoreRefusesOtherNumbers(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		ctx, node := t.Context(), startCluster(t, 1, steadyConfig())[0]
		s := newSession(t, dialClient(t, Config{}, node.Started.Addr))
		for _, n := range [][2]int{{3, 1}, {3, 2}, {3, 4}, {1, 3}} {
			l, err := s.Semaphore(ctx, "/l", n[0])
			assert.Equal(t, nil, err)
			assert.T(t, errors.Is(errorOf(s.Semaphore(ctx, "/l", n[1])), ErrHoldersDiffer), n)
			assert.T(t, errors.Is(errorOf(s.TrySemaphore(ctx, "/l", n[1])), ErrHoldersDiffer), n)
			assert.Equal(t, 1, node.countWaiting("/l"))
			assert.Equal(t, nil, l.Unlock(ctx))
		}
		for _, n := range []int{-1, 0, MaxHolders + 1} {
			assert.NotEqual(t, nil, errorOf(s.Semaphore(ctx, "/l", n)))
			assert.NotEqual(t, nil, errorOf(s.TrySemaphore(ctx, "/l", n)))
		}

		setFile(t, s.client, "/l/notes", "")
		err := errorOf(s.TrySemaphore(ctx, "/l", 3))
		assert.T(t, errors.Is(err, ErrStrayFile) && !errors.Is(err, ErrLocked) && strings.Contains(err.Error(), "/l/notes is in the way"), err)

		assert.Equal(t, nil, errorOf(s.Semaphore(ctx, "/held", 3)))
		setFile(t, s.client, "/held/notes", "")
		err = errorOf(s.TrySemaphore(ctx, "/held", 3))
		assert.T(t, errors.Is(err, ErrStrayFile) && strings.Contains(err.Error(), "/held/notes is in the way"), err)
	})
}

// A client that knows no semaphores joins the queue, and holds when it is first.
func TestSemaphoreWaitsBehindPlainLock(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		c := dialClient(t, Config{}, startCluster(t, 1, steadyConfig())[0].Started.Addr)
		first, old := joinPool(t, c, 1)[0], newSession(t, c)
		plain, err := old.enqueue(t.Context(), "/l", []byte(old.name))
		assert.Equal(t, nil, errors.Join(err, <-first.result))
		w := joinPool(t, c, 4)
		assert.Equal(t, nil, first.Unlock(t.Context()))
		expectWaiting(t, w...)

		assert.Equal(t, nil, plain.deleteFile(t.Context()))
		assert.Equal(t, nil, errors.Join(<-w[0].result, <-w[1].result, <-w[2].result))
		expectWaiting(t, w[3])
	})
}

// A holder that is cut off keeps its place for its lock-delay, while the other places pass on.
func TestSemaphoreWithLockDelay(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		const delay = 30 * time.Second
		addr, n := startNode(t, steadyConfig()).Started.Addr, newNetwork(t)
		s, err := dialClient(t, Config{DialContext: n.dial}, addr).NewSession(t.Context())
		assert.Equal(t, nil, err)
		l, err := s.Semaphore(t.Context(), "/l", 3)
		assert.Equal(t, nil, errors.Join(err, s.DelayExpiry(t.Context(), delay)))
		w := joinPool(t, dialClient(t, Config{}, addr), 4)

		n.stall(addr)
		<-l.Done()
		lost := time.Now()
		assert.Equal(t, nil, <-w[0].result)
		assert.Equal(t, nil, w[0].Unlock(t.Context()))
		assert.Equal(t, nil, <-w[2].result)
		assert.T(t, time.Since(lost) < time.Second)
		assert.Equal(t, nil, <-w[3].result)
		assert.T(t, time.Since(lost) > delay, time.Since(lost))
	})
}
