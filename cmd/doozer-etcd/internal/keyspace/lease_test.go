package keyspace

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/bmizerany/assert"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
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
	addr, s := serveKeys(t, node)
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
	for range most / MaxOps {
		var puts []clientv3.Op
		for range MaxOps {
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

	leases := s.Leases
	allocs := testing.AllocsPerRun(10, func() {
		keys, err := leases.keysOf(leases.Latest(ctx), int64(small), most)
		assert.T(t, err == nil && len(keys) == 2, keys, err)
	})
	assert.T(t, allocs < most/2, allocs)
	_, err = c.Revoke(ctx, small)
	assert.Equal(t, nil, err)
	left, err := c.Get(ctx, "/", clientv3.WithPrefix(), clientv3.WithCountOnly())
	assert.Equal(t, nil, err)
	assert.Equal(t, int64(next-2+1), left.Count)
}

// TestRevokedRevision lets another client write between the deletion of a lease and the answer.
func TestRevokedRevision(t *testing.T) {
	t.Parallel()
	ctx := patientContext(t)
	addr, s := serveKeys(t, startNode(t))
	c, leases := dialClient(t, addr), &LeaseServer{Store: s.Store}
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
