package main

import (
	"context"
	"errors"
	"io"
	"regexp"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// patience is how long a test waits for an expected event.
const patience = time.Minute

// testNode is a doozerd that runs in the test's process.
type testNode struct {
	t      *testing.T
	log    *testcluster.Output
	cancel context.CancelCauseFunc
	status chan int
}

// startNode runs doozerd until the test ends. It has a free port and no page, unless args change
// that.
func startNode(t *testing.T, args ...string) *testNode {
	t.Helper()
	ctx, cancel := context.WithCancelCause(context.Background())
	n := &testNode{t: t, log: new(testcluster.Output), cancel: cancel, status: make(chan int, 1)}
	go func() {
		n.status <- run(ctx, append([]string{"-l", "127.0.0.1:0", "-w", "false"}, args...), io.Discard, n.log)
	}()
	t.Cleanup(n.stop)
	return n
}

// stop ends the node as a signal would.
func (n *testNode) stop() {
	n.t.Helper()
	n.cancel(errors.New("the test stops it"))
	select {
	case status := <-n.status:
		assert.Equal(n.t, 0, status, n.log.String())
		n.status <- status // for another call
	case <-time.After(patience):
		n.t.Fatalf("the node does not end:\n%s", n.log)
	}
}

// awaitLog waits until the node logs what matches, and returns the last part in parentheses.
func (n *testNode) awaitLog(pattern string) string {
	n.t.Helper()
	for end := time.Now().Add(patience); time.Now().Before(end); time.Sleep(time.Millisecond) {
		if found := regexp.MustCompile(pattern).FindStringSubmatch(n.log.String()); found != nil {
			return found[len(found)-1]
		}
	}
	n.t.Fatalf("the node does not log %s:\n%s", pattern, n.log)
	return ""
}

// addr waits until the node serves, and returns its address.
func (n *testNode) addr() string {
	n.t.Helper()
	return n.awaitLog(`"doozerd serves" addr=(\S+)`)
}
