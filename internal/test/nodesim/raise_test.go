package nodesim

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/longlease"
	"github.com/ha/doozer/peer"
	"github.com/ha/doozer/proto"
)

// settled is a cluster after a split brain, whose revisions are still below those of the other side.
type settled struct {
	*rivals
	above int64
}

func TestRaise(t *testing.T) {
	for name, test := range map[string]func(settled){
		"with a waiter":         settled.requeueWaiter,
		"beyond the lease":      settled.outlastLease,
		"with a longer lease":   settled.keepLock,
		"with own leases":       settled.keepLockWithOwnLease,
		"with a cut-off holder": settled.outlastCutOffHolder,
		"with differing trees":  settled.refuseOddTree,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				time.Sleep(time.Until(firstDay))
				r := &rivals{world: newWorld(on(layout{members: 3, ledger: true}), 0), t: t}
				defer r.close()
				r.must(r.begin())
				r.load.close()
				r.doSteps(splitWithClockAhead()...)
				r.doSteps(sleep(meetingTime), expectLedger.on("abc"), seconds(10))
				s, err := r.readRecovery(r.hosts['a'])
				r.must(err)
				r.expect(s.RaiseAbove > 0, "status asks for no raise")
				test(settled{r, s.RaiseAbove})
			})
		})
	}
}

// The lost members can grant any token above the revision at which the sides have parted.
func TestWaiterAfterForcedQuorum(t *testing.T) {
	withRivals(t, func(r *rivals) {
		parted, err := r.write("/before", "")
		r.must(err)
		r.doSteps(seconds(1), cutPower.on("bc"), seconds(10), supersede.on("a"))
		r.expect(r.awaitGrant().Token() > parted, "the waiter gets a low token")
	})
}

// The same holds for the waiter of a semaphore.
func TestSemaphoreAfterForcedQuorum(t *testing.T) {
	withRivals(t, func(r *rivals) {
		for range semaphoreLimit {
			_, err := r.holder.Semaphore(r.desk.ctx, semaphoreDir, semaphoreLimit)
			r.must(err)
		}
		granted := make(chan grantSeen, 1)
		go func() {
			l, err := r.waiter.Semaphore(r.desk.ctx, semaphoreDir, semaphoreLimit)
			granted <- grantSeen{lock: l, err: err, state: r.waiter.State(), stillHeld: r.held.Err() == nil}
		}()
		r.doSteps(seconds(1))
		parted, err := r.write("/before", "")
		r.must(err)
		r.doSteps(seconds(1), cutPower.on("bc"), seconds(10), supersede.on("a"))
		r.awaitGrant()
		r.granted = granted
		r.expect(r.awaitGrant().Token() > parted, "the waiter gets a low token")
	})
}

func (c settled) raise() error {
	return c.hosts['a'].runCommand("raise-revisions", func(ctx context.Context, cfg peer.Config) error {
		return peer.RaiseRevisions(ctx, cfg, c.confirm)
	})
}

// raiseSlowly lets the raise take two default leases, as with a large tree.
func (c settled) raiseSlowly() {
	c.doSteps(pauseJournal.on("abc"))
	raised := make(chan error, 1)
	go func() { raised <- c.raise() }()
	c.doSteps(sleep(2*proto.DefaultLease), resume.on("abc"))
	c.must(<-raised)
}

func (c settled) requeueWaiter() {
	c.startRivals()
	c.must(c.raise())
	c.doSteps(sleep(2 * proto.DefaultLease))
	c.must(c.held.Err())
	for _, name := range "abc" { // HTTP tells waiters from holders by this state
		st := c.hosts[name].tree.Load()
		_, first := st.View().Stat(ctl.ID)
		_, err := st.At(first)
		c.must(err)
	}
	c.must(c.held.Unlock(c.t.Context()))
	c.expect(c.awaitGrant().Token() > c.above, "the waiter gets a low token")
}

// outlastLease expects that the holder gives up by its own clock, and the cluster ends no session.
func (c settled) outlastLease() {
	c.startRivals()
	c.raiseSlowly()
	c.expect(errors.Is(c.held.Err(), client.ErrSessionLost), "a session in doubt holds its lock")
	c.expect(c.awaitGrant().Token() > c.above, "the waiter gets a low token")
	c.doSteps(sleep(2 * proto.DefaultLease))
	c.expect(c.holder.State() == client.SessionAlive, "the holder's session is not alive")
}

// raiseWithLongLease lengthens the lease as doozerd does.
func (c settled) raiseWithLongLease() {
	var renewed time.Duration
	c.must(c.ask(c.hosts['a'], func(ctx context.Context, admin *client.Client) (err error) {
		renewed, err = longlease.Begin(ctx, admin)
		return err
	}))
	c.doSteps(sleep(renewed))
	c.raiseSlowly()
	c.must(c.eventually(func() error {
		return c.ask(c.hosts['a'], func(ctx context.Context, admin *client.Client) error {
			_, err := longlease.End(ctx, admin)
			return err
		})
	}))
	_, rev := c.hosts['a'].tree.Load().View().Get(ctl.Lease)
	c.expect(rev == client.Missing, "the lease stays long")
	c.expect(c.held.Err() == nil, "the raise costs a lock")
}

func (c settled) keepLock() {
	c.startRivals()
	c.raiseWithLongLease()
	c.doSteps(sleep(2 * time.Minute))
	c.must(c.held.Err())
}

// keepLockWithOwnLease also expects that the session's own lease counts again afterwards.
func (c settled) keepLockWithOwnLease() {
	c.lease = 4 * time.Second
	c.keepLock()
	c.doSteps(sleep(longlease.Lease - time.Minute))
	c.must(c.held.Err())
	c.isolateHolder()
	c.doSteps(sleep(2 * c.lease))
	c.expect(len(c.granted) == 1, "the lease stays long")
	c.awaitGrant()
}

// outlastCutOffHolder expects that the members wait for a holder that still counts on the long lease.
func (c settled) outlastCutOffHolder() {
	c.lease = 4 * time.Second
	c.startRivals()
	c.raiseWithLongLease()
	c.isolateHolder()
	c.doSteps(sleep(longlease.Lease))
	c.awaitGrant()
}

func (c settled) refuseOddTree() {
	_, err := c.write(flippedFile, rightValue)
	c.must(err)
	c.doSteps(seconds(1))
	value, _ := c.hosts['b'].tree.Load().View().Get(flippedFile)
	copy(value, wrongValue)
	c.doSteps(seconds(20))
	c.expect(strings.Contains(fmt.Sprint(c.raise()), "could spread"), "differing trees are raised")

	c.doSteps(restarted("b")...)
	c.must(c.eventually(c.raise))
	flipped{c.rivals}.expectValue("abc", rightValue)
}

// A power cut must not undo the file on which clients with a lease of their own count.
func TestLongLeaseWaitsForDisks(t *testing.T) {
	withRivals(t, func(r *rivals) {
		_, err := r.write(ctl.Lease, "10m") // so that Begin lengthens only their leases
		r.must(err)
		r.doSteps(seconds(2), pauseJournal.on("abc"))
		err = r.ask(r.hosts['a'], func(ctx context.Context, admin *client.Client) error {
			_, err := longlease.Begin(ctx, admin)
			return err
		})
		v := r.hosts['a'].tree.Load().View()
		_, leaseRev := v.Stat(ctl.Lease)
		_, plannedRev := v.Stat(ctl.Planned)
		r.doSteps(resume.on("abc"))
		r.expect(err != nil && plannedRev > leaseRev, "clients count on a lease that is on no disk")
	})
}
