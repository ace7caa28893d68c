package main

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer-etcd/internal/keyspace"
	"github.com/ha/doozer/internal/rights"
)

// createWatch asks for a watch, and returns the reason if it is refused.
func createWatch(t *testing.T, stream pb.Watch_WatchClient, key, end string) string {
	t.Helper()
	q := &pb.WatchCreateRequest{Key: []byte(key), RangeEnd: []byte(end)}
	assert.Equal(t, nil, stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: q}}))
	for {
		a, err := stream.Recv()
		assert.Equal(t, nil, err)
		if a.Created {
			return a.CancelReason
		}
	}
}

// Without flags, the port takes nearly as many clients as the process can, and many logins at once.
func TestDefaultLimitsAreWide(t *testing.T) {
	t.Parallel()
	for files, want := range map[int]int{1024: 960, 524_288: 524_032} {
		assert.Equal(t, want, portLimits{}.config(files).Clients)
	}
	pending := &portConn{port: newPort(nil, portLimits{})}
	for range openCalls + defaultMaxWatches/strangerShare {
		assert.Equal(t, nil, pending.beginCall())
	}
	assert.Equal(t, errManyCalls, pending.beginCall())
}

// The port has its own limits, and not those of its node. Places become free again.
func TestLimitsOfPort(t *testing.T) {
	t.Parallel()
	ctx := patientContext(t)
	n := startParent(t, client.Config{}, "-max-watches", "4", "-etcdflags", "-max-clients 2 -max-watches 5")
	addr := n.etcdAddr()
	for range 5 { // strangers take no place
		conn, err := net.Dial("tcp", addr)
		assert.Equal(t, nil, err)
		t.Cleanup(func() { conn.Close() })
	}
	first, second, third := dialClient(t, addr), dialClient(t, addr), dialClient(t, addr)
	stream, err := pb.NewWatchClient(first.ActiveConnection()).Watch(ctx)
	assert.Equal(t, nil, err)
	for range 5 {
		assert.Equal(t, "", createWatch(t, stream, "a", ""))
	}
	assert.Equal(t, keyspace.ErrPortFull.Error(), createWatch(t, stream, "a", ""))
	cancel := &pb.WatchRequest_CancelRequest{CancelRequest: new(pb.WatchCancelRequest)}
	assert.Equal(t, nil, stream.Send(&pb.WatchRequest{RequestUnion: cancel}))
	assert.Equal(t, "", createWatch(t, stream, "a", ""))

	stream, err = pb.NewWatchClient(second.ActiveConnection()).Watch(ctx)
	assert.Equal(t, nil, err)
	assert.Equal(t, keyspace.ErrPortFull.Error(), createWatch(t, stream, "a", ""))
	_, err = pb.NewKVClient(third.ActiveConnection()).Range(ctx, &pb.RangeRequest{Key: []byte("b")})
	assert.T(t, err != nil && err.Error() == keyspace.ErrPortFull.Error(), err)
	n.awaitLog(`2 clients \(-max-clients.* port=etcd`)

	first.Close()
	n.await("a place for a watch", func() bool { return createWatch(t, stream, "a", "") == "" })
	n.await("a place for a client", func() bool {
		_, err := third.Put(ctx, "b", "1")
		return err == nil
	})
}

// etcd's Go client repeats a write that a full port has refused at another one, where it applies once.
func TestWritesPassFullPort(t *testing.T) {
	t.Parallel()
	ctx, node := patientContext(t), startNode(t)
	addr, full := startServerWith(t, node, &options{dir: "/etcd", limits: portLimits{clients: 1}})
	c := dialClient(t, addr, startServer(t, node))
	_, err := dialClient(t, addr).Get(ctx, "a")
	assert.Equal(t, nil, err)

	for key, write := range map[string]clientv3.Op{
		"put": clientv3.OpPut("put", ""),
		"txn": clientv3.OpTxn(nil, []clientv3.Op{clientv3.OpPut("txn", "")}, nil),
	} {
		var writes int64
		for before := full.port.limits.Usage().Refused; full.port.limits.Usage().Refused == before; writes++ {
			_, err := c.Do(ctx, write)
			assert.Equal(t, nil, err)
		}
		got, err := c.Get(ctx, key)
		assert.Equal(t, nil, err)
		assert.Equal(t, writes, got.Kvs[0].Version)
	}
	assert.Equal(t, keyspace.ErrPortFull, notAdmittedError(ctx, pb.KV_Put_FullMethodName)) // for other clients
}

// endlessText counts the bytes that were read from it.
type endlessText struct{ read int }

func (r *endlessText) Read(p []byte) (int, error) {
	n := copy(p, strings.Repeat("A", len(p)))
	r.read += n
	return n, nil
}

func TestBodiesAreLimited(t *testing.T) {
	t.Parallel()
	ctx, node := patientContext(t), startNode(t)
	addr, open := startServerWith(t, node, &options{dir: "/etcd"})
	_, guarded := startServerWith(t, node, &options{dir: "/etcd", usersOnly: true})
	for _, c := range []struct {
		at          *server
		token, want string
		most        int
	}{
		{open, "", "larger than max", maxMessage + smallRequest},
		{guarded, "", "user name is empty", 2 * smallRequest},
		{guarded, "expired", "invalid auth token", 2 * smallRequest},
	} {
		text, answer := new(endlessText), httptest.NewRecorder()
		q := httptest.NewRequest(http.MethodPost, "/v3/kv/put", io.MultiReader(strings.NewReader(`{"value":"`), text))
		q.Header.Set("Authorization", c.token)
		c.at.http.Handler.ServeHTTP(answer, q)
		assert.T(t, strings.Contains(answer.Body.String(), c.want) && text.read <= c.most, answer.Body, text.read)
	}

	send := func(path, body string) string {
		q, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+addr+path, strings.NewReader(body))
		assert.Equal(t, nil, err)
		q.ContentLength = -1
		answer, err := http.DefaultClient.Do(q)
		assert.Equal(t, nil, err)
		defer answer.Body.Close()
		text, _ := io.ReadAll(answer.Body)
		return string(text)
	}
	answer := send("/v3/kv/put", `{"key":"YQ==","value":"`+strings.Repeat("AAAA", (keyspace.MaxRequest-1000)/3)+`"}`)
	assert.T(t, strings.Contains(answer, "revision"), answer)
}

// The limit is for each request of a stream, and not for all together.
func TestStreamsCanBeLong(t *testing.T) {
	t.Parallel()
	s := &server{opt: &options{usersOnly: true}, port: new(port)}
	request := `{"ID":1}` + strings.Repeat(" ", 1000)
	body := strings.Repeat(request, 300) + `{"ID":` + strings.Repeat(" ", 3*smallRequest)
	decoded := 0
	s.limitBodies(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		for d := (limitedJSON{new(runtime.JSONPb)}).NewDecoder(r.Body); d.Decode(new(pb.LeaseKeepAliveRequest)) == nil; {
			decoded++
		}
		assert.Equal(t, rpctypes.ErrGRPCUserEmpty, bodyError(r.Context(), nil))
	})).ServeHTTP(nil, httptest.NewRequest(http.MethodPost, "/", strings.NewReader(body)))
	assert.Equal(t, 300, decoded)
}

func TestForbiddenWatchesAndComparisons(t *testing.T) {
	t.Parallel()
	ctx := patientContext(t)
	uri, admin := startGuarded(t)
	text, rev, err := admin.Get(ctx, rights.FilePath("app"))
	assert.Equal(t, nil, err)
	text = append(text, "read /etcd/one\nnone /etcd/.app.pin\nread /etcd/.star.*\nnone /etcd/.star.x*\n"...)
	text = append(text, "read /etcd/x*\nnone /etcd/yy\nread /etcd/y**\nread /etcd/z*\nread /etcd/web-*\n"...)
	_, err = admin.Set(ctx, rights.FilePath("app"), rev, text)
	assert.Equal(t, nil, err)
	app, err := logIn(t, "app", appSecret, startServer(t, uri))
	assert.Equal(t, nil, err)
	stream, err := pb.NewWatchClient(app.ActiveConnection()).Watch(ctx)
	assert.Equal(t, nil, err)

	for _, c := range []struct {
		key, end string
		readable rights.Extent
	}{
		{"/flags/stop", "", rights.Nowhere},
		{"/flags/", "/flags0", rights.Nowhere},
		{"/app/keys/", "/app/keys0", rights.Nowhere},
		{"/app/pin", "", rights.Nowhere},
		{"/app/", "/app0", rights.Somewhere},
		{"\x00", "\x00", rights.Somewhere},
		{"one", "onf", rights.Somewhere},
		{"/app/pin", "/app/pio", rights.Somewhere},
		{"/star/", "/star0", rights.Somewhere},
		{"/star/xa", "/star/z", rights.Somewhere},
		{"/star/x", "/star/y", rights.Nowhere},
		{"/star/a/", "/star/a0", rights.Everywhere},
		{"/app/a", "/app/c", rights.Everywhere},
		{"x", "z", rights.Everywhere},
		{"xm", "{", rights.Everywhere},
		{"w", "z", rights.Somewhere},
		{"x", "|", rights.Somewhere},
		{"z", "{", rights.Everywhere},
		{"web-", "web.", rights.Everywhere},
		{"one", "", rights.Everywhere},
		{"/app/web/", "/app/web0", rights.Everywhere},
	} {
		reason := createWatch(t, stream, c.key, c.end)
		assert.Equal(t, c.readable == rights.Nowhere, reason == rpctypes.ErrGRPCPermissionDenied.Error(), c, reason)
		_, err = app.Txn(ctx).If(clientv3.Compare(clientv3.Version(c.key), "=", 0).WithRange(c.end)).Commit()
		if c.readable == rights.Everywhere {
			assert.Equal(t, nil, err, c)
		} else {
			assert.Equal(t, rpctypes.ErrPermissionDenied, err, c)
		}
	}

	_, err = app.Delete(ctx, "/app/pin", clientv3.WithPrefix(), clientv3.WithPrevKV())
	assert.Equal(t, rpctypes.ErrPermissionDenied, err)
}
