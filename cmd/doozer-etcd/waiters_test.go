package main

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/bmizerany/assert"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"go.etcd.io/etcd/server/v3/proxy/grpcproxy/adapter"

	"github.com/ha/doozer/internal/test/kit/poll"
)

// etcd's Go client repeats a Lock or a Campaign at another gateway, if the first one stops during the wait.
func TestShutdownMovesWaitersToAnotherGateway(t *testing.T) {
	t.Parallel()
	for name, join := range map[string]func(context.Context, *clientv3.Client, int64) error{
		"lock": func(ctx context.Context, c *clientv3.Client, lease int64) error {
			q := &v3lockpb.LockRequest{Name: []byte("/queue"), Lease: lease}
			_, err := v3lockpb.NewLockClient(c.ActiveConnection()).Lock(ctx, q)
			return err
		},
		"campaign": func(ctx context.Context, c *clientv3.Client, lease int64) error {
			q := &v3electionpb.CampaignRequest{Name: []byte("/queue"), Lease: lease}
			_, err := v3electionpb.NewElectionClient(c.ActiveConnection()).Campaign(ctx, q)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, node := patientContext(t), startNode(t)
			stopping, s := startServerWith(t, node, &options{dir: "/etcd"})
			staying, _ := startServerWith(t, node, &options{dir: "/etcd"})
			holder, waiter := dialClient(t, staying), dialClient(t, stopping)
			held, err := holder.Grant(ctx, 1000)
			assert.Equal(t, nil, err)
			own, err := waiter.Grant(ctx, 1000)
			assert.Equal(t, nil, err)
			assert.Equal(t, nil, join(ctx, holder, int64(held.ID)))

			awaitKey := func(after int64) (created int64) {
				poll.Limit(patience).Until(t, "the waiter is in the queue", func() bool {
					got, err := holder.Get(ctx, fmt.Sprintf("/queue/%x", own.ID))
					if err == nil && got.Count == 1 {
						created = got.Kvs[0].CreateRevision
					}
					return created > after
				})
				return created
			}
			joined := make(chan error, 1)
			go func() { joined <- join(ctx, waiter, int64(own.ID)) }()
			first := awaitKey(0)
			waiter.SetEndpoints(stopping, staying)
			s.shutdown(patience)

			awaitKey(first)
			assert.Equal(t, 0, len(joined))
			_, err = holder.Revoke(ctx, held.ID)
			assert.Equal(t, nil, errors.Join(err, <-joined))
		})
	}
}

// When many watches end together, etcd's client sends their cancellations without reading an answer, and can send each
// one twice. The stream of this test has no buffers.
func TestWatchStreamTakesCancellationsWhileItsClientDoesNotRead(t *testing.T) {
	t.Parallel()
	const watches = 300
	_, s := startServerWith(t, startNode(t), &options{dir: "/etcd"})
	stream, err := adapter.WatchServerToWatchClient(s.own.watches).Watch(patientContext(t))
	assert.Equal(t, nil, err)
	for id := range int64(watches) {
		create := &pb.WatchCreateRequest{Key: []byte("/queue"), WatchId: id + 1}
		assert.Equal(t, nil, stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}))
		answer, err := stream.Recv()
		assert.Equal(t, nil, err)
		assert.T(t, answer.Created && !answer.Canceled, answer)
	}

	for id := range int64(watches) {
		cancel := &pb.WatchCancelRequest{WatchId: id + 1}
		for range 2 {
			assert.Equal(t, nil, stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: cancel}}))
		}
	}
	for id := range int64(watches) {
		answer, err := stream.Recv()
		assert.Equal(t, nil, err)
		assert.T(t, answer.Canceled && answer.WatchId == id+1, answer)
	}
}

// A client must not repeat its call while the deletion of its key can still take effect.
func TestWaiterIsNotSentElsewhereWhileItsKeyExists(t *testing.T) {
	t.Parallel()
	ctx := patientContext(t)
	addr, _ := startServerWith(t, startNode(t), &options{dir: "/etcd"})
	c := dialClient(t, addr)
	_, err := c.Put(ctx, "/queue/1f", "")
	assert.Equal(t, nil, err)
	dismissed, dismiss := context.WithCancel(ctx)
	dismiss()
	for lease, want := range map[int64]error{0x1f: context.Canceled, 0x20: errTryElsewhere} {
		_, err := awaitTurn(ctx, waiters{c, dismissed}, []byte("/queue"), lease, func(ctx context.Context) (*struct{}, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		})
		assert.Equal(t, want, err)
	}
}
