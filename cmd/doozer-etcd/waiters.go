package main

import (
	"context"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ha/doozer/cmd/doozer-etcd/internal/keyspace"
	"github.com/ha/doozer/cmd/doozer-etcd/internal/reads"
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
	watches *keyspace.WatchServer
}

// Campaign implements v3electionpb.ElectionServer.
func (s electionServer) Campaign(ctx context.Context, q *v3electionpb.CampaignRequest) (*v3electionpb.CampaignResponse, error) {
	return awaitTurn(ctx, s.waiters, q.Name, q.Lease, func(ctx context.Context) (*v3electionpb.CampaignResponse, error) {
		return s.ElectionServer.Campaign(ctx, q)
	})
}

// Observe implements v3electionpb.ElectionServer. etcd's implementation queues the values for a slow client without
// limit. This one sends the same responses, and reads the next value when the client has room for it. As in etcd, an
// error of a read or a watch ends the stream without an error.
func (s electionServer) Observe(q *v3electionpb.LeaderRequest, stream v3electionpb.Election_ObserveServer) error {
	ctx, prefix := stream.Context(), string(q.Name)+"/"
	for {
		leader, rev, ok := s.sendLeader(prefix, stream)
		if !ok {
			return ctx.Err()
		}
		hasResigned := false
		_ = s.watches.Follow(ctx, &pb.WatchCreateRequest{Key: []byte(leader), StartRevision: rev + 1}, func(a *pb.WatchResponse) bool {
			for _, ev := range a.Events {
				hasResigned = ev.Type == mvccpb.Event_DELETE
				if hasResigned || stream.Send(&v3electionpb.LeaderResponse{Header: a.Header, Kv: ev.Kv}) != nil {
					return false
				}
			}
			return true
		})
		if !hasResigned {
			return ctx.Err()
		}
	}
}

// sendLeader waits until the election with the given prefix has a leader, and sends it. It returns the leader's key,
// and the revision of the response.
func (s electionServer) sendLeader(prefix string, stream v3electionpb.Election_ObserveServer) (key string, rev int64, ok bool) {
	ctx := stream.Context()
	send := func(header *pb.ResponseHeader, kv *mvccpb.KeyValue) {
		key, rev = string(kv.Key), header.Revision
		ok = stream.Send(&v3electionpb.LeaderResponse{Header: header, Kv: kv}) == nil
	}
	first, err := s.waiters.keys.Get(ctx, prefix, clientv3.WithFirstCreate()...)
	if err != nil {
		return "", 0, false
	}
	if len(first.Kvs) > 0 {
		defer reads.Of(ctx).End()
		send(first.Header, first.Kvs[0])
		return key, rev, ok
	}

	reads.Of(ctx).End() // An earlier attempt can have found a long queue.
	candidates := &pb.WatchCreateRequest{
		Key: []byte(prefix), RangeEnd: []byte(clientv3.GetPrefixRangeEnd(prefix)), StartRevision: first.Header.Revision,
		Filters: []pb.WatchCreateRequest_FilterType{pb.WatchCreateRequest_NODELETE},
	}
	_ = s.watches.Follow(ctx, candidates, func(a *pb.WatchResponse) bool {
		if len(a.Events) > 0 {
			a.Header.Revision = a.Events[0].Kv.ModRevision
			send(a.Header, a.Events[0].Kv)
		}
		return len(a.Events) == 0
	})
	return key, rev, ok
}
