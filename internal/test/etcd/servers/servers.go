// Package servers starts Doozer clusters with etcd's API, for tests with programs of other
// projects.
package servers

import (
	"context"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// startTime limits how long a cluster may take to start.
const startTime = time.Minute

// The modules of the programs, seen from the folder of a package whose tests start them.
const (
	daemonModule = "../../../.."
	etcdModule   = daemonModule + "/cmd/doozer-etcd"
)

// Run builds the programs, runs the tests of a package, and returns their exit status. It also
// builds further packages of the main module, such as "./cmd/doozer".
func Run(m *testing.M, further ...string) int {
	etcd := testenv.Programs{Tests: m, Packages: []string{"."}, Folder: etcdModule}
	return testenv.Programs{Tests: etcd, Packages: append([]string{"./cmd/doozerd"}, further...), Folder: daemonModule}.Run()
}

// Track makes go run the tests of a package again after a change of the programs.
func Track(t *testing.T, further ...string) {
	testenv.TrackSourcesIn(t, daemonModule, append([]string{"./cmd/doozerd"}, further...)...)
	testenv.TrackSourcesIn(t, etcdModule, ".")
}

// Server is a doozer-etcd that serves.
type Server struct {
	*testcluster.Process
	Addr string
}

// StartServer starts a doozer-etcd at addr, in front of a cluster.
func StartServer(ctx context.Context, cluster, addr string, flags ...string) (*Server, error) {
	p, err := testcluster.Start("doozer-etcd",
		exec.Command("doozer-etcd", append([]string{"-a", cluster, "-l", addr}, flags...)...))
	if err != nil {
		return nil, err
	}
	serves := func() bool { return strings.Contains(p.Stderr.String(), `msg="doozer-etcd serves"`) }
	if err := p.Await(ctx, "it serves", serves); err != nil {
		p.Kill()
		return nil, err
	}
	return &Server{p, addr}, nil
}

// StartNode starts a doozerd.
func StartNode(ctx context.Context, flags ...string) (*testcluster.Node, error) {
	p, err := testcluster.Start("doozerd",
		exec.Command("doozerd", append([]string{"-l", "127.0.0.1:0", "-w", "false"}, flags...)...))
	if err != nil {
		return nil, err
	}
	n, err := p.AwaitNode(ctx)
	if err != nil {
		p.Kill()
	}
	return n, err
}

// Start starts a node and a doozer-etcd, which end with the test. It returns the address for etcd's
// clients.
func Start(t *testing.T) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), startTime)
	defer cancel()
	node, err := StartNode(ctx)
	assert.Equal(t, nil, err)
	t.Cleanup(node.Kill)

	addr, err := testcluster.FreeAddr()
	assert.Equal(t, nil, err)
	s, err := StartServer(ctx, node.Addr, addr, "-advertise", "http://"+addr)
	assert.Equal(t, nil, err)
	t.Cleanup(s.Kill)
	return s.Addr
}
