package servers

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"os"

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
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, err
	}
	cfg := testcluster.Config{
		Settings: []string{"etcd = :0", "etcdca = " + user.CA, "etcdflags = " + flags},
		Ports:    []string{"-etcd"},
		Rights:   []string{"write /etcd/**"},
	}
	var c *testcluster.Cluster
	end = func() {
		if l.Close(); c != nil {
			c.Close()
		}
		os.RemoveAll(cfg.Dir)
	}

	login := &tls.Config{Certificates: []tls.Certificate{pair}, NextProtos: []string{"h2"}}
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
	go relayAll(l, c.PortAddrs("-etcd"), login)
	return end, nil
}

// relayAll passes connections to the targets in turn, until l is closed.
func relayAll(l net.Listener, targets []string, login *tls.Config) {
	for turn := 0; ; turn++ {
		from, err := l.Accept()
		if err != nil {
			return
		}
		go relay(from, targets[turn%len(targets)], login)
	}
}

// relay copies both directions until one ends. The client sees each failure as that end.
func relay(from net.Conn, target string, login *tls.Config) {
	defer from.Close()
	to, err := tls.Dial("tcp", target, login)
	if err != nil {
		return
	}
	go func() {
		defer to.Close()
		_, _ = io.Copy(to, from)
	}()
	_, _ = io.Copy(from, to)
}
