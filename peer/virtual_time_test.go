package peer

import (
	"context"
	"fmt"
	"net"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/sys/netenv"
	"github.com/ha/doozer/internal/test/kit/memnet"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/virtual"
)

// startOnHosts starts three members, and then followers. Each node is a process on a host of its
// own, which a test can pause or kill.
func startOnHosts(t *testing.T, count int, changes ...func(int, *Config)) (nodes []*running, processes []*memnet.Process) {
	network := virtual.Network(t)
	for i := range count {
		ip := fmt.Sprintf("10.0.0.%d", i+1)
		cfg := testConfig()
		cfg.Addr = ip + ":8046"
		if i == 0 {
			cfg.Members = 3
		} else {
			cfg.Attach = []string{nodes[0].Started.Addr}
		}
		for _, change := range changes {
			change(i, &cfg)
		}
		processes = append(processes, network.AddHost(ip).Start())
		r := startIn(netenv.With(t.Context(), processes[i]), t, cfg)
		nodes = append(nodes, r)
		poll.Until(t, "the node to have its role", func() bool { return len(r.members()) == min(i+1, 3) })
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
