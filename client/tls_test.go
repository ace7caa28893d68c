package client

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/bmizerany/assert"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/sys/netenv"
	"github.com/ha/doozer/internal/test/kit/virtual"
	doozerd "github.com/ha/doozer/peer"
	"github.com/ha/doozer/proto/secure"
	"github.com/ha/doozer/proto/secure/securetest"
)

// configWithTLS is the configuration of a node that speaks TLS.
func configWithTLS(t *testing.T, ca *securetest.Authority, cluster string) doozerd.Config {
	t.Helper()
	keys, err := secure.Open(ca.Node(t))
	assert.Equal(t, nil, err)
	return doozerd.Config{Cluster: cluster, Keys: keys}
}

// A cluster that speaks TLS is found by its name, and found again, and all of it by TLS; the name
// service is spoken to alike, unless its address says otherwise.
func TestTLS(t *testing.T) {
	ca := securetest.New(t, "ca")
	files := Files{CA: ca.File()}
	safe, plain := startNode(t, configWithTLS(t, ca, "names")), startNode(t, doozerd.Config{Cluster: "names"})
	for boot, scribe := range map[string]*Client{
		safe.Started.Addr:                         dialClient(t, Config{TLS: files}, safe.Started.Addr),
		"doozer:?tlsca=&ca=" + plain.Started.Addr: dialClient(t, Config{}, plain.Started.Addr),
	} {
		cfg := Config{}.WithEnv(func(key string) string {
			return map[string]string{"DOOZER_BOOT_URI": boot, "DOOZER_TLSCA": files.CA}[key]
		})
		first := startNode(t, configWithTLS(t, ca, "target"))
		setFile(t, scribe, "/ctl/ns/target/1", first.Started.Addr)
		c := dialClient(t, cfg, "doozer:?cn=target")
		first.Kill(t)
		second := startNode(t, configWithTLS(t, ca, "target"))
		setFile(t, scribe, "/ctl/ns/target/1", second.Started.Addr)
		id, err := c.Self(shortContext(t))
		assert.Equal(t, nil, err)
		assert.Equal(t, second.ID, id)
		c.Close()
		scribe.Close()
	}
	noneLeft(t)
}

// Errors say why a TLS connection fails.
func TestTLSErrors(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		ours, others := securetest.New(t, "ours"), securetest.New(t, "others")
		safe, plain := startNode(t, configWithTLS(t, ours, "")), startNode(t, doozerd.Config{})
		for _, c := range []struct {
			addr  string
			files Files
			says  string
		}{
			{safe.Started.Addr, Files{}, "this node speaks TLS alone"},
			{plain.Started.Addr, Files{CA: ours.File()}, "it speaks no TLS"},
			{safe.Started.Addr, Files{CA: others.File()}, "certificate signed by unknown authority"},
			{safe.Started.Addr, Files{CA: "no such"}, "open no such: "},
			{safe.Started.Addr, Files{Cert: "x", Key: "x"}, "tlsca: "},
		} {
			_, err := Config{TLS: c.files, DialContext: virtual.Dialer(t)}.Dial(shortContext(t), c.addr)
			assert.T(t, err != nil && strings.Contains(err.Error(), c.says), c.says, err)
		}
		_, err := Config{TLS: Files{CA: others.File()}, DialContext: virtual.Dialer(t)}.Dial(shortContext(t),
			safe.Started.Addr)
		assert.T(t, errors.Is(err, ErrUnreachable), err)
		noneLeft(t)
	})
}

// A start takes five writes: two for TLS, the login, the questions about the cluster, and the watch of its nodes.
func TestStartSendsRequestsTogether(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		const secret = "a-secret-of-the-whole-cluster"
		ca := securetest.New(t, "ca")
		cfg := configWithTLS(t, ca, "ours")
		var err error
		cfg.Secrets, err = access.New(secret, "")
		assert.Equal(t, nil, err)
		addr := startNode(t, cfg).Started.Addr

		var counter writeCounter
		dial := func(ctx context.Context, network, addr string) (_ net.Conn, err error) {
			counter.Conn, err = virtual.Dialer(t)(ctx, network, addr)
			return &counter, err
		}
		dialClient(t, Config{TLS: Files{CA: ca.File()}, Secret: secret, DialContext: dial}, addr)
		synctest.Wait()
		assert.Equal(t, int32(5), counter.writes.Load())
	})
}

// A client that dials the wrong port sends no secret there, even if that server has a certificate from the same CA.
func TestOtherTLSServerGetsNoSecret(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		const secret = "a-secret-of-the-whole-cluster"
		ca := securetest.New(t, "ca")
		files := ca.Node(t)
		pair, err := tls.LoadX509KeyPair(files.Cert, files.Key)
		assert.Equal(t, nil, err)
		l, err := netenv.Listen(virtual.Context(t), "127.0.0.1:0")
		assert.Equal(t, nil, err)
		received := make(chan string, 1)
		go func() {
			defer close(received)
			nc, err := l.Accept()
			l.Close()
			if err != nil {
				return
			}
			defer nc.Close()
			request := make([]byte, 1024)
			n, _ := tls.Server(nc, &tls.Config{Certificates: []tls.Certificate{pair}}).Read(request)
			received <- string(request[:n])
		}()

		cfg := Config{TLS: Files{CA: ca.File()}, Secret: secret, DialContext: virtual.Dialer(t)}
		_, err = cfg.Dial(shortContext(t), l.Addr().String())
		assert.T(t, errors.Is(err, ErrUnreachable), err)
		request := <-received
		assert.T(t, request != "" && !strings.Contains(request, secret), request)
	})
}
