package e2e

import (
	"context"
	"errors"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/stalls"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// waits measures the longest time that clients waited for an answer, while they send a request in
// each millisecond.
type waits struct {
	t    *testing.T
	stop context.CancelFunc
	ctx  context.Context
	wg   sync.WaitGroup

	watched *stalls.Others

	mu      sync.Mutex
	longest map[string]time.Duration // by kind of request
}

// askOften starts a writer and a reader that use a client. None of their requests may fail, unless
// it expires in a stall of the machine or of a watched node.
func askOften(t *testing.T, name string, c *client.Client, watched *stalls.Others) *waits {
	t.Helper()
	w := &waits{t: t, watched: watched, longest: make(map[string]time.Duration)}
	w.ctx, w.stop = context.WithCancel(context.Background())
	t.Cleanup(w.end)
	path := "/waits/" + name
	w.keep(name+" SET", func() error {
		_, err := c.Set(w.ctx, path, client.Clobber, []byte("x"))
		return err
	})

	w.keep(name+" GET", func() error {
		_, _, err := c.Get(w.ctx, path)
		return err
	})
	return w
}

func (w *waits) keep(what string, call func() error) {
	w.wg.Go(func() {
		for {
			begun := time.Now()
			err := call()
			if w.ctx.Err() != nil {
				return
			}
			if err != nil && !expiredInStall(begun, err, w.watched) {
				w.t.Errorf("%s: %v", what, err)
				return
			}
			w.mu.Lock()
			w.longest[what] = max(w.longest[what], time.Since(begun))
			w.mu.Unlock()
			pause(time.Millisecond)
		}
	})
}

func (w *waits) end() {
	w.stop()
	w.wg.Wait()
}

// take returns the longest waits, and starts again from zero.
func (w *waits) take() map[string]time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	longest := w.longest
	w.longest = make(map[string]time.Duration)
	return longest
}

// restartAll restarts all members, one after the other, while clients write and read. One client
// uses the other nodes, and one is connected to any node it chooses. None of them notices.
func restartAll(t *testing.T, nodes []*node) {
	t.Helper()
	c, err := client.Config{Patient: true}.Dial(timed(t), nodes[0].addr)
	assert.Equal(t, nil, err)
	t.Cleanup(func() { c.Close() })
	watched := new(stalls.Others)
	for _, n := range nodes {
		watchForStalls(t, n, watched)
	}
	moving := askOften(t, "moving", c, watched)
	for i, leaver := range nodes {
		next := nodes[(i+1)%len(nodes)]
		elsewhere := askOften(t, "elsewhere", next.c, watched)
		pause(200 * time.Millisecond)
		elsewhere.take()
		moving.take()
		begun := time.Now()
		leaver.Signal(syscall.SIGTERM)
		assert.Equal(t, 0, leaver.status(t, patience))
		took := time.Since(begun)

		for _, w := range []*waits{moving, elsewhere} {
			for what, longest := range w.take() {
				t.Logf("%s left within %v: %s waited %v at most", leaver.Name, ms(took), what, ms(longest))
				require.Less(t, longest, maxPause, what)
			}
		}

		elsewhere.end() // its node is the next to restart
		_, rev := get(t, next.c, "/ctl/node/"+leaver.id+"/addr")
		assert.Equal(t, int64(client.Missing), rev)
		nodes[i] = startNode(t, leaver.Name+"2", "-a", next.addr)
		watchForStalls(t, nodes[i], watched)
		assert.Equal(t, 3, members(t, next.c))
	}
	moving.end()
}

// members waits until as many nodes take writes as there are slots, and returns their number.
func members(t *testing.T, c *client.Client) int {
	t.Helper()
	ids := map[string]bool{}
	for f, err := range c.Walk(timed(t), "/ctl/cal/*") {
		assert.Equal(t, nil, err)
		if len(f.Value) == 0 {
			pause(10 * time.Millisecond)
			return members(t, c)
		}
		ids[string(f.Value)] = true
	}

	for id := range ids {
		awaitValue(t, c, "/ctl/node/"+id+"/writable", "true")
	}
	return len(ids)
}

// Members that are stopped free their slots, and take them again when they start.
func TestRollingRestart(t *testing.T) {
	t.Parallel()
	restartAll(t, startCluster(t, 3))
}

// With a spare there are always three members.
func TestRollingRestartWithSpare(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	nodes := startCluster(t, 3)
	startNode(t, "S", "-a", nodes[0].addr)
	restartAll(t, nodes)
}

// Two of three members are stopped at once. One leaves, and the other waits, since the last one
// would not be a majority. After a new node has taken the free slot, the second leaves too, and
// nothing is lost.
func TestTwoLeaveAtOnce(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 3, "-drain", "60") // which is over long after D has started, also on a busy machine
	c := nodes[2].c
	nodes[0].Signal(syscall.SIGTERM)
	nodes[1].Signal(syscall.SIGTERM)
	var first, second *node
	poll.UntilNil(t, "one of the two ends", func() error {
		for i := range 2 {
			if !nodes[i].Alive() {
				first, second = nodes[i], nodes[1-i]
				return nil
			}
		}
		return errors.New("none has")
	})

	assert.Equal(t, 0, first.status(t, patience))
	second.logged(t, "graceful shutdown is waiting")
	set(t, c, "/on", client.Missing, "")
	assert.T(t, second.Alive())
	n := startNode(t, "D", "-a", nodes[2].addr)
	assert.Equal(t, 0, second.status(t, patience))
	joined(t, c, n)
	set(t, c, "/and/on", client.Missing, "")
}

// All nodes are stopped and not restarted. The last one waits as long as -drain allows for a node
// that takes the tree, and then says what it loses.
func TestAllLeaveAtOnce(t *testing.T) {
	t.Parallel()
	const drain = 15 * time.Second // in which the first two hand over, also on a busy machine
	nodes := startCluster(t, 3, "-drain", drain.String())
	begun := time.Now()
	for _, n := range nodes {
		n.Signal(syscall.SIGTERM)
	}

	last := 0
	for _, n := range nodes {
		assert.Equal(t, 0, n.status(t, patience))
		last += strings.Count(n.Stderr.String(), "exiting without a handover")
	}
	assert.Equal(t, 1, last)
	assert.T(t, time.Since(begun) >= drain, time.Since(begun))
}

// A single node has no other to hand over to, and ends at once. A second signal ends any node at
// once.
func TestQuickEnd(t *testing.T) {
	t.Parallel()
	const forever = "1000" // longer than this test waits
	n := startNode(t, "A", "-drain", forever)
	n.Signal(syscall.SIGINT)
	assert.Equal(t, 0, n.status(t, patience))

	nodes := startCluster(t, 3, "-drain", forever)
	nodes[0].Kill()
	nodes[1].Signal(syscall.SIGTERM)
	nodes[1].logged(t, "graceful shutdown is waiting")
	nodes[1].Signal(syscall.SIGTERM)
	assert.Equal(t, -1, nodes[1].status(t, patience)) // ended by the signal
}
