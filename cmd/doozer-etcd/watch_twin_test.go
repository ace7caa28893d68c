package main

import (
	"context"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/bmizerany/assert"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"github.com/ha/doozer/cmd/doozer-etcd/internal/keyspace"
	"github.com/ha/doozer/internal/test/kit/modeltest"
)

// watchTwin is the watches of one of the two stores. It has what each watch has received, as text
// for the comparison.
type watchTwin struct {
	*twin
	t      *testing.T
	stream pb.Watch_WatchClient
	seen   map[int64][]string
	last   map[int64]int64 // the revision of the latest event
	ended  map[int64]bool
}

func newWatchTwin(ctx context.Context, t *testing.T, s *twin) *watchTwin {
	stream, err := s.watch.Watch(ctx)
	assert.Equal(t, nil, err)
	return &watchTwin{s, t, stream, make(map[int64][]string), make(map[int64]int64), make(map[int64]bool)}
}

// await receives answers until one is as wanted.
func (w *watchTwin) await(wanted func(a *pb.WatchResponse) bool) {
	w.t.Helper()
	for {
		a, err := w.stream.Recv()
		assert.Equal(w.t, nil, err)
		w.checkFraming(a)
		for _, ev := range a.Events {
			w.seen[a.WatchId] = append(w.seen[a.WatchId], w.compared(ev, nil))
			w.last[a.WatchId] = ev.Kv.ModRevision
		}
		w.ended[a.WatchId] = w.ended[a.WatchId] || a.Canceled
		if a.Canceled || a.Created {
			if a.Canceled { // the revision depends on how far the watch has come
				a.Header.Revision = 0
			}
			w.seen[a.WatchId] = append(w.seen[a.WatchId], w.compared(a, nil))
		}
		if wanted(a) {
			return
		}
	}
}

// checkFraming checks what the comparison leaves out, since each store divides the events into answers
// in its own way. A client resumes after the revision of the latest event, so a revision must not span
// two answers.
func (w *watchTwin) checkFraming(a *pb.WatchResponse) {
	w.t.Helper()
	assert.Equal(w.t, w.first.ClusterId, a.Header.ClusterId)
	assert.Equal(w.t, w.first.MemberId, a.Header.MemberId)
	if len(a.Events) > 0 {
		assert.T(w.t, a.Events[0].Kv.ModRevision > w.last[a.WatchId], a)
		assert.T(w.t, a.Events[len(a.Events)-1].Kv.ModRevision <= a.Header.Revision, a)
	}
}

// create opens a watch, and waits until it exists.
func (w *watchTwin) create(q *pb.WatchCreateRequest) (id int64) {
	w.t.Helper()
	request := requestFor(w.twin, &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: q}})
	assert.Equal(w.t, nil, w.stream.Send(request))
	w.await(func(a *pb.WatchResponse) bool { id = a.WatchId; return a.Created })
	return id
}

func (w *watchTwin) cancel(id int64) {
	w.t.Helper()
	assert.Equal(w.t, nil, w.stream.Send(&pb.WatchRequest{
		RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{WatchId: id}},
	}))
	w.await(func(a *pb.WatchResponse) bool { return a.WatchId == id && a.Canceled })
}

func (r *requests) watchRequest() *pb.WatchCreateRequest {
	q := &pb.WatchCreateRequest{PrevKv: r.oneIn(2), Fragment: r.oneIn(4), ProgressNotify: r.oneIn(4)}
	q.Key, q.RangeEnd = r.keyRange()
	switch r.IntN(6) {
	case 0:
		q.Filters = []pb.WatchCreateRequest_FilterType{pb.WatchCreateRequest_NOPUT}
	case 1:
		q.Filters = []pb.WatchCreateRequest_FilterType{pb.WatchCreateRequest_NODELETE}
	}
	if r.oneIn(2) {
		q.StartRevision = 1 + r.Int64N(r.writes)
	}
	return q
}

// anyWrite returns a random write.
func (r *requests) anyWrite() proto.Message {
	for {
		switch q := r.next().(type) {
		case *pb.PutRequest, *pb.DeleteRangeRequest, *pb.TxnRequest:
			return q
		}
	}
}

// TestWatchTwin opens the same random watches at an etcd and at Doozer, between random writes. They
// must send the same events.
func TestWatchTwin(t *testing.T) {
	t.Parallel()
	modeltest.Run(t, 1, compareWatches)
}

func compareWatches(t *testing.T, seed uint64) {
	ctx := patientContext(t)
	etcd, doozer := dialTwin(t, startEtcd(t)), dialTwin(t, startServer(t, startNode(t)))
	r := &requests{Rand: rand.New(rand.NewPCG(seed, 24))}
	write := func(times int) {
		for range times {
			q := r.anyWrite()
			assert.Equal(t, etcd.ask(ctx, q), doozer.ask(ctx, q), "seed", seed)
			r.writes = int64(len(etcd.revs) - 1)
		}
	}

	write(200)
	compaction := &pb.CompactionRequest{Revision: r.writes / 2}
	assert.Equal(t, etcd.ask(ctx, compaction), doozer.ask(ctx, compaction))
	theirs, ours := newWatchTwin(ctx, t, etcd), newWatchTwin(ctx, t, doozer)
	watches := make(map[int64]*pb.WatchCreateRequest)
	for range 80 {
		q := r.watchRequest()
		if q.StartRevision == compaction.Revision {
			q.StartRevision++ // etcd has lost the deletions at that revision
		}
		id := theirs.create(q)
		assert.Equal(t, id, ours.create(q))
		if id >= 0 {
			watches[id] = q
		}
		write(3)
	}

	final := make(map[string]int64) // the write that deletes each key; the one before it sets the key
	for _, key := range someKeys {
		for _, q := range []proto.Message{&pb.PutRequest{Key: []byte(key)}, &pb.DeleteRangeRequest{Key: []byte(key)}} {
			assert.Equal(t, etcd.ask(ctx, q), doozer.ask(ctx, q))
		}
		final[key] = int64(len(etcd.revs) - 1)
	}

	for id, q := range watches {
		theirs.awaitEnd(id, q, final)
		ours.awaitEnd(id, q, final)
		want, got := theirs.seen[id], ours.seen[id]
		for i := range min(len(want), len(got)) {
			if want[i] != got[i] {
				t.Fatalf("seed %d, watch %d, answer %d:\n%s\netcd:\n%s\nDoozer:\n%s",
					seed, id, i, prototext.Format(q), want[i], got[i])
			}
		}
		assert.Equal(t, len(want), len(got), "seed", seed, q)
	}
}

// awaitEnd waits until a watch has sent the last change of its keys, or the reason why it cannot.
// Then it cancels the watch.
func (w *watchTwin) awaitEnd(id int64, q *pb.WatchCreateRequest, final map[string]int64) {
	w.t.Helper()
	last := int64(0)
	for key, write := range final {
		if keyspace.RangeOf(q.Key, q.RangeEnd).Contains(key) {
			last = max(last, write)
		}
	}

	if last == 0 {
		return // no key is in the range
	}
	if slices.Contains(q.Filters, pb.WatchCreateRequest_NODELETE) {
		last--
	}

	for !w.ended[id] && w.last[id] != w.revs[last] {
		w.await(func(*pb.WatchResponse) bool { return true })
	}
	if !w.ended[id] {
		w.cancel(id)
	}
}
