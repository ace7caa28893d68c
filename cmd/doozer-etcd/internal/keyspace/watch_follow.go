package keyspace

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ha/doozer/internal/sys/wait"
)

// Follow serves a single watch of the gateway itself, for a call that waits for a lock or a leader. It passes each
// response other than the confirmation to take, until take returns false, ctx ends, or the watch is canceled. Such a
// watch has no requests and no queue, so it cannot block the watch of another call.
//
// The error says why the watch has not begun. Follow retries while the cluster is unavailable.
func (s *WatchServer) Follow(ctx context.Context, q *pb.WatchCreateRequest, take func(*pb.WatchResponse) bool) error {
	for {
		err := GRPCError(s.followOnce(ctx, q, take))
		if status.Code(err) != codes.Unavailable || !wait.Sleep(ctx, feedRetry) {
			return err
		}
	}
}

func (s *WatchServer) followOnce(ctx context.Context, q *pb.WatchCreateRequest, take func(*pb.WatchResponse) bool) error {
	to := &follower{take: take}
	ws := s.newStream(ctx, to, ownWatcher{})
	to.stream = ws
	defer ws.close()
	if err := s.feed.join(ws.ctx); err != nil {
		return err
	}
	if err := ws.create(q); err != nil {
		return err
	}
	ws.sendAll()
	return nil
}

// follower passes the responses of a stream with one watch to a function.
type follower struct {
	stream *watchStream
	take   func(*pb.WatchResponse) bool
}

// Send implements responseStream.
func (f *follower) Send(a *pb.WatchResponse) error {
	if a.Created && !a.Canceled || f.stream.ctx.Err() != nil {
		return nil
	}
	if !f.take(a) || a.Canceled {
		f.stream.cancel()
	}
	return nil
}
