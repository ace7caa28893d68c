package main

import (
	"context"
	"fmt"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// errTryElsewhere answers a call that a shutdown has undone. etcd's Go client repeats a call that changes
// keys only after an error with exactly this code and text.
var errTryElsewhere = status.Error(codes.Unavailable, "there is no connection available")

// waiters runs the calls Lock and Campaign, which can wait for longer than any grace period of a shutdown.
type waiters struct {
	keys      clientv3.KV
	dismissed context.Context // ends during a shutdown, once the clients avoid this gateway
}

// awaitTurn runs a call that joins the queue with the given name, and waits until it is the first. A shutdown
// cancels the call, which then deletes its key. The client may repeat the call only once that key is gone:
// the repeated call would use the same key, and a late deletion would release its lock.
func awaitTurn[A any](ctx context.Context, w waiters, name []byte, lease int64, call func(context.Context) (*A, error)) (*A, error) {
	waiting, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(w.dismissed, cancel)()
	answer, err := call(waiting)
	if err == nil || waiting.Err() == nil || ctx.Err() != nil {
		return answer, err
	}

	left, readErr := w.keys.Get(ctx, fmt.Sprintf("%s/%x", name, lease), clientv3.WithCountOnly())
	if readErr != nil || left.Count > 0 {
		return nil, err
	}
	return nil, errTryElsewhere
}

// lockServer is etcd's lock service, whose waiting clients move to another gateway at a shutdown.
type lockServer struct {
	v3lockpb.LockServer
	waiters waiters
}

// Lock implements v3lockpb.LockServer.
func (s lockServer) Lock(ctx context.Context, q *v3lockpb.LockRequest) (*v3lockpb.LockResponse, error) {
	return awaitTurn(ctx, s.waiters, q.Name, q.Lease, func(ctx context.Context) (*v3lockpb.LockResponse, error) {
		return s.LockServer.Lock(ctx, q)
	})
}

// electionServer is etcd's election service, whose waiting clients move to another gateway at a shutdown.
type electionServer struct {
	v3electionpb.ElectionServer
	waiters waiters
}

// Campaign implements v3electionpb.ElectionServer.
func (s electionServer) Campaign(ctx context.Context, q *v3electionpb.CampaignRequest) (*v3electionpb.CampaignResponse, error) {
	return awaitTurn(ctx, s.waiters, q.Name, q.Lease, func(ctx context.Context) (*v3electionpb.CampaignResponse, error) {
		return s.ElectionServer.Campaign(ctx, q)
	})
}
