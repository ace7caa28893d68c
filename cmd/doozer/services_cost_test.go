package main

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/internal/test/kit/require"
)

// traffic counts the writes of some connections, and the bytes that they receive.
type traffic struct{ writes, received atomic.Int64 }

// countedConn is a connection that adds to a traffic.
type countedConn struct {
	net.Conn
	sum *traffic
}

func (c countedConn) Read(buf []byte) (int, error) {
	n, err := c.Conn.Read(buf)
	c.sum.received.Add(int64(n))
	return n, err
}

func (c countedConn) Write(buf []byte) (int, error) {
	c.sum.writes.Add(1)
	return c.Conn.Write(buf)
}

// The cost of "doozer services" includes neither a round trip for each instance, nor the sessions of other services.
func TestServicesReadsItsSessionsTogether(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		const many = 60
		c := startVirtualCluster(t)
		list := func(service string, instances int) *traffic {
			var out strings.Builder
			sum, inv := new(traffic), subcmd.NewInvocation(nil, &out, t.Output())
			inv.Dial = func(ctx context.Context, _, addr string) (net.Conn, error) {
				conn, err := c.network.Dial(ctx, addr)
				return countedConn{conn, sum}, err
			}
			status, _ := runArgs(inv, []string{"-a", virtualAddr, "services", "-o", "json", service})
			assert.Equal(t, []int{0, instances}, []int{status, strings.Count(out.String(), `"owner":`)}, out.String())
			return sum
		}

		c.registerAll(t, "db/a 10.0.0.1:80")
		alone := list("db", 1)
		var instances []string
		for i := range many {
			instances = append(instances, fmt.Sprintf("web/%d 10.0.1.%[1]d:80", i))
		}
		c.registerAll(t, instances...)

		require.Less(t, list("web", many).writes.Load(), many/2)
		require.Less(t, list("db", 1).received.Load(), alone.received.Load()+many*20) // a session's path has 36 bytes
	})
}
