package keyspace

import (
	"slices"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"
)

const (
	maxPending  = 512        // changes that are noted for a watch. With more, it is behind
	maxSearched = 8192       // changes that a watch searches at a time while it is behind
	maxAnswer   = 1 << 20    // the bytes of changes, about, above which an answer ends with the revision
	maxFragment = 1536 << 10 // the size of an answer, in bytes, above which it is split if the client asked for that
)

// watch is one watch of a client. It is either live, and the feed notes each change for it, or
// behind. Then it searches the changes that the feed keeps, or reads older ones from the cluster,
// until it has found the latest one.
type watch struct {
	*watchStream
	id    int64
	q     *pb.WatchCreateRequest
	keys  Range
	from  int64       // the first revision of interest
	ended atomic.Bool // nothing more is sent

	// compacted is the revision of the latest Compact before the watch began, if that matters. A
	// later one does not affect the watch: it frees nothing in the cluster.
	compacted int64

	// Protected by feed.mu.
	live    bool
	noted   []int64 // the numbers of changes for a live watch that were not sent yet
	next    int64   // if it is behind, or has noted changes: all changes before this revision were sent
	queued  bool    // it is in watchStream.ready
	spoke   bool    // it has sent something since the latest report of progress
	reading bool    // it reads older changes from the cluster
	lost    bool    // it may have sent changes that the cluster has lost
}

// wants reports whether the client wants to see a change of one of its keys.
func (w *watch) wants(c *change) bool {
	without := pb.WatchCreateRequest_NOPUT
	if c.event.Type == mvccpb.Event_DELETE {
		without = pb.WatchCreateRequest_NODELETE
	}
	return c.rev >= w.from && !slices.Contains(w.q.Filters, without)
}

// note notes change number n of the feed, unless the watch is behind and will find it.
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
	w.noted = append(w.noted, n)
	w.queue()
}

// fallBehind makes a live watch search the changes after those that were sent. next is the first
// one if the watch has noted none.
func (w *watch) fallBehind(next int64) {
	if !w.live {
		return
	}
	if len(w.noted) == 0 {
		w.next = max(next, w.from)
	}
	w.live, w.noted = false, nil
	w.queue()
}

// take returns the next changes of a watch, with all of each revision, or the answer that ends it.
// It queues the watch again if there may be more.
func (f *feed) take(w *watch) (changes []*change, last *pb.WatchResponse) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.run == nil {
		return nil, canceled(f.failed)
	}
	if w.reading { // it was queued again before it began with that
		return nil, nil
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

// takeNoted returns the noted changes.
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

// search returns changes for a watch that is behind. The watch is live when it has seen all.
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

// answer returns the answer with some changes of a watch.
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

// watchIndex finds the watches that want the changes of a key.
type watchIndex struct {
	keys     watchSets           // watches of a single key
	prefixes watchSets           // of all keys that begin with a prefix
	others   watchSets           // all of them are at ""
	lengths  [maxIndexed + 1]int // how many prefixes have each length
}

type watchSets map[string]map[*watch]struct{}

// maxIndexed is the longest prefix that has a place in watchIndex.prefixes.
const maxIndexed = 255

// placeOf returns where the watches of a range are. isPrefix is true if that is in x.prefixes.
func (x *watchIndex) placeOf(r Range) (sets watchSets, at string, isPrefix bool) {
	switch {
	case r.IsSingle():
		return x.keys, r.From, false
	case r.To == "" && r.From <= "\x00": // no key is empty
		return x.prefixes, "", true
	case r == PrefixRange(r.From) && len(r.From) <= maxIndexed:
		return x.prefixes, r.From, true
	}
	return x.others, "", false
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

// each calls f for each watch that wants the changes of a key.
func (x *watchIndex) each(key string, f func(*watch)) {
	for w := range x.keys[key] {
		f(w)
	}
	for n := range min(len(key), maxIndexed) + 1 {
		if x.lengths[n] > 0 {
			for w := range x.prefixes[key[:n]] {
				f(w)
			}
		}
	}

	for w := range x.others[""] {
		if w.keys.Contains(key) {
			f(w)
		}
	}
}

// all calls f for each watch.
func (x *watchIndex) all(f func(*watch)) {
	for _, sets := range []watchSets{x.keys, x.prefixes, x.others} {
		for _, set := range sets {
			for w := range set {
				f(w)
			}
		}
	}
}
