package main

import (
	"context"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/memcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/peer"
)

// runBehindBalancer runs doozer on a machine that reaches only a load balancer at virtualAddr.
// Its first two connections go to the first node.
func (c *virtualCluster) runBehindBalancer(args ...string) outcome {
	var dials atomic.Int32
	_, o := outputAt(context.Background(), func(ctx context.Context, _, addr string) (net.Conn, error) {
		if addr != virtualAddr {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		return c.network.Dial(ctx, c.nodes[max(int(dials.Add(1))-2, 0)%len(c.nodes)].Addr)
	}, args...)
	return o
}

func TestCommandsPassFailedNodeBehindBalancer(t *testing.T) {
	testenv.SkipIfShort(t)
	cutOff := func(c *virtualCluster, bothWays bool) {
		for _, other := range c.nodes[1:] {
			c.network.Cut(other.Process.Host(), c.nodes[0].Process.Host())
			if bothWays {
				c.network.Cut(c.nodes[0].Process.Host(), other.Process.Host())
			}
		}
	}
	for name, fail := range map[string]func(*testing.T, *virtualCluster){
		"killed":          func(t *testing.T, c *virtualCluster) { c.nodes[0].Crash(t) },
		"frozen":          func(_ *testing.T, c *virtualCluster) { c.nodes[0].Process.SetPaused(true) },
		"dropped":         func(t *testing.T, c *virtualCluster) { c.nodes[0].Crash(t); c.nodes[0].Process.Host().PowerOff() },
		"hears no member": func(_ *testing.T, c *virtualCluster) { cutOff(c, false) },
		"cut off":         func(_ *testing.T, c *virtualCluster) { cutOff(c, true) },
	} {
		inVirtualTime(t, func(t *testing.T) {
			c := &virtualCluster{virtual.Network(t), memcluster.Start(t, 3, peer.Config{Addr: "10.0.1.1:8046"})}
			defer c.network.Reconnect()
			defer c.nodes[0].Process.SetPaused(false)
			for _, path := range []string{"/a/x", "/b/x", "/c", "/d"} {
				assert.Equal(t, 0, c.runBehindBalancer("put", path, "1").Status)
			}

			fail(t, c)
			var running sync.WaitGroup
			for _, command := range []string{
				"get /a/x", "stat /a/x", "ls /a", "tree /a", "find /a/*", "walk /a/*", "getdir /a", "export /a -", "rev",
				"put /e 1", "rm /c", "touch /d", "deldir -f /b", "cp /a /f", "nop", "locks", "sessions",
			} {
				running.Go(func() {
					if o := c.runBehindBalancer(strings.Fields(command)...); o.Status != 0 || o.Took > 1700*time.Millisecond {
						t.Errorf("%s: %s: %+v", name, command, o)
					}
				})
			}
			running.Wait()
		})
	}
}
