package keyspace

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ha/doozer/client"
)

// sentAnswers is the connection of a client that keeps all answers.
type sentAnswers struct {
	pb.Watch_WatchServer
	all []*pb.WatchResponse
}

func (s *sentAnswers) Send(a *pb.WatchResponse) error {
	s.all = append(s.all, a)
	return nil
}

// newTestStream returns a stream of a feed that has no changes.
func newTestStream() (*watchStream, *sentAnswers) {
	f, sent := newFeed(nil, NewFeedMemory(MaxFeedBytes)), new(sentAnswers)
	f.run = new(feedRun)
	return &watchStream{
		WatchServer: &WatchServer{Store: new(Store), feed: f},
		stream:      sent,
		sender:      ownWatcher{},
		wake:        make(chan struct{}, 1),
		watches:     make(map[int64]*watch),
	}, sent
}

// TestEndedWatchLeavesItsID ends a watch for a second time, as an error does that comes after the
// client's request. The next watch with the same id must stay.
func TestEndedWatchLeavesItsID(t *testing.T) {
	ws, sent := newTestStream()
	first, second := &watch{
		watchStream: ws,
		q:           &pb.WatchCreateRequest{WatchId: 5},
	}, &watch{watchStream: ws, q: &pb.WatchCreateRequest{WatchId: 5}}
	assert.T(t, ws.add(first))
	assert.Equal(t, nil, ws.end(5))
	assert.T(t, ws.add(second))
	assert.Equal(t, nil, first.endWith(&pb.WatchResponse{CompactRevision: 1}))
	assert.Equal(t, 1, len(sent.all))
	assert.T(t, ws.watches[5] == second)
}

// TestProgressFollowsCreation checks that a watch reports no progress before the client knows that
// the watch exists: etcd's client cancels watches that it does not know.
func TestProgressFollowsCreation(t *testing.T) {
	ws, sent := newTestStream()
	w := &watch{watchStream: ws, q: &pb.WatchCreateRequest{ProgressNotify: true}, next: 1}
	assert.T(t, ws.add(w)) // as create does before it answers
	assert.Equal(t, nil, ws.reportQuiet())
	assert.Equal(t, 0, len(sent.all))
	assert.Equal(t, nil, ws.sendNext(w)) // as sendAll does after that answer
	assert.Equal(t, nil, ws.reportQuiet())
	assert.Equal(t, 1, len(sent.all))
}

// TestProgressNeverGoesBack lets a change overtake a request for progress.
func TestProgressNeverGoesBack(t *testing.T) {
	ws, sent := newTestStream()
	ws.feed.keys = &Store{Dir: "/etcd"}
	w := &watch{watchStream: ws, q: new(pb.WatchCreateRequest), from: 1, next: 1}
	assert.T(t, ws.add(w))
	ws.feed.index.add(w)
	assert.Equal(t, nil, ws.sendNext(w))

	ws.asked = 5
	ws.feed.add(t.Context(), []client.Event{{Path: "/etcd/a", Rev: 5}, {Path: "/etcd/a", Rev: 9}})
	assert.Equal(t, nil, ws.reportProgress())
	assert.Equal(t, 0, len(sent.all))
	assert.Equal(t, nil, ws.sendNext(w))
	assert.Equal(t, nil, ws.reportProgress())
	assert.Equal(t, 2, len(sent.all))
	assert.Equal(t, int64(9), sent.all[1].Header.Revision)
}

// TestNoProgressBeforeStart checks both kinds of report for watches that begin after the latest
// revision of the feed: one from the future, and one from a present that the feed has not reached.
func TestNoProgressBeforeStart(t *testing.T) {
	for _, c := range []struct{ start, from int64 }{{9, 9}, {0, 10}} {
		ws, sent := newTestStream()
		q := &pb.WatchCreateRequest{ProgressNotify: true, StartRevision: c.start}
		w := &watch{watchStream: ws, q: q, from: c.from, next: c.from}
		assert.T(t, ws.add(w))
		assert.Equal(t, nil, ws.sendNext(w))
		ws.asked = 5
		for i, reports := range []int{0, 2} {
			ws.feed.rev = 8 + int64(i)
			assert.Equal(t, nil, ws.reportProgress())
			assert.Equal(t, nil, ws.reportQuiet())
			assert.Equal(t, reports, len(sent.all), c)
		}
	}
}

// TestStoppedFeedIsEmpty checks that a feed frees its changes when it stops, and that the next run
// continues their numbers.
func TestStoppedFeedIsEmpty(t *testing.T) {
	t.Parallel()
	ctx := patientContext(t)
	c, err := client.Dial(ctx, startNode(t))
	assert.Equal(t, nil, err)
	defer c.Close()

	keys := &Store{Client: c, Dir: "/etcd"}
	f := newFeed(keys, NewFeedMemory(MaxFeedBytes))
	assert.Equal(t, nil, f.join(ctx))
	f.add(ctx, []client.Event{{Path: keys.Dir.Path("/a"), Rev: 5, Value: []byte("x")}})
	f.stopUnused()
	assert.Equal(t, 1, len(f.changes)) // it is in use
	f.leave()
	f.stopUnused()
	assert.Equal(t, 0, len(f.changes)+f.bytes)
	assert.Equal(t, nil, f.join(ctx))
	assert.Equal(t, int64(1), f.first)
	f.leave()
}

// TestFeedsShareMemory checks that all feeds together keep to one limit, and that a feed which ends
// leaves its share to the others.
func TestFeedsShareMemory(t *testing.T) {
	t.Parallel()
	const most, size = 100_000, 1000
	ctx := patientContext(t)
	c, err := client.Dial(ctx, startNode(t))
	assert.Equal(t, nil, err)
	defer c.Close()

	keys, memory := &Store{Client: c, Dir: "/etcd"}, NewFeedMemory(most)
	rev := int64(1 << 40)
	fill := func(f *feed) {
		for range most / size {
			rev++
			f.add(ctx, []client.Event{{Path: keys.Dir.Path("/a"), Rev: rev, Value: make([]byte, size)}})
		}
	}

	var feeds []*feed
	for n := 1; n <= 5; n++ {
		f := newFeed(keys, memory)
		assert.Equal(t, nil, f.join(ctx))
		assert.T(t, memory.Used() <= most, n, memory.Used())
		feeds = append(feeds, f)
		for _, f := range feeds {
			fill(f)
			assert.T(t, f.bytes <= most/n && f.bytes > most/n-2*size, n, f.bytes)
		}
	}

	for _, f := range feeds[1:] {
		f.leave()
		f.stopUnused()
	}

	for memory.share() < most && ctx.Err() == nil { // the runs end soon
		time.Sleep(time.Millisecond)
	}
	fill(feeds[0])
	assert.T(t, feeds[0].bytes > most-2*size, feeds[0].bytes)
}

// TestWatchWithoutMemory checks that a watch misses nothing if the feed cannot keep a single
// change.
func TestWatchWithoutMemory(t *testing.T) {
	t.Parallel()
	ctx := patientContext(t)
	addr, s := serveKeys(t, startNode(t))
	s.Watches.feed.memory.most = 0
	c := dialClient(t, addr)
	changes := c.Watch(ctx, "/a", clientv3.WithCreatedNotify())
	assert.T(t, (<-changes).Created)
	const puts = 300

	for i := range puts {
		_, err := c.Put(ctx, "/a", fmt.Sprint(i, strings.Repeat(" ", 1000)))
		assert.Equal(t, nil, err)
	}

	for i := 0; i < puts; {
		a := <-changes
		assert.Equal(t, nil, a.Err())
		for _, ev := range a.Events {
			assert.Equal(t, fmt.Sprint(i), strings.TrimSpace(string(ev.Kv.Value)))
			i++
		}
	}
}

// TestNoProgressAroundEndOfWatch ends a watch that is behind, while its client waits for progress.
// A report before the last answer would hide changes that the watch has missed. One right after an
// error makes etcd's client panic.
func TestNoProgressAroundEndOfWatch(t *testing.T) {
	ws, sent := newTestStream()
	w := &watch{watchStream: ws, q: new(pb.WatchCreateRequest), from: 2, next: 2}
	assert.T(t, ws.add(w))
	ws.asked, ws.feed.rev = 5, 5

	ws.sending.Lock() // as reportProgress does
	ended := make(chan error)
	go func() { ended <- w.endWith(&pb.WatchResponse{CompactRevision: 3}) }()
	for range 20 {
		time.Sleep(time.Millisecond)
		_, ok := ws.takeProgress()
		assert.T(t, !ok)
	}
	ws.sending.Unlock()
	assert.Equal(t, nil, <-ended)

	w = &watch{watchStream: ws, q: new(pb.WatchCreateRequest), from: 2, next: 2}
	assert.T(t, ws.add(w))
	assert.Equal(t, nil, w.endWith(canceled(client.ErrPermission)))
	assert.Equal(t, nil, ws.reportProgress())
	assert.Equal(t, 2, len(sent.all))
}

// passedAnswers is the connection of a client that passes its answers to a channel.
type passedAnswers struct {
	pb.Watch_WatchServer
	answers chan *pb.WatchResponse
}

func (s passedAnswers) Send(a *pb.WatchResponse) error {
	s.answers <- a
	return nil
}

// TestCompactSparesWatchThatHasBegun compacts changes that a watch has not sent yet. It still sends
// them, with their previous values. A new watch from the same revision is refused at once.
func TestCompactSparesWatchThatHasBegun(t *testing.T) {
	t.Parallel()
	ctx := patientContext(t)
	addr, s := serveKeys(t, startNode(t))
	c := dialClient(t, addr)
	var revs []int64
	for _, value := range []string{"1", "2", "3"} {
		put, err := c.Put(ctx, "/a", value)
		assert.Equal(t, nil, err)
		revs = append(revs, put.Header.Revision)
	}

	answers := make(chan *pb.WatchResponse, 2)
	ws := &watchStream{
		WatchServer: s.Watches, ctx: ctx, stream: passedAnswers{answers: answers}, watches: make(map[int64]*watch),
		sender: ownWatcher{},
	}
	assert.Equal(t, nil, ws.create(&pb.WatchCreateRequest{Key: []byte("/a"), StartRevision: revs[1], PrevKv: true}))
	assert.T(t, (<-answers).Created)
	_, err := c.Compact(ctx, revs[2])
	assert.Equal(t, nil, err)
	assert.Equal(t, revs[2], (<-c.Watch(ctx, "/a", clientv3.WithRev(revs[1]))).CompactRevision)

	assert.Equal(t, nil, ws.sendNext(ws.watches[0]))
	a := <-answers
	ws.running.Wait()
	assert.Equal(t, 2, len(a.Events), a)
	assert.Equal(t, "1", string(a.Events[0].PrevKv.GetValue()))
	assert.Equal(t, "2", string(a.Events[1].PrevKv.GetValue()))
}

// A change is compared only with the watches of ranges near its key.
func TestIndexOfRanges(t *testing.T) {
	x, long := newFeed(nil, nil).index, strings.Repeat("x", 2*maxIndexed)
	ranges := []Range{{From: "\x00"}, {From: "/h/500"}, {"/h/099", "/h/101"}, PrefixRange(long), {long + "a", long + "c"}}
	for i := range 100 {
		ranges = append(ranges, Range{fmt.Sprintf("/h/%02d2", i), fmt.Sprintf("/h/%02d5", i)})
	}
	for _, r := range ranges {
		x.add(&watch{keys: r})
	}

	for _, key := range []string{"/a", "/h/100", "/h/103", "/h/105", "/h/993", long, long + "b", long[1:]} {
		var got []Range
		x.each(key, func(w *watch) { got = append(got, w.keys) })
		want := slices.DeleteFunc(slices.Clone(ranges), func(r Range) bool { return !r.Contains(key) })
		byBounds := func(a, b Range) int { return strings.Compare(a.From+"\x00"+a.To, b.From+"\x00"+b.To) }
		assert.Equal(t, slices.SortedFunc(slices.Values(want), byBounds), slices.SortedFunc(slices.Values(got), byBounds))
	}
	for prefix, watches := range x.prefixes {
		assert.T(t, len(watches) <= 2, prefix, len(watches))
	}
}

// The events of an incomplete revision are examined once.
func TestCompleteEvents(t *testing.T) {
	batch := []client.Event{{}, {More: true}, {}, {More: true}, {More: true}}
	assert.Equal(t, []int{3, 3, 0}, []int{completeEvents(batch, 0), completeEvents(batch, 2), completeEvents(batch, 3)})
}

// The watcher of one key gets its change from the feed, even if the deletion overflows the buffer.
func TestLargeDeletionLeavesWatchOfKeyLive(t *testing.T) {
	f := newFeed(&Store{Dir: "/etcd"}, NewFeedMemory(100*changeCost))
	f.run = new(feedRun)
	ws := &watchStream{wake: make(chan struct{}, 1)}
	w := &watch{watchStream: ws, q: new(pb.WatchCreateRequest), keys: RangeOf([]byte("k7"), nil), live: true}
	f.index.add(w)
	events := make([]client.Event, 200)
	for i := range events {
		events[i].Path, events[i].Rev, events[i].Del = fmt.Sprint("/etcd/k", i), 5, true
	}
	f.add(t.Context(), events)
	assert.Equal(t, 0, len(f.changes))

	changes, last := f.take(w)
	assert.T(t, len(changes) == 1 && changes[0].key == "k7" && last == nil, changes, last)
	assert.T(t, w.live && len(w.noted) == 0 && w.only == nil)
}
