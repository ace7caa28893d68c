package main

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/clientfile"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/test/kit/memcluster"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/peer"
)

// The command connects through a load balancer, which then passes each probe to a node that hangs.
func TestRefreshKeepsBalancerThatItUses(t *testing.T) {
	path := filepath.Join(t.TempDir(), "client")
	file := clientfile.File{Nodes: []string{virtualAddr}, Secret: failoverSecret}
	assert.Equal(t, nil, os.WriteFile(path, []byte(file.Text()), 0o600))
	secrets, err := access.New(failoverSecret, "")
	assert.Equal(t, nil, err)
	inVirtualTime(t, func(t *testing.T) {
		network := virtual.Network(t)
		nodes := memcluster.Start(t, 3, peer.Config{Addr: "10.0.1.1:8046", Secrets: secrets})
		var dials atomic.Int32
		out, o := outputAt(t.Context(), func(ctx context.Context, _, addr string) (net.Conn, error) {
			switch {
			case addr != virtualAddr:
				return network.Dial(ctx, addr)
			case dials.Add(1) == 1:
				return network.Dial(ctx, nodes[0].Addr)
			}
			<-ctx.Done()
			return nil, ctx.Err()
		}, "client-file", "refresh", path)
		assert.Equal(t, []any{0, "unchanged\n"}, []any{o.Status, out}, o)
	})
}
