package main

import (
	"io"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// getText returns the status and the text of an answer.
func getText(t *testing.T, url string) (code int, text string) {
	t.Helper()
	q, err := http.NewRequestWithContext(patientContext(t), http.MethodGet, url, http.NoBody)
	assert.Equal(t, nil, err)
	resp, err := http.DefaultClient.Do(q)
	assert.Equal(t, nil, err)
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	assert.Equal(t, nil, err)
	return resp.StatusCode, string(b)
}

// TestMetrics checks what is counted for the calls of a client.
func TestMetrics(t *testing.T) {
	t.Parallel()
	ctx := patientContext(t)
	addr := startServer(t, startNode(t))
	c := dialClient(t, addr)
	_, err := c.Put(ctx, "/a", "1")
	assert.Equal(t, nil, err)
	_, err = c.Put(ctx, "", "1")
	assert.T(t, err != nil)
	_, err = c.Grant(ctx, 100)
	assert.Equal(t, nil, err)
	assert.T(t, (<-c.Watch(ctx, "/a", clientv3.WithCreatedNotify())).Created)
	assert.T(t, c.ActiveConnection().Invoke(ctx, "/made.up/Call", new(pb.PutRequest), new(pb.PutResponse)) != nil)

	// A watch counts a moment after its client knows it. The figures of the cluster are -1 while
	// that is slow.
	var text string
	for _, want := range []string{
		`doozer_etcd_calls_total{code="OK",method="/etcdserverpb.KV/Put"} 1`,
		`doozer_etcd_calls_total{code="InvalidArgument",method="/etcdserverpb.KV/Put"} 1`,
		`doozer_etcd_call_duration_seconds_count{method="/etcdserverpb.KV/Put"} 2`,
		"doozer_etcd_connections 1", "doozer_etcd_watches 1", "doozer_etcd_leases 1", "doozer_etcd_users 0",
		"doozer_etcd_cluster_revision ",
	} {
		for !strings.Contains(text, "\n"+want) {
			assert.T(t, wait.Sleep(ctx, 20*time.Millisecond), want, text)
			_, text = getText(t, "http://"+addr+"/metrics")
		}
	}

	assert.T(t, !strings.Contains(text, "made.up"), text)
	list, err := os.ReadFile(repository + "/doc/prometheus/metrics.txt")
	assert.Equal(t, nil, err)
	for _, m := range regexp.MustCompile(`(?m)^# TYPE (doozer_etcd_\w+) (\w+)`).FindAllStringSubmatch(text, -1) {
		assert.T(t, regexp.MustCompile("(?m)^"+m[1]+`(\{\S*\})? `+m[2]+" ").Match(list), "the list lacks ", m[0])
	}
}

// TestMetricsAddress checks the address of their own, and that the port for clients has no metrics
// for strangers.
func TestMetricsAddress(t *testing.T) {
	t.Parallel()
	addrs, err := testcluster.FreeAddrs("127.0.0.1")
	assert.Equal(t, nil, err)
	addr, _ := startWith(t, startNode(t), &options{dir: "/etcd", usersOnly: true, metrics: addrs[0]})
	code, _ := getText(t, "http://"+addr+"/metrics")
	assert.Equal(t, http.StatusNotFound, code)
	for _, path := range []string{"/metrics", "/health"} {
		code, _ = getText(t, "http://"+addrs[0]+path)
		assert.Equal(t, http.StatusOK, code, path)
	}
}
