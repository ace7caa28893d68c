package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/etcdchild"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/proto/secure"
	"github.com/ha/doozer/proto/secure/securetest"
)

const parentSecret = "the-secret-for-writes"

// installAsChild returns an environment in which a node finds this test program as doozer-etcd.
func installAsChild(t *testing.T) []string {
	t.Helper()
	self, err := os.Executable()
	assert.Equal(t, nil, err)
	dir := t.TempDir()
	assert.Equal(t, nil, os.Symlink(self, filepath.Join(dir, etcdchild.ProgramName)))
	return append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"))
}

// parentNode is a doozerd with -etcd.
type parentNode struct {
	*testcluster.Process
	t      *testing.T
	addr   string
	client *client.Client
	secret string
}

// startParent starts a node with -etcd, and with the secret and the TLS of a client's settings.
func startParent(t *testing.T, cfg client.Config, flags ...string) *parentNode {
	t.Helper()
	flags = append([]string{"-etcd", "127.0.0.1:0"}, flags...)
	if f := cfg.TLS; f.Cert != "" {
		flags = append(flags, "-tlsca", f.CA, "-tlscert", f.Cert, "-tlskey", f.Key)
	}
	env := installAsChild(t)
	if cfg.Secret != "" {
		env = append(env, "DOOZER_RWSECRET="+cfg.Secret)
	}
	p, addr := startNodeIn(t, env, flags...)
	cfg.Pinned = true
	c, err := cfg.Dial(patientContext(t), addr)
	assert.Equal(t, nil, err)
	t.Cleanup(func() { c.Close() })
	return &parentNode{p, t, addr, c, cfg.Secret}
}

// await waits until a condition holds.
func (n *parentNode) await(what string, holds func() bool) {
	n.t.Helper()
	poll.Limit(patience).UntilNil(n.t, what, func() error {
		if !holds() {
			return fmt.Errorf("the node logged:\n%s", n.Stderr.Tail())
		}
		return nil
	})
}

// awaitStatus waits until the state of the node's child meets a condition.
func (n *parentNode) awaitStatus(holds func(*proto.EtcdStatus) bool) (found *proto.EtcdStatus) {
	n.t.Helper()
	n.await("the status", func() bool {
		st, err := n.client.Status(patientContext(n.t))
		assert.Equal(n.t, nil, err)
		found = st.Etcd
		return holds(found)
	})
	return found
}

// etcdAddr waits until the child serves, and returns its address.
func (n *parentNode) etcdAddr() string {
	n.t.Helper()
	_, addr, _ := strings.Cut(n.awaitStatus(func(st *proto.EtcdStatus) bool { return st.Serves }).URL, "://")
	return addr
}

// childPID returns the process id of the child.
func (n *parentNode) childPID() int {
	n.t.Helper()
	if runtime.GOOS != "linux" {
		n.t.Skip("it needs /proc")
	}
	pids := testcluster.Children(n.Cmd.Process.Pid)
	assert.Equal(n.t, 1, len(pids))
	return pids[0]
}

// awaitLine waits until "doozer status" prints a text.
func (n *parentNode) awaitLine(text string) {
	n.t.Helper()
	n.await(text, func() bool {
		out, _ := exec.Command("doozer", "-a", n.addr, "status").Output()
		return strings.Contains(string(out), text)
	})
}

// awaitPage waits until a path of the node's page has a text.
func (n *parentNode) awaitPage(path, text string) {
	n.t.Helper()
	n.await(text, func() bool {
		q, err := http.NewRequest("GET", strings.TrimSuffix(n.Node().Web, "/")+path, nil)
		assert.Equal(n.t, nil, err)
		if n.secret != "" {
			q.SetBasicAuth("", n.secret)
		}
		answer, err := http.DefaultClient.Do(q)
		assert.Equal(n.t, nil, err)
		defer answer.Body.Close()
		body, _ := io.ReadAll(answer.Body)
		return strings.Contains(string(body), text)
	})
}

// dialChild returns a connection by gRPC, with TLS unless cfg is nil.
func dialChild(t *testing.T, addr string, cfg *tls.Config) *grpc.ClientConn {
	t.Helper()
	transport := insecure.NewCredentials()
	if cfg != nil {
		transport = credentials.NewTLS(cfg)
	}
	conn, err := grpc.NewClient(addr, grpc.WithTransportCredentials(transport),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: backoff.DefaultConfig, MinConnectTimeout: patience}))
	assert.Equal(t, nil, err)
	t.Cleanup(func() { conn.Close() })
	return conn
}

// putAs writes a key, after a login if there is a name.
func putAs(t *testing.T, conn *grpc.ClientConn, name, password string) error {
	ctx := patientContext(t)
	if name != "" {
		login, err := pb.NewAuthClient(conn).Authenticate(ctx, &pb.AuthenticateRequest{Name: name, Password: password})
		if err != nil {
			return err
		}
		ctx = metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, login.Token)
	}
	_, err := pb.NewKVClient(conn).Put(ctx, &pb.PutRequest{Key: []byte("k")})
	return err
}

// tlsOf returns the settings of a client with some files.
func tlsOf(t *testing.T, f secure.Files) *tls.Config {
	t.Helper()
	roots, err := secure.ReadAuthorities(f.CA)
	assert.Equal(t, nil, err)
	cfg := &tls.Config{RootCAs: roots}
	if f.Cert != "" {
		pair, err := secure.ReadPair(f.Cert, f.Key)
		assert.Equal(t, nil, err)
		cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }
	}
	return cfg
}

// The node waits for a port that is in use, replaces a child that is killed, and shows all of it.
// When the node is killed, the child ends, even if it hangs.
func TestNodeKeepsChildRunning(t *testing.T) {
	t.Parallel()
	addr, err := testcluster.FreeAddr()
	assert.Equal(t, nil, err)
	taken, err := net.Listen("tcp", addr)
	assert.Equal(t, nil, err)
	check := exec.Command("doozerd", "-check", "-l", "127.0.0.1:0", "-w", "false", "-etcd", addr)
	check.Env = installAsChild(t)
	out, err := check.CombinedOutput()
	assert.T(t, err != nil && strings.Contains(string(out), "address already in use"), string(out))

	n := startParent(t, client.Config{}, "-etcd", addr, "-w", "127.0.0.1:0")
	problem := "does not work: listen tcp " + addr + ": bind: address already in use"
	n.awaitLine(problem)
	n.awaitPage("/v1/health", problem)
	n.awaitPage("/metrics", "\ndoozerd_etcd_working 0\n")

	taken.Close()
	n.awaitLine("serves http://" + addr)
	assert.Equal(t, nil, putAs(t, dialChild(t, addr, nil), "", ""))
	n.awaitPage("/metrics", "\ndoozerd_etcd_working 1\n")
	n.awaitPage("/metrics", `doozer_etcd_calls_total{code="OK",method="/etcdserverpb.KV/Put"} 1`)

	before := n.awaitStatus(func(*proto.EtcdStatus) bool { return true }).Restarts
	assert.Equal(t, nil, syscall.Kill(n.childPID(), syscall.SIGKILL))
	n.awaitStatus(func(st *proto.EtcdStatus) bool { return st.Serves && st.Restarts > before })
	assert.Equal(t, nil, putAs(t, dialChild(t, addr, nil), "", ""))

	pid := n.childPID()
	assert.Equal(t, nil, syscall.Kill(pid, syscall.SIGSTOP))
	n.Signal(syscall.SIGKILL)
	n.await("the end of the child", func() bool {
		line, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)) // it is empty for a zombie
		return len(line) == 0
	})
}

func TestChildNeedsLoginWithSecret(t *testing.T) {
	t.Parallel()
	n := startParent(t, client.Config{Secret: parentSecret}, "-w", "127.0.0.1:0")
	conn := dialChild(t, n.etcdAddr(), nil)
	assert.Equal(t, nil, putAs(t, conn, rootUser, parentSecret))
	assert.T(t, !strings.Contains(n.Stderr.String(), "wrong secret"), n.Stderr.String())
	assert.T(t, errors.Is(putAs(t, conn, "", ""), rpctypes.ErrGRPCUserEmpty))
	for _, password := range []string{"", "wrong"} {
		assert.T(t, errors.Is(putAs(t, conn, rootUser, password), rpctypes.ErrGRPCAuthFailed), password)
	}

	pid := n.childPID()
	for _, file := range []string{"cmdline", "environ"} {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, file))
		assert.T(t, err == nil && !strings.Contains(string(text), parentSecret), file, err)
	}

	n.Stop()
	assert.Equal(t, 0, n.Cmd.ProcessState.ExitCode(), n.Stderr.String())
	assert.Equal(t, syscall.ESRCH, syscall.Kill(pid, 0))
}

// With -tlsclients, the child accepts the certificates that the node accepts. A login is needed as
// well, unless -etcdcerts is set.
//
// Promise: etcd-port-needs-login
func TestChildNeedsCertificates(t *testing.T) {
	t.Parallel()
	for flag, withoutLogin := range map[string]error{"-etcdcerts=false": rpctypes.ErrGRPCUserEmpty, "-etcdcerts": nil} {
		ca := securetest.New(t, "ours")
		own, foreign := ca.Node(t), securetest.New(t, "others").Client(t)
		foreign.CA = ca.File()
		n := startParent(t, client.Config{Secret: parentSecret, TLS: own}, "-tlsclients", flag)
		addr := n.etcdAddr()

		for _, refused := range []*tls.Config{nil, tlsOf(t, secure.Files{CA: ca.File()}), tlsOf(t, foreign)} {
			assert.NotEqual(t, nil, putAs(t, dialChild(t, addr, refused), rootUser, parentSecret), flag)
		}
		for _, files := range []secure.Files{ca.Client(t), own} {
			conn := dialChild(t, addr, tlsOf(t, files))
			assert.Equal(t, nil, putAs(t, conn, rootUser, parentSecret), flag)
			assert.T(t, errors.Is(putAs(t, conn, "", ""), withoutLogin), flag)
			_, err := pb.NewAuthClient(conn).UserList(patientContext(t), new(pb.AuthUserListRequest))
			assert.NotEqual(t, nil, err, flag)
		}
	}
}

func TestChildIssuesItsCertificate(t *testing.T) {
	t.Parallel()
	cert, key, err := secure.NewAuthority("ours")
	assert.Equal(t, nil, err)
	files := secure.Files{CA: t.TempDir() + "/ca"}
	assert.Equal(t, nil, os.WriteFile(files.CA, []byte(cert+key), 0o600))
	n := startParent(t, client.Config{TLS: files}, "-tlsca", files.CA, "-tlscakey", files.CA)
	assert.Equal(t, nil, putAs(t, dialChild(t, n.etcdAddr(), tlsOf(t, files)), "", ""))
}

func TestChildUsesRenewedCertificate(t *testing.T) {
	if testing.Short() {
		t.Skip("the files are checked every 5 s")
	}
	t.Parallel()
	ca := securetest.New(t, "ours")
	own := ca.Node(t)
	n := startParent(t, client.Config{TLS: own})
	addr := n.etcdAddr()

	ca.Replace(t, own, time.Hour, x509.ExtKeyUsageServerAuth, "127.0.0.1", "renewed")
	cfg := tlsOf(t, secure.Files{CA: ca.File()})
	cfg.ServerName = "renewed"
	n.await("the new certificate", func() bool {
		conn, err := tls.Dial("tcp", addr, cfg)
		return err == nil && conn.Close() == nil
	})
}

// Clients that take their endpoints from the list of members learn those of all nodes.
func TestChildListsAllNodes(t *testing.T) {
	t.Parallel()
	first := startParent(t, client.Config{})
	second := startParent(t, client.Config{}, "-a", first.addr)
	want := []string{"http://" + first.etcdAddr(), "http://" + second.etcdAddr()}
	slices.Sort(want)

	members := pb.NewClusterClient(dialChild(t, first.etcdAddr(), nil))
	first.await("both URLs", func() bool {
		list, err := members.MemberList(patientContext(t), new(pb.MemberListRequest))
		return err == nil && slices.Equal(want, list.Members[0].ClientURLs)
	})
}

func TestSiblings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := []string{"a:1", "b:1", "c:1", "d:1"}
		urls := map[string]string{"a:1": "http://a:2", "b:1": "http://b:2", "c:1": "http://127.0.0.1:2"}
		s := &siblings{
			nodes: func(context.Context) []string { return nodes },
			ask:   func(_ context.Context, addr string) string { return urls[addr] },
		}
		list := func() string {
			time.Sleep(siblingsKept)
			return strings.Join(s.list(t.Context(), "http://a:2"), " ")
		}
		assert.Equal(t, "http://a:2 http://b:2", list())
		delete(urls, "b:1") // it is down
		assert.Equal(t, "http://a:2 http://b:2", list())
		nodes = []string{"a:1"}
		assert.Equal(t, "http://a:2", list())

		nodes = []string{"far:1"}
		s.ask = func(ctx context.Context, _ string) string {
			if time.Sleep(siblingsWithin * 3 / 2); ctx.Err() != nil {
				return ""
			}
			return "http://far:2"
		}
		assert.Equal(t, "http://a:2", list())
		assert.Equal(t, "http://a:2 http://far:2", list()) // with the late answer
	})
}

// -etcdflags cannot lift a restriction of the node.
func TestChildFlags(t *testing.T) {
	optionsFor := func(flags string) (*options, error) {
		return childOptions(etcdchild.Settings{Listen: ":1", Logins: true, CertsLogIn: true, Flags: strings.Fields(flags)})
	}
	opt, err := optionsFor("-max-txn-ops 500")
	assert.Equal(t, nil, err)
	assert.Equal(t, 500, opt.maxOps)
	assert.Equal(t, childProgressEvery, opt.progressEvery)
	assert.T(t, opt.usersOnly) // no certificates are verified

	for _, flags := range []string{
		"-users-only=false", "-l :2", "-metrics :2", "-cert-file x", "-dir /ctl", "-h", "-x", "more", "-max-txn-ops 0",
	} {
		_, err := optionsFor(flags)
		assert.T(t, strings.HasPrefix(fmt.Sprint(err), "-etcdflags: "), flags, err)
	}
}
