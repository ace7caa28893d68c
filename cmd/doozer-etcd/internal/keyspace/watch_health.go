package keyspace

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/rights/own"
)

// Locks, elections and watches all depend on a feed, and no read shows that a feed is stuck. This file finds such a feed.

// The errors of Watchdog.Check.
var (
	ErrFeedHangs   = errors.New("doozer-etcd hangs while it passes changes to watches")
	ErrFeedStarves = errors.New("doozer-etcd gets no changes from its node, so watches and locks wait")
)

// stuckChecks is how many checks in a row have to find a feed stuck. A count, unlike a clock, stands still while the
// whole machine is paused.
const stuckChecks = 3

// busyMutex is a mutex that shows whether its holders make progress. A feed can need minutes for one large deletion
// with thousands of watches, or wait that long behind the watches that scan its buffer.
type busyMutex struct {
	sync.Mutex
	steps atomic.Int64 // the calls of Unlock and noteStep
}

// Unlock implements sync.Locker.
func (m *busyMutex) Unlock() {
	m.noteStep()
	m.Mutex.Unlock()
}

// noteStep records that the holder has finished a part of a long task.
func (m *busyMutex) noteStep() { m.steps.Add(1) }

// Watchdog finds feeds that lack a change, and receive nothing. A feed that merely lags is healthy.
type Watchdog struct {
	Memory *FeedMemory
	feeds  map[*feed]feedCheck
}

// feedCheck is the result of the latest checks of a feed.
type feedCheck struct {
	batches int64 // feed.batches at the latest check
	steps   int64 // feed.mu.steps at the latest check
	stuck   int   // the checks in a row that have found the feed stuck
	hangs   bool  // the feed was stuck in the gateway, not at the node
}

// Check returns an error if the gateway serves no watches. The caller calls it every few seconds. It sends one request
// for each running feed that has been silent since the previous call, and takes no mutex of a feed.
//
// A node can refuse the feed of a single user, for that user's own limits. So feeds that starve count only if no other
// one is known to work.
func (d *Watchdog) Check(ctx context.Context) error {
	before := d.feeds
	d.feeds = make(map[*feed]feedCheck)
	var hangs, starves, works bool
	for _, f := range d.Memory.feeds() {
		c, isKnown := f.check(ctx, before[f])
		d.feeds[f] = c
		hangs = hangs || c.stuck >= stuckChecks && c.hangs
		starves = starves || c.stuck >= stuckChecks
		works = works || isKnown && c.stuck == 0
	}
	switch {
	case hangs:
		return ErrFeedHangs
	case starves && !works:
		return ErrFeedStarves
	}
	return nil
}

// check returns the successor of the previous check. isKnown is false if the state of the feed is unclear.
func (f *feed) check(ctx context.Context, previous feedCheck) (c feedCheck, isKnown bool) {
	c.batches, c.steps = f.batches.Load(), f.mu.steps.Load()
	if c.batches != previous.batches {
		return c, true
	}
	if f.isAdding.Load() {
		if c.steps == previous.steps {
			c.stuck, c.hangs = previous.stuck+1, true
		}
		return c, true
	}

	is, err := f.keys.Local(ctx).State()
	if err == nil && is.Changed <= f.reached.Load() {
		return c, true
	}
	seesAll := !f.keys.hasRules // The feed of another user can be right to lack the change.
	if err == nil && !seesAll {
		seesAll, err = own.MayReadAll(ctx, f.keys.Client, string(f.keys.Dir), client.Local())
	}
	switch {
	case err != nil:
		c.stuck = previous.stuck
	case seesAll:
		c.stuck = previous.stuck + 1
	}
	return c, err == nil && seesAll
}
