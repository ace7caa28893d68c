package main

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/testcluster"
)

func TestGetNamesFileOfKey(t *testing.T) {
	t.Parallel()
	node := startNode(t)
	_, err := dialClient(t, startServer(t, node)).Put(patientContext(t), "/service/v1.2/leader", "pg1")
	assert.Equal(t, nil, err)
	for path, end := range map[string]string{
		"/service/v1.2/leader": "is the file /etcd/.service.v1.%2.leader\n",
		"/service/v1":          "no such file or directory\n",
	} {
		get := exec.Command("doozer", "-a", node, "get", path)
		out, _ := get.CombinedOutput()
		assert.Equal(t, 22, get.ProcessState.ExitCode())
		assert.T(t, strings.HasSuffix(string(out), end), string(out))
	}
}

func TestRestoreCountsKeysWithLeases(t *testing.T) {
	t.Parallel()
	ctx, cluster := patientContext(t), testcluster.ForTest(t, testcluster.Config{Members: 1, Security: testcluster.Open})
	c := dialClient(t, startServer(t, cluster.Admin.Addr))
	lease, err := c.Grant(ctx, 3600)
	assert.Equal(t, nil, err)
	for key, id := range map[string]clientv3.LeaseID{"/events/a": lease.ID, "/events/b": lease.ID, "/pods/a": 0} {
		_, err = c.Put(ctx, key, "", clientv3.WithLease(id))
		assert.Equal(t, nil, err)
	}
	assert.Equal(t, nil, cluster.Stop(ctx))

	out, err := exec.Command("doozerd", "-restore-journal", cluster.Machines[0].DataDir, "-data-dir", t.TempDir(),
		"-l", cluster.Admin.Addr, "-w", "false", "-cluster-name", "test").CombinedOutput()
	assert.Equal(t, nil, err, string(out))
	require.Contains(t, string(out), "left out: 2 etcd keys with leases\n")
}
