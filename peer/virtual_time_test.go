package peer

import (
	"context"
	"fmt"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/sys/netenv"
	"github.com/ha/doozer/internal/test/kit/memnet"
)

// memory is the network of the nodes and clients in virtual time.
var memory memnet.Network

// inVirtualTime runs a test in which time passes only while all goroutines wait. So it takes no
// time to wait for a lease or a timeout, and the speed of the machine has no effect. Nodes and
// clients use a network in memory.
func inVirtualTime(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		// time ends with the test, and goroutines that sleep have to see the end of its context
		t.Cleanup(func() { time.Sleep(time.Minute) })
		test(t)
	})
}

// isVirtual reports whether the caller runs in virtual time, which begins in the year 2000.
func isVirtual() bool { return time.Now().Year() < 2020 }

// nodeContext returns the context for the nodes of a test.
func nodeContext(t *testing.T) context.Context {
	if isVirtual() {
		return netenv.With(t.Context(), &memory)
	}
	return t.Context()
}

// dialContext connects a client of a test to a node.
func dialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	if isVirtual() {
		ctx = netenv.With(ctx, &memory)
	}
	return netenv.Dial(ctx, network, addr)
}

// startOnHosts starts three members, and then followers. Each node is a process on a host of its
// own, which a test can pause or kill.
func startOnHosts(t *testing.T, count int) (nodes []*running, processes []*memnet.Process) {
	network := new(memnet.Network)
	for i := range count {
		ip := fmt.Sprintf("10.0.0.%d", i+1)
		cfg := testConfig()
		cfg.Addr = ip + ":8046"
		if i == 0 {
			cfg.Members = 3
		} else {
			cfg.Attach = []string{nodes[0].Started.Addr}
		}
		processes = append(processes, network.AddHost(ip).Start())
		r := startIn(netenv.With(t.Context(), processes[i]), t, cfg)
		nodes = append(nodes, r)
		until(t, "the node to have its role", func() bool { return len(r.members()) == min(i+1, 3) })
	}
	return nodes, processes
}

// dialFrom returns a client that runs in p and stays with r.
func dialFrom(t *testing.T, p *memnet.Process, r *running) *client.Client {
	dial := func(ctx context.Context, _, addr string) (net.Conn, error) { return p.Dial(ctx, addr) }
	c, err := client.Config{Pinned: true, DialContext: dial}.Dial(t.Context(), r.Started.Addr)
	assert.Equal(t, nil, err)
	t.Cleanup(func() { c.Close() })
	return c
}
