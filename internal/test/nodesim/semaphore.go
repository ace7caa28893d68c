package nodesim

import (
	"cmp"
	"context"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/consistency"
)

// The semaphore for which the load of a random run competes.
const (
	semaphoreDir   = "/sim/semaphore"
	semaphoreLimit = 2
)

// startSemaphoreLoad starts as many contenders at a client as may hold. So each of clientHosts can
// fill the semaphore while the other one is cut off.
func (w *world) startSemaphoreLoad(ctx context.Context, host int, c *client.Client) {
	for i := range semaphoreLimit {
		id := host + (i+1)*len(clientHosts)
		w.load.running.Go(func() { w.compete(ctx, id, c, w.holdSemaphore) })
	}
}

// holdSemaphore is holdLock for the semaphore. It waits only for a time, so waiters leave too.
func (w *world) holdSemaphore(ctx context.Context, id int, _ *client.Client, s *client.Session, d time.Duration) error {
	patient, giveUp := context.WithTimeout(ctx, 20*d)
	defer giveUp()
	lock, err := s.Semaphore(patient, semaphoreDir, semaphoreLimit)
	if err != nil {
		return err
	}
	g := consistency.Grant{Holder: id, Token: lock.Token(), From: w.now()}
	if lock.Err() == nil {
		select {
		case <-ctx.Done():
		case <-lock.Done():
		case <-time.After(d):
		}
		g.Until = w.now()
		w.load.permits.Add(g)
	}

	limited, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	return cmp.Or(lock.Unlock(limited), ctx.Err())
}
