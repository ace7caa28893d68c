package main

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/bmizerany/assert"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ha/doozer/internal/longlease"
)

// renewalStream is the stream of a client that renews leases.
type renewalStream struct {
	pb.Lease_LeaseKeepAliveServer
	ctx      context.Context
	requests chan int64
	answers  chan int64
}

func (s *renewalStream) Context() context.Context { return s.ctx }

func (s *renewalStream) Recv() (*pb.LeaseKeepAliveRequest, error) {
	select {
	case id := <-s.requests:
		return &pb.LeaseKeepAliveRequest{ID: id}, nil
	case <-s.ctx.Done():
		return nil, s.ctx.Err()
	}
}

func (s *renewalStream) Send(a *pb.LeaseKeepAliveResponse) error {
	s.answers <- a.ID
	return nil
}

// TestRenewalsDoNotWait checks that a slow renewal delays no other one of the same client, and that
// an error ends the stream although the client sends nothing.
func TestRenewalsDoNotWait(t *testing.T) {
	s := &renewalStream{ctx: patientContext(t), requests: make(chan int64, 3), answers: make(chan int64, 3)}
	first, ended := make(chan struct{}), make(chan error, 1)
	go func() {
		ended <- renewEach(s, func(ctx context.Context, id int64) (*pb.LeaseKeepAliveResponse, error) {
			switch id {
			case 1:
				select {
				case <-first:
				case <-ctx.Done():
					return nil, ctx.Err()
				}
			case 3:
				return nil, rpctypes.ErrGRPCNoLeader
			}
			return &pb.LeaseKeepAliveResponse{ID: id}, nil
		})
	}()

	s.requests <- 1
	s.requests <- 2
	assert.Equal(t, int64(2), <-s.answers)
	close(first)
	assert.Equal(t, int64(1), <-s.answers)
	s.requests <- 3
	assert.T(t, errors.Is(<-ended, rpctypes.ErrGRPCNoLeader))
}

// TestManyLeasedKeys finds and deletes the keys of a lease between those of another one. The cost
// must not depend on the other keys.
func TestManyLeasedKeys(t *testing.T) {
	ctx, node := patientContext(t), startNode(t)
	addr, s := startServerWith(t, node, &options{dir: "/etcd"})
	c, other := dialClient(t, addr), dialClient(t, startServer(t, node))
	grant := func() clientv3.LeaseID {
		t.Helper()
		lease, err := c.Grant(ctx, 1000)
		assert.Equal(t, nil, err)
		return lease.ID
	}
	keysOf := func(id clientv3.LeaseID) (keys []string) {
		t.Helper()
		a, err := c.TimeToLive(ctx, id, clientv3.WithAttachedKeys())
		assert.Equal(t, nil, err)
		for _, key := range a.Keys {
			keys = append(keys, string(key))
		}
		return keys
	}
	const most = 5000
	large, small, next := grant(), grant(), 0
	for range most / maxOps {
		var puts []clientv3.Op
		for range maxOps {
			next++
			puts = append(puts, clientv3.OpPut(fmt.Sprintf("/n/%04d", next), "", clientv3.WithLease(large)))
		}
		_, err := c.Txn(ctx).Then(puts...).Commit()
		assert.Equal(t, nil, err)
	}
	assert.Equal(t, next, len(keysOf(large)))
	for _, key := range []string{"/n/0100", "/n/0002", "/z"} {
		_, err := other.Put(ctx, key, "", clientv3.WithLease(small))
		assert.Equal(t, nil, err)
		_, err = other.Put(ctx, key+"-gone", "", clientv3.WithLease(small))
		assert.Equal(t, nil, err)
		_, err = other.Delete(ctx, key+"-gone")
		assert.Equal(t, nil, err)
	}
	_, err := other.Put(ctx, "/z", "")
	assert.Equal(t, nil, err)
	assert.Equal(t, []string{"/n/0002", "/n/0100"}, keysOf(small))
	assert.Equal(t, next-2, len(keysOf(large)))

	leases := s.own.byName[pb.Lease_ServiceDesc.ServiceName].(*leaseServer)
	allocs := testing.AllocsPerRun(10, func() {
		keys, err := leases.keysOf(leases.latest(ctx), int64(small))
		assert.T(t, err == nil && len(keys) == 2, keys, err)
	})
	assert.T(t, allocs < most/2, allocs)
	_, err = c.Revoke(ctx, small)
	assert.Equal(t, nil, err)
	left, err := c.Get(ctx, "/", clientv3.WithPrefix(), clientv3.WithCountOnly())
	assert.Equal(t, nil, err)
	assert.Equal(t, int64(next-2+1), left.Count)
}

// TestRevokeWithoutHistory revokes leases at a node that forgets each change at once. So the wait
// for the end of the keys fails again and again, and must not end with an error after which clients
// repeat the request: the lease is gone.
func TestRevokeWithoutHistory(t *testing.T) {
	t.Parallel()
	ctx, addr := patientContext(t), startServer(t, startNode(t, "-hist", "1"))
	c := dialClient(t, addr)
	writing, stop := context.WithCancel(ctx)
	defer stop()

	for i := range 4 {
		other := dialClient(t, addr)
		go func() {
			for writing.Err() == nil {
				_, _ = other.Put(writing, fmt.Sprint("/other/", i), "x")
			}
		}()
	}

	for range 100 {
		lease, err := c.Grant(ctx, 1000)
		assert.Equal(t, nil, err)
		_, err = c.Put(ctx, "/a", "", clientv3.WithLease(lease.ID))
		assert.Equal(t, nil, err)
		_, err = c.Revoke(ctx, lease.ID)
		assert.Equal(t, nil, err)
		a, err := c.Get(ctx, "/a")
		assert.Equal(t, nil, err)
		assert.Equal(t, int64(0), a.Count)
	}
}

// TestRevokedRevision lets another client write between the deletion of a lease and the answer.
func TestRevokedRevision(t *testing.T) {
	t.Parallel()
	ctx := patientContext(t)
	addr, s := startServerWith(t, startNode(t), &options{dir: "/etcd"})
	c, leases := dialClient(t, addr), &leaseServer{keyStore: s.keys}
	for _, hasKey := range []bool{true, false} {
		lease, err := c.Grant(ctx, 1000)
		assert.Equal(t, nil, err)
		var opts []clientv3.OpOption
		if hasKey {
			opts = append(opts, clientv3.WithLease(lease.ID))
		}
		put, err := c.Put(ctx, "/a", "", opts...)
		assert.Equal(t, nil, err)
		rev, keys, err := leases.revoke(ctx, int64(lease.ID))
		assert.Equal(t, nil, err)
		_, err = c.Put(ctx, "/other", "")
		assert.Equal(t, nil, err)

		want := put.Header.Revision
		if hasKey {
			want = (<-c.Watch(ctx, "/a", clientv3.WithRev(want+1))).Events[0].Kv.ModRevision
		}
		header, err := leases.revokedHeader(ctx, rev, keys)
		assert.Equal(t, nil, err)
		assert.Equal(t, want, header.Revision, hasKey)
	}
}

// TestLongLeases checks that a lease gets all of its time, or is refused.
func TestLongLeases(t *testing.T) {
	t.Parallel()
	ctx, c := patientContext(t), dialClient(t, startServer(t, startNode(t)))
	for _, ttl := range []int64{7 * 24 * 3600, 315_360_000, 9_000_000_000} {
		lease, err := c.Grant(ctx, ttl)
		assert.T(t, err == nil && lease.TTL == ttl, lease, err)
		renewed, err := c.KeepAliveOnce(ctx, lease.ID)
		assert.T(t, err == nil && renewed.TTL == ttl, renewed, err)
		left, err := c.TimeToLive(ctx, lease.ID)
		assert.T(t, err == nil && left.GrantedTTL == ttl && left.TTL > ttl-3600, left, err)
		_, err = c.Put(ctx, "key", "", clientv3.WithLease(lease.ID))
		assert.Equal(t, nil, err)
		_, err = c.Revoke(ctx, lease.ID)
		assert.Equal(t, nil, err)
	}
	_, err := c.Grant(ctx, maxTTL+1)
	assert.Equal(t, rpctypes.ErrLeaseTTLTooLarge, err)
}

// TestImportOfLongLease checks that an import keeps a lease of ten years.
func TestImportOfLongLease(t *testing.T) {
	t.Parallel()
	ctx, etcd, node := patientContext(t), startEtcd(t), startNode(t)
	lease, err := dialClient(t, etcd).Grant(ctx, 315_360_000)
	assert.Equal(t, nil, err)
	out, err := importAll(t, "-endpoints", etcd, "-a", node, "-finish")
	assert.Equal(t, nil, err, out)
	left, err := dialClient(t, startServer(t, node)).TimeToLive(ctx, lease.ID)
	assert.T(t, err == nil && left.GrantedTTL == lease.TTL, left, err)
}

func TestRenewalIsLongerInPlannedOutage(t *testing.T) {
	ctx := patientContext(t)
	addr, s := startServerWith(t, startNode(t), &options{dir: "/etcd"})
	c := dialClient(t, addr)
	lease, err := c.Grant(ctx, 100)
	assert.Equal(t, nil, err)
	expectTTL := func(want int64) {
		t.Helper()
		renewed, err := c.KeepAliveOnce(ctx, lease.ID)
		assert.Equal(t, nil, err)
		assert.Equal(t, want, renewed.TTL)
	}

	_, err = longlease.Begin(ctx, s.keys.client)
	assert.Equal(t, nil, err)
	expectTTL(300)
	_, err = longlease.End(ctx, s.keys.client)
	assert.Equal(t, nil, err)
	expectTTL(100)
}
