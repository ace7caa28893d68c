package client

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/lookup"
	"github.com/ha/doozer/internal/test/kit/fakedns"
	"github.com/ha/doozer/internal/test/kit/memcluster"
	"github.com/ha/doozer/internal/test/kit/memnet"
	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/peer"
	"github.com/ha/doozer/proto/secure"
	"github.com/ha/doozer/proto/secure/securetest"
)

// startNamedNodes starts three members with TLS, which are n1.db.test to n3.db.test.
func startNamedNodes(t *testing.T) (Config, []*memcluster.Node, *fakedns.Server) {
	ca, dns, hosts := securetest.New(t, "ca"), new(fakedns.Server), []string{"*.db.test"}
	for i := 1; i <= 3; i++ {
		hosts = append(hosts, fmt.Sprint("10.0.0.", i))
		dns.Set(fmt.Sprintf("n%d.db.test", i), hosts[i])
	}
	keys, err := secure.Open(ca.Sign(t, time.Hour, x509.ExtKeyUsageServerAuth, hosts...))
	assert.Equal(t, nil, err)
	return Config{TLS: Files{CA: ca.File()}}, memcluster.Start(t, 3, peer.Config{Addr: "10.0.0.1:8046", Keys: keys}), dns
}

func TestFailoverWithoutNameServer(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		cfg, nodes, dns := startNamedNodes(t)
		cfg.GiveUp = time.Second
		cfg.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
			if addr[0] != 'n' {
				return nil, errors.New("only names lead to the nodes")
			}
			return lookup.Dial(ctx, network, addr)
		}
		ctx := dns.Context(t, virtual.Network(t))
		c, err := cfg.Dial(ctx, "n1.db.test,n2.db.test,n3.db.test")
		assert.Equal(t, nil, err)
		defer c.Close()
		time.Sleep(time.Second)

		dns.SetDelay(fakedns.Timeout)
		nodes[slices.IndexFunc(nodes, func(n *memcluster.Node) bool { return n.Addr == c.Addr() })].Kill(t)
		_, err = c.Rev(ctx)
		assert.Equal(t, nil, err)
	})
}

func TestDialWithSlowNameServer(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		cfg, _, dns := startNamedNodes(t)
		ctx := dns.Context(t, virtual.Network(t))
		dns.SetDelay(11 * time.Second)
		c, err := cfg.Dial(ctx, "n1.db.test")
		assert.Equal(t, nil, err)
		c.Close()

		own := cfg
		own.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
			return lookup.Of(dns.Context(t, virtual.Network(t))).Dial(ctx, network, addr) // it remembers nothing
		}
		c, err = own.Dial(t.Context(), "n1.db.test")
		assert.Equal(t, nil, err)
		c.Close()

		// The second dial has the last known address, for which the certificate would be valid.
		dns.Set("other.test", "10.0.0.1")
		for range 2 {
			_, err = cfg.Dial(ctx, "other.test")
			assert.T(t, errors.As(err, new(x509.HostnameError)), err)
			dns.SetDelay(fakedns.Timeout)
		}

		for _, limit := range []time.Duration{time.Second, time.Minute} {
			ctx, cancel := context.WithTimeout(ctx, limit)
			_, err = cfg.Dial(ctx, "n2.db.test")
			cancel()
			require.ErrorIs(t, err, ErrUnreachable)
			require.Contains(t, err.Error(), "lookup n2.db.test")
		}
	})
}

// A backup reads several files before it admits a node.
func TestLongHandshakeOnSlowNetwork(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		cfg, nodes, dns := startNamedNodes(t)
		network, slow := virtual.Network(t), memnet.Route{Way: 500 * time.Millisecond}
		here := network.AddHost("10.0.0.9")
		network.SetRoute(here, nodes[0].Process.Host(), slow)
		network.SetRoute(nodes[0].Process.Host(), here, slow)
		cfg.Admit = func(_ context.Context, read func(string) ([]byte, int64, error)) (err error) {
			for i := 0; i < 8 && err == nil; i++ {
				_, _, err = read(ctl.ID)
			}
			return err
		}
		c, err := cfg.Dial(dns.Context(t, here.Start()), "n1.db.test")
		assert.Equal(t, nil, err)
		c.Close()
	})
}
