package main

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/memcluster"
	"github.com/ha/doozer/peer"
)

func TestGoneAsksANodeWithALongerHistory(t *testing.T) {
	inDatedVirtualTime(t, func(t *testing.T) {
		c := startVirtualCluster(t)
		r, err := c.dialServer(t).Register(t.Context(), "/services/web", "a", []byte("h:1"))
		assert.Equal(t, nil, err)
		assert.Equal(t, nil, r.Close(t.Context()))
		time.Sleep(time.Minute)
		const newNode = "10.0.0.5:8046"
		memcluster.StartNode(t, peer.Config{Addr: newNode, Attach: []string{virtualAddr}})
		time.Sleep(5 * time.Second)
		toNewNode := func(ctx context.Context, _, addr string) (net.Conn, error) {
			return c.network.Dial(ctx, strings.Replace(addr, virtualAddr, newNode, 1))
		}

		for flag, status := range map[string]int{"-local": 22, "-t=60": 0} {
			out, o := outputAt(t.Context(), toNewNode, "services", "-gone", flag, "web")
			assert.Equal(t, status, o.Status, flag, out, o)
		}
	})
}
