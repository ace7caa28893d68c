package client

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/virtual"
)

// closingBalancer accepts each connection before it dials a node, as HAProxy does. So a client sees a
// dead node as a connection that ends during the TLS handshake.
type closingBalancer struct {
	lan    *lan
	closes atomic.Int32 // how many of the next connections go to a dead node
	target atomic.Int32 // the node that gets the others
}

// config returns the settings of a program that can reach only the balancer.
func (b *closingBalancer) config() Config {
	cfg := b.lan.user
	cfg.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
		if !strings.HasPrefix(addr, balancerHost) {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		if b.closes.Add(-1) < 0 {
			return b.lan.user.DialContext(ctx, network, b.lan.nodes[b.target.Load()].Addr)
		}
		near, far := net.Pipe()
		go func() {
			_, _ = far.Read(make([]byte, 1<<16)) // the client's hello
			far.Close()
		}()
		return near, nil
	}
	return cfg
}

func TestDialPassesDeadNodeBehindBalancer(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		b := &closingBalancer{lan: newLAN(t)}
		b.closes.Store(2)
		begun := time.Now()
		c, err := b.config().Dial(shortContext(t), balancerHost)
		assert.Equal(t, nil, err)
		c.Close()
		require.Less(t, time.Since(begun), slowestSet)
	})
}

// A client that stayed until its node stops would connect together with all others that stayed.
func TestHandoverPassesDeadNodeBehindBalancer(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		l := newLAN(t)
		b := &closingBalancer{lan: l}
		c := dialClient(t, b.config(), balancerHost)
		waitForNodes(t, c, 3)
		assert.Equal(t, l.nodes[0].ID, c.conns.Current().Inspect().NodeID)

		b.closes.Store(2)
		b.target.Store(1)
		c.conns.NoteLeaving(l.nodes[0].ID)
		time.Sleep(leaveSpread + time.Second)
		assert.Equal(t, l.nodes[1].ID, c.conns.Current().Inspect().NodeID)
	})
}
