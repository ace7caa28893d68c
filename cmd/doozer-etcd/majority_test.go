package main

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ha/doozer/cmd/doozer-etcd/internal/keyspace"
	"github.com/ha/doozer/cmd/doozer-etcd/internal/migrate"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// TestMajority lets a cluster lose its majority, in virtual time.
func TestMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		var answer atomic.Pointer[error]
		answer.Store(new(error))
		m := new(majority)
		m.begin()
		go m.follow(ctx, func(context.Context) error { return *answer.Load() })
		first := m.current()
		time.Sleep(time.Minute + majorityEvery/2)
		answer.Store(new(errors.New("no majority")))
		time.Sleep(keyspace.MajorityLost - majorityEvery)
		assert.Equal(t, nil, first.Err())
		time.Sleep(2 * majorityEvery)
		assert.Equal(t, rpctypes.ErrGRPCNoLeader, context.Cause(first))
		answer.Store(new(error))
		time.Sleep(2 * majorityEvery)
		assert.Equal(t, nil, m.current().Err())
		stop()
		synctest.Wait()
		assert.Equal(t, nil, m.current().Err()) // the end of the program is no loss
	})
}

// TestRequireLeader kills two of three nodes. Streams and new calls end if their clients require a
// leader, and no others.
func TestRequireLeader(t *testing.T) {
	t.Parallel()
	ctx, nodes := patientContext(t), startCluster(t)
	c := dialClient(t, startServer(t, nodes[0].Addr))
	lease, err := c.Grant(ctx, 1000)
	assert.Equal(t, nil, err)
	requiring := clientv3.WithRequireLeader(ctx)
	renewals, err := c.KeepAlive(requiring, lease.ID)
	assert.Equal(t, nil, err)
	assert.T(t, <-renewals != nil)
	watch := c.Watch(requiring, "/a", clientv3.WithCreatedNotify())
	patient := c.Watch(ctx, "/a", clientv3.WithCreatedNotify())
	assert.T(t, (<-watch).Created && (<-patient).Created)
	nodes[1].Kill()
	nodes[2].Kill()
	lost := <-watch
	assert.Equal(t, rpctypes.ErrNoLeader, lost.Err())

	for range renewals { // until the client closes the channel
	}
	_, err = c.Get(requiring, "/a")
	assert.Equal(t, rpctypes.ErrNoLeader, err)
	select {
	case a := <-patient:
		t.Error(a)
	default:
	}
}

// TestMaintenanceWithoutMajority kills two of three nodes, and makes the calls of an operator.
func TestMaintenanceWithoutMajority(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	ctx, nodes := patientContext(t), startCluster(t)
	addr := startServer(t, nodes[0].Addr)
	c := dialClient(t, addr)
	put, err := c.Put(ctx, "/a", "1")
	assert.Equal(t, nil, err)
	is, err := c.Status(ctx, addr)
	assert.T(t, err == nil && is.StorageVersion != "" && is.DbSizeQuota > is.DbSize, is, err)

	// Patroni reads by JSON, and leaves an endpoint whose term is lower than one that it has seen.
	termOfRead := func() string {
		request := strings.NewReader(`{"key":"L2E=","serializable":true}`)
		resp, err := http.Post("http://"+addr+"/v3/kv/range", "application/json", request)
		assert.Equal(t, nil, err)
		defer resp.Body.Close()
		var answer struct{ Header map[string]string }
		assert.Equal(t, nil, json.NewDecoder(resp.Body).Decode(&answer))
		return answer.Header["raft_term"]
	}
	assert.Equal(t, uint64(1), put.Header.RaftTerm)
	poll.Limit(patience).Until(t, "a read has the term of the write", func() bool { return termOfRead() == "1" })

	nodes[1].Kill()
	nodes[2].Kill()
	poll.Limit(patience).Until(t, "there is no leader", func() bool {
		is, err = c.Status(ctx, addr)
		assert.Equal(t, nil, err)
		return is.Leader == 0
	})
	assert.Equal(t, []string{"etcdserver: no leader"}, is.Errors)
	assert.Equal(t, put.Header.Revision, is.Header.Revision)
	assert.Equal(t, []any{"0", uint64(0)}, []any{termOfRead(), is.RaftTerm})
	list, err := c.MemberList(ctx, clientv3.WithSerializable())
	assert.T(t, err == nil && len(list.Members[0].PeerURLs) == 1, list, err)
	_, err = c.HashKV(ctx, addr, 0)
	assert.Equal(t, nil, err)
	_, err = c.Defragment(ctx, addr)
	assert.Equal(t, nil, err)

	stream, err := c.Snapshot(ctx)
	assert.Equal(t, nil, err)
	content, err := io.ReadAll(stream)
	assert.Equal(t, nil, err)
	file := filepath.Join(t.TempDir(), "db")
	assert.Equal(t, nil, os.WriteFile(file, content, 0o600))
	saved, err := migrate.OpenSnapshot(file, false)
	assert.Equal(t, nil, err)
	defer saved.Close()
	assert.Equal(t, 1, saved.Len())
}
