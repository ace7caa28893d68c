package main

import (
	"bytes"
	"context"
	"flag"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/etcdchild"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// patience bounds the wait for anything that has to happen. Some contexts are for a whole test.
const patience = 10 * time.Minute

const (
	repository = "../.."
	manPage    = repository + "/internal/release/man/doozer-etcd.1"
)

func programPackages() []string {
	return []string{"./cmd/doozerd", "./cmd/doozer", "./cmd/doozer-backup"}
}

func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) == etcdchild.ProgramName { // a node has started it: see installAsChild
		main()
	}
	_ = flag.Set("test.parallel", "4") // many tests mostly wait; the command line takes precedence
	os.Exit(testenv.Programs{Tests: m, Packages: programPackages(), Folder: repository}.Run())
}

func TestTrackPrograms(t *testing.T) { testenv.TrackSourcesIn(t, repository, programPackages()...) }

// patientContext returns a context that ends with the test, or after patience.
func patientContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	return ctx
}

// startNode starts a cluster of one node, and returns its address.
func startNode(t *testing.T, flags ...string) string {
	t.Helper()
	_, addr := startStoppableNode(t, flags...)
	return addr
}

// startStoppableNode is startNode for a node that ends before the test.
func startStoppableNode(t *testing.T, flags ...string) (p *testcluster.Process, addr string) {
	t.Helper()
	return startNodeIn(t, os.Environ(), flags...)
}

// startNodeIn is startStoppableNode for a node with another environment.
func startNodeIn(t *testing.T, env []string, flags ...string) (p *testcluster.Process, addr string) {
	t.Helper()
	cmd := exec.Command("doozerd", append([]string{"-l", "127.0.0.1:0", "-w", "false"}, flags...)...)
	cmd.Env = env
	p, err := testcluster.Start("doozerd", cmd)
	assert.Equal(t, nil, err)
	t.Cleanup(p.Kill)
	n, err := p.AwaitNode(patientContext(t))
	assert.Equal(t, nil, err)
	return p, n.Addr
}

// startCluster starts a cluster of three nodes.
func startCluster(t *testing.T) []*testcluster.Node {
	t.Helper()
	nodes, err := testcluster.StartMembers(patientContext(t), 3,
		func(_ int, flags ...string) (*testcluster.Node, error) {
			p, _ := startStoppableNode(t, flags...)
			return p.Node(), nil
		})
	assert.Equal(t, nil, err)
	return nodes
}

// startServer serves etcd's clients in front of a cluster, and returns the address.
func startServer(t *testing.T, cluster string) string {
	t.Helper()
	addr, _ := startStoppable(t, cluster)
	return addr
}

// startStoppable is startServer for a server that ends before the test.
func startStoppable(t *testing.T, cluster string) (addr string, stop func()) {
	t.Helper()
	return startWith(t, cluster, &options{dir: "/etcd"})
}

// startWith is startStoppable for a server with other options.
func startWith(t *testing.T, cluster string, opt *options) (addr string, stop func()) {
	t.Helper()
	addr, s := startServerWith(t, cluster, opt)
	return addr, s.stop
}

func startServerWith(t *testing.T, cluster string, opt *options) (addr string, s *server) {
	t.Helper()
	opt.cluster = cluster
	l, err := net.Listen("tcp", "127.0.0.1:0")
	assert.Equal(t, nil, err)
	s, err = newServer(t.Context(), l, opt, slog.New(slog.DiscardHandler))
	assert.Equal(t, nil, err)
	var serving sync.WaitGroup
	serving.Go(s.serve)
	t.Cleanup(func() {
		s.stop()
		serving.Wait()
	})
	return l.Addr().String(), s
}

// startEtcd starts an etcd, and returns its address.
func startEtcd(t *testing.T, flags ...string) string {
	t.Helper()
	testenv.NeedsTool(t, "etcd")
	p, addr, err := testcluster.StartEtcd(patientContext(t), t.TempDir(), flags...)
	assert.Equal(t, nil, err)
	t.Cleanup(p.Kill)
	return addr
}

// The manual page in the repository is that of the program's texts ("make man").
func TestManPage(t *testing.T) {
	testenv.TrackFile(t, manPage)
	page, err := os.ReadFile(manPage)
	assert.Equal(t, nil, err)
	var out bytes.Buffer
	assert.Equal(t, 0, run(t.Context(), []string{manArg}, &out, nil))
	assert.T(t, out.String() == string(page), `the manual page is stale: "make man" makes it`)
}

func TestMarkdownPage(t *testing.T) {
	const path = repository + "/doc/commands/doozer-etcd.md"
	testenv.TrackFile(t, path)
	page, err := os.ReadFile(path)
	assert.Equal(t, nil, err)
	var out bytes.Buffer
	assert.Equal(t, 0, run(t.Context(), []string{markdownArg}, &out, nil))
	assert.T(t, out.String() == string(page), `doc/commands/doozer-etcd.md is stale: "make man" makes it`)
}

// TestURLs checks that clients get addresses that they can dial.
func TestURLs(t *testing.T) {
	name, err := os.Hostname()
	assert.Equal(t, nil, err)
	assert.Equal(t, []string{"http://127.0.0.1:2379"}, new(options).urls("127.0.0.1:2379"))
	assert.Equal(t, []string{"http://" + name + ":2379"}, new(options).urls("[::]:2379"))
	assert.Equal(t, []string{"https://" + name + ":2379"},
		(&options{server: serverFiles{cert: "x"}}).urls("0.0.0.0:2379"))
	assert.Equal(t, []string{"http://a:1", "http://b:1"},
		(&options{advertise: "http://a:1,http://b:1"}).urls("[::]:2379"))
}

// TestWrongFlags checks that each wrong setting is reported before anything is served.
func TestWrongFlags(t *testing.T) {
	for _, flags := range [][]string{
		{"-x"},
		{"more"},
		{"help", "nosuch"},
		{"-dir", "/ctl/x"},
		{"-dir", "/"},
		{"-dir", "x"},
		{"-l", "2379"},
		{"-max-txn-ops", "0"},
		{"-cert-file", "x"},
		{"-trusted-ca-file", "x"},
		{"-tlsca", ""},
		{"-trusted-ca-file="},
		{"-cert-file", "", "-key-file", ""},
		{"import", "-cacert", "", "-endpoints", "http://127.0.0.1:1"},
	} {
		var errs bytes.Buffer
		assert.Equal(t, cli.ExitUsage, run(t.Context(), flags, nil, &errs), flags)
		assert.T(t, strings.HasPrefix(errs.String(), "doozer-etcd"), flags, errs.String())
	}
}

func TestHelpAndVersionAsWords(t *testing.T) {
	for args, want := range map[string]string{
		"version": "doozer-etcd v", "help": "doozer-etcd [flags]", "help import": "doozer-etcd import",
		"help path": "doozer-etcd path", "help clients": "-users-only",
	} {
		var out bytes.Buffer
		assert.Equal(t, 0, run(t.Context(), strings.Fields(args), &out, &out), args)
		assert.T(t, strings.Contains(out.String(), want), args, out.String())
	}
}
