// Package doozertest starts throwaway nodes for the tests of programs that use Doozer:
//
//	node := doozertest.Start(t)
//
// Each node is a real, empty cluster of one member in the test's process. It needs no doozerd and
// writes no file, so tests can run in parallel. It serves the Go client and doozer, but not HTTP.
package doozertest

import (
	"context"
	"log/slog"
	"testing"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/peer"
)

// Node is a node that ends with its test.
type Node struct {
	Addr   string         // a free port on loopback, for client.Dial or DOOZER_URI
	Client *client.Client // connected to the node

	level slog.LevelVar // the lowest level that reaches the test's log
	stop  context.CancelFunc
	ended chan struct{}
}

// Start returns a node that accepts writes, or fails the test. The warnings of the node and of its
// client go to the test's log. Cleanup functions that the test registers later can still use the node.
func Start(t testing.TB) *Node {
	t.Helper()
	ctx, stop := context.WithCancel(context.Background())
	n := &Node{stop: stop, ended: make(chan struct{})}
	t.Cleanup(n.Stop)

	n.level.Set(slog.LevelWarn)
	log := slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: &n.level}))
	ready := make(chan string, 1)
	cfg := peer.Config{
		Addr:  "127.0.0.1:0",
		Log:   log,
		Ready: func(s peer.Started) { ready <- s.Addr },
	}
	go func() {
		defer close(n.ended)
		err := peer.Run(ctx, cfg)
		if err != nil {
			t.Errorf("doozertest: the node has failed: %v", err)
		}
	}()
	select {
	case n.Addr = <-ready:
	case <-n.ended:
		t.FailNow()
	}

	c, err := client.Config{Log: log}.Dial(ctx, n.Addr)
	if err != nil {
		t.Fatalf("doozertest: %v", err)
	}
	t.Cleanup(func() {
		n.dropWarnings()
		c.Close()
	})
	n.Client = c
	return n
}

// Stop ends the node before the test does, to simulate an outage. Its files are lost.
func (n *Node) Stop() {
	n.dropWarnings()
	n.stop()
	<-n.ended
}

// dropWarnings keeps the expected warnings of a throwaway node's end out of the log, such as that of its
// lost files.
func (n *Node) dropWarnings() { n.level.Set(slog.LevelError) }
