package keyspace

import (
	"slices"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/proto"
)

// startWatchdog starts a feed behind m. check returns the result of enough checks to find a stuck feed.
func startWatchdog(t *testing.T, m *meter) (f *feed, put func(), check func() error) {
	ctx := patientContext(t)
	addr, s := serveKeysWith(t, client.Config{Patient: true, Pinned: true}, m.startNode(t))
	f, c := s.Watches.feed, dialClient(t, addr)
	assert.Equal(t, nil, f.join(ctx))
	d := &Watchdog{Memory: f.memory}
	put = func() {
		_, err := c.Put(ctx, "a", "")
		assert.Equal(t, nil, err)
	}
	return f, put, func() (err error) {
		for range stuckChecks + 1 {
			err = d.Check(ctx)
		}
		return err
	}
}

func TestWatchdogFindsFeedWithoutChanges(t *testing.T) {
	t.Parallel()
	m := new(meter)
	m.drops.Store(new(func(q *proto.Request) bool {
		return q.GetVerb() == proto.Request_WATCH || q.GetVerb() == proto.Request_FOLLOW
	}))
	f, put, check := startWatchdog(t, m)
	assert.Equal(t, nil, check(), "the feed lacks nothing")
	put()
	assert.Equal(t, ErrFeedStarves, check())

	d := &Watchdog{Memory: f.memory}
	for range 2 * stuckChecks {
		f.batches.Add(1)
		assert.Equal(t, nil, d.Check(t.Context()), "a feed that lags and receives is only busy")
	}
}

func TestWatchdogFindsDeadlock(t *testing.T) {
	t.Parallel()
	f, put, check := startWatchdog(t, new(meter))
	f.mu.Lock()
	put()
	poll.Until(t, "the feed has the change", f.isAdding.Load)
	assert.Equal(t, ErrFeedHangs, check())
	f.mu.Unlock()
	poll.Until(t, "the feed has added the change", func() bool { return !f.isAdding.Load() })
	assert.Equal(t, nil, check())
}

// A feed that waits behind other holders of its mutex, or works through one large batch, is only busy.
func TestWatchdogAcceptsBusyFeed(t *testing.T) {
	t.Parallel()
	f, _, _ := startWatchdog(t, new(meter))
	f.isAdding.Store(true)
	d := &Watchdog{Memory: f.memory}
	for range 2 * stuckChecks {
		f.memory.Used() // takes the mutex
		assert.Equal(t, nil, d.Check(t.Context()))
	}

	events := slices.Repeat([]client.Event{{Path: string(f.keys.Dir) + "/a", Rev: 1000, Del: true}}, 100)
	before := f.mu.steps.Load()
	f.add(t.Context(), events)
	assert.T(t, f.mu.steps.Load()-before >= int64(len(events)), "each change is a step")
}
