package main

import (
	"context"
	"log/slog"
	"net"
	"net/url"
	"testing"

	"github.com/bmizerany/assert"
	"google.golang.org/grpc/connectivity"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// A signal ends the context of the start, and begins the shutdown. Users keep their connections for the
// calls that are still arriving.
func TestSignalKeepsUsersConnected(t *testing.T) {
	t.Parallel()
	uri, _ := startGuarded(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	assert.Equal(t, nil, err)
	ctx, signal := context.WithCancel(patientContext(t))
	defer signal()
	s, err := newServer(ctx, l, &options{dir: "/etcd", cluster: uri}, slog.New(slog.DiscardHandler))
	assert.Equal(t, nil, err)
	ended := make(chan struct{})
	go func() { s.serve(); close(ended) }()
	defer func() { s.stop(); <-ended }()

	conn := dialChild(t, l.Addr().String(), nil)
	assert.Equal(t, nil, putAs(t, conn, rootUser, rootSecret))
	signal()
	_, err = logIn(t, "app", appSecret, l.Addr().String())
	assert.Equal(t, nil, err)
	assert.Equal(t, 2, s.logins.count())
}

// A watch of the JSON API lasts for the whole grace period. gRPC's clients must leave before its end.
func TestShutdownSendsGRPCClientsAwayDuringJSONWatch(t *testing.T) {
	t.Parallel()
	ctx := patientContext(t)
	addr, s := startServerWith(t, startNode(t), &options{dir: "/etcd"})
	next := watchJSON(ctx, t, addr, `{"create_request":{"key":"<a>"}}`)
	next()
	conn := dialChild(t, addr, nil)
	assert.Equal(t, nil, putAs(t, conn, "", ""))

	go s.shutdown(2 * patience)
	assert.T(t, conn.WaitForStateChange(ctx, connectivity.Ready))
}

// A user logs in for the first time while the only node that the gateway was given is down.
func TestLoginWhileConfiguredNodeIsDown(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	c := testcluster.ForTest(t, testcluster.Config{})
	uri := "doozer:?ca=" + c.Machines[0].Addr + "&sk=" + url.QueryEscape(c.Admin.Secret)
	addr, _ := startWith(t, uri, &options{dir: "/etcd", tls: client.Files{CA: c.CA}})
	assert.Equal(t, nil, c.Stop(patientContext(t), 0))
	assert.Equal(t, nil, putAs(t, dialChild(t, addr, nil), rootUser, c.Admin.Secret))
}

func TestWithAddrs(t *testing.T) {
	for cluster, want := range map[string]string{
		"a:1":                "a:1,b:2,[::1]:3",
		"doozer:?ca=a&sk=x":  "doozer:?ca=a&sk=x&ca=b%3A2&ca=%5B%3A%3A1%5D%3A3",
		"doozer:?cn=cluster": "doozer:?cn=cluster",
	} {
		got := withAddrs(client.Config{Boot: "names:1"}, cluster, []string{"b:2", "0.0.0.0:0", "[::1]:3"})
		assert.Equal(t, want, got)
	}
}
