package keyspace

import (
	"context"
	"net"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

const (
	repository = "../../../.."
	doozerd    = "./cmd/doozerd"
	patience   = 10 * time.Minute // for anything that has to happen
)

func TestMain(m *testing.M) {
	os.Exit(testenv.Programs{Tests: m, Packages: []string{doozerd}, Folder: repository}.Run())
}

func TestTrackPrograms(t *testing.T) { testenv.TrackSourcesIn(t, repository, doozerd) }

// patientContext returns a context that ends with the test, or after patience.
func patientContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	return ctx
}

// startNode starts a cluster of one node with further variables, and returns its address.
func startNode(t *testing.T, env ...string) string {
	t.Helper()
	cmd := exec.Command("doozerd", "-l", "127.0.0.1:0", "-w", "false")
	cmd.Env = append(os.Environ(), env...)
	p, err := testcluster.Start("doozerd", cmd)
	assert.Equal(t, nil, err)
	t.Cleanup(p.Kill)
	n, err := p.AwaitNode(patientContext(t))
	assert.Equal(t, nil, err)
	return n.Addr
}

// serveKeys serves the keys of a cluster by gRPC, without logins and limits.
func serveKeys(t *testing.T, cluster string) (addr string, s Services) {
	t.Helper()
	return serveKeysWith(t, client.Config{Patient: true}, cluster)
}

// serveKeysWith is serveKeys with other settings for the connection to the cluster.
func serveKeysWith(t *testing.T, cfg client.Config, cluster string) (addr string, s Services) {
	t.Helper()
	c, err := cfg.Dial(patientContext(t), cluster)
	assert.Equal(t, nil, err)
	t.Cleanup(func() { c.Close() })
	keys := &Store{Client: c, Dir: "/etcd"}
	assert.Equal(t, nil, keys.Open(t.Context()))
	s = NewShared(keys, Config{Memory: NewFeedMemory(MaxFeedBytes), Times: new(Timeline)}).NewServices(User{Client: c})

	server := grpc.NewServer(grpc.UnaryInterceptor(
		func(ctx context.Context, q any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
			answer, err := handle(ctx, q)
			return answer, GRPCError(err)
		}))
	pb.RegisterKVServer(server, s.KV)
	pb.RegisterLeaseServer(server, s.Leases)
	pb.RegisterWatchServer(server, s.Watches)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	assert.Equal(t, nil, err)
	go server.Serve(l)
	t.Cleanup(server.Stop)
	return l.Addr().String(), s
}

// startServer is serveKeys for a test that needs only the address.
func startServer(t *testing.T, cluster string) string {
	t.Helper()
	addr, _ := serveKeys(t, cluster)
	return addr
}

func dialClient(t *testing.T, addr string) *clientv3.Client {
	t.Helper()
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{addr}, DialTimeout: patience, Logger: zap.NewNop()})
	assert.Equal(t, nil, err)
	t.Cleanup(func() { c.Close() })
	return c
}
