package client

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"
	"github.com/ha/doozer/internal/sys/netenv"
	"github.com/ha/doozer/internal/test/kit/memnet"
	doozerd "github.com/ha/doozer/peer"
)

// patience is the time that a test waits for an expected event.
const patience = time.Minute

// waitUntil polls until cond is true, and fails the test if that takes too long. It polls less
// often the longer it has waited.
func waitUntil(t testing.TB, what string, cond func() bool) {
	t.Helper()
	for begun := time.Now(); !cond(); {
		waited := time.Since(begun)
		if waited > patience {
			t.Fatalf("waited %v for: %s", patience, what)
		}
		time.Sleep(min(2*time.Millisecond+waited/20, 20*time.Millisecond))
	}
}

// logBuffer is what a node logs.
type logBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (l *logBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.Write(p)
}

// memory is the network of the nodes and clients in virtual time.
var memory memnet.Network

// inVirtualTime runs a test in which time passes only while all goroutines wait. So it takes no
// time to wait for a lease, and the speed of the machine has no effect. Nodes and clients use a
// network in memory.
func inVirtualTime(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		// time ends with the test, and goroutines that sleep have to see the end of their context
		t.Cleanup(func() { time.Sleep(time.Minute) })
		test(t)
	})
}

// networkContext returns a context for the network of a test: that in memory if the caller runs in
// virtual time, which begins in the year 2000.
func networkContext(ctx context.Context) context.Context {
	if time.Now().Year() < 2020 {
		return netenv.With(ctx, &memory)
	}
	return ctx
}

// dialNode connects to an address in the network of the test.
func dialNode(ctx context.Context, network, addr string) (net.Conn, error) {
	return netenv.Dial(networkContext(ctx), network, addr)
}

// testNode is a real node inside of the test.
type testNode struct {
	doozerd.Started
	stop context.CancelFunc
	done chan error
}

// startNode starts a node; the test ends it.
func startNode(t testing.TB, cfg doozerd.Config, attach ...string) *testNode {
	t.Helper()
	var l logBuffer
	ready := make(chan doozerd.Started, 1)
	cfg.Attach = attach
	cfg.Log = slog.New(slog.NewTextHandler(&l, nil))
	cfg.Ready = func(s doozerd.Started) { ready <- s }
	if cfg.Addr == "" {
		cfg.Addr = "127.0.0.1:0"
	}

	ctx, stop := context.WithCancel(networkContext(context.Background()))
	r := &testNode{stop: stop, done: make(chan error, 1)}
	go func() { r.done <- doozerd.Run(ctx, cfg) }()
	select {
	case r.Started = <-ready:
	case err := <-r.done:
		t.Fatal(err)
	}

	t.Cleanup(func() {
		r.kill(t)
		if t.Failed() {
			t.Logf("node %s, %s:\n%s", r.ID, r.Started.Addr, l.buf.String())
		}
	})
	return r
}

// kill ends a node.
func (r *testNode) kill(t testing.TB) {
	t.Helper()
	r.stop()
	select {
	case err := <-r.done:
		if err != nil {
			t.Errorf("a node ended with %v", err)
		}
		r.done <- nil
	case <-time.After(patience):
		t.Fatal("a node does not end")
	}
}

// writable reports whether a node takes writes itself, by its own tree.
func (r *testNode) writable() bool {
	v, _ := r.Store.View().Get("/ctl/node/" + r.ID + "/writable")
	return string(v) == "true"
}

// pinnedClient returns a client of this node alone.
func (r *testNode) pinnedClient(t testing.TB) *Client {
	return dialClient(t, Config{Pinned: true}, r.Started.Addr)
}

// dialClient returns a client that is closed with the test. In real time it waits until a node
// answers, because a stall of the machine can outlast answerTimeout.
func dialClient(t testing.TB, cfg Config, uri string) *Client {
	t.Helper()
	if cfg.DialContext == nil && cfg.TLS == (Files{}) {
		cfg.DialContext = dialNode
	}
	ctx := shortContext(t)
	cfg.Patient = cfg.Patient || netenv.IsReal(networkContext(ctx))
	c, err := cfg.Dial(ctx, uri)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// quickConfig is a cluster that gives the slot of a dead member away soon.
func quickConfig() doozerd.Config { return doozerd.Config{Alpha: 512, Timeout: 700 * time.Millisecond} }

// steadyConfig returns the configuration of a cluster that does not remove silent members.
func steadyConfig() doozerd.Config { return doozerd.Config{Alpha: 512, Timeout: time.Minute} }

// startCluster starts n members.
func startCluster(t *testing.T, n int, cfg doozerd.Config) []*testNode {
	t.Helper()
	nodes := []*testNode{startNode(t, cfg)}
	c := nodes[0].pinnedClient(t)
	defer c.Close()
	for i := 1; i < n; i++ {
		nodes = append(nodes, startNode(t, cfg, nodes[0].Started.Addr))
		_, err := c.Set(shortContext(t), fmt.Sprintf("/ctl/cal/%d", i), Missing, nil)
		assert.Equal(t, nil, err)
	}
	for _, r := range nodes {
		waitUntil(t, "all are members", r.writable)
	}
	return nodes
}

// waitForNodes waits until a client has found that many nodes.
func waitForNodes(t testing.TB, c *Client, n int) {
	t.Helper()
	waitUntil(t, fmt.Sprintf("the client knows %d nodes", n), func() bool {
		c.conns.nodes.mu.Lock()
		defer c.conns.nodes.mu.Unlock()
		return len(c.conns.nodes.found) == n
	})
}

// nodeOf is the node that a client is connected to, and the others.
func nodeOf(t testing.TB, c *Client, nodes []*testNode) (its *testNode, others []*testNode) {
	t.Helper()
	id := c.conns.current.Load().id
	for _, r := range nodes {
		if r.ID == id {
			its = r
		} else {
			others = append(others, r)
		}
	}
	if its == nil {
		t.Fatalf("the client is connected to %s, which is none of the nodes", id)
	}
	return its, others
}

// noneLeft checks that of the goroutines of clients none is left, once all are
// closed.
func noneLeft(t testing.TB) {
	t.Helper()
	var stacks string
	gone := func() bool {
		buf := make([]byte, 1<<20)
		stacks = string(buf[:runtime.Stack(buf, true)])
		for _, kind := range []string{
			"Client", "connManager", "conn", "dialer", "race", "stream", "Watch", "Mirror", "Session", "Registration",
			"Lock", "queueEntry",
		} {
			if strings.Contains(stacks, "doozer/client.(*"+kind+")") {
				return false
			}
		}
		return true
	}

	for end := time.Now().Add(patience); !gone(); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("goroutines are left:\n%s", stacks)
		}
	}
}

// withoutOrigin returns an event without its author and time, after it has checked that both are
// right.
func withoutOrigin(t *testing.T, ev Event) Event {
	t.Helper()
	assert.Equal(t, "127.0.0.1", ev.Author)
	assert.T(t, time.Since(ev.Time) < patience, ev.Time)
	ev.Author, ev.Time, ev.Fields = "", time.Time{}, nil
	return ev
}
