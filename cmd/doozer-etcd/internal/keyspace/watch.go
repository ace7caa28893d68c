package keyspace

import (
	"slices"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"
)

const (
	// maxPending is the most changes that are queued for one watch. With more, the watch has to catch up
	// by scanning the feed's buffer.
	maxPending  = 512
	maxSearched = 8192 // how many buffered changes a lagging watch scans in one step
	// maxAnswer is the approximate size limit of a response, in bytes. A watch response exceeds it to
	// complete a revision.
	maxAnswer = 1 << 20
	// maxFragment is the size in bytes above which a watch response is split, if the client allows
	// fragments.
	maxFragment = 1536 << 10
	maxOnly     = 1 << 10 // the highest cost of a change in watch.only
)

// watch is one watch of a client. It is either live or behind. For a live watch, the feed queues each
// matching change in noted. A watch that is behind scans the feed's buffer, or reads older changes from
// the cluster, and becomes live when it has caught up.
type watch struct {
	*watchStream
	id    int64
	q     *pb.WatchCreateRequest
	keys  Range
	from  int64       // the first revision that the client wants
	ended atomic.Bool // the watch is canceled, and must send nothing more

	// compacted is the revision of the latest Compact before the watch began. It is 0 unless the watch
	// starts in the past. If the client has seen a change that a recovery has lost, it is the first
	// watchable revision instead. A later Compact does not affect the watch, since it deletes no history
	// in the cluster.
	compacted int64

	// Protected by feed.mu.
	live  bool
	noted []int64 // the feed's sequence numbers of a live watch's unsent changes
	// only is the change in noted, if that is a single small one. It outlasts the feed's buffer, which a
	// large deletion overflows. Otherwise the watcher of each deleted key would have to ask the cluster.
	only *change
	// next is the first revision whose changes may be unsent. It is valid only while the watch is
	// catching up, or has changes queued in the field noted.
	next    int64
	queued  bool // the watch is in watchStream.ready
	spoke   bool // the watch has sent changes since the last progress interval
	reading bool // readOlder is fetching past changes from the cluster
	lost    bool // the watch may have sent changes that a recovery has since lost
}

// requestBytes returns about how much memory the watch's request takes, with the copies of its keys.
func (w *watch) requestBytes() int { return 4 * proto.Size(w.q) }

// wants reports whether the client wants to see a change of one of its keys.
func (w *watch) wants(c *change) bool {
	without := pb.WatchCreateRequest_NOPUT
	if c.event.Type == mvccpb.Event_DELETE {
		without = pb.WatchCreateRequest_NODELETE
	}
	return c.rev >= w.from && !slices.Contains(w.q.Filters, without)
}

// note queues the change c, whose sequence number in the feed is n, for a live watch. A watch that is
// behind finds the change later by itself.
func (w *watch) note(n int64, c *change) {
	if !w.live || !w.wants(c) {
		return
	}
	if len(w.noted) == 0 {
		w.next = c.rev
	}
	if len(w.noted) == maxPending {
		w.fallBehind(w.next)
		return
	}
	if w.only = nil; len(w.noted) == 0 && c.cost <= maxOnly {
		w.only = c
	}
	w.noted = append(w.noted, n)
	w.queue()
}

// fallBehind stops queuing new changes for an up-to-date (live) watch. The watch then has to catch up
// from its first unsent change or, if it has none, from the revision given as next.
func (w *watch) fallBehind(next int64) {
	if !w.live {
		return
	}
	if len(w.noted) == 0 {
		w.next = max(next, w.from)
	}
	w.live, w.noted, w.only = false, nil, nil
	w.queue()
}

// take returns the next changes to send to w, in whole revisions, or else the response that cancels w.
// It queues the watch again if there may be more changes.
func (f *feed) take(w *watch) (changes []*change, last *pb.WatchResponse) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.run == nil {
		return nil, canceled(f.failed)
	}
	if w.reading { // a readOlder goroutine is already sending this watch its past changes
		return nil, nil
	}
	if c := w.only; c != nil {
		w.noted, w.only, w.spoke = w.noted[:0], nil, true
		return []*change{c}, nil
	}
	if w.live && len(w.noted) > 0 && w.noted[0] < f.first {
		w.fallBehind(w.next)
	}

	switch {
	case w.live:
		return f.takeNoted(w), nil
	case w.next < w.compacted:
		return nil, &pb.WatchResponse{CompactRevision: w.compacted}
	case w.lost:
		return nil, &pb.WatchResponse{CompactRevision: f.began}
	case f.needsCluster(w.next):
		w.reading = true
		w.running.Go(w.readOlder)
		return nil, nil
	}
	return f.search(w), nil
}

// canceled returns the answer that ends a watch because of an error of the cluster.
func canceled(err error) *pb.WatchResponse {
	return &pb.WatchResponse{CancelReason: GRPCError(err).Error()}
}

// takeNoted removes and returns the queued changes of an up-to-date (live) watch, up to about maxAnswer
// bytes.
func (f *feed) takeNoted(w *watch) (changes []*change) {
	size, n := 0, 0
	for ; n < len(w.noted); n++ {
		c := f.changes[w.noted[n]-f.first]
		if size > maxAnswer && c.rev != changes[n-1].rev {
			w.next = c.rev
			w.queue()
			break
		}
		changes, size = append(changes, c), size+c.cost
	}
	w.noted = w.noted[:copy(w.noted, w.noted[n:])]
	w.spoke = w.spoke || n > 0
	return changes
}

// search scans the feed's buffer for the next changes of a watch that is behind. At the end of the
// buffer the watch has caught up, and new changes are queued for it again.
func (f *feed) search(w *watch) (changes []*change) {
	begin := f.firstFrom(w.next)
	size, i := 0, begin
	for ; i < len(f.changes); i++ {
		c := f.changes[i]
		if i > begin && (size > maxAnswer || i-begin > maxSearched) && c.rev != f.changes[i-1].rev {
			w.next = c.rev
			w.queue()
			return changes
		}
		if w.keys.Contains(c.key) && w.wants(c) {
			changes, size = append(changes, c), size+c.cost
		}
	}
	w.live, w.spoke = true, w.spoke || len(changes) > 0
	return changes
}

// answer builds the response that delivers changes to the watch's client.
func (w *watch) answer(changes []*change) *pb.WatchResponse {
	a := &pb.WatchResponse{WatchId: w.id, Events: make([]*mvccpb.Event, len(changes))}
	for i, c := range changes {
		a.Events[i] = c.event
		if w.q.PrevKv && c.before != nil && c.rev > w.compacted {
			a.Events[i] = &mvccpb.Event{Type: c.event.Type, Kv: c.event.Kv, PrevKv: c.before}
		}
	}
	return a
}

// fragments splits a large answer if the client wants that. All parts but the last have Fragment
// set.
func fragments(a *pb.WatchResponse, wanted bool) (parts []*pb.WatchResponse) {
	if !wanted || proto.Size(a) < maxFragment {
		return []*pb.WatchResponse{a}
	}
	size := 0
	for _, ev := range a.Events {
		n := proto.Size(ev)
		if len(parts) == 0 || size+n > maxFragment {
			parts, size = append(parts, &pb.WatchResponse{WatchId: a.WatchId, Fragment: true}), 0
		}
		last := parts[len(parts)-1]
		last.Events, size = append(last.Events, ev), size+n
	}
	parts[len(parts)-1].Fragment = false
	return parts
}

// watchIndex finds the watches whose range contains a key.
type watchIndex struct {
	keys     watchSets           // the watches of a single key, by that key
	prefixes watchSets           // the watches of a range, by a prefix of all its keys
	lengths  [maxIndexed + 1]int // lengths[n] is the number of such prefixes of n bytes
}

type watchSets map[string]map[*watch]struct{}

// maxIndexed is the maximum length of a prefix in watchIndex.prefixes. A longer prefix is cut.
const maxIndexed = 255

// placeOf returns the map, and the key in it, under which the watches of r are stored. isPrefix reports
// whether the map is x.prefixes.
func (x *watchIndex) placeOf(r Range) (sets watchSets, at string, isPrefix bool) {
	if r.IsSingle() {
		return x.keys, r.From, false
	}
	if r.To == "" && r.From <= "\x00" { // the range covers all keys, since no key is empty
		return x.prefixes, "", true
	}
	return x.prefixes, Range{r.From[:min(len(r.From), maxIndexed)], r.To}.commonPrefix(), true
}

func (x *watchIndex) add(w *watch) {
	sets, at, isPrefix := x.placeOf(w.keys)
	if sets[at] == nil {
		sets[at] = make(map[*watch]struct{})
		if isPrefix {
			x.lengths[len(at)]++
		}
	}
	sets[at][w] = struct{}{}
}

func (x *watchIndex) remove(w *watch) {
	sets, at, isPrefix := x.placeOf(w.keys)
	if delete(sets[at], w); sets[at] != nil && len(sets[at]) == 0 {
		delete(sets, at)
		if isPrefix {
			x.lengths[len(at)]--
		}
	}
}

// each calls f for each watch whose range contains key. It does not apply the watch's filters: see
// watch.wants.
func (x *watchIndex) each(key string, f func(*watch)) {
	for w := range x.keys[key] {
		f(w)
	}
	for n := range min(len(key), maxIndexed) + 1 {
		if x.lengths[n] > 0 {
			for w := range x.prefixes[key[:n]] {
				if w.keys.Contains(key) {
					f(w)
				}
			}
		}
	}
}

// all calls f for each watch.
func (x *watchIndex) all(f func(*watch)) {
	for _, sets := range []watchSets{x.keys, x.prefixes} {
		for _, set := range sets {
			for w := range set {
				f(w)
			}
		}
	}
}
