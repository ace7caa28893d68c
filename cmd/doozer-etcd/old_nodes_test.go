package main

import (
	"encoding/binary"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"

	"github.com/bmizerany/assert"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/etcdchild"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/relay"
	"github.com/ha/doozer/proto"
)

// tooOld follows the address of a node that reports v1.10.0, in the gateway's refusal.
const tooOld = " runs v1.10.0: stop all nodes, or roll to 1.11.0 first"

// oldID is the id of the node that an oldNode stands for.
const oldID = "OLD"

// setOldRelease makes the cluster report a release for the node oldID.
func setOldRelease(t *testing.T, admin *client.Client, release string) {
	t.Helper()
	_, err := admin.Set(patientContext(t), ctl.NodeFile(oldID, ctl.Version), client.Clobber, []byte(release))
	assert.Equal(t, nil, err)
}

// startOldNode returns the address of a node of v1.10.0 in the cluster of admin. It is a relay to admin's
// node, which answers SELF with oldID.
func startOldNode(t *testing.T, admin *client.Client) string {
	setOldRelease(t, admin, "v1.10.0")
	l, err := net.Listen("tcp", "127.0.0.1:0")
	assert.Equal(t, nil, err)
	t.Cleanup(func() { l.Close() })
	go func() {
		for gateway, err := l.Accept(); err == nil; gateway, err = l.Accept() {
			go relayAsOldNode(gateway, admin.Addr())
		}
	}()
	return l.Addr().String()
}

// relayAsOldNode passes a connection on to the node at addr, and replaces the answers to SELF.
func relayAsOldNode(gateway net.Conn, addr string) {
	node, err := net.Dial("tcp", addr)
	if err != nil {
		gateway.Close()
		return
	}
	var selfTags sync.Map
	go copyFrames(node, gateway, func(frame []byte) []byte {
		if q := new(proto.Request); q.UnmarshalVT(frame) == nil && q.GetVerb() == proto.Request_SELF {
			selfTags.Store(q.GetTag(), true)
		}
		return frame
	})
	copyFrames(gateway, node, func(frame []byte) []byte {
		if r := new(proto.Response); r.UnmarshalVT(frame) == nil && selfTags.CompareAndDelete(r.GetTag(), true) {
			r.Value = []byte(oldID)
			frame, _ = r.MarshalVT()
		}
		return frame
	})
}

// copyFrames passes each frame through edit, and closes to after an error.
func copyFrames(to, from net.Conn, edit func([]byte) []byte) {
	defer to.Close()
	for size := uint32(0); binary.Read(from, binary.BigEndian, &size) == nil; {
		frame := make([]byte, size)
		if _, err := io.ReadFull(from, frame); err != nil {
			return
		}
		frame = edit(frame)
		if _, err := to.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(frame))), frame...)); err != nil {
			return
		}
	}
}

// uriOf returns the address of a node together with a secret.
func uriOf(node, secret string) string { return "doozer:?ca=" + node + "&sk=" + url.PathEscape(secret) }

// A gateway that starts at an old node says why it waits, and starts to serve after the upgrade. That needs
// only the rights of a restricted user.
func TestStartAtOldNode(t *testing.T) {
	t.Parallel()
	ctx := patientContext(t)
	_, admin := startGuarded(t)
	old := startOldNode(t, admin)
	secret, err := rights.NewSecret("1", appSecret)
	assert.Equal(t, nil, err)
	_, err = admin.Set(ctx, rights.FilePath("gateway"), client.Missing, []byte(secret.String()+"\nwrite /etcd/**\n"))
	assert.Equal(t, nil, err)
	addr, ended := startWaiting(ctx, t, uriOf(old, "gateway:"+appSecret), slog.DiscardHandler)
	poll.Until(t, "/health names the node", func() bool {
		code, text := getText(t, "http://"+addr+"/health")
		assert.Equal(t, http.StatusServiceUnavailable, code)
		return strings.Contains(text, old+tooOld)
	})

	setOldRelease(t, admin, "v1.11.0")
	assert.Equal(t, nil, <-ended)
}

// An old node that joins the cluster does not matter to a node's gateway, until the connections of the
// gateway and of its users fail over to that node.
func TestFailoverToOldNode(t *testing.T) {
	t.Parallel()
	ctx := patientContext(t)
	_, admin := startGuarded(t)
	link := relay.To(t, admin.Addr())
	settings := etcdchild.Settings{Secret: rootSecret, Node: admin.Addr(), NodeListens: link.Addr()}
	addr, s := startServerWith(t, admin.Addr(), &options{dir: "/etcd", parent: &parent{Settings: settings}})
	user, err := logIn(t, "app", appSecret, addr)
	assert.Equal(t, nil, err)
	clients := []*clientv3.Client{user, dialClient(t, addr)}
	checkServes := func() {
		t.Helper()
		for _, c := range clients {
			_, err := c.Put(ctx, "/app/a", "")
			assert.Equal(t, nil, err)
		}
	}

	old := startOldNode(t, admin)
	poll.Until(t, "the gateway knows of the old node", s.oldNodes.exist.Load)
	checkServes()

	link.MoveTo(old)
	link.Disconnect()
	for _, c := range clients {
		_, err := c.Put(ctx, "/app/refused", "")
		assert.Equal(t, status.Error(codes.Unavailable, link.Addr()+tooOld).Error(), fmt.Sprint(err))
	}
	code, text := getText(t, "http://"+addr+"/health")
	assert.T(t, code == http.StatusServiceUnavailable && strings.Contains(text, link.Addr()+tooOld), code, text)

	setOldRelease(t, admin, "v1.11.0")
	checkServes()
	found, err := user.Get(ctx, "/app/refused")
	assert.Equal(t, []any{int64(0), nil}, []any{found.Count, err})
}

func TestImportAtOldNode(t *testing.T) {
	t.Parallel()
	source := startServer(t, startNode(t))
	_, admin := startGuarded(t)
	old := startOldNode(t, admin)
	_, err := importAll(t, "-endpoints", source, "-a", uriOf(old, rootSecret), "-finish")
	assert.Equal(t, old+tooOld, fmt.Sprint(err))
}
