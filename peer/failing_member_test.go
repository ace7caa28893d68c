package peer

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/peer/internal/registry"
)

// A healthy member is never removed because another one fails: the other one is restarted, is
// silent for 5 s, or is heard only now and then. The failing member is not removed either, as long
// as it is heard within the timeout. Each write and each read at the healthy members succeeds.
//
// Promise: broken-link-is-tolerated
func TestHealthyMemberIsNeverKicked(t *testing.T) {
	for name, c := range map[string]struct {
		timeout time.Duration
		fail    func(t *testing.T, healthy, other *running)
		staying int // how many of the members keep their slots
	}{
		"another is started again":      {3 * time.Second, startAgain, 2},
		"another is silent for 5 s":     {time.Minute, silentFor5s, 3},
		"another is heard now and then": {8 * time.Second, heardNowAndThen, 3},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Run(t, func(t *testing.T) {
				nodes := cluster(t, 3, withTimeout(c.timeout))
				before := membershipRevs(t, nodes[0], nodes[:c.staying])
				endLoad := startCheckedLoad(t, nodes[0], nodes[1])
				time.Sleep(time.Second)
				c.fail(t, nodes[0], nodes[2])
				endLoad()
				assert.Equal(t, before, membershipRevs(t, nodes[0], nodes[:c.staying]))
			})
		})
	}
}

// withTimeout returns testConfig with another timeout.
func withTimeout(timeout time.Duration) func(attach ...string) Config {
	return func(attach ...string) Config {
		cfg := testConfig(attach...)
		cfg.Timeout = timeout
		return cfg
	}
}

// membershipRevs returns the revisions of the files that make nodes members, as a witness has them.
func membershipRevs(t *testing.T, witness *running, members []*running) map[string]int64 {
	t.Helper()
	assert.Equal(t, nil, witness.node.Sync(t.Context()))
	v := witness.Store.View()
	revs := make(map[string]int64)
	for _, r := range members {
		slot, has := registry.SlotOf(v, r.ID)
		assert.Tf(t, has, "%s has no slot, want it to be a member", r.ID)
		for _, path := range []string{slot.Path, ctl.NodeFile(r.ID, ctl.Addr), ctl.NodeFile(r.ID, ctl.Writable)} {
			_, revs[path] = v.Get(path)
		}
	}
	return revs
}

// startCheckedLoad creates files at each of some nodes, and reads each file at the next node, until
// end is called. Every request has to succeed, and to find the file as it was acknowledged.
func startCheckedLoad(t *testing.T, nodes ...*running) (end func()) {
	ctx, stop := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	for i, r := range nodes {
		writer, reader := r.dial(t), nodes[(i+1)%len(nodes)].dial(t)
		for k := range 2 {
			clients.Go(func() {
				for n := 0; ctx.Err() == nil; n++ {
					path := fmt.Sprintf("/load/%d/%d/%d", i, k, n)
					if err := writeAndRead(context.WithoutCancel(ctx), writer, reader, path); err != nil {
						t.Error(err)
						return
					}
					time.Sleep(20 * time.Millisecond)
				}
			})
		}
	}

	end = func() {
		stop()
		clients.Wait()
	}
	t.Cleanup(end)
	return end
}

// writeAndRead creates a file through one client, and checks that another client sees it.
func writeAndRead(ctx context.Context, writer, reader *client.Client, path string) error {
	written, err := writer.Set(ctx, path, client.Missing, []byte(path))
	if err != nil {
		return fmt.Errorf("writing at %s: %w", writer.Addr(), err)
	}
	value, rev, err := reader.Get(ctx, path)
	if err != nil {
		return fmt.Errorf("reading at %s: %w", reader.Addr(), err)
	}
	if rev != written || string(value) != path {
		return fmt.Errorf("%s has %q at revision %d, want %q at %d", reader.Addr(), value, rev, path, written)
	}
	return nil
}

// startAgain kills a node, and starts another one at the same address. That gets the slot.
func startAgain(t *testing.T, healthy, other *running) {
	slot, _ := registry.SlotOf(healthy.Store.View(), other.ID)
	other.kill(t)
	cfg := withTimeout(other.node.cfg.Timeout)(healthy.Started.Addr)
	cfg.Addr = other.Started.Addr
	again := start(t, cfg)
	poll.Until(t, "the new node has the slot, and takes writes", func() bool {
		return healthy.file(slot.Path) == again.ID && healthy.file(ctl.NodeFile(again.ID, ctl.Writable)) == "true"
	})
}

// silentFor5s stalls a node for so long that the others close their links to it.
func silentFor5s(t *testing.T, _, other *running) {
	stallAndWrite(t, other, 5*time.Second)
}

// heardNowAndThen stalls a node twelve times for 0.5 s, and lets it run for a moment in between.
func heardNowAndThen(t *testing.T, _, other *running) {
	for range 12 {
		stallAndWrite(t, other, 500*time.Millisecond)
		time.Sleep(330 * time.Millisecond)
	}
}

// stall lets a node's loop stand still for a time. The node sends no messages meanwhile, and
// answers none. Unlike a stopped process, it still accepts new links.
func stall(t *testing.T, r *running, d time.Duration) {
	resume := pauseLoops(t, r)
	time.Sleep(d)
	resume()
}

// stallAndWrite stalls a node, and then completes a write there.
func stallAndWrite(t *testing.T, r *running, d time.Duration) {
	t.Helper()
	c := r.dial(t)
	defer c.Close()
	stall(t, r, d)
	_, err := c.Set(t.Context(), "/awake", client.Clobber, nil)
	assert.Equal(t, nil, err)
}

// A member keeps its slot if it is heard only between two regular checks of the others. It loses
// the slot one timeout after its end.
//
// Promise: eviction-needs-quorum
func TestBrieflyHeardMemberStays(t *testing.T) {
	const timeout = 8 * time.Second // the regular checks are 400 ms apart
	for phase := time.Duration(0); phase < 400*time.Millisecond; phase += 100 * time.Millisecond {
		t.Run(phase.String(), func(t *testing.T) {
			virtual.Run(t, func(t *testing.T) {
				nodes := cluster(t, 3, withTimeout(timeout))
				before := membershipRevs(t, nodes[0], nodes)
				time.Sleep(phase)
				for range 15 {
					stallAndWrite(t, nodes[2], 790*time.Millisecond)
					time.Sleep(10 * time.Millisecond)
				}
				assert.Equal(t, before, membershipRevs(t, nodes[0], nodes))

				time.Sleep(time.Second)
				began := time.Now()
				nodes[2].kill(t)
				poll.Until(t, "the silent member is removed", func() bool { return len(nodes[0].members()) == 2 })
				took := time.Since(began)
				assert.Tf(t, took >= timeout && took < 2*timeout,
					"removed after %v, want a little over %v", took, timeout)
			})
		})
	}
}
