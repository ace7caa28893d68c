package servers

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"os"
	"sync/atomic"

	"github.com/ha/doozer/internal/test/kit/relay"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/proto/secure"
)

// SecureUser is the user of StartSecure. It may write only etcd's keys.
const SecureUser = "app"

// StartSecure starts three nodes from init and join, for clients without TLS. It relays each
// connection at addr to a node's port for etcd, with a certificate for SecureUser. user.CA becomes
// the cluster's etcdca. The flags are for the gateways.
func StartSecure(ctx context.Context, addr string, user secure.Files, flags string) (end func(), err error) {
	pair, err := secure.ReadPair(user.Cert, user.Key)
	if err != nil {
		return nil, err
	}
	cfg := testcluster.Config{
		Settings: []string{"etcd = :0", "etcdca = " + user.CA, "etcdflags = " + flags},
		Ports:    []string{"-etcd"},
		Rights:   []string{"write /etcd/**"},
	}
	var c *testcluster.Cluster
	login := &tls.Config{Certificates: []tls.Certificate{pair}, NextProtos: []string{"h2"}}

	// The relay starts first, so that no node takes addr.
	var isReady atomic.Bool
	var dials atomic.Int64
	r, err := relay.Start(ctx, relay.Config{Addr: addr, Dial: func(net.Conn) (net.Conn, error) {
		if !isReady.Load() {
			return nil, errors.New("the cluster is starting")
		}
		targets := c.PortAddrs("-etcd")
		return tls.Dial("tcp", targets[int(dials.Add(1)-1)%len(targets)], login)
	}})
	if err != nil {
		return nil, err
	}
	end = func() {
		if r.Close(); c != nil {
			c.Close()
		}
		os.RemoveAll(cfg.Dir)
	}

	if cfg.Dir, err = os.MkdirTemp("", "doozer-secure-"); err == nil {
		c, err = testcluster.StartCluster(ctx, cfg)
	}
	if err == nil {
		err = c.AwaitEtcd(ctx)
	}
	if err == nil {
		login.RootCAs, err = secure.ReadAuthorities(c.CA)
	}
	if err != nil {
		end()
		return nil, err
	}
	isReady.Store(true)
	return end, nil
}
