package client

import (
	"bytes"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	"github.com/ha/doozer/internal/test/kit/memcluster"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/virtual"
	doozerd "github.com/ha/doozer/peer"
)

// patience is the time that a test waits for an expected event.
const patience = time.Minute

// logBuffer is what a client logs.
type logBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (l *logBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.Write(p)
}

// testNode is a real node inside of the test.
type testNode struct{ *memcluster.Node }

// startNode starts a node; the test ends it.
func startNode(t testing.TB, cfg doozerd.Config, attach ...string) *testNode {
	t.Helper()
	cfg.Attach = attach
	return &testNode{memcluster.StartNode(t, cfg)}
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
		cfg.DialContext = virtual.Dialer(t)
	}
	ctx := shortContext(t)
	cfg.Patient = cfg.Patient || virtual.Network(t) == nil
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
	var nodes []*testNode
	for _, node := range memcluster.Start(t, n, cfg) {
		nodes = append(nodes, &testNode{node})
	}
	return nodes
}

// waitForNodes waits until a client has found that many nodes.
func waitForNodes(t testing.TB, c *Client, n int) {
	t.Helper()
	poll.Until(t, fmt.Sprintf("the client knows %d nodes", n), func() bool { return c.conns.CountNodes() == n })
}

// nodeOf is the node that a client is connected to, and the others.
func nodeOf(t testing.TB, c *Client, nodes []*testNode) (its *testNode, others []*testNode) {
	t.Helper()
	id := c.conns.Current().Inspect().NodeID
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
	poll.UntilNil(t, "the goroutines of clients end", func() error {
		buf := make([]byte, 1<<20)
		stacks := string(buf[:runtime.Stack(buf, true)])
		for _, kind := range []string{
			".(*Client)", ".(*Watch)", ".(*Mirror)", ".(*Session)", ".(*Registration)", ".(*Lock)", ".(*queueEntry)",
			"/internal/conn.",
		} {
			if strings.Contains(stacks, "doozer/client"+kind) {
				return fmt.Errorf("some are left:\n%s", stacks)
			}
		}
		return nil
	})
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
