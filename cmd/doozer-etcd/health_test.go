package main

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer-etcd/internal/keyspace"
	"github.com/ha/doozer/internal/api/apitest"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/test/kit/fakenode"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/proto"
	tcp "github.com/ha/doozer/server"
	"github.com/ha/doozer/store"
)

// TestHealth checks the answers of etcd 3.5.11 and later, while the cluster answers.
func TestHealth(t *testing.T) {
	t.Parallel()
	addr, _ := startWith(t, startNode(t), &options{dir: "/etcd", healthWithin: patience})
	for path, want := range map[string]string{
		"/livez":                              "ok\n",
		"/readyz":                             "ok\n",
		"/livez?verbose":                      "[+]serializable_read ok\n[+]deadlock ok\nok\n",
		"/readyz/linearizable_read":           "ok\n",
		"/readyz/linearizable_read?verbose":   "[+]linearizable_read ok\nok\n",
		"/readyz?verbose&exclude=non_learner": "[+]serializable_read ok\n[+]linearizable_read ok\n[+]data_corruption ok\n[+]watch_delivery ok\nok\n",
		"/livez/serializable_read":            "ok\n",
		"/health":                             `{"health":"true","reason":""}` + "\n",
	} {
		code, text := getText(t, "http://"+addr+path)
		assert.Equal(t, http.StatusOK, code, path)
		assert.Equal(t, want, text, path)
	}
	code, _ := getText(t, "http://"+addr+"/readyz/none")
	assert.Equal(t, http.StatusNotFound, code)
}

// startWaiting starts a server whose cluster does not answer, and returns its address. ended gets
// its result.
func startWaiting(ctx context.Context, t *testing.T, cluster string, log slog.Handler) (addr string, ended chan error) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	assert.Equal(t, nil, err)
	ended = make(chan error, 1)
	go func() {
		s, err := newServer(ctx, l, &options{dir: "/etcd", cluster: cluster}, slog.New(log))
		if err == nil {
			go s.shutdown(patience)
			s.serve()
		}
		ended <- err
	}()
	return l.Addr().String(), ended
}

// TestHealthWithoutCluster checks what a server answers while it waits for its cluster: it lives,
// and says why it is not ready.
func TestHealthWithoutCluster(t *testing.T) {
	t.Parallel()
	ctx, stop := context.WithCancel(patientContext(t))
	cluster, err := testcluster.FreeAddr()
	assert.Equal(t, nil, err)
	addr, ended := startWaiting(ctx, t, cluster, slog.DiscardHandler)
	for path, want := range map[string]int{
		"/livez":                   http.StatusOK,
		"/livez?verbose":           http.StatusOK,
		"/version":                 http.StatusOK,
		"/metrics":                 http.StatusOK,
		"/livez/serializable_read": http.StatusServiceUnavailable,
		"/readyz":                  http.StatusServiceUnavailable,
		"/health":                  http.StatusServiceUnavailable,
	} {
		code, text := getText(t, "http://"+addr+path)
		assert.Equal(t, want, code, path)
		assert.T(t, path != "/metrics" || strings.Contains(text, "doozer_etcd_cluster_revision -1\n"), text)
	}

	for !strings.Contains(post(ctx, t, addr, "/v3/kv/range", `{"key":"<a>"}`), "refused") {
		assert.T(t, wait.Sleep(ctx, 50*time.Millisecond))
	}
	_, text := getText(t, "http://"+addr+"/readyz")
	assert.T(t, strings.Contains(text, "[-]linearizable_read failed: ") && strings.Contains(text, "refused"), text)
	stop()
	assert.NotEqual(t, nil, <-ended)
}

// TestHealthAfterLoss checks that a server lives on when its cluster ends.
func TestHealthAfterLoss(t *testing.T) {
	t.Parallel()
	node, cluster := startStoppableNode(t)
	addr := startServer(t, cluster)
	ctx := patientContext(t)
	statuses, err := grpc_health_v1.NewHealthClient(dialClient(t, addr).ActiveConnection()).Watch(ctx, new(grpc_health_v1.HealthCheckRequest))
	assert.Equal(t, nil, err)
	expectStatus := func(want string) {
		got, err := statuses.Recv()
		assert.Equal(t, []any{want, nil}, []any{got.GetStatus().String(), err})
	}
	expectStatus("SERVING")
	node.Kill()
	defer expectStatus("NOT_SERVING")
	code, _ := getText(t, "http://"+addr+"/livez")
	assert.Equal(t, http.StatusOK, code)

	// Each answer must be "false". It names the cause once the server has dialed the node again.
	for reason := ""; !strings.Contains(reason, "refused"); {
		assert.T(t, wait.Sleep(ctx, 10*time.Millisecond), reason)
		code, answer := getJSON(t, "http://"+addr+"/health")
		assert.Equal(t, http.StatusServiceUnavailable, code)
		assert.Equal(t, "false", answer["health"])
		reason = answer["reason"].(string)
	}
}

// Each form of health shows that watches are stuck. Only a failure that a restart fixes fails /livez.
func TestHealthWithStuckWatches(t *testing.T) {
	t.Parallel()
	ctx := patientContext(t)
	c, err := client.Dial(ctx, startNode(t))
	assert.Equal(t, nil, err)
	defer c.Close()
	s, mux := &server{opt: &options{healthWithin: patience}, keys: &keyspace.Store{Client: c}}, http.NewServeMux()
	s.serving.grpc = health.NewServer()
	s.addHealth(mux)

	for problem, want := range map[error]string{
		nil:                     "200 200 200 SERVING",
		keyspace.ErrFeedStarves: "503 503 200 NOT_SERVING",
		keyspace.ErrFeedHangs:   "503 503 503 NOT_SERVING",
	} {
		s.serving.watches.Store(&problem)
		s.serving.noteProbe(ctx, nil, nil)
		got := ""
		for _, path := range []string{"/health", "/readyz", "/livez"} {
			answer := httptest.NewRecorder()
			mux.ServeHTTP(answer, httptest.NewRequest("GET", path, nil))
			got += strconv.Itoa(answer.Code) + " "
		}
		status, err := s.serving.grpc.Check(ctx, new(grpc_health_v1.HealthCheckRequest))
		assert.Equal(t, []any{want, nil}, []any{got + status.GetStatus().String(), err})
	}
}

func TestCorruptionFailsOnlyAtOddNode(t *testing.T) {
	t.Parallel()
	for id, want := range map[string]int{"A": http.StatusServiceUnavailable, "B": http.StatusOK} {
		st, err := store.New(store.Config{})
		assert.Equal(t, nil, err)
		l, err := net.Listen("tcp", "127.0.0.1:0")
		assert.Equal(t, nil, err)
		trees := proto.TreeStatus{Odd: []proto.NodeName{{ID: id}}, Disputed: []proto.NodeName{{ID: "A"}}}
		node := &apitest.Node{OwnStatus: &proto.Status{ID: "A", Trees: trees}}
		_, end, err := fakenode.ServeAt(l, tcp.Config{Store: st, Node: node})
		assert.Equal(t, nil, err)
		t.Cleanup(end)
		c, err := client.Dial(patientContext(t), l.Addr().String())
		assert.Equal(t, nil, err)
		t.Cleanup(func() { c.Close() })

		s, mux := &server{opt: &options{healthWithin: patience}, keys: &keyspace.Store{Client: c}}, http.NewServeMux()
		s.addHealth(mux)
		answer := httptest.NewRecorder()
		mux.ServeHTTP(answer, httptest.NewRequest("GET", "/readyz/data_corruption", nil))
		assert.Equal(t, want, answer.Code, id)
	}
}
