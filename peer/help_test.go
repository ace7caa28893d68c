package peer

import (
	"bytes"
	"context"
	"log/slog"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/store"
)

// patience is how long a test waits for a condition.
const patience = time.Minute

// logs collects what nodes log.
type logs struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (l *logs) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.Write(p)
}

func (l *logs) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.String()
}

func (l *logs) count(part string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.buf.String(), part)
}

// running is a node inside of the test.
type running struct {
	*instance
	Started
	logs *logs
	stop context.CancelFunc
	done chan error

	stopSaving func() // ends its journal in a recoverableCluster
}

// testConfig is that of a node for tests: a small window, a free port.
func testConfig(attach ...string) Config {
	return Config{Addr: "127.0.0.1:0", Attach: attach, Alpha: 512, Timeout: time.Minute}
}

// start starts a node; the test ends it. prepare may change the node before its goroutines run.
func start(t *testing.T, cfg Config, prepare ...func(*node)) *running {
	t.Helper()
	return startIn(virtual.Context(t), t, cfg, prepare...)
}

// startIn is start on the network of a context.
func startIn(ctx context.Context, t *testing.T, cfg Config, prepare ...func(*node)) *running {
	t.Helper()
	r := &running{logs: new(logs), done: make(chan error, 1)}
	cfg.Log = slog.New(slog.NewTextHandler(r.logs, nil))
	ready := make(chan Started, 1)
	cfg.Ready = func(s Started) { ready <- s }
	ctx, stop := context.WithCancel(ctx)
	r.stop = stop
	cfg, err := cfg.withDefaults()
	assert.Equal(t, nil, err)
	p, err := openPort(ctx, &cfg)
	assert.Equal(t, nil, err)
	d, err := openInstance(ctx, cfg, p, cfg.bootstrap())
	assert.Equal(t, nil, err)
	r.instance = d
	for _, change := range prepare {
		change(d.node)
	}
	go func() { r.done <- d.serve(ctx) }()
	r.Started = <-ready
	t.Cleanup(func() {
		r.kill(t)
		if t.Failed() {
			t.Logf("node %s, %s:\n%s", r.ID, r.Started.Addr, r.logs)
		}
	})
	return r
}

// pauseLoops returns when no node's loop runs a turn. None begins until resume is called or the
// test ends: a loop without turns cannot end, so its node would not end either.
func pauseLoops(t *testing.T, nodes ...*running) (resume func()) {
	for _, r := range nodes {
		r.loop.exec.stop()
	}
	resume = sync.OnceFunc(func() {
		for _, r := range nodes {
			r.loop.exec.running.Store(false)
			r.loop.exec.wakeLoop()
		}
	})
	t.Cleanup(resume)
	return resume
}

// kill ends a node, with no goodbye to anybody. It is quick.
func (r *running) kill(t *testing.T) {
	t.Helper()
	r.stop()
	select {
	case err := <-r.done:
		assert.Equal(t, nil, err)
		r.done <- nil
	case <-time.After(patience):
		buf := make([]byte, 1<<20)
		t.Fatalf("a node does not end:\n%s", buf[:runtime.Stack(buf, true)])
	}
}

// dial returns a client of this node alone. In real time it waits until the node answers, because a
// stall of the machine can outlast one attempt.
func (r *running) dial(t *testing.T) *client.Client {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	cfg := client.Config{Pinned: true, Patient: virtual.Network(t) == nil, DialContext: virtual.Dialer(t)}
	c, err := cfg.Dial(ctx, r.Started.Addr)
	assert.Equal(t, nil, err)
	t.Cleanup(func() { c.Close() })
	return c
}

// file is what a node's own store shows, whatever the others have.
func (r *running) file(path string) string {
	value, _ := r.Store.View().Get(path)
	return string(value)
}

// members are the voters by the tree of a node.
func (r *running) members() []string { return registry.Members(r.Store.View()) }

// cluster starts n members.
func cluster(t *testing.T, n int, cfg func(attach ...string) Config) []*running {
	t.Helper()
	nodes := []*running{start(t, cfg())}
	c := nodes[0].dial(t)
	for i := 1; i < n; i++ {
		nodes = append(nodes, start(t, cfg(nodes[0].Started.Addr)))
		_, err := c.Set(t.Context(), ctl.SlotFile(string(rune('0'+i))), store.Missing, nil)
		assert.Equal(t, nil, err)
	}

	for _, r := range nodes {
		poll.Until(t, "all are members that take writes", func() bool {
			return len(r.members()) == n && r.file(ctl.NodeFile(r.ID, ctl.Writable)) == "true"
		})
	}
	return nodes
}
