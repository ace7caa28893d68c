// Package memcluster runs real nodes within the test's process. In virtual.Run they use the test's
// network in memory, and otherwise loopback. Package testcluster runs nodes as processes.
//
// It does not import the client, so that the client's own tests can use it.
package memcluster

import (
	"bytes"
	"cmp"
	"context"
	"log/slog"
	"net/netip"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api/apitest"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/fsenv"
	"github.com/ha/doozer/internal/sys/netenv"
	"github.com/ha/doozer/internal/test/kit/memnet"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/peer"
	"github.com/ha/doozer/store"
)

// stopTime limits the wait for a node to end. Only a node that hangs reaches it.
const stopTime = time.Minute

// Node is a node that ends with its test. If the test has failed, its log is printed.
type Node struct {
	peer.Started
	Process *memnet.Process // for pauses; nil unless the node has a host of its own

	stop    context.CancelFunc
	ended   chan struct{}
	crashed atomic.Bool
}

// StartNode starts a node, and waits until it serves. Its default address is a free port on
// loopback. In virtual time, any other IP address adds a host to the network.
func StartNode(t testing.TB, cfg peer.Config) *Node {
	t.Helper()
	return StartNodeOn(t, fsenv.OS{}, cfg)
}

// StartNodeOn is StartNode with the file system that has the node's journal.
func StartNodeOn(t testing.TB, disk fsenv.FS, cfg peer.Config) *Node {
	t.Helper()
	var log bytes.Buffer // the handler serializes writes
	ready := make(chan peer.Started, 1)
	cfg.Addr = cmp.Or(cfg.Addr, "127.0.0.1:0")
	cfg.Log = slog.New(slog.NewTextHandler(&log, nil))
	cfg.Ready = func(s peer.Started) { ready <- s }

	// The test's context ends before its cleanup functions, which may still need the node.
	ctx, stop := context.WithCancel(context.WithoutCancel(fsenv.With(virtual.Context(t), disk)))
	n := &Node{stop: stop, ended: make(chan struct{})}
	addr, ok := ownHost(t, cfg.Addr)
	if ok {
		n.Process = virtual.Network(t).AddHost(addr.Addr().String()).Start()
		ctx = netenv.With(ctx, n.Process)
	}
	go func() {
		defer close(n.ended)
		err := peer.Run(ctx, cfg)
		if err != nil && !n.crashed.Load() {
			t.Errorf("a node ended with %v", err)
		}
	}()
	t.Cleanup(func() {
		n.Kill(t)
		if t.Failed() {
			t.Logf("node %s, %s:\n%s", n.ID, n.Addr, &log)
		}
	})

	select {
	case n.Started = <-ready:
	case <-n.ended:
		t.Fatal("the node ended before it served")
	}
	return n
}

// ownHost parses an address, and reports whether a node there gets a host of its own.
func ownHost(t testing.TB, addr string) (netip.AddrPort, bool) {
	parsed, err := netip.ParseAddrPort(addr)
	return parsed, err == nil && virtual.Network(t) != nil && parsed.Addr().IsGlobalUnicast()
}

// Start starts a cluster, and waits until all members take writes. Member i has slot i. If cfg.Addr
// gives the first member a host of its own, the others get the following IP addresses.
func Start(t *testing.T, members int, cfg peer.Config) (nodes []*Node) {
	t.Helper()
	for i := range members {
		n := StartNode(t, cfg)
		nodes = append(nodes, n)
		if i > 0 {
			slot, err := store.EncodeSet(ctl.SlotFile(strconv.Itoa(i)), nil, store.Missing)
			assert.Equal(t, nil, err)
			_, err = apitest.Write(t.Context(), nodes[0].Local, slot)
			assert.Equal(t, nil, err)
		}
		poll.Until(t, "the node is a member", n.Writable)

		cfg.Attach = []string{nodes[0].Addr}
		addr, ok := ownHost(t, cfg.Addr)
		if ok {
			cfg.Addr = netip.AddrPortFrom(addr.Addr().Next(), addr.Port()).String()
		}
	}
	return nodes
}

// Kill ends the node, and returns when it has ended. Further calls do nothing.
func (n *Node) Kill(t testing.TB) {
	t.Helper()
	n.stop()
	select {
	case <-n.ended:
	case <-time.After(stopTime):
		t.Fatalf("node %s did not end within %v", n.ID, stopTime)
	}
}

// Crash is Kill without any last answer, for a node with a host of its own.
func (n *Node) Crash(t testing.TB) {
	t.Helper()
	n.crashed.Store(true) // it may notice the end of its port first
	n.Process.Kill()
	n.Kill(t)
}

// Writable reports whether the node is a member that takes writes, by its own tree.
func (n *Node) Writable() bool {
	value, _ := n.Store.View().Get(ctl.NodeFile(n.ID, ctl.Writable))
	return string(value) == "true"
}
