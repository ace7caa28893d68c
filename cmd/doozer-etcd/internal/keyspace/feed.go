package keyspace

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/sys/wait"
)

// A feed buffers the latest changes for watches that lag. A watch that needs older changes reads them
// from the cluster.
const (
	maxChanges = 1 << 16 // the most changes that a feed buffers; FeedMemory limits their bytes
	changeCost = 300     // the approximate bytes of a change, without its keys and values
)

const (
	feedPause = 10 * time.Second       // how long an unused feed keeps running, in case a new watch comes
	feedRetry = 100 * time.Millisecond // the delay before a retry after an error from the cluster
)

// feed follows the changes of all keys with a single watch on the cluster, and distributes them to the
// watches of etcd's clients. So the cluster's load does not depend on the number of client watches. A
// slow client needs no buffer of its own: its watches only record which of the feed's buffered changes
// they still have to send.
type feed struct {
	keys   *Store
	memory *FeedMemory

	// These fields show a Watchdog the feed's progress.
	batches  atomic.Int64 // how often events have arrived
	isAdding atomic.Bool  // the feed is passing events on
	reached  atomic.Int64 // a copy of rev

	// prepare, if not nil, is called each time before the feed reads the revision from which it follows
	// the cluster.
	prepare func(context.Context) error

	mu     busyMutex // mu also protects the fields of watch and watchStream that are labeled "Protected by feed.mu".
	index  watchIndex
	asking map[*watchStream]struct{} // the streams with an unanswered progress request
	users  int                       // the number of streams that have called join but not leave
	idle   *time.Timer               // stops the feed if no stream has used it for feedPause
	run    *feedRun                  // the current run; nil while the feed is stopped
	failed error                     // the error that most recently stopped the feed

	changes []*change // the buffered changes, oldest first
	first   int64     // the sequence number of changes[0]; numbers are never reused
	bytes   int
	floor   int64 // all changes after this revision are in the buffer
	began   int64 // the cluster's revision when the feed last began to watch it
	rev     int64 // the revision of the latest change of a key

	// large maps a key to its latest change, if that change is still buffered and has a large value. See
	// shareValue.
	large map[string]*change
}

// feedRun is the state of a feed from one start until it stops.
type feedRun struct {
	stop  context.CancelFunc
	ready chan struct{} // closed once the feed captures all new changes, or err is set
	err   error

	// replaced is set if the feed's watch ended because another cluster, such as a recovered one,
	// replaced the watched cluster. Only followUntil and begin use it.
	replaced bool
}

// change is the change of one key.
type change struct {
	key    string
	event  *mvccpb.Event    // the event for clients, without PrevKv
	before *mvccpb.KeyValue // the key's previous state, or nil
	rev    int64
	cost   int
}

func newFeed(keys *Store, memory *FeedMemory) *feed {
	return &feed{
		keys:   keys,
		memory: memory,
		index:  watchIndex{keys: watchSets{}, prefixes: watchSets{}},
		asking: make(map[*watchStream]struct{}),
	}
}

// join keeps the feed running until the caller calls leave. It waits until the feed captures all new
// changes.
func (f *feed) join(ctx context.Context) error {
	f.mu.Lock()
	f.users++
	f.mu.Unlock()
	return f.awaitRun(ctx)
}

// awaitRun starts the feed, unless it is running, and waits until it captures all new changes. A feed
// that has failed starts again, because the cause, such as a refused login, may be gone.
func (f *feed) awaitRun(ctx context.Context) error {
	f.mu.Lock()
	if f.run == nil {
		run, stop := context.WithCancel(context.Background())
		f.run = &feedRun{stop: stop, ready: make(chan struct{})}
		go f.followUntil(run, f.run)
	}

	run := f.run
	f.mu.Unlock()
	select {
	case <-run.ready:
		return run.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (f *feed) leave() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.users--; f.users > 0 {
		return
	}
	if f.idle != nil {
		f.idle.Stop()
	}
	f.idle = time.AfterFunc(feedPause, f.stopUnused)
}

// stopUnused stops the feed if no stream uses it.
func (f *feed) stopUnused() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.users == 0 && f.run != nil {
		f.run.stop()
		f.run = nil
		f.dropAll()
	}
}

// followUntil follows the cluster until ctx ends. If the cluster no longer has a change that the feed
// needs, or the user's permissions change, the feed restarts at the latest revision, and its watches have to
// catch up by themselves.
func (f *feed) followUntil(ctx context.Context, run *feedRun) {
	f.memory.begin(run, f)
	defer f.memory.end(run)
	for again := true; again; again = wait.Sleep(ctx, feedRetry) {
		err := f.follow(ctx, run)
		if errors.Is(err, client.ErrClosed) || errors.Is(err, client.ErrPermission) {
			f.fail(run, err)
			return
		}
		run.replaced = run.replaced || errors.Is(err, client.ErrOtherCluster)
	}
}

// fail stops the feed after a permanent error, and makes all its watches end with err. The next call of
// awaitRun starts the feed again.
func (f *feed) fail(run *feedRun, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	run.stop()
	if f.run == run {
		f.run, f.failed = nil, err
		f.dropAll()
		f.index.all((*watch).queue)
	}
	run.announce(err)
}

// announce wakes the goroutines that wait for the feed to start, and gives them the result err. Only the
// first call has an effect. The caller holds feed.mu.
func (run *feedRun) announce(err error) {
	select {
	case <-run.ready:
	default:
		run.err = err
		close(run.ready)
	}
}

func (f *feed) follow(ctx context.Context, run *feedRun) error {
	if f.prepare != nil {
		if err := f.prepare(ctx); err != nil {
			return err
		}
	}
	is, err := f.keys.Latest(ctx).State()
	if err != nil {
		return err
	}
	if !f.begin(ctx, run, is) {
		return ctx.Err()
	}

	changes, err := f.keys.Client.WatchPrevious(ctx, string(f.keys.Dir)+"/**", is.Rev+1)
	if err != nil {
		return err
	}

	defer changes.Close()
	var batch, part []client.Event // part holds the events of a revision that is still incomplete
	for {
		if batch, err = changes.NextBatch(part); err != nil {
			return err
		}
		f.batches.Add(1)
		complete := completeEvents(batch, len(part))
		if complete == 0 {
			part = batch
			continue
		}
		f.isAdding.Store(true)
		f.add(ctx, batch[:complete])
		f.isAdding.Store(false)
		part = append(batch[:0], batch[complete:]...)
		clear(batch[len(part):]) // let the garbage collector free the processed values
	}
}

// completeEvents returns how many events at the start of batch form whole revisions. The first "open"
// events are known to end none, so they are not examined again for each part of a large deletion.
func completeEvents(batch []client.Event, open int) int {
	for n := len(batch); n > open; n-- {
		if !batch[n-1].More {
			return n
		}
	}
	return 0
}

// begin empties the buffer, and makes the feed continue after the given state. It returns false if the
// feed was stopped.
//
// If another cluster has replaced the watched cluster, the clients' watches end. They continue if both
// clusters have the same latest change, since nothing was lost then. A watch that still waits for a
// future revision also continues.
func (f *feed) begin(ctx context.Context, run *feedRun, is client.State) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if ctx.Err() != nil {
		return false
	}
	f.index.all(func(w *watch) {
		w.fallBehind(f.rev + 1)
		w.lost = w.lost || run.replaced && is.Changed != f.rev && w.next <= f.rev+1
	})
	f.dropAll()
	f.floor, f.began, f.rev, run.replaced = is.Changed, is.Rev, is.Changed, false
	f.reached.Store(f.rev)
	run.announce(nil)
	return true
}

// newChange converts a Doozer event to a change. It returns nil if the event's file does not represent
// an etcd key.
func (d Dir) newChange(ev *client.Event) *change {
	kv, ok := d.keyValue(&client.File{Path: ev.Path, Value: ev.Value, Rev: ev.Rev, Fields: ev.Fields, Since: ev.Since})
	if !ok {
		return nil
	}

	c := &change{key: string(kv.Key), rev: ev.Rev, cost: changeCost + 2*len(kv.Key) + len(kv.Value)}
	if ev.Del {
		c.event = &mvccpb.Event{Type: mvccpb.Event_DELETE, Kv: &mvccpb.KeyValue{Key: kv.Key, ModRevision: ev.Rev}}
	} else {
		c.event = &mvccpb.Event{Type: mvccpb.Event_PUT, Kv: kv}
	}
	if ev.Previous != nil {
		c.before, _ = d.keyValue(ev.Previous)
		c.cost += len(c.before.GetKey()) + len(c.before.GetValue())
	}
	return c
}

// add buffers events, which must be complete revisions, and notifies the matching watches. It does
// nothing if the feed was stopped.
func (f *feed) add(ctx context.Context, events []client.Event) {
	changes := make([]*change, 0, len(events))
	for i := range events {
		if c := f.keys.Dir.newChange(&events[i]); c != nil {
			changes = append(changes, c)
		}
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	if ctx.Err() != nil {
		return
	}

	for i := range events {
		if ev := &events[i]; ev.Path != "" && ev.Path != f.keys.Dir.compacted() {
			f.rev = ev.Rev
		}
	}
	f.reached.Store(f.rev)

	for _, c := range changes {
		n := f.first + int64(len(f.changes))
		f.shareValue(c)
		f.changes = append(f.changes, c)
		f.bytes += c.cost
		f.index.each(c.key, func(w *watch) { w.note(n, c) })
		f.mu.noteStep()
	}

	f.dropOldest()
	for ws := range f.asking { // these streams may now be able to answer a progress request
		ws.wakeUp()
	}
}

// sharedFrom is the minimum length in bytes of a value that shareValue deduplicates.
const sharedFrom = 512

// shareValue saves memory: it points the previous value of c to the identical value in the key's
// preceding change. c.cost still counts the value, since the preceding change is dropped first.
func (f *feed) shareValue(c *change) {
	if earlier := f.large[c.key]; earlier != nil && bytes.Equal(earlier.event.Kv.Value, c.before.GetValue()) {
		c.before.Value = earlier.event.Kv.Value
	}
	switch {
	case len(c.event.Kv.Value) < sharedFrom:
		delete(f.large, c.key)
	case f.large == nil:
		f.large = map[string]*change{c.key: c}
	default:
		f.large[c.key] = c
	}
}

// dropAll empties the buffer. The sequence numbers of the dropped changes are not reused.
func (f *feed) dropAll() {
	f.first += int64(len(f.changes))
	f.changes, f.bytes, f.large = nil, 0, nil
}

// dropOldest drops the oldest revisions from the buffer until it is within maxChanges and the feed's
// share of memory.
func (f *feed) dropOldest() {
	n, share := 0, f.memory.share()
	for n < len(f.changes) &&
		(len(f.changes)-n > maxChanges || f.bytes > share || n > 0 && f.changes[n].rev == f.floor) {
		c := f.changes[n]
		f.bytes -= c.cost
		f.floor = c.rev
		if f.large[c.key] == c {
			delete(f.large, c.key)
		}
		n++
	}
	clear(f.changes[:n])
	f.changes = f.changes[n:]
	f.first += int64(n)
}

// firstFrom returns the index of the first kept change at revision rev or later.
func (f *feed) firstFrom(rev int64) int {
	return sort.Search(len(f.changes), func(i int) bool { return f.changes[i].rev >= rev })
}

// MaxFeedBytes limits the memory for the changes that are buffered for watches, over all users.
const MaxFeedBytes = 64 << 20

// FeedMemory is the memory budget for the buffers of all feeds. Each user has a separate feed, because
// users may read different keys. Running feeds get equal shares. A feed above its share drops its oldest
// changes, and watches that still need them read them from the cluster.
type FeedMemory struct {
	most int // the total budget, in bytes

	// A goroutine that holds feed.mu can lock mu, but not the other way round.
	mu   sync.Mutex
	runs map[*feedRun]*feed
}

// NewFeedMemory returns a budget that all feeds share. most is its size in bytes.
func NewFeedMemory(most int) *FeedMemory {
	return &FeedMemory{most: most, runs: make(map[*feedRun]*feed)}
}

// begin registers a feed that is starting, and trims all running feeds to their new, smaller share of
// the memory.
func (m *FeedMemory) begin(run *feedRun, f *feed) {
	m.mu.Lock()
	m.runs[run] = f
	m.mu.Unlock()
	m.eachFeed((*feed).dropOldest)
}

func (m *FeedMemory) end(run *feedRun) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.runs, run)
}

// feeds returns the running feeds.
func (m *FeedMemory) feeds() []*feed {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Collect(maps.Values(m.runs))
}

// eachFeed calls do for each running feed, with the feed's mutex held.
func (m *FeedMemory) eachFeed(do func(*feed)) {
	for _, f := range m.feeds() {
		f.mu.Lock()
		do(f)
		f.mu.Unlock()
	}
}

// share returns how many bytes of changes each running feed may buffer: an equal part of the total
// budget.
func (m *FeedMemory) share() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.most / max(len(m.runs), 1)
}

// Used returns the total size in bytes of the changes that are buffered for watches.
func (m *FeedMemory) Used() (bytes int) {
	m.eachFeed(func(f *feed) { bytes += f.bytes })
	return bytes
}

// Watches returns the number of watches of all feeds.
func (m *FeedMemory) Watches() (n int) {
	m.eachFeed(func(f *feed) { f.index.all(func(*watch) { n++ }) })
	return n
}
