package main

import (
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/fakedns"
	"github.com/ha/doozer/internal/test/kit/memcluster"
	"github.com/ha/doozer/internal/test/kit/memnet"
	"github.com/ha/doozer/peer"
)

func TestStatusOverSlowNetwork(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startVirtualCluster(t)
		here, slow := c.network.AddHost("10.0.0.9"), memnet.Route{Way: 600 * time.Millisecond}
		for _, n := range c.nodes {
			c.network.SetRoute(here, n.Process.Host(), slow)
			c.network.SetRoute(n.Process.Host(), here, slow)
		}
		out, o := outputAt(new(fakedns.Server).Context(t, here.Start()), nil, "status")
		assert.Equal(t, 0, o.Status, o, out)
		assertMatches(t, out, `^revision \d+; 3 members, 3 of them answering`)
	})
}

// The table appears within -t, although a lookup takes longer.
func TestStatusNamesLookup(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c, dns := startVirtualCluster(t), new(fakedns.Server)
		memcluster.StartNode(t, peer.Config{Addr: "10.0.0.5:8046", Advertise: "db.test:8046", Attach: []string{virtualAddr}})
		time.Sleep(time.Second) // it registers
		dns.SetDelay(fakedns.Timeout)
		out, _ := outputAt(dns.Context(t, c.network), nil, "-t", "8", "status")
		assertMatches(t, out, `3 of them answering`, `lookup db.test: no name server has answered`)
	})
}
