package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
	"google.golang.org/grpc/metadata"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer-etcd/internal/keyspace"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

const (
	rootSecret = "the secret of the cluster"
	appSecret  = "the secret of the user app"
)

// startGuarded starts a node with secrets and the user app, which may write the keys below /app/,
// but not below /app/keys/. It returns the address with the secret for writes.
func startGuarded(t *testing.T) (uri string, admin *client.Client) {
	t.Helper()
	_, addr := startNodeIn(t,
		append(os.Environ(), "DOOZER_RWSECRET="+rootSecret, "DOOZER_ROSECRET=the secret for reads"))
	uri = "doozer:?ca=" + addr + "&sk=" + strings.ReplaceAll(rootSecret, " ", "%20")
	admin, err := client.Dial(patientContext(t), uri)
	assert.Equal(t, nil, err)
	t.Cleanup(func() { admin.Close() })
	setUser(t, admin, appSecret)
	return uri, admin
}

func setUser(t *testing.T, admin *client.Client, secret string) {
	t.Helper()
	s, err := rights.NewSecret("1", secret)
	assert.Equal(t, nil, err)
	text := s.String() + "\nwrite /etcd/.app.**\nnone /etcd/.app.keys.**\n"
	_, err = admin.Set(patientContext(t), rights.FilePath("app"), client.Clobber, []byte(text))
	assert.Equal(t, nil, err)
}

// logIn returns etcd's client for a user.
func logIn(t *testing.T, name, password string, addrs ...string) (*clientv3.Client, error) {
	t.Helper()
	c, err := clientv3.New(clientv3.Config{
		Endpoints:   addrs,
		Username:    name,
		Password:    password,
		DialTimeout: patience,
		Logger:      zap.NewNop(),
	})
	if err == nil {
		t.Cleanup(func() { c.Close() })
	}
	return c, err
}

// TestUserRights checks what a user can do through two servers, of which either accepts the tokens
// of the other.
func TestUserRights(t *testing.T) {
	t.Parallel()
	ctx := patientContext(t)
	uri, admin := startGuarded(t)
	_, err := admin.Set(ctx, "/etcd/.app.keys.tls", client.Missing, []byte("hidden"))
	assert.Equal(t, nil, err)
	addr, second := startServer(t, uri), startServer(t, uri)
	app, err := logIn(t, "app", appSecret, addr, second)
	assert.Equal(t, nil, err)

	for range 4 { // by turns at both servers
		_, err = app.Put(ctx, "/app/web", "1")
		assert.Equal(t, nil, err)
		for _, key := range []string{"/other", "/app/keys/tls", "/app/keys/none", "/app"} {
			_, err = app.Put(ctx, key, "1")
			assert.Equal(t, rpctypes.ErrPermissionDenied, err, key, fmt.Sprint(err))
			_, err = app.Get(ctx, key)
			assert.Equal(t, rpctypes.ErrPermissionDenied, err, key, fmt.Sprint(err))
		}
	}

	for f, err := range admin.Walk(ctx, "/etcd/.app.web") {
		assert.Equal(t, nil, err)
		_, author := f.Origin()
		assert.T(t, strings.HasPrefix(author, "app@"), author)
	}

	all, err := app.Get(ctx, "/app/", clientv3.WithPrefix())
	assert.Equal(t, nil, err)
	assert.Equal(t, int64(1), all.Count)
	checkWork(ctx, t, app)
}

// checkWork uses a lock, a range, a lease and a watch below /app/web/, as most programs do.
func checkWork(ctx context.Context, t *testing.T, c *clientv3.Client) {
	t.Helper()
	changes := c.Watch(ctx, "/app/web/", clientv3.WithPrefix(), clientv3.WithCreatedNotify())
	assert.T(t, (<-changes).Created)
	s, err := concurrency.NewSession(c)
	assert.Equal(t, nil, err)
	m := concurrency.NewMutex(s, "/app/web/lock")
	assert.Equal(t, nil, m.Lock(ctx))
	a := <-changes
	assert.Equal(t, m.Key(), string(a.Events[0].Kv.Key))
	assert.Equal(t, nil, m.Unlock(ctx))
	assert.Equal(t, nil, s.Close())
	_, err = c.Put(ctx, "/app/web/1", "1")
	assert.Equal(t, nil, err)
	deleted, err := c.Delete(ctx, "/app/web/", clientv3.WithPrefix())
	assert.Equal(t, nil, err)
	assert.Equal(t, int64(1), deleted.Deleted)
}

func TestExpiredTokenOnlyRenewsLeases(t *testing.T) {
	t.Parallel()
	uri, admin := startGuarded(t)
	addr, _ := startWith(t, uri, &options{dir: "/etcd", usersOnly: true})
	app, err := logIn(t, "app", appSecret, addr)
	assert.Equal(t, nil, err)
	lease, err := app.Grant(patientContext(t), 600)
	assert.Equal(t, nil, err)

	conn := dialClient(t, addr).ActiveConnection()
	withExpiredToken := func(gatewaySecret string) context.Context {
		key, err := newTokenKeys(gatewaySecret, "")
		assert.Equal(t, nil, err)
		token := key.newToken("app:"+appSecret, time.Now().Add(-time.Hour))
		return metadata.AppendToOutgoingContext(patientContext(t), rpctypes.TokenFieldNameGRPC, token)
	}
	renew := func(ctx context.Context) (ttl int64, _ error) {
		stream, err := pb.NewLeaseClient(conn).LeaseKeepAlive(ctx)
		assert.Equal(t, nil, err)
		_ = stream.Send(&pb.LeaseKeepAliveRequest{ID: int64(lease.ID)}) // Recv returns the error
		answer, err := stream.Recv()
		return answer.GetTTL(), err
	}

	expired := withExpiredToken(rootSecret)
	ttl, err := renew(expired)
	assert.Equal(t, int64(600), ttl, err)
	_, err = pb.NewKVClient(conn).Range(expired, &pb.RangeRequest{Key: []byte("/app/web")})
	require.ErrorIs(t, err, rpctypes.ErrGRPCInvalidAuthToken)
	_, err = renew(withExpiredToken("the secret of another cluster"))
	require.ErrorIs(t, err, rpctypes.ErrGRPCInvalidAuthToken)
	setUser(t, admin, "another secret of the user")
	_, err = renew(expired)
	require.ErrorIs(t, err, rpctypes.ErrGRPCInvalidAuthToken)
}

func TestWatchWithoutValidTokenIsCanceled(t *testing.T) {
	t.Parallel()
	uri, admin := startGuarded(t)
	addr, _ := startWith(t, uri, &options{dir: "/etcd", usersOnly: true})
	_, err := logIn(t, "app", appSecret, addr) // the gateway keeps this user's connection
	assert.Equal(t, nil, err)
	const newSecret = "another secret of the user"
	setUser(t, admin, newSecret)
	keys, err := newTokenKeys(rootSecret, "")
	assert.Equal(t, nil, err)

	watches := pb.NewWatchClient(dialClient(t, addr).ActiveConnection())
	create := &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte("/app/web")}}
	for name, c := range map[string]struct {
		token string
		want  error
	}{
		"none":       {"", rpctypes.ErrGRPCUserEmpty},
		"expired":    {keys.newToken("app:"+newSecret, time.Now().Add(-time.Hour)), rpctypes.ErrGRPCInvalidAuthToken},
		"old secret": {keys.newToken("app:"+appSecret, time.Now().Add(time.Hour)), rpctypes.ErrGRPCInvalidAuthToken},
	} {
		ctx := metadata.AppendToOutgoingContext(patientContext(t), rpctypes.TokenFieldNameGRPC, c.token)
		stream, err := watches.Watch(ctx)
		assert.Equal(t, nil, err)
		for range 2 {
			assert.Equal(t, nil, stream.Send(&pb.WatchRequest{RequestUnion: create}), name)
			a, err := stream.Recv()
			assert.T(t, err == nil && a.Created && a.Canceled && a.WatchId == clientv3.InvalidWatchID, name, a, err)
			assert.Equal(t, []any{c.want.Error(), int64(0)}, []any{a.CancelReason, a.Header.Revision}, name)
		}
		assert.Equal(t, nil, stream.CloseSend())
		_, err = stream.Recv()
		require.ErrorIs(t, err, io.EOF)
	}
}

// A separate gateway lends its secret or its certificate only if its command line says so.
//
// Promise: anonymous-etcd-clients
func TestSeparateGatewayDemandsLogins(t *testing.T) {
	t.Setenv("HOME", t.TempDir())
	uri, _ := startGuarded(t)
	for flags, want := range map[string]error{
		"-a " + uri:                      rpctypes.ErrUserEmpty,
		"-users-only -a " + uri:          rpctypes.ErrUserEmpty,
		"-users-only=false -a " + uri:    nil,
		"-a " + startNode(t):             nil,
		"-users-only -a " + startNode(t): rpctypes.ErrUserEmpty,
	} {
		addr, err := testcluster.FreeAddr()
		assert.Equal(t, nil, err)
		ctx, stop := context.WithCancel(patientContext(t))
		status := make(chan int)
		go func() { status <- run(ctx, append(strings.Fields(flags), "-l", addr), io.Discard, t.Output()) }()
		c := dialClient(t, addr)
		_, err = c.Get(ctx, "/app/web")
		assert.Equal(t, want, err, flags)
		c.Close()
		stop()
		assert.Equal(t, 0, <-status)
	}

	const withCertificate = "-a db.invalid -tlsca ca.pem -tlscert own.pem -tlskey own.key "
	for flags, isRefused := range map[string]bool{
		"": true, "-users-only=false": false, "-cert-file a -key-file b -trusted-ca-file c": false,
	} {
		opt := new(options)
		assert.Equal(t, nil, opt.parse(strings.Fields(withCertificate+flags)))
		assert.Equal(t, isRefused, opt.chooseLogins() != nil, flags)
	}
}

// A snapshot or a hash that lacks the hidden keys would look complete.
func TestSnapshotNeedsAllKeys(t *testing.T) {
	t.Parallel()
	ctx := patientContext(t)
	uri, _ := startGuarded(t)
	addr, _ := startWith(t, uri, &options{dir: "/etcd", usersOnly: true})
	for _, c := range []struct {
		name, password string
		want           error
	}{{"root", rootSecret, nil}, {"root", "the secret for reads", nil}, {"app", appSecret, rpctypes.ErrPermissionDenied}} {
		user, err := logIn(t, c.name, c.password, addr)
		assert.Equal(t, nil, err)
		stream, err := user.Snapshot(ctx)
		if err == nil {
			_, err = io.ReadAll(stream)
		}
		assert.Equal(t, c.want, rpctypes.Error(err), c.name)
		_, err = pb.NewMaintenanceClient(user.ActiveConnection()).HashKV(ctx, new(pb.HashKVRequest))
		assert.Equal(t, c.want, rpctypes.Error(err), c.name)
	}
}

// TestLogins checks who can log in, and that a login ends when the secret changes.
//
// Promise: anonymous-etcd-clients
func TestLogins(t *testing.T) {
	t.Parallel()
	ctx := patientContext(t)
	uri, admin := startGuarded(t)
	opt := &options{dir: "/etcd", usersOnly: true}
	addr, _ := startWith(t, uri, opt)
	_, err := dialClient(t, addr).Get(ctx, "/app/web")
	assert.Equal(t, rpctypes.ErrUserEmpty, err)

	for name, password := range map[string]string{"app": "wrong", "none": appSecret, "root": appSecret} {
		_, err = logIn(t, name, password, addr)
		assert.Equal(t, rpctypes.ErrAuthFailed, err, name)
	}

	root, err := logIn(t, "root", rootSecret, addr)
	assert.Equal(t, nil, err)
	_, err = root.Put(ctx, "/other", "1")
	assert.Equal(t, nil, err)
	app, err := logIn(t, "app", appSecret, addr)
	assert.Equal(t, nil, err)
	_, err = app.Put(ctx, "/app/web", "1")
	assert.Equal(t, nil, err)
	setUser(t, admin, "another secret of the user")
	_, err = app.Put(ctx, "/app/web", "2")
	assert.Equal(t, rpctypes.ErrAuthFailed, err) // the client has tried to log in again
	app, err = logIn(t, "app", "another secret of the user", addr)
	assert.Equal(t, nil, err)
	_, err = app.Put(ctx, "/app/web", "3")
	assert.Equal(t, nil, err)
}

// TestWatchEndsWithRights checks that the watch of a user ends with the reason when the cluster no
// longer accepts the user's secret. A new watch of the same stream is refused in the same way,
// until the cluster accepts the secret again.
func TestWatchEndsWithRights(t *testing.T) {
	t.Parallel()
	ctx := patientContext(t)
	uri, admin := startGuarded(t)
	app, err := logIn(t, "app", appSecret, startServer(t, uri))
	assert.Equal(t, nil, err)

	// clientv3 only closes the channel of such a watch
	stream, err := pb.NewWatchClient(app.ActiveConnection()).Watch(ctx)
	assert.Equal(t, nil, err)
	create := func() *pb.WatchResponse {
		t.Helper()
		request := &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte("/app/web")}}
		assert.Equal(t, nil, stream.Send(&pb.WatchRequest{RequestUnion: request}))
		a, err := stream.Recv()
		assert.T(t, err == nil && a.Created, a, err)
		return a
	}

	refused := rpctypes.ErrGRPCPermissionDenied.Error()
	assert.Equal(t, "", create().CancelReason)
	setUser(t, admin, "another secret of the user")
	a, err := stream.Recv()
	assert.Equal(t, nil, err)
	assert.T(t, a.Canceled, a)
	assert.Equal(t, refused, a.CancelReason)
	assert.Equal(t, refused, create().CancelReason)
	setUser(t, admin, appSecret)

	for a = create(); a.CancelReason == refused; { // the node learns the secret soon
		a = create()
	}
	assert.T(t, !a.Canceled, a)
	_, err = admin.Set(ctx, "/etcd/.app.web", client.Clobber, []byte("1"))
	assert.Equal(t, nil, err)
	a, err = stream.Recv()
	assert.T(t, err == nil && len(a.Events) == 1, a, err)
}

// TestLoginWithoutUsers checks that programs which have a user in their settings work with a
// cluster that has no users, as with an etcd.
func TestLoginWithoutUsers(t *testing.T) {
	t.Parallel()
	c, err := logIn(t, "ann", "secret", startServer(t, startNode(t)))
	assert.Equal(t, nil, err)
	_, err = c.Put(patientContext(t), "/a", "1")
	assert.Equal(t, nil, err)
}

// TestRoles checks what etcd's clients learn about users.
func TestRoles(t *testing.T) {
	t.Parallel()
	testenv.NeedsTool(t, "etcdctl")
	uri, admin := startGuarded(t)
	for name, text := range map[string]string{"@web": "read /etcd/.web.**", "web1": "@web"} {
		_, err := admin.Set(patientContext(t), rights.FilePath(name), client.Missing, []byte(text))
		assert.Equal(t, nil, err)
	}

	addr := startServer(t, uri)
	for script, want := range map[string]string{
		`etcdctl user list`:                                             "app\nweb1\n",
		`etcdctl role list`:                                             "@web\napp\nweb1\n",
		`etcdctl user get web1`:                                         "User: web1\nRoles: @web web1\n",
		`etcdctl role get @web`:                                         "Role @web\nKV Read:\n\t[/web/, /web0) (prefix /web/)\n",
		`etcdctl user get @web 2>&1 || true`:                            "etcdserver: user name not found",
		`etcdctl user get app`:                                          "User: app\nRoles: app\n",
		`etcdctl role get app`:                                          "Role app\nKV Read:\n\t[/app/, /app0) (prefix /app/)\nKV Write:\n\t[/app/, /app0) (prefix /app/)\n",
		`etcdctl user get none 2>&1 || true`:                            "etcdserver: user name not found",
		`etcdctl user add new:secret 2>&1 || true`:                      `use "doozer user"`,
		`etcdctl --user "app:` + appSecret + `" user list 2>&1 || true`: "etcdserver: permission denied",
		`etcdctl --user "app:` + appSecret + `" put /app/a b`:           "OK\n",
	} {
		out := runScript(t, addr, script)
		assert.T(t, strings.Contains(out, want), script, out)
	}
}

func TestPermissions(t *testing.T) {
	for rule, want := range map[string]*authpb.Permission{
		"write /etcd/.app.**": {PermType: authpb.READWRITE, Key: []byte("/app/"), RangeEnd: []byte("/app0")},
		"read /etcd/.app**":   {PermType: authpb.READ, Key: []byte("/app"), RangeEnd: []byte("/apq")},
		"read /etcd/.app":     {PermType: authpb.READ, Key: []byte("/app")},
		"read /**":            {PermType: authpb.READ, Key: []byte{0}, RangeEnd: []byte{0}},
		"write /etcd/**":      {PermType: authpb.READWRITE, Key: []byte{0}, RangeEnd: []byte{0}},
		"none /etcd/.app.**":  nil,
		"read /etcd/*-web":    nil,
		"read /other/.app":    nil,
	} {
		u, err := rights.Parse("app", []byte(rule))
		assert.Equal(t, nil, err)
		got := permission(keyspace.Dir("/etcd"), u.Rules[0])
		assert.Equal(t, want.String(), got.String(), rule)
	}
}

// TestLeaseOfOtherUser checks that a user can use the lease of another one only with the rights for
// all of its keys.
func TestLeaseOfOtherUser(t *testing.T) {
	t.Parallel()
	ctx := patientContext(t)
	uri, _ := startGuarded(t)
	addr := startServer(t, uri)
	other := dialClient(t, addr)
	app, err := logIn(t, "app", appSecret, addr)
	assert.Equal(t, nil, err)

	for key, want := range map[string]error{"/app/shared": nil, "/hidden": rpctypes.ErrPermissionDenied} {
		lease, err := other.Grant(ctx, 1000)
		assert.Equal(t, nil, err)
		leased := clientv3.WithLease(lease.ID)
		_, err = other.Put(ctx, key, "", leased)
		assert.Equal(t, nil, err)

		_, err = app.Put(ctx, "/app/a", "", leased)
		assert.Equal(t, want, err, key)
		nested := clientv3.OpTxn(nil, []clientv3.Op{clientv3.OpPut("/app/b", "", leased)}, nil)
		_, err = app.Txn(ctx).Then(nested).Commit()
		assert.Equal(t, want, err, key)
		_, err = app.TimeToLive(ctx, lease.ID, clientv3.WithAttachedKeys())
		assert.Equal(t, want, err, key)
		_, err = app.TimeToLive(ctx, lease.ID) // as in etcd
		assert.Equal(t, nil, err, key)
		kept, err := other.Get(ctx, key)
		assert.T(t, err == nil && kept.Count == 1, kept, err)
	}
}
