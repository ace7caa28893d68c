package keyspace

import (
	"context"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/status"
)

// etcd's Go client reads no response while it sends a request, and the handling of a request waits until the
// client reads. If one goroutine both received and handled the requests, each side could wait for the other
// without end. So a stream receives its requests into a queue, and another goroutine handles them in order.

// spareRequests is the room for requests other than the cancellations of each watch.
const spareRequests = 128

// watchRequest is a request of a watch stream, or the end of its requests. It keeps nothing of the message
// but a creation, so that all other requests are small.
type watchRequest struct {
	create     *pb.WatchCreateRequest
	cancelID   int64 // the watch to cancel, if isCancel
	isCancel   bool
	isProgress bool
	err        error // the error of Recv, which is io.EOF after the client's last request
}

func watchRequestOf(q *pb.WatchRequest, err error) watchRequest {
	switch q := q.GetRequestUnion().(type) {
	case *pb.WatchRequest_CreateRequest:
		return watchRequest{create: q.CreateRequest}
	case *pb.WatchRequest_CancelRequest:
		return watchRequest{cancelID: q.CancelRequest.GetWatchId(), isCancel: true}
	case *pb.WatchRequest_ProgressRequest:
		return watchRequest{isProgress: true}
	}
	return watchRequest{err: err}
}

// watchRequests is the queue of the requests that a stream has received, and not yet handled. It has room for
// all that etcd's Go client sends: one creation, and two cancellations for each watch. The second one answers a change
// that arrives while the watch is closing.
type watchRequests struct {
	mu          sync.Mutex
	changed     sync.Cond
	queue       []watchRequest
	hasCreation bool  // the queue has a creation
	mostWatches int   // the largest number of watches that the stream has had
	ended       error // why the stream has ended, or nil
}

// receiveRequests fills a new queue from stream, until ctx or the stream ends.
func receiveRequests(ctx context.Context, stream pb.Watch_WatchServer) *watchRequests {
	r := new(watchRequests)
	r.changed.L = &r.mu
	context.AfterFunc(ctx, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.ended = status.FromContextError(ctx.Err()).Err()
		r.changed.Broadcast()
	})
	go func() {
		for {
			if q := watchRequestOf(stream.Recv()); !r.add(q) || q.err != nil {
				return
			}
		}
	}()
	return r
}

// add waits for room, and appends a request. It returns false if the stream has ended.
func (r *watchRequests) add(q watchRequest) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for r.ended == nil && (q.create != nil && r.hasCreation || len(r.queue) >= 2*r.mostWatches+spareRequests) {
		r.changed.Wait()
	}
	r.queue = append(r.queue, q)
	r.hasCreation = r.hasCreation || q.create != nil
	r.changed.Broadcast()
	return r.ended == nil
}

// next waits for the next request. Once the stream has ended, the result has only the error.
func (r *watchRequests) next() watchRequest {
	r.mu.Lock()
	defer r.mu.Unlock()
	for r.ended == nil && len(r.queue) == 0 {
		r.changed.Wait()
	}
	if r.ended != nil {
		return watchRequest{err: r.ended}
	}
	q := r.queue[0]
	r.queue[0] = watchRequest{}
	r.queue = r.queue[1:]
	r.hasCreation = r.hasCreation && q.create == nil
	r.changed.Broadcast()
	return q
}

// makeRoom ensures that the queue has room for the cancellations of so many watches.
func (r *watchRequests) makeRoom(watches int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mostWatches = max(r.mostWatches, watches)
	r.changed.Broadcast()
}
