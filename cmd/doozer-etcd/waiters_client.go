package main

import (
	"context"
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/proxy/grpcproxy/adapter"
	"google.golang.org/grpc/status"

	"github.com/ha/doozer/cmd/doozer-etcd/internal/keyspace"
	"github.com/ha/doozer/cmd/doozer-etcd/internal/reads"
)

// newWaitersClient returns the in-process etcd client that etcd's lock and election services need. It opens no stream
// and runs no goroutine of its own, so calls share nothing through which one could block another.
func newWaitersClient(of keyspace.Services) *clientv3.Client {
	c := clientv3.NewCtxClient(context.Background())
	c.KV = clientv3.NewKVFromKVClient(adapter.KvServerToKvClient(of.KV), c)
	c.Lease = unrenewedLeases{clientv3.NewLeaseFromLeaseClient(adapter.LeaseServerToLeaseClient(of.Leases), c, 0)}
	c.Watcher = waitersWatcher{of.Watches}
	return c
}

// unrenewedLeases renews no lease. Each call of the services begins a renewal, and ends it in the next statement.
type unrenewedLeases struct{ clientv3.Lease }

// KeepAlive implements clientv3.Lease.
func (unrenewedLeases) KeepAlive(context.Context, clientv3.LeaseID) (<-chan *clientv3.LeaseKeepAliveResponse, error) {
	none := make(chan *clientv3.LeaseKeepAliveResponse)
	close(none)
	return none, nil
}

// waitersWatcher serves the watch with which a Lock or a Campaign waits for the deletion of a key.
type waitersWatcher struct{ watches *keyspace.WatchServer }

// Watch implements clientv3.Watcher. Of the options, it knows those for a range and a revision.
func (w waitersWatcher) Watch(ctx context.Context, key string, opts ...clientv3.OpOption) clientv3.WatchChan {
	reads.Of(ctx).End() // The call has read its queue, and may now wait for long.
	op, responses := clientv3.OpGet(key, opts...), make(chan clientv3.WatchResponse)
	pass := func(a *pb.WatchResponse) bool {
		select {
		case responses <- clientv3.WatchResponse{
			Header: a.Header, Events: a.Events, CompactRevision: a.CompactRevision, Canceled: a.Canceled, CancelReason: a.CancelReason,
		}:
			return true
		case <-ctx.Done():
			return false
		}
	}
	go func() {
		defer close(responses)
		q := &pb.WatchCreateRequest{Key: op.KeyBytes(), RangeEnd: op.RangeBytes(), StartRevision: op.Rev()}
		if err := w.watches.Follow(ctx, q, pass); err != nil && ctx.Err() == nil {
			pass(&pb.WatchResponse{Canceled: true, CancelReason: status.Convert(err).Message()})
		}
	}()
	return responses
}

// RequestProgress implements clientv3.Watcher.
func (waitersWatcher) RequestProgress(context.Context) error { return errors.ErrUnsupported }

// Close implements clientv3.Watcher. Each watch ends with its call.
func (waitersWatcher) Close() error { return nil }
