package keyspace

import (
	"context"
	"errors"
	"io"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
)

const (
	noWatch              = -1               // the id in answers that are about no single watch
	DefaultProgressEvery = 10 * time.Minute // how often quiet watches report their progress, as in etcd
)

// WatchServer is etcd's service Watch.
type WatchServer struct {
	pb.UnimplementedWatchServer
	*Store
	gateway       *Store // with the rights of this program, and not of its client
	feed          *feed
	progressEvery time.Duration

	// logIn presents the user's secret to the cluster again; nil for clients without a user.
	logIn func(context.Context) error
}

// watchStream is a client's connection with any number of watches.
type watchStream struct {
	*WatchServer
	sender  Watcher
	ctx     context.Context
	cancel  context.CancelFunc
	stream  pb.Watch_WatchServer
	wake    chan struct{}  // cap 1: there may be something to send
	running sync.WaitGroup // sendAll, and watches that read older changes

	sending sync.Mutex

	// Protected by feed.mu.
	watches map[int64]*watch
	nextID  int64
	ready   []*watch // that may have something to send
	asked   int64    // the revision for which the client waits to hear that all watches have reached it, or 0
}

// Watcher is the client of a stream. It counts the watches, and logs their refusals.
type Watcher interface {
	// BeginWatch counts a watch, or refuses it. Without an error, EndWatch follows.
	BeginWatch() error
	EndWatch()
	NoteError(ctx context.Context, request any, err error)
}

// ownWatcher is this program itself, which watches keys for locks and elections without a limit.
type ownWatcher struct{}

func (ownWatcher) BeginWatch() error                     { return nil }
func (ownWatcher) EndWatch()                             {}
func (ownWatcher) NoteError(context.Context, any, error) {}

// Watch serves a stream of this program itself.
func (s *WatchServer) Watch(stream pb.Watch_WatchServer) error {
	return s.ServeStream(stream, ownWatcher{})
}

// ServeStream serves the watches of a stream until it ends.
func (s *WatchServer) ServeStream(stream pb.Watch_WatchServer, from Watcher) error {
	ws := &watchStream{WatchServer: s, stream: stream, wake: make(chan struct{}, 1), watches: make(map[int64]*watch)}
	ws.sender = from
	ws.ctx, ws.cancel = context.WithCancel(stream.Context())
	defer func() {
		ws.cancel()
		ws.running.Wait()
		s.feed.drop(ws)
		s.feed.leave()
	}()
	if err := s.feed.join(ws.ctx); err != nil {
		return GRPCError(err)
	}

	ws.running.Go(ws.sendAll)
	for {
		q, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			// The client sends no more requests, but still reads answers, as by the JSON API.
			<-ws.ctx.Done()
			return nil
		}
		if err == nil {
			err = ws.handle(q)
		}
		if err != nil {
			return GRPCError(err)
		}
	}
}

// drop forgets a stream and its watches.
func (f *feed) drop(ws *watchStream) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.asking, ws)
	for _, w := range ws.watches {
		f.index.remove(w)
		ws.sender.EndWatch()
	}
}

func (ws *watchStream) handle(q *pb.WatchRequest) error {
	switch q := q.RequestUnion.(type) {
	case *pb.WatchRequest_CreateRequest:
		return ws.create(q.CreateRequest)
	case *pb.WatchRequest_CancelRequest:
		return ws.end(q.CancelRequest.GetWatchId())
	case *pb.WatchRequest_ProgressRequest:
		is, err := ws.Latest(ws.ctx).State()
		if err != nil {
			return err
		}
		ws.feed.mu.Lock()
		ws.asked = is.Changed
		ws.feed.asking[ws] = struct{}{}
		ws.feed.mu.Unlock()
		ws.wakeUp()
	}
	return nil
}

// create answers that the watch exists before it sends the first change. If the cluster refuses the
// user, it ends only this watch, as etcd does.
func (ws *watchStream) create(q *pb.WatchCreateRequest) error {
	is, compacted, err := ws.begin(q.StartRevision)
	if errors.Is(err, client.ErrPermission) && ws.logIn != nil && ws.logIn(ws.ctx) == nil {
		is, compacted, err = ws.begin(q.StartRevision)
	}
	if len(q.Key) == 0 {
		q.Key = []byte{0}
	}
	if err == nil {
		err = ws.checkWatch(ws.ctx, RangeOf(q.Key, q.RangeEnd))
	}
	if errors.Is(err, client.ErrPermission) {
		return ws.deny(q, err, is.Changed)
	}
	if err != nil {
		return err
	}

	w := &watch{watchStream: ws, q: q, keys: RangeOf(q.Key, q.RangeEnd), from: is.Changed + 1, compacted: compacted}
	if q.StartRevision > 0 {
		w.from = q.StartRevision
	}

	w.next = w.from
	switch { // with etcd's words
	case q.StartRevision < 0:
		return ws.refuse(rpctypes.ErrCompacted.Error(), is.Changed)
	case w.keys.isEmpty():
		return ws.refuse("mvcc: watcher range is empty", is.Changed)
	}
	err = ws.sender.BeginWatch()
	if err != nil {
		return ws.deny(q, err, is.Changed)
	}
	if !ws.add(w) {
		ws.sender.EndWatch()
		return ws.refuse("mvcc: duplicate watch ID provided on the WatchStream", is.Changed)
	}
	if err := ws.send(&pb.WatchResponse{WatchId: w.id, Created: true}, is.Changed); err != nil {
		return err
	}

	ws.feed.mu.Lock()
	defer ws.feed.mu.Unlock()
	ws.feed.index.add(w)
	w.queue()
	return nil
}

// begin returns the present state. From then on the feed has all changes. For a watch that starts
// in the past, it also returns the revision of the latest Compact. If the client has seen a change
// that the cluster has lost, all before the latest recovery counts as compacted.
func (ws *watchStream) begin(start int64) (is client.State, compacted int64, err error) {
	if err := ws.feed.awaitRun(ws.ctx); err != nil {
		return is, 0, err
	}
	v := ws.Latest(ws.ctx)
	is, err = v.State()
	if err != nil || start <= 0 || start == is.Changed+1 {
		return is, 0, err
	}

	// etcd's clients learn only revisions of changes. So one that continues after a dropped revision
	// has seen a change that was undone, even if the recovery counts as lossless.
	h, err := v.history(ctl.Lost)
	if err != nil || h.RecoveryHasLost(start-1) {
		return is, h.FirstWatchable(true), err
	}
	if start <= is.Changed {
		compacted, err = v.CompactedRev()
	}
	return is, compacted, err
}

// deny is refuse for a watch beyond the client's rights or a limit.
func (ws *watchStream) deny(q *pb.WatchCreateRequest, why error, rev int64) error {
	ws.sender.NoteError(ws.ctx, q, why)
	return ws.refuse(GRPCError(why).Error(), rev)
}

// refuse answers that there is no new watch.
func (ws *watchStream) refuse(reason string, rev int64) error {
	return ws.send(refusal(reason), rev)
}

func refusal(reason string) *pb.WatchResponse {
	return &pb.WatchResponse{WatchId: noWatch, Created: true, Canceled: true, CancelReason: reason}
}

// RefuseWatches answers each request for a watch with an error of gRPC, until the client has sent
// its last request. It reads nothing from the cluster, so the answers have no revision.
func (s *Store) RefuseWatches(stream grpc.ServerStream, why error) error {
	answer := refusal(why.Error())
	answer.Header = s.Header(0)
	for {
		q := new(pb.WatchRequest)
		err := stream.RecvMsg(q)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil && q.GetCreateRequest() != nil {
			err = stream.SendMsg(answer)
		}
		if err != nil {
			return err
		}
	}
}

// add gives the watch an id. It returns false if the client chose one that another watch has.
func (ws *watchStream) add(w *watch) bool {
	ws.feed.mu.Lock()
	defer ws.feed.mu.Unlock()
	w.id = w.q.WatchId
	if w.id == 0 {
		for ws.watches[ws.nextID] != nil {
			ws.nextID++
		}
		w.id = ws.nextID
		ws.nextID++
	}
	if ws.watches[w.id] != nil {
		return false
	}
	ws.watches[w.id] = w
	return true
}

// end ends a watch for its client.
func (ws *watchStream) end(id int64) error {
	ws.feed.mu.Lock()
	w := ws.watches[id]
	ws.feed.mu.Unlock()
	if w == nil {
		return nil
	}
	return w.endWith(new(pb.WatchResponse))
}

// endWith ends a watch with an answer that may have the reason. Nothing about the watch is sent
// after it.
func (w *watch) endWith(last *pb.WatchResponse) error {
	w.sending.Lock() // otherwise the client could take the progress of the other watches for this one's
	defer w.sending.Unlock()
	w.feed.mu.Lock()
	if last.CancelReason != "" { // etcd's client panics if progress follows this answer at once
		w.asked = 0
		delete(w.feed.asking, w.watchStream)
	}
	w.feed.index.remove(w)
	if w.watches[w.id] == w { // otherwise the watch has ended already, and another one may have its id
		delete(w.watches, w.id)
		w.sender.EndWatch()
	}
	last.Header, last.WatchId, last.Canceled = w.Header(w.feed.rev), w.id, true
	w.feed.mu.Unlock()
	if w.ended.Swap(true) {
		return nil
	}
	return w.stream.Send(last)
}

func (ws *watchStream) send(a *pb.WatchResponse, rev int64) error {
	a.Header = ws.Header(rev)
	ws.sending.Lock()
	defer ws.sending.Unlock()
	return ws.stream.Send(a)
}

// sendChanges sends changes of a watch, unless that has ended.
func (w *watch) sendChanges(changes []*change) error {
	if len(changes) == 0 {
		return nil
	}
	header := w.Header(changes[len(changes)-1].rev)
	w.sending.Lock()
	defer w.sending.Unlock()

	for _, part := range fragments(w.answer(changes), w.q.Fragment) {
		if w.ended.Load() {
			return nil
		}
		part.Header = header
		if err := w.stream.Send(part); err != nil {
			return err
		}
	}
	return nil
}

func (ws *watchStream) wakeUp() {
	select {
	case ws.wake <- struct{}{}:
	default:
	}
}

// queue makes the stream look for changes of the watch. The caller holds feed.mu.
func (w *watch) queue() {
	if w.queued || w.reading {
		return
	}
	w.queued = true
	w.ready = append(w.ready, w)
	w.wakeUp()
}

// takeReady returns the watches that may have something to send.
func (ws *watchStream) takeReady() []*watch {
	ws.feed.mu.Lock()
	defer ws.feed.mu.Unlock()
	ready := ws.ready
	ws.ready = nil
	for _, w := range ready {
		w.queued = false
	}
	return ready
}

// sendAll sends all changes, and reports of progress, until the stream ends.
func (ws *watchStream) sendAll() {
	defer ws.cancel()
	progress := time.NewTicker(ws.progressEvery)
	defer progress.Stop()
	for {
		for _, w := range ws.takeReady() {
			if ws.sendNext(w) != nil {
				return
			}
		}
		if ws.reportProgress() != nil {
			return
		}

		select {
		case <-ws.wake:
		case <-progress.C:
			if ws.reportQuiet() != nil {
				return
			}
		case <-ws.ctx.Done():
			return
		}
	}
}

func (ws *watchStream) sendNext(w *watch) error {
	changes, last := ws.feed.take(w)
	if last != nil {
		return w.endWith(last)
	}
	return w.sendChanges(changes)
}

// reportProgress answers a request for progress with the latest revision of the feed, once that is
// not before the request, and all watches can report it.
func (ws *watchStream) reportProgress() error {
	ws.sending.Lock() // so that no watch begins between the check and the report
	defer ws.sending.Unlock()
	rev, ok := ws.takeProgress()
	if !ok {
		return nil
	}
	return ws.stream.Send(&pb.WatchResponse{Header: ws.Header(rev), WatchId: noWatch})
}

// takeProgress returns the revision that answers a request for progress, if there is one.
func (ws *watchStream) takeProgress() (rev int64, ok bool) {
	f := ws.feed
	f.mu.Lock()
	defer f.mu.Unlock()
	if ws.asked == 0 || ws.asked > f.rev {
		return 0, false
	}
	for _, w := range ws.watches {
		if !w.canReport() {
			return 0, false
		}
	}

	ws.asked = 0
	delete(f.asking, ws)
	return f.rev, true
}

// canReport reports whether the latest revision of the feed is the progress of a watch. Clients
// continue from there after a lost connection. So the watch must have sent all changes, and its
// start must not be later. A watch is live only once the client knows it. The caller holds feed.mu.
func (w *watch) canReport() bool {
	return w.live && len(w.noted) == 0 && w.feed.rev >= max(w.q.StartRevision, w.from-1)
}

// reportQuiet reports the progress of the watches that have sent nothing since the last call, if
// their clients want that.
func (ws *watchStream) reportQuiet() error {
	ws.sending.Lock() // so that no other watch gets one of the ids before the report
	defer ws.sending.Unlock()
	f := ws.feed
	f.mu.Lock()
	rev := f.rev
	var quiet []*watch
	for _, w := range ws.watches {
		if w.q.ProgressNotify && !w.spoke && w.canReport() {
			quiet = append(quiet, w)
		}
		w.spoke = false
	}

	f.mu.Unlock()
	for _, w := range quiet {
		if err := ws.stream.Send(&pb.WatchResponse{Header: ws.Header(rev), WatchId: w.id}); err != nil {
			return err
		}
	}
	return nil
}
