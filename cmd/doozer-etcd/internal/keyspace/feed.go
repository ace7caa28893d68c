package keyspace

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"
	"sort"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"golang.org/x/sync/semaphore"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/sys/wait"
)

// A feed keeps the latest changes for watches that are behind. These read older ones from the
// cluster.
const (
	maxChanges = 1 << 16 // in each feed; FeedMemory limits their bytes
	changeCost = 300     // bytes of a change without its keys and values, about
)

const (
	feedPause = 10 * time.Second       // how long a feed goes on without watches, because the next one may come soon
	feedRetry = 100 * time.Millisecond // after an error of the cluster
)

// feed follows the changes of all keys with a single watch of the cluster, and gives them to the
// watches of etcd's clients. So the number of these does not matter to the cluster. A slow client
// costs no memory: its watches note which of the kept changes they still need.
type feed struct {
	keys   *Store
	memory *FeedMemory
	older  *semaphore.Weighted // for watches that read older changes from the cluster: see FeedMemory.runCount

	prepare func(context.Context) error // is called before the feed reads its floor; can be nil

	mu     sync.Mutex // also protects the fields of watch that say so
	index  watchIndex
	asking map[*watchStream]struct{} // whose clients asked for their progress
	users  int                       // calls of join without leave
	idle   *time.Timer               // stops the feed if nobody has used it for feedPause
	run    *feedRun                  // nil: stopped
	failed error                     // why the latest run has stopped, if it was not for want of watches

	changes []*change // in their order
	first   int64     // the number of changes[0], counted from the start of the feed
	bytes   int
	floor   int64 // all changes after this revision are kept
	began   int64 // the revision of the cluster after which the feed has watched it
	rev     int64 // the latest change

	large map[string]*change // by key: its latest change, if that is kept and has a large value
}

// feedRun is one run of a feed.
type feedRun struct {
	stop  context.CancelFunc
	ready chan struct{} // closed when the feed keeps all later changes, or err is set
	err   error

	replaced bool // another cluster has ended its latest watch; only followUntil and begin use it
}

// maxOlder limits how many watches read older changes from the cluster at a time, about, in all
// feeds. The others wait. Each needs memory for an answer, and keeps that until its client has read
// it.
const maxOlder = 64

// change is the change of one key.
type change struct {
	key    string
	event  *mvccpb.Event    // without the previous key
	before *mvccpb.KeyValue // nil: none
	rev    int64
	cost   int
}

func newFeed(keys *Store, memory *FeedMemory) *feed {
	return &feed{
		keys:   keys,
		memory: memory,
		index:  watchIndex{keys: watchSets{}, prefixes: watchSets{}, others: watchSets{}},
		asking: make(map[*watchStream]struct{}),
		older:  semaphore.NewWeighted(maxOlder),
	}
}

// join keeps the feed running until the caller calls leave, and waits as awaitRun does.
func (f *feed) join(ctx context.Context) error {
	f.mu.Lock()
	f.users++
	f.mu.Unlock()
	return f.awaitRun(ctx)
}

// awaitRun starts the feed, unless it runs, and waits until it keeps all later changes. A feed that
// has failed starts again, because the cluster may have accepted the user since.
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

// stopUnused stops the feed if nobody uses it.
func (f *feed) stopUnused() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.users == 0 && f.run != nil {
		f.run.stop()
		f.run = nil
		f.dropAll()
	}
}

// followUntil follows the cluster until ctx ends. If the cluster no longer has a change that the
// feed needs, the feed begins again, and its watches are behind.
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

// fail ends a run for good, and the watches with it. The next call of awaitRun tries again.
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

// announce ends the wait for a run with a result, unless it has one. The caller holds feed.mu.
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
	var batch, part []client.Event // part has the beginning of a revision whose other changes follow
	for {
		if batch, err = changes.NextBatch(part); err != nil {
			return err
		}
		complete := len(batch)
		for complete > 0 && batch[complete-1].More {
			complete--
		}
		f.add(ctx, batch[:complete])
		part = append(batch[:0], batch[complete:]...)
		clear(batch[len(part):]) // or their values would stay in memory
	}
}

// begin drops all changes. From now on the feed keeps those after a state. It returns false if the
// feed was stopped.
//
// If another cluster has ended the watch of the feed, those of the clients end, too. They continue
// only if the latest change is still the same one: then nothing was lost.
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
	run.announce(nil)
	return true
}

// newChange returns the change of a key, or nil if the file stands for none.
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

// add adds the changes of whole revisions, unless the feed was stopped.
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

	for _, c := range changes {
		n := f.first + int64(len(f.changes))
		f.shareValue(c)
		f.changes = append(f.changes, c)
		f.bytes += c.cost
		f.index.each(c.key, func(w *watch) { w.note(n, c) })
	}

	f.dropOldest()
	for ws := range f.asking { // they may be able to report their progress now
		ws.wakeUp()
	}
}

// sharedFrom is the length from which a value is worth an entry in feed.large.
const sharedFrom = 512

// shareValue lets a new change use the value that an earlier one has set, in place of its own copy of
// the previous value. The cost stays, since the earlier change is dropped first.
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

// dropAll drops all changes. Their numbers are not used again.
func (f *feed) dropAll() {
	f.first += int64(len(f.changes))
	f.changes, f.bytes, f.large = nil, 0, nil
}

// dropOldest drops whole revisions until the limits are met.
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

// MaxFeedBytes limits the memory of all feeds together.
const MaxFeedBytes = 64 << 20

// FeedMemory is the memory in which feeds keep changes. Each user has a feed, because each sees
// other changes. All feeds that run have the same share. A feed with more drops its oldest changes,
// and watches that still need these read them from the cluster.
type FeedMemory struct {
	most int // bytes

	// A goroutine that holds feed.mu can lock mu, but not the other way round.
	mu   sync.Mutex
	runs map[*feedRun]*feed
}

// NewFeedMemory returns the memory for feeds that keep so many bytes together.
func NewFeedMemory(most int) *FeedMemory {
	return &FeedMemory{most: most, runs: make(map[*feedRun]*feed)}
}

// begin gives a run its share, for which the other feeds make room first.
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

// eachFeed calls do for each feed that runs, while that is locked.
func (m *FeedMemory) eachFeed(do func(*feed)) {
	m.mu.Lock()
	feeds := slices.Collect(maps.Values(m.runs))
	m.mu.Unlock()

	for _, f := range feeds {
		f.mu.Lock()
		do(f)
		f.mu.Unlock()
	}
}

// share returns how many bytes each feed may keep.
func (m *FeedMemory) share() int { return m.most / m.runCount() }

// runCount returns the number of feeds that run. A watch that reads older changes counts so often
// against the limit of its feed, so each feed has its share of that limit, too.
func (m *FeedMemory) runCount() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return max(len(m.runs), 1)
}

// Used returns how many bytes all feeds keep.
func (m *FeedMemory) Used() (bytes int) {
	m.eachFeed(func(f *feed) { bytes += f.bytes })
	return bytes
}

// Watches returns the number of watches of all feeds.
func (m *FeedMemory) Watches() (n int) {
	m.eachFeed(func(f *feed) { f.index.all(func(*watch) { n++ }) })
	return n
}
