package main

import (
	"net/url"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// clusterIDAt returns the cluster ID that a gateway reports.
func clusterIDAt(t *testing.T, addr string) uint64 {
	t.Helper()
	a, err := dialClient(t, addr).Get(patientContext(t), "/a")
	assert.Equal(t, nil, err)
	return a.Header.ClusterId
}

// A gateway that has run all the time and a new one agree. Both have a restricted user. The ID outlasts
// a forced quorum, and changes with a restore, as in etcd.
func TestClusterIDAfterForcedQuorumAndRestore(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	ctx := patientContext(t)
	c := testcluster.ForTest(t, testcluster.Config{Rights: []string{"write /etcd/**"}})
	first := c.Machines[0]
	startGateway := func() string {
		uri := "doozer:?ca=" + first.Addr + "&sk=" + url.QueryEscape(c.User.Secret)
		addr, _ := startWith(t, uri, &options{dir: "/etcd", tls: client.Files{CA: c.CA}})
		return addr
	}
	run := func(cmd *exec.Cmd) {
		cmd.Stdin = strings.NewReader("y\n")
		out, err := cmd.CombinedOutput()
		assert.Equal(t, nil, err, string(out))
	}
	running := startGateway()
	before := clusterIDAt(t, running)

	assert.Equal(t, nil, c.Wipe(1, 2))
	force := func() error {
		return first.Command("doozerd", "-config", first.SettingsFile(), "-force-quorum", "-supersede=false", "-yes").Run()
	}
	poll.Limit(patience).UntilNil(t, "the quorum is forced", force)
	assert.Equal(t, nil, c.AwaitReady(ctx, 0))
	assert.Equal(t, before, clusterIDAt(t, startGateway()))
	assert.Equal(t, before, clusterIDAt(t, running))

	saved := filepath.Join(t.TempDir(), "saved.snap")
	snapshot := exec.Command("doozer-backup", "snapshot", "-o", saved)
	snapshot.Env = c.Admin.Env()
	run(snapshot)
	assert.Equal(t, nil, c.Wipe(0))
	run(first.Command("doozerd", "-config", first.SettingsFile(), "-restore-journal", saved, "-restore-alone"))
	assert.Equal(t, nil, c.Start(0))
	assert.Equal(t, nil, c.AwaitReady(ctx, 0))
	restored := clusterIDAt(t, startGateway())
	assert.NotEqual(t, before, restored)
	poll.Limit(patience).Until(t, "the running gateway has the new ID", func() bool {
		return clusterIDAt(t, running) == restored
	})
}

// Clients look up the member and the leader of an answer in the member list. Two clusters must not have
// the same ID.
func TestHeadersNameListedMember(t *testing.T) {
	t.Parallel()
	ctx, addr := patientContext(t), startServer(t, startNode(t))
	conn := dialChild(t, addr, nil)
	list, err := pb.NewClusterClient(conn).MemberList(ctx, new(pb.MemberListRequest))
	assert.Equal(t, nil, err)
	st, err := pb.NewMaintenanceClient(conn).Status(ctx, new(pb.StatusRequest))
	assert.Equal(t, nil, err)

	member := list.Members[0].ID
	assert.NotEqual(t, uint64(0), member)
	assert.Equal(t, []uint64{member, member, member}, []uint64{list.Header.MemberId, st.Header.MemberId, st.Leader})
	assert.Equal(t, st.RaftTerm, st.Header.RaftTerm)
	assert.Equal(t, clusterIDAt(t, addr), st.Header.ClusterId)
	assert.NotEqual(t, clusterIDAt(t, startServer(t, startNode(t))), st.Header.ClusterId)
}
