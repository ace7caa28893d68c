package recipes

import (
	"fmt"
	"maps"
	"net"
	"slices"
	"syscall"
	"testing"

	"github.com/bmizerany/assert"
	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/require"
)

// apiServer is a registered gRPC server.
type apiServer struct {
	*grpc.Server
	addr   string
	listed *client.Registration
}

func startServer(c *crew, name string, priority int) *apiServer {
	l := require.Value(net.Listen("tcp", "127.0.0.1:0"))(c.t)
	s := &apiServer{Server: grpc.NewServer(), addr: l.Addr().String()}
	grpc_health_v1.RegisterHealthServer(s, health.NewServer())
	go s.Serve(l)
	c.t.Cleanup(s.Stop)
	value := fmt.Appendf(nil, `{"host":%q,"priority":%d}`, s.addr, priority)
	s.listed = require.Value(c.admin.Register(c.t.Context(), "/services/api", name, value))(c.t)
	c.t.Cleanup(func() { _ = s.listed.Close(c.t.Context()) })
	return s
}

// awaitAnswersFrom waits until the latest calls of each worker have reached exactly these servers.
func awaitAnswersFrom(c *crew, servers ...*apiServer) {
	const calls = 6
	want := make(map[string]bool)
	for _, s := range servers {
		want[s.addr] = true
	}
	c.mark()
	for _, w := range c.live {
		poll.UntilNil(c.t, fmt.Sprint(w.Name, " calls ", want), func() error {
			lines, got := w.lines(w.seen), make(map[string]bool)
			for _, words := range lines[max(len(lines)-calls, 0):] {
				got[words[2]] = true
			}
			if len(lines) < calls || !maps.Equal(got, want) {
				return fmt.Errorf("it calls %v", got)
			}
			return nil
		})
	}
}

// The clients call all active servers, and the standby only when those are gone.
func TestGRPCClientFollowsService(t *testing.T) {
	t.Parallel()
	command, c := []string{buildGo(t, "grpcclient")}, newCrew(t, 3, "read /services/api/**")
	a, standby := startServer(c, "a", 0), startServer(c, "standby", 10)
	for range 3 {
		c.start(command)
	}
	awaitAnswersFrom(c, a)
	b := startServer(c, "b", 0)
	awaitAnswersFrom(c, a, b)

	c.killOldest()
	c.cluster.Kill(0)
	assert.Equal(t, nil, a.listed.Close(t.Context())) // the server still answers
	awaitAnswersFrom(c, b)
	for _, w := range c.all {
		assert.T(t, !slices.ContainsFunc(w.lines(0), func(words []string) bool { return words[2] == standby.addr }))
	}

	b.Stop()
	assert.Equal(t, nil, b.listed.Close(t.Context()))
	awaitAnswersFrom(c, standby)
	c.terminateOldest(syscall.SIGTERM)
	c.terminateOldest(syscall.SIGTERM)
}
