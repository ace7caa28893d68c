package nodesim

import (
	"cmp"
	"context"
	"math/rand/v2"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/test/kit/consistency"
)

// lockDir has the queue of the lock for which the load competes.
const lockDir = "/sim/lock"

// holdFunc is holdLock or holdSemaphore.
type holdFunc func(ctx context.Context, id int, c *client.Client, s *client.Session, d time.Duration) error

// compete takes a lock again and again, until ctx ends. Sometimes it keeps the lock for
// longer than a session lives without renewals.
func (w *world) compete(ctx context.Context, id int, c *client.Client, hold holdFunc) {
	times := rand.New(rand.NewPCG(^w.seed, uint64(id)))
	for wait.Sleep(ctx, pace) {
		s, err := c.NewSession(ctx)
		if err != nil {
			continue
		}
		for err == nil {
			longest := []time.Duration{time.Second, time.Second, 20 * time.Second}[times.IntN(3)]
			err = hold(ctx, id, c, s, 1+time.Duration(times.Int64N(int64(longest))))
		}

		limited, cancel := context.WithTimeout(ctx, requestTime)
		_ = s.Close(limited) // otherwise it ends with its lease
		cancel()
	}
}

// holdLock takes the lock, keeps it for a time or until it is lost, and notes the grant.
func (w *world) holdLock(ctx context.Context, id int, c *client.Client, s *client.Session, d time.Duration) error {
	lock, err := s.Lock(ctx, lockDir)
	if err != nil {
		return err
	}
	g := consistency.Grant{Holder: id, Token: lock.Token(), From: w.now()}
	if lock.Err() == nil {
		w.load.running.Go(func() { w.noteHead(ctx, c, lock.Token()) })
		select {
		case <-ctx.Done():
		case <-lock.Done():
		case <-w.load.release:
		case <-time.After(d):
		}
		g.Until = w.now()
		w.load.grants.Add(g)
	}

	limited, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	return cmp.Or(lock.Unlock(limited), ctx.Err())
}

// head says that the entry with a token was the first of the queue at a revision, or before.
type head struct{ token, rev int64 }

// noteHead notes that the lock has been granted.
func (w *world) noteHead(ctx context.Context, c *client.Client, token int64) {
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	rev, err := c.Rev(ctx)
	if err == nil {
		w.load.heads.Add(head{token, rev})
		w.moments.announce(awaitGrant)
	}
}

// recoveredQueue is the lock's queue as a recovery has found it.
type recoveredQueue struct {
	resumed int64 // the recovered cluster began above this revision
	entries tree
}

// readQueue notes the queue with which a recovery began, if the node on a host still has it.
func (w *world) readQueue(h *host, r consistency.Rollback) {
	_ = w.ask(h, func(ctx context.Context, c *client.Client) error {
		entries, err := readTree(ctx, c, lockDir+"/*", client.Past(r.LastKept()))
		if err == nil {
			w.seen.queues = append(w.seen.queues, recoveredQueue{r.Resumed(), entries})
		}
		return err
	})
}

// checkQueues finds recoveries that have returned the lock to an earlier holder. The grants do not
// show that: such a holder only repeats its release.
func (o *observed) checkQueues() (wrong consistency.Problems) {
	for _, q := range o.queues {
		for _, entry := range q.entries {
			for _, h := range o.heads {
				if h.rev < q.resumed && entry.Rev < h.token {
					wrong.Add("a recovery returned the lock to token %d after the grant of %d", entry.Rev, h.token)
				}
			}
		}
	}
	return wrong
}
