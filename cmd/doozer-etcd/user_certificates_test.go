package main

import (
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/etcdchild"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/proto/secure"
	"github.com/ha/doozer/proto/secure/securetest"
)

// certifiedCluster is a node from init and join, whose cluster file has etcdca. Its users may write
// the key of putAs: kube has no password, and app has one.
type certifiedCluster struct {
	*testcluster.Cluster
	users    *securetest.Authority
	admin    *client.Client
	etcd     string
	password string
}

func startCertified(t *testing.T) *certifiedCluster {
	t.Helper()
	addr, err := testcluster.FreeAddr()
	assert.Equal(t, nil, err)
	c := &certifiedCluster{users: securetest.New(t, "users"), etcd: addr}
	env := installAsChild(t)
	c.Cluster = testcluster.ForTest(t, testcluster.Config{
		Members: 1, Rights: []string{"write /etcd/k"}, Env: env[len(env)-1:],
		Settings: []string{"etcd = " + addr, "etcdca = " + c.users.File()},
	})
	assert.Equal(t, nil, c.AwaitEtcd(patientContext(t)))
	c.password = strings.TrimPrefix(c.User.Secret, "app:")
	c.admin, err = c.Admin.Dial(patientContext(t))
	assert.Equal(t, nil, err)
	t.Cleanup(func() { c.admin.Close() })
	setRules(t, c.admin, "kube", "write /etcd/k")
	return c
}

func setRules(t *testing.T, admin *client.Client, name, rules string) {
	t.Helper()
	_, err := admin.Set(patientContext(t), rights.FilePath(name), client.Clobber, []byte(rules))
	assert.Equal(t, nil, err)
}

// dial connects with a certificate, which can be empty.
func (c *certifiedCluster) dial(t *testing.T, files secure.Files) *grpc.ClientConn {
	files.CA = c.CA
	return dialChild(t, c.etcd, tlsOf(t, files))
}

// author returns the user that has last written the key of putAs.
func (c *certifiedCluster) author(t *testing.T) string {
	f, _, err := c.admin.GetFile(patientContext(t), "/etcd/k")
	assert.Equal(t, nil, err)
	_, author := f.Origin()
	name, _, _ := strings.Cut(author, "@")
	return name
}

// Promise: certificate-is-user
func TestCertificateIsUser(t *testing.T) {
	t.Parallel()
	c := startCertified(t)
	t.Run("foreign certificates", c.testForeignCertificates) // first, since the audit log limits its rate
	t.Run("rules", c.testRules)
	t.Run("names without rights", c.testNamesWithoutRights)
	t.Run("password wins", c.testPasswordWins)
	t.Run("JSON", c.testJSON)
	t.Run("rotation", c.testRotation)
	t.Run("new CA", c.testNewCA)
}

func (c *certifiedCluster) testForeignCertificates(t *testing.T) {
	setRules(t, c.admin, "doozer", "write /**") // the name that Sign uses
	for _, files := range []secure.Files{
		c.users.Sign(t, -time.Minute, x509.ExtKeyUsageClientAuth), c.users.Node(t),
		securetest.New(t, "users").User(t, "kube"), {},
	} {
		conn := c.dial(t, files)
		require.ErrorIs(t, putAs(t, conn, "", ""), rpctypes.ErrGRPCUserEmpty)
		assert.Equal(t, nil, putAs(t, conn, "app", c.password))
	}
	poll.Until(t, "the log has the cause", func() bool {
		return strings.Contains(c.Machines[0].Stderr.String(), "certificate has expired")
	})
}

func (c *certifiedCluster) testRules(t *testing.T) {
	ctx, conn := patientContext(t), c.dial(t, c.users.User(t, "kube"))
	assert.Equal(t, nil, putAs(t, conn, "", ""))
	assert.Equal(t, "kube", c.author(t))
	_, err := pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: []byte("other")})
	require.ErrorIs(t, err, rpctypes.ErrGRPCPermissionDenied)

	setRules(t, c.admin, "kube", "read /etcd/k")
	require.ErrorIs(t, putAs(t, conn, "", ""), rpctypes.ErrGRPCPermissionDenied)
	_, err = c.admin.Commit(ctx, new(client.Txn).Del(rights.FilePath("kube"), client.Clobber))
	assert.Equal(t, nil, err)
	_, err = pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: []byte("k")})
	require.ErrorIs(t, err, rpctypes.ErrGRPCPermissionDenied)

	setRules(t, c.admin, "@writers", "write /etcd/k")
	setRules(t, c.admin, "kube", "@writers")
	assert.Equal(t, nil, putAs(t, conn, "", ""))
}

func (c *certifiedCluster) testNamesWithoutRights(t *testing.T) {
	setRules(t, c.admin, "root", "admin")
	setRules(t, c.admin, "@all", "write /**")
	for _, name := range []string{"", "root", "@all", "unknown", "Kube", "kube:", "kube\n"} {
		err := putAs(t, c.dial(t, c.users.User(t, name)), "", "")
		require.ErrorIs(t, err, rpctypes.ErrGRPCPermissionDenied, name)
	}
}

func (c *certifiedCluster) testPasswordWins(t *testing.T) {
	for _, name := range []string{"kube", "unknown"} {
		conn := c.dial(t, c.users.User(t, name))
		assert.Equal(t, nil, putAs(t, conn, "app", c.password))
		assert.Equal(t, "app", c.author(t))
		require.ErrorIs(t, putAs(t, conn, "kube", "wrong"), rpctypes.ErrGRPCAuthFailed)

		ctx := metadata.AppendToOutgoingContext(patientContext(t), rpctypes.TokenFieldNameGRPC, "wrong")
		_, err := pb.NewKVClient(conn).Put(ctx, &pb.PutRequest{Key: []byte("k")})
		require.ErrorIs(t, err, rpctypes.ErrGRPCInvalidAuthToken)
	}
}

// postWithTLS sends a request with some files, and returns the status and the body of the answer.
func postWithTLS(t *testing.T, files secure.Files, url, body string, header http.Header) string {
	t.Helper()
	web := &http.Client{Transport: &http.Transport{TLSClientConfig: tlsOf(t, files), ForceAttemptHTTP2: true}}
	defer web.CloseIdleConnections()
	request, err := http.NewRequestWithContext(patientContext(t), http.MethodPost, url, strings.NewReader(body))
	assert.Equal(t, nil, err)
	request.Header = header
	answer, err := web.Do(request)
	assert.Equal(t, nil, err)
	defer answer.Body.Close()
	text, _ := io.ReadAll(answer.Body) // the caller checks it
	return answer.Status + " " + string(text)
}

func (c *certifiedCluster) testJSON(t *testing.T) {
	url, kube := "https://"+c.etcd+"/v3/kv/put", c.users.User(t, "kube")
	kube.CA = c.CA
	large := `{"key": "aw==", "value": "` + strings.Repeat("eHh4", smallRequest) + `"}`
	require.Contains(t, postWithTLS(t, kube, url, large, nil), "200 OK")
	assert.Equal(t, "kube", c.author(t))

	// A header cannot select the connection of another client.
	assert.Equal(t, nil, putAs(t, c.dial(t, kube), "", ""))
	for id := range 30 {
		header := http.Header{"Grpc-Metadata-" + senderField: {fmt.Sprint(id)}}
		require.Contains(t, postWithTLS(t, secure.Files{CA: c.CA}, url, `{"key": "aw=="}`, header), "user name is empty")
	}
}

func (c *certifiedCluster) testRotation(t *testing.T) {
	ctx, m := patientContext(t), c.Machines[0]
	for _, step := range []string{"begin", "switch", "finish"} {
		out, err := m.Command("doozerd", "rotate", step, c.File, "-yes").CombinedOutput()
		assert.Equal(t, nil, err, string(out))
		assert.Equal(t, nil, c.Stop(ctx))
		assert.Equal(t, nil, c.Join(ctx))
		assert.Equal(t, nil, c.Start())
		assert.Equal(t, nil, m.Await(ctx, "the gateway serves", func() bool {
			return strings.Contains(m.Stderr.String(), "doozer-etcd serves")
		}))
		assert.Equal(t, nil, putAs(t, c.dial(t, c.users.User(t, "kube")), "", ""), step)
		assert.Equal(t, nil, putAs(t, c.dial(t, secure.Files{}), "app", c.password), step)
	}
}

func (c *certifiedCluster) testNewCA(t *testing.T) {
	next := securetest.New(t, "next")
	assert.Equal(t, nil, os.Truncate(c.users.File(), 10))
	assert.Equal(t, nil, putAs(t, c.dial(t, c.users.User(t, "kube")), "", ""))

	assert.Equal(t, nil, os.Rename(next.File(), c.users.File()))
	assert.Equal(t, nil, putAs(t, c.dial(t, next.User(t, "kube")), "", ""))
	require.ErrorIs(t, putAs(t, c.dial(t, c.users.User(t, "kube")), "", ""), rpctypes.ErrGRPCUserEmpty)
}

// With -tlsclients, etcd's port needs a certificate from either CA, and only -etcdca names users.
// The other ports do not trust that CA.
func TestUserCAWithClientCertificates(t *testing.T) {
	t.Parallel()
	nodes, users := securetest.New(t, "nodes"), securetest.New(t, "users")
	n := startParent(t, client.Config{Secret: parentSecret, TLS: nodes.Node(t)},
		"-tlsclients", "-etcdca", users.File(), "-w", "127.0.0.1:0")
	setRules(t, n.client, "kube", "write /**")
	kube, monitor, foreign := users.User(t, "kube"), nodes.User(t, "kube"), securetest.New(t, "others").User(t, "kube")
	kube.CA, foreign.CA = nodes.File(), nodes.File()
	dial := func(files secure.Files) *grpc.ClientConn { return dialChild(t, n.etcdAddr(), tlsOf(t, files)) }

	assert.Equal(t, nil, putAs(t, dial(kube), "", ""))
	require.ErrorIs(t, putAs(t, dial(monitor), "", ""), rpctypes.ErrGRPCUserEmpty)
	assert.Equal(t, nil, putAs(t, dial(monitor), rootUser, parentSecret))
	for _, files := range []secure.Files{{CA: nodes.File()}, foreign} {
		assert.Equal(t, codes.Unavailable, status.Code(putAs(t, dial(files), rootUser, parentSecret)))
	}

	_, err := client.Config{Secret: parentSecret, TLS: kube}.Dial(patientContext(t), n.addr)
	require.Contains(t, fmt.Sprint(err), "certificate")
	url := strings.TrimSuffix(n.Node().Web, "/") + "/v1/txn"
	require.Contains(t, postWithTLS(t, kube, url, "{}", nil), "clients need a certificate")
}

// A cluster can move from -etcdcerts to -etcdca without downtime.
func TestUserCANextToEtcdCerts(t *testing.T) {
	t.Parallel()
	nodes, users := securetest.New(t, "nodes"), securetest.New(t, "users")
	n := startParent(t, client.Config{Secret: parentSecret, TLS: nodes.Node(t)},
		"-tlsclients", "-etcdcerts", "-etcdca", users.File())
	require.Contains(t, n.Stderr.String(), "-etcdcerts gives every certificate")
	assert.Equal(t, nil, putAs(t, dialChild(t, n.etcdAddr(), tlsOf(t, nodes.Client(t))), "", ""))
	for _, name := range []string{"", "unknown"} {
		files := users.User(t, name)
		files.CA = nodes.File()
		require.ErrorIs(t, putAs(t, dialChild(t, n.etcdAddr(), tlsOf(t, files)), "", ""), rpctypes.ErrGRPCPermissionDenied)
	}
}

func TestWrongUserCA(t *testing.T) {
	t.Parallel()
	own := securetest.New(t, "nodes").Node(t)
	for _, c := range []struct{ secret, ca, want string }{
		{parentSecret, own.Key, "has no certificate"},
		{parentSecret, own.CA + ".missing", "no such file"},
		{"", own.CA, etcdchild.ErrOpenUserCA.Error()},
	} {
		check := exec.Command("doozerd", "-check", "-l", "127.0.0.1:0", "-w", "false", "-etcd", ":0", "-etcdca", c.ca,
			"-tlsca", own.CA, "-tlscert", own.Cert, "-tlskey", own.Key)
		check.Env = installAsChild(t)
		if c.secret != "" {
			check.Env = append(check.Env, "DOOZER_RWSECRET="+c.secret)
		}
		out, err := check.CombinedOutput()
		assert.NotEqual(t, nil, err)
		require.Contains(t, string(out), c.want)
	}
	_, err := openUserCA(etcdchild.Settings{UserCA: own.CA})
	require.ErrorIs(t, err, etcdchild.ErrOpenUserCA)
}
