package nodesim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/modeltest"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/proto"
)

const (
	graceLimit = 45 * time.Second
	// A member notices the beginning and the end of a lapse late, by up to a heartbeat and a check.
	lapseError = 300 * time.Millisecond
	// The member that acts may stand by at first, and a deletion takes time.
	expiryError = 2 * time.Second
)

// orphan is a file that no client renews.
type orphan struct {
	path  string
	lease time.Duration
}

func (o orphan) String() string { return fmt.Sprint(o.path, " of ", o.lease) }

// The kinds of orphans: a session, one with a lease of its own as in etcd's API, and a TTL.
var (
	deadSession = orphan{ctl.Sessions + "/dead", proto.DefaultLease}
	deadLease   = orphan{ctl.Sessions + "/own", 8 * time.Second}
	deadTTL     = orphan{"/sim/ttl", 7 * time.Second}
)

// abandon writes orphans. The map gets the time at which each was deleted.
func (r *rivals) abandon(orphans ...orphan) (ended *sync.Map) {
	ended = new(sync.Map)
	txn := new(client.Txn)
	for _, o := range orphans {
		txn.Set(o.path, client.Clobber, nil)
		if o != deadSession {
			txn.Set(ctl.Links+o.path, client.Clobber, ctl.FormatLifetime(o.lease))
		}
	}
	rev, err := r.admin.Commit(r.t.Context(), txn)
	r.must(err)
	for _, o := range orphans {
		watch, err := r.admin.Watch(r.t.Context(), o.path, rev+1)
		r.must(err)
		go func() {
			defer watch.Close()
			if ev, err := watch.Next(); err == nil && ev.Del {
				ended.Store(o, r.now())
			} else if errors.Is(err, client.ErrTooLate) {
				r.t.Errorf("seed %d: a lapse has ended a watch: %v", r.seed, err)
			}
		}()
	}
	return ended
}

// lapse lets no member hear another one for a time.
func (r *rivals) lapse(d time.Duration) {
	for _, name := range r.layout.withJournals()[1:] {
		r.doSteps(isolate.on(string(name)))
	}
	r.doSteps(sleep(d), reconnect.on(""))
}

// expectLiving expects that the cluster still has the sessions of both programs.
func (r *rivals) expectLiving() {
	r.must(r.administer(func(ctx context.Context, _ *client.Client) error {
		for i, s := range []*client.Session{r.holder, r.waiter} {
			r.expect(s.Err() == nil, "a living session has ended")
			if _, err := s.Set(ctx, heldFile(i), client.Clobber, nil); err != nil {
				return err
			}
		}
		return nil
	}))
}

// expectBound causes lapses until all orphans have ended. next returns a time with quorum, and the
// lapse after it. Each orphan has to get its lease, and at most the bound, in time with quorum.
func (r *rivals) expectBound(next func() (up, down time.Duration)) {
	left := map[orphan]bool{deadSession: true, deadLease: true, deadTTL: true}
	ended := r.abandon(deadSession, deadLease, deadTTL)
	var served time.Duration
	hadOutage := false
	for margin := lapseError; len(left) > 0; margin += lapseError {
		up, down := next()
		time.Sleep(up)
		served += up
		for o := range left {
			age, bound, cause := served, o.lease, "short lapses"
			if at, ok := ended.Load(o); ok {
				age -= min(up, r.now()-at.(time.Duration))
				r.expect(age >= o.lease-margin, fmt.Sprintf("%v has ended early, after %v with quorum", o, age))
				delete(left, o)
			}
			if hadOutage {
				bound, cause = 2*o.lease, "outages"
				if o != deadTTL {
					bound += graceLimit
				}
			}
			r.expect(age <= bound+margin+expiryError, fmt.Sprintf("%s keep %v for %v with quorum", cause, o, age))
		}
		r.lapse(down)
		hadOutage = hadOutage || down > proto.DefaultLease/4-lapseError
	}
	r.expectLiving()
}

// Promise: bounded-expiry-under-lapses
func TestRandomLapses(t *testing.T) {
	testenv.SkipIfShort(t)
	modeltest.Run(t, 1, func(t *testing.T, seed uint64) {
		draws := rand.New(rand.NewPCG(seed, 0))
		upTo := func(most time.Duration) time.Duration { return time.Duration(draws.Int64N(int64(most))) }
		longestUp := time.Second + upTo(6*time.Second)
		// Short lapses, outages, or both.
		shortest := []time.Duration{0, 2 * time.Second, 0}[seed%3]
		spread := []time.Duration{time.Second, 2 * time.Second, 6 * time.Second}[seed%3]
		withRivalsIn(t, layout{members: drawMembers(draws)}, func(r *rivals) {
			r.seed = seed
			r.expectBound(func() (up, down time.Duration) { return lapseError + upTo(longestUp), shortest + upTo(spread) })
		})
	})
}

// Members that have only lost each other continue with their votes and their history. When the
// network returns, a member's request for a newer tree can arrive before its link.
func TestRandomPartitionsEndNoMember(t *testing.T) {
	testenv.SkipIfShort(t)
	modeltest.Run(t, 1, func(t *testing.T, seed uint64) {
		draws := rand.New(rand.NewPCG(seed, 0))
		withRivalsIn(t, withSpares(drawMembers(draws), draws.IntN(2)), func(r *rivals) {
			r.seed = seed
			before := r.readSlots()
			rev, err := r.write("/sim/past", "")
			r.must(err)
			for range 3 {
				length := 3*time.Second + time.Duration(draws.Int64N(int64(25*time.Second)))
				r.lapse(length)
				r.doSteps(seconds(3), isolate.on("a"), sleep(length), reconnect.on(""), expectWhole.on(""))
				r.expect(r.readSlots() == before, fmt.Sprintf("a partition of %v has ended a member", length))
			}
			for _, name := range r.layout.withJournals() {
				r.must(r.ask(r.hosts[name], func(ctx context.Context, c *client.Client) error {
					_, _, err := c.Get(ctx, "/sim/past", client.At(rev))
					r.expect(!errors.Is(err, client.ErrTooLate), "a partition has cost a node its history")
					return err
				}))
			}
		})
	})
}

func (r *rivals) readSlots() (ids [len(journalHosts)]string) {
	r.must(r.administer(func(ctx context.Context, c *client.Client) error {
		for i := range r.layout.members {
			id, _, err := c.Get(ctx, fmt.Sprint("/ctl/cal/", i))
			if err != nil {
				return err
			}
			ids[i] = string(id)
		}
		return nil
	}))
	return ids
}

// The lease is so long that the grace period cannot stand in for it.
func TestFirstOutageRestoresLease(t *testing.T) {
	withRivals(t, func(r *rivals) {
		long := orphan{deadLease.path, graceLimit + 5*time.Second}
		ended := r.abandon(long)
		r.doSteps(seconds(10))
		r.lapse(3 * time.Second)
		time.Sleep(long.lease - lapseError)
		_, ok := ended.Load(long)
		r.expect(!ok, "an outage has not restored the lease")
		time.Sleep(long.lease/16 + expiryError)
		_, ok = ended.Load(long)
		r.expect(ok, "a restored lease does not end")
	})
}

// With one member down, each packet that TCP has to send again is a lapse.
func TestLossyLinkEndsOrphans(t *testing.T) {
	withRivals(t, func(r *rivals) {
		ended := r.abandon(deadSession, deadLease, deadTTL)
		r.doSteps(kill.on("c"))
		r.setRoutes(0.05)
		r.doSteps(seconds(30)) // the members have quorum for about half of the time
		for _, o := range []orphan{deadSession, deadLease, deadTTL} {
			_, ok := ended.Load(o)
			r.expect(ok, fmt.Sprint("a lossy link keeps ", o))
		}
		r.expectLiving()
	})
}
