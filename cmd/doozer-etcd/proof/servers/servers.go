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
	etcdModule   = "../.."
)

// Run builds the programs, runs the tests of a package, and returns their exit status.
func Run(m *testing.M) int {
	etcd := testenv.Programs{Tests: m, Packages: []string{"."}, Folder: etcdModule}
	return testenv.Programs{Tests: etcd, Packages: []string{"./cmd/doozerd"}, Folder: daemonModule}.Run()
}

// Track makes go run the tests of a package again after a change of the programs.
func Track(t *testing.T) {
	testenv.TrackSourcesIn(t, daemonModule, "./cmd/doozerd")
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

// Cluster is a Doozer cluster with a doozer-etcd for each node.
type Cluster struct {
	Nodes   []*testcluster.Node
	Servers []*Server
}

// Start starts a cluster of n nodes, which ends with the test.
func Start(t *testing.T, n int) *Cluster {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), startTime)
	defer cancel()
	c := new(Cluster)
	var err error
	c.Nodes, err = testcluster.StartMembers(ctx, n, func(_ int, flags ...string) (*testcluster.Node, error) {
		node, err := StartNode(ctx, flags...)
		if err == nil {
			t.Cleanup(node.Kill)
		}
		return node, err
	})

	assert.Equal(t, nil, err)
	addrs := make([]string, n)
	for i := range addrs {
		addrs[i], err = testcluster.FreeAddr()
		assert.Equal(t, nil, err)
	}

	for i, addr := range addrs {
		s, err := StartServer(ctx, c.Nodes[i].Addr, addr, "-advertise", "http://"+strings.Join(addrs, ",http://"))
		assert.Equal(t, nil, err)
		t.Cleanup(s.Kill)
		c.Servers = append(c.Servers, s)
	}
	return c
}

// Addrs returns the addresses for etcd's clients.
func (c *Cluster) Addrs() (addrs []string) {
	for _, s := range c.Servers {
		addrs = append(addrs, s.Addr)
	}
	return addrs
}
