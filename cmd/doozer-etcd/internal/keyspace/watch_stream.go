package keyspace

import (
	"context"
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer-etcd/internal/reads"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/wait"
)

const (
	noWatch              = -1               // the WatchId of responses that belong to no particular watch
	DefaultProgressEvery = 10 * time.Minute // how often quiet watches report their progress, as in etcd
)

// WatchServer implements etcd's Watch service.
type WatchServer struct {
	pb.UnimplementedWatchServer
	*Store
	gateway       *Store // acts with the gateway's own permissions, not the client's
	feed          *feed
	progressEvery time.Duration

	// logIn presents the user's secret to the cluster again; nil for clients without a user.
	logIn func(context.Context) error
}

// watchStream is one gRPC Watch stream of a client, which carries any number of watches.
type watchStream struct {
	*WatchServer
	sender  Watcher
	ctx     context.Context
	cancel  context.CancelFunc
	stream  responseStream
	call    *reads.Read    // the memory of the stream's responses; nil for no limit
	wake    chan struct{}  // wakes sendAll when there may be something to send; capacity 1
	running sync.WaitGroup // counts the goroutines of sendAll and readOlder

	sending wait.Mutex // held during a send, which lasts until the client reads

	isCatchingUp atomic.Bool // a watch reads past changes that has not waited for a turn: see admitOlder

	// Protected by feed.mu.
	watches map[int64]*watch
	nextID  int64
	ready   []*watch // the watches that may have something to send
	// asked is the revision that all watches must reach before the client's progress request is answered.
	// It is 0 if no request is pending.
	asked int64
}

// responseStream takes the responses of a watchStream.
type responseStream interface {
	Send(*pb.WatchResponse) error
}

// Watcher is the client of a stream. It counts the watches, and logs their refusals.
type Watcher interface {
	// BeginWatch counts a new watch, or refuses it with an error. After a success, EndWatch is called
	// when the watch ends. requestBytes is the memory of the watch's request and keys.
	BeginWatch(requestBytes int) error
	EndWatch(requestBytes int)
	NoteError(ctx context.Context, request any, err error)
}

// ownWatcher is the Watcher for the gateway's internal watches, which serve locks and elections. It
// imposes no limit.
type ownWatcher struct{}

func (ownWatcher) BeginWatch(int) error                  { return nil }
func (ownWatcher) EndWatch(int)                          {}
func (ownWatcher) NoteError(context.Context, any, error) {}

// Watch implements pb.WatchServer, without a limit on the watches.
func (s *WatchServer) Watch(stream pb.Watch_WatchServer) error {
	return s.ServeStream(stream, ownWatcher{})
}

// newStream returns a stream without watches. The caller must let it join the feed, and call close.
func (s *WatchServer) newStream(ctx context.Context, stream responseStream, from Watcher) *watchStream {
	ws := &watchStream{
		WatchServer: s, sender: from, stream: stream, call: reads.Of(ctx),
		wake: make(chan struct{}, 1), watches: make(map[int64]*watch),
	}
	ws.ctx, ws.cancel = context.WithCancel(ctx)
	return ws
}

func (ws *watchStream) close() {
	ws.cancel()
	ws.running.Wait()
	ws.feed.drop(ws)
	ws.feed.leave()
}

// ServeStream serves the watches of a stream until it ends.
func (s *WatchServer) ServeStream(stream pb.Watch_WatchServer, from Watcher) error {
	ws := s.newStream(stream.Context(), stream, from)
	defer ws.close()
	if err := s.feed.join(ws.ctx); err != nil {
		return GRPCError(err)
	}

	requests := receiveRequests(ws.ctx, stream)
	ws.running.Go(ws.sendAll)
	for {
		q := requests.next()
		if errors.Is(q.err, io.EOF) {
			// The client has closed its sending side, but still reads responses. Clients of the JSON API do
			// that.
			<-ws.ctx.Done()
			return nil
		}
		if err := ws.handle(q); err != nil {
			return GRPCError(err)
		}
		requests.makeRoom(ws.countWatches())
	}
}

func (ws *watchStream) countWatches() int {
	ws.feed.mu.Lock()
	defer ws.feed.mu.Unlock()
	return len(ws.watches)
}

// drop forgets a stream and its watches.
func (f *feed) drop(ws *watchStream) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.asking, ws)
	for _, w := range ws.watches {
		f.index.remove(w)
		ws.sender.EndWatch(w.requestBytes())
	}
}

func (ws *watchStream) handle(q watchRequest) error {
	switch {
	case q.create != nil:
		return ws.create(q.create)
	case q.isCancel:
		return ws.end(q.cancelID)
	case q.isProgress:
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
	return q.err
}

// create starts a watch, and confirms it to the client before any change is sent. If the user lacks
// permission, only this watch is refused and the stream stays open, as in etcd.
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
	switch { // these refusals use etcd's exact error texts
	case q.StartRevision < 0:
		return ws.refuse(rpctypes.ErrCompacted.Error(), is.Changed)
	case w.keys.isEmpty():
		return ws.refuse("mvcc: watcher range is empty", is.Changed)
	}
	err = ws.sender.BeginWatch(w.requestBytes())
	if err != nil {
		return ws.deny(q, err, is.Changed)
	}
	if !ws.add(w) {
		ws.sender.EndWatch(w.requestBytes())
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

// begin prepares a watch from revision start. It returns the current state, after which the feed
// captures all changes. If start is in the past, it also returns the revision of the latest Compact. If
// the client has seen a change that the cluster has lost, all revisions before the latest recovery count
// as compacted.
func (ws *watchStream) begin(start int64) (is client.State, compacted int64, err error) {
	if err := ws.feed.awaitRun(ws.ctx); err != nil {
		return is, 0, err
	}
	v := ws.Latest(ws.ctx)
	is, err = v.State()
	if err != nil || start <= 0 || start == is.Changed+1 {
		return is, 0, err
	}

	// etcd's clients learn only revisions at which keys changed. So a client that resumes after a
	// revision which a recovery dropped has seen a lost change, even if the recovery counts as lossless.
	h, err := v.history(ctl.Lost)
	if err != nil || h.RecoveryHasLost(start-1) {
		return is, h.FirstWatchable(true), err
	}
	if start <= is.Changed {
		compacted, err = v.CompactedRev()
	}
	return is, compacted, err
}

// deny logs and refuses a watch that exceeds the client's permissions or a limit.
func (ws *watchStream) deny(q *pb.WatchCreateRequest, why error, rev int64) error {
	ws.sender.NoteError(ws.ctx, q, why)
	return ws.refuse(GRPCError(why).Error(), rev)
}

// refuse tells the client that its watch was not created, and why.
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

// end cancels the watch id at the client's request.
func (ws *watchStream) end(id int64) error {
	ws.feed.mu.Lock()
	w := ws.watches[id]
	ws.feed.mu.Unlock()
	if w == nil {
		return nil
	}
	return w.endWith(new(pb.WatchResponse))
}

// endWith cancels a watch, and sends last, which may carry the reason, as its final response.
func (w *watch) endWith(last *pb.WatchResponse) error {
	// Block other sends until the cancellation is sent. Otherwise the client could apply a stream-wide
	// progress report to this watch, too.
	w.sending.Lock()
	defer w.sending.Unlock()
	w.feed.mu.Lock()
	// Drop a pending progress request: etcd's client panics if a progress report directly follows a
	// cancellation with a reason.
	if last.CancelReason != "" {
		w.asked = 0
		delete(w.feed.asking, w.watchStream)
	}
	w.feed.index.remove(w)
	if w.watches[w.id] == w { // if not, w has already ended, and its ID may have been reused
		delete(w.watches, w.id)
		w.sender.EndWatch(w.requestBytes())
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

// sendChanges sends changes to the client, unless the watch has ended. read pays for the response.
func (w *watch) sendChanges(read *reads.Read, changes []*change) error {
	if len(changes) == 0 {
		return nil
	}
	header := w.Header(changes[len(changes)-1].rev)
	defer read.AwaitClient().Release()
	w.sending.Lock()
	defer w.sending.Unlock()
	defer read.Lend()()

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
	cost := costOf(changes)
	if cost <= reads.FreeBytes {
		return w.sendChanges(nil, changes)
	}
	read := ws.call.Part()
	defer read.End()
	if err := read.ReserveCopy(ws.ctx, cost); err != nil {
		return err
	}
	return w.sendChanges(read, changes)
}

func costOf(changes []*change) (bytes int) {
	for _, c := range changes {
		bytes += c.cost
	}
	return bytes
}

// reportProgress answers a pending progress request with the feed's latest revision. It sends nothing
// until the feed has reached the revision at the time of the request, and all watches have caught up.
func (ws *watchStream) reportProgress() error {
	ws.sending.Lock() // so that no watch begins between the check and the report
	defer ws.sending.Unlock()
	rev, ok := ws.takeProgress()
	if !ok {
		return nil
	}
	return ws.stream.Send(&pb.WatchResponse{Header: ws.Header(rev), WatchId: noWatch})
}

// takeProgress returns the revision with which to answer the pending progress request, and clears the
// request. ok is false if no request is pending, or it cannot be answered yet.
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

// canReport reports whether the feed's latest revision may be reported as the progress of w. Clients
// resume from a reported revision after a lost connection. So the watch must have sent all changes, and
// must not start at a later revision. The client must also know the watch, which is true of every watch
// that has caught up (w.live). The caller holds feed.mu.
func (w *watch) canReport() bool {
	return w.live && len(w.noted) == 0 && w.feed.rev >= max(w.q.StartRevision, w.from-1)
}

// reportQuiet reports the progress of the watches that have sent nothing since the last call, if
// their clients want that.
func (ws *watchStream) reportQuiet() error {
	ws.sending.Lock() // keeps a watch ID from being reused before its report is sent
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
