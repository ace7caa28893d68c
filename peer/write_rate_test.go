package peer

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/proto"
)

// maxWritePause limits the pause of writes when a member fails. The first healthy member fills its
// entries after -fill, or else the next one half of that later. The rest is for ticks and round
// trips.
func maxWritePause(r *running) time.Duration { return 2 * r.node.cfg.Fill }

// During each of these events, no write at a healthy node fails or waits for twice -fill.
// After it, writes have their usual rate. The tests in internal/test/e2e have the same events with
// real processes, whose speed depends on the machine.
func TestWriteRate(t *testing.T) {
	testenv.SkipIfShort(t)
	for name, c := range map[string]struct {
		members int
		timeout time.Duration
		events  func(*rateTest)
	}{
		"kill":                 {3, time.Minute, (*rateTest).killNextToFollower},
		"kill two of five":     {5, time.Minute, (*rateTest).killTwo},
		"pause":                {3, time.Minute, (*rateTest).pauseOne},
		"pause all":            {3, time.Second, (*rateTest).pauseAll},
		"removed while paused": {3, time.Second, (*rateTest).removeWhilePaused},
		"same address":         {3, 2 * time.Second, (*rateTest).replaceAtSameAddress},
		"grow":                 {3, time.Minute, (*rateTest).grow},
		"shrink":               {3, time.Minute, (*rateTest).shrink},
		"empty slots":          {3, time.Second, (*rateTest).addEmptySlots},
		"strangers":            {3, time.Minute, (*rateTest).hearStrangers},
		"impostors":            {3, time.Minute, (*rateTest).hearImpostors},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Run(t, func(t *testing.T) {
				rt := &rateTest{t: t, config: withTimeout(c.timeout)}
				rt.nodes = cluster(t, c.members, rt.config)
				rt.usual = rt.timeOfWrites(rt.nodes[0])
				c.events(rt)
			})
		})
	}
}

// rateTest is a cluster, and the speed that it had at first.
type rateTest struct {
	t      *testing.T
	config func(attach ...string) Config
	nodes  []*running
	usual  time.Duration // of timeOfWrites
	redial time.Duration // how much longer writes may pause, because all links are broken
}

// check causes an event while a client writes at each healthy node. It checks the longest write of
// each client, and then the rate at each of these nodes.
func (rt *rateTest) check(what string, healthy []*running, event func()) {
	t, limit := rt.t, maxWritePause(healthy[0])+rt.redial
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var writers sync.WaitGroup
	longest, errs := make([]time.Duration, len(healthy)), make([]error, len(healthy))
	for i, r := range healthy {
		c := r.dial(t)
		writers.Go(func() { longest[i], errs[i] = longestWrite(ctx, c) })
	}
	time.Sleep(2 * writeInterval)
	event()
	time.Sleep(limit + writeInterval)
	stop()
	writers.Wait()

	for i, r := range healthy {
		assert.Equal(t, nil, errs[i], what)
		took := rt.timeOfWrites(r)
		t.Logf("%s: longest write %v; then %v for writes that took %v", what, longest[i], took, rt.usual)
		require.Less(t, longest[i], limit, "the longest write when", what)
		require.Less(t, took, maxSlowdown*rt.usual, "the time of writes after", what)
	}
}

// maxSlowdown allows for a forwarded write, and for a round that fills a failed member's entries. A
// write that waits for a tick or a timer is more than 20 times slower.
const maxSlowdown = 3

// writeInterval is the pause between two writes during an event.
const writeInterval = 10 * time.Millisecond

// longestWrite writes until ctx ends or a write fails, and returns the time of the slowest write.
func longestWrite(ctx context.Context, c *client.Client) (longest time.Duration, err error) {
	for err == nil && wait.Sleep(ctx, writeInterval) {
		began := time.Now()
		_, err = c.Set(context.WithoutCancel(ctx), "/a", client.Clobber, nil)
		longest = max(longest, time.Since(began))
	}
	return longest, err
}

// timeOfWrites returns how long 200 writes take at a node, one after the other. They use more
// sequence numbers than the window has.
func (rt *rateTest) timeOfWrites(r *running) time.Duration {
	c := r.dial(rt.t)
	defer c.Close()
	began := time.Now()
	for range 200 {
		_, err := c.Set(rt.t.Context(), "/a", client.Clobber, nil)
		assert.Equal(rt.t, nil, err)
	}
	return time.Since(began)
}

// attach starts another node.
func (rt *rateTest) attach() *running {
	r := start(rt.t, rt.config(rt.nodes[0].Started.Addr))
	rt.awaitFile(r, ctl.Addr, r.Started.Addr)
	return r
}

// awaitFile waits until a node sees a value in a file that it has registered.
func (rt *rateTest) awaitFile(r *running, name, want string) {
	rt.t.Helper()
	path := ctl.NodeFile(r.ID, name)
	poll.Until(rt.t, path+" is "+want, func() bool { return r.file(path) == want })
}

func (rt *rateTest) addSlot(name, id string) {
	_, err := rt.nodes[0].dial(rt.t).Set(rt.t.Context(), ctl.SlotFile(name), client.Missing, []byte(id))
	assert.Equal(rt.t, nil, err)
}

func (rt *rateTest) killNextToFollower() {
	follower := rt.attach()
	rt.check("a member is killed", rt.nodes[1:], func() { rt.nodes[0].kill(rt.t) })
	rt.check("a follower has lost its seed", []*running{follower}, func() {})
	assert.Equal(rt.t, 3, len(follower.members()))
}

func (rt *rateTest) killTwo() {
	rt.check("two nodes are killed", rt.nodes[2:], func() {
		rt.nodes[0].kill(rt.t)
		rt.nodes[1].kill(rt.t)
	})
}

func (rt *rateTest) pauseOne() {
	var resume func()
	rt.check("a member pauses", rt.nodes[1:], func() { resume = pauseLoops(rt.t, rt.nodes[0]) })
	rt.check("it resumes", rt.nodes[1:], resume)
	rt.check("it has caught up", rt.nodes, func() {})
	assert.Equal(rt.t, 3, len(rt.nodes[1].members()))
}

func (rt *rateTest) pauseAll() {
	resume := pauseLoops(rt.t, rt.nodes...)
	time.Sleep(5 * time.Second)
	resume()
	time.Sleep(500 * time.Millisecond) // TestWritesContinueAfterStalls checks this pause
	rt.check("all have resumed", rt.nodes, func() {})
}

func (rt *rateTest) removeWhilePaused() {
	sleeper, spare := rt.nodes[2], rt.attach()
	var resume func()
	rt.check("a spare replaces a paused member", rt.nodes[:2], func() {
		resume = pauseLoops(rt.t, sleeper)
		rt.awaitFile(spare, ctl.Writable, "true")
	})
	rt.check("it returns as a follower", rt.nodes[:2], func() {
		resume()
		rt.awaitFile(sleeper, ctl.Writable, "")
		rt.awaitFile(sleeper, ctl.Addr, sleeper.Started.Addr)
	})
	rt.check("it becomes a member again", append(rt.nodes, spare), func() {
		rt.addSlot("again", "")
		rt.awaitFile(sleeper, ctl.Writable, "true")
	})
}

func (rt *rateTest) replaceAtSameAddress() {
	rt.check("a node starts at a dead member's address", rt.nodes[:2], func() {
		cfg := rt.config(rt.nodes[0].Started.Addr)
		cfg.Addr = rt.nodes[2].Started.Addr
		rt.nodes[2].kill(rt.t)
		rt.nodes[2] = start(rt.t, cfg)
	})
	rt.check("it takes the slot", rt.nodes, func() { rt.awaitFile(rt.nodes[2], ctl.Writable, "true") })
}

func (rt *rateTest) grow() {
	var fourth *running
	rt.check("a node attaches", rt.nodes, func() { fourth = rt.attach() })
	rt.check("it becomes a member", append(rt.nodes, fourth), func() {
		rt.addSlot("3", "")
		rt.awaitFile(fourth, ctl.Writable, "true")
	})
}

func (rt *rateTest) shrink() {
	rt.check("two members become followers", rt.nodes, func() {
		for _, r := range rt.nodes[:2] {
			slot, _ := registry.SlotOf(r.Store.View(), r.ID)
			assert.Equal(rt.t, nil, r.dial(rt.t).Del(rt.t.Context(), slot.Path, client.Clobber))
			rt.awaitFile(r, ctl.Writable, "")
		}
	})
	rt.killTwo()
}

func (rt *rateTest) addEmptySlots() {
	rt.check("slots have no node", rt.nodes, func() {
		rt.addSlot("4", "")
		rt.addSlot("5", "NOSUCHNODENOSUCH")
	})
}

func (rt *rateTest) hearStrangers() {
	rt.check("strangers send messages", rt.nodes, func() {
		for range 10 {
			sendStrangersMessages(rt.t, rt.nodes[1])
			time.Sleep(writeInterval)
		}
	})
}

func (rt *rateTest) hearImpostors() {
	rt.redial = (1 + 2 + 4) * minRedial // three attempts
	rt.check("impostors break the links", rt.nodes, func() {
		for _, victim := range rt.nodes {
			for _, r := range rt.nodes {
				if r != victim {
					conn, err := stranger(rt.t, r, victim.ID, func(*proto.Hello) {})
					assert.Equal(rt.t, nil, err)
					conn.Close()
				}
			}
		}
	})
}
