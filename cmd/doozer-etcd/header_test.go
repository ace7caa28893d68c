package main

import (
	"testing"

	"github.com/bmizerany/assert"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

// withHeader is an answer of etcd's API.
type withHeader interface{ GetHeader() *pb.ResponseHeader }

// TestHeaderRevisions sends calls that change no key. All headers must have the revision of the
// latest change of a key, so that it never falls, although leases and compactions use revisions of
// the cluster, too. They must also have the same IDs.
func TestHeaderRevisions(t *testing.T) {
	t.Parallel()
	ctx := patientContext(t)
	uri, _ := startGuarded(t)
	c, err := logIn(t, "root", rootSecret, startServer(t, uri))
	assert.Equal(t, nil, err)
	conn := c.ActiveConnection()
	kv, lease, cluster := pb.NewKVClient(conn), pb.NewLeaseClient(conn), pb.NewClusterClient(conn)
	maintenance, auth := pb.NewMaintenanceClient(conn), pb.NewAuthClient(conn)
	a := []byte("/a")
	var revs []int64

	for range 3 {
		put, err := c.Put(ctx, "/a", "x")
		assert.Equal(t, nil, err)
		revs = append(revs, put.Header.Revision)
	}

	first, latest := revs[1], revs[2]
	identity, err := c.Get(ctx, "/a")
	assert.Equal(t, nil, err)
	for i, call := range []func() (withHeader, error){
		func() (withHeader, error) { return kv.Range(ctx, &pb.RangeRequest{Key: a}) },
		func() (withHeader, error) { return kv.Range(ctx, &pb.RangeRequest{Key: a, Revision: first}) },
		func() (withHeader, error) {
			return kv.Range(ctx, &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, CountOnly: true})
		},
		func() (withHeader, error) { return kv.DeleteRange(ctx, &pb.DeleteRangeRequest{Key: []byte("/none")}) },
		func() (withHeader, error) { return kv.Txn(ctx, &pb.TxnRequest{Compare: []*pb.Compare{{Key: a}}}) },
		func() (withHeader, error) { return kv.Compact(ctx, &pb.CompactionRequest{Revision: first}) },
		func() (withHeader, error) { return lease.LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: 7, TTL: 1000}) },
		func() (withHeader, error) { return lease.LeaseTimeToLive(ctx, &pb.LeaseTimeToLiveRequest{ID: 7}) },
		func() (withHeader, error) { return lease.LeaseTimeToLive(ctx, &pb.LeaseTimeToLiveRequest{ID: 8}) },
		func() (withHeader, error) { return lease.LeaseLeases(ctx, new(pb.LeaseLeasesRequest)) },
		func() (withHeader, error) { return lease.LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: 7}) },
		func() (withHeader, error) { return cluster.MemberList(ctx, new(pb.MemberListRequest)) },
		func() (withHeader, error) { return maintenance.Status(ctx, new(pb.StatusRequest)) },
		func() (withHeader, error) { return maintenance.Alarm(ctx, new(pb.AlarmRequest)) },
		func() (withHeader, error) { return maintenance.Defragment(ctx, new(pb.DefragmentRequest)) },
		func() (withHeader, error) { return maintenance.HashKV(ctx, new(pb.HashKVRequest)) },
		func() (withHeader, error) { return maintenance.HashKV(ctx, &pb.HashKVRequest{Revision: first}) },
		func() (withHeader, error) { return auth.AuthStatus(ctx, new(pb.AuthStatusRequest)) },
		func() (withHeader, error) {
			return auth.Authenticate(ctx, &pb.AuthenticateRequest{Name: "app", Password: appSecret})
		},
		func() (withHeader, error) { return auth.UserList(ctx, new(pb.AuthUserListRequest)) },
		func() (withHeader, error) { return auth.UserGet(ctx, &pb.AuthUserGetRequest{Name: "app"}) },
		func() (withHeader, error) { return auth.RoleList(ctx, new(pb.AuthRoleListRequest)) },
		func() (withHeader, error) { return auth.RoleGet(ctx, &pb.AuthRoleGetRequest{Role: "app"}) },
	} {
		answer, err := call()
		assert.Equal(t, nil, err, i)
		assert.Equal(t, latest, answer.GetHeader().Revision, i)
		assert.T(t, proto.Equal(identity.Header, answer.GetHeader()), i, answer)
	}

	granted, err := lease.LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: 9, TTL: 1000})
	assert.Equal(t, nil, err)
	renewals, err := lease.LeaseKeepAlive(ctx)
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, renewals.Send(&pb.LeaseKeepAliveRequest{ID: granted.ID}))
	renewed, err := renewals.Recv()
	assert.Equal(t, nil, err)
	assert.Equal(t, latest, renewed.Header.Revision)
	put, err := kv.Put(ctx, &pb.PutRequest{Key: a, Lease: granted.ID})
	assert.Equal(t, nil, err)
	revoked, err := lease.LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: granted.ID})
	assert.Equal(t, nil, err)
	gone, err := kv.Range(ctx, &pb.RangeRequest{Key: a, Revision: revoked.Header.Revision})
	assert.Equal(t, nil, err)
	assert.T(t, revoked.Header.Revision > put.Header.Revision && gone.Count == 0, revoked, gone)
}
