package client

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"iter"
	"time"

	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/proto"
)

// Event is a change to a file.
type Event struct {
	Path  string
	Value []byte // the new value, if the file was set
	Rev   int64  // the revision of the change
	Del   bool   // the file was deleted, not set
	More  bool   // more changes of the same transaction follow

	// When a client asked for the change, in the cluster's time, and the address of that client,
	// after the name and "@" of a user. They are zero for changes from before the cluster noted
	// them. Those by nodes have no Author, and not all have a Time.
	Time   time.Time
	Author string

	// Fields is the encoded form of Time, Author and metadata that later releases add, or nil. It is for
	// programs that copy changes.
	Fields []byte

	Since // filled in only if the file was set

	Previous *File // the file before the change; set by [Client.WatchPrevious] and [Client.PastChanges]
}

func newEvent(r *reply) Event { return newEventFrom(r, origin.Of(r.origin)) }

func newEventFrom(r *reply, from origin.Origin) Event {
	return Event{
		Path:  r.path,
		Value: r.value,
		Rev:   r.rev,
		Del:   r.has(proto.Response_DEL_EVENT),
		More:  r.has(proto.Response_MORE),
		Time:  from.Time, Author: from.Author, Fields: r.origin,
		Since: r.since, Previous: r.previous,
	}
}

// A Watch returns every change to the files that match a glob, in order. Its reader may be slow:
// the client keeps a limited number of changes, and requests later ones again from the node's
// history. It keeps the changes of one revision together, up to 256 MiB.
type Watch struct {
	glob   string
	stream *stream
}

// Watch watches the files that match glob, from revision rev on. With a rev of 0 it returns every
// change made after the call to Watch returned. A revision in the past also returns the changes
// since then, and one in the future starts there. The watch lasts until ctx ends, or Close is
// called on it or on the client. Use one of the first two, because an open watch takes resources at
// the node.
//
// The path of a directory stands for all files below it. A path at which there is nothing yet stands for
// a file, so write "/dir/**" if the directory may be empty.
//
// A watch survives lost connections. On the next node it continues after the last change that it
// returned. If that node lags behind, the watch waits. While there are no changes, the client asks
// the node every Config.Keepalive how far the watch has come, and later continues from there. It
// asks a node with many clients five to ten times less often.
//
// It also survives a recovery of the cluster that can have lost no acknowledged write, unless glob
// matches files by which the cluster describes itself, as "/**" does: see doc/guarantees.md.
//
// Nodes keep a limited history, and a node that had to copy the tree has none from before. A watch
// ends with [ErrTooLate] if no node that answers has the changes that follow, for example because
// its reader was too slow. It also ends after other recoveries, and if another cluster has replaced
// its own ([ErrOtherCluster]). To recover, read the current state and watch from there: Rev, Walk
// with [At] that revision, and Watch from the next one (see the example). [Client.Mirror] does this
// for you.
//
// Errors in glob or rev are returned by the first call of Next.
func (c *Client) Watch(ctx context.Context, glob string, rev int64) (*Watch, error) {
	return c.watchFrom(ctx, watchCursor{glob: glob, from: rev})
}

// WatchPrevious is [Client.Watch] for programs that pass the changes on to others, such as caches.
// Its events have Previous. While there are no changes, it also returns events without a Path, one
// for each Config.Keepalive or two: all changes up to the event's Rev were returned before.
func (c *Client) WatchPrevious(ctx context.Context, glob string, rev int64) (*Watch, error) {
	c.conns.needsProgress.Store(true)
	return c.watchFrom(ctx, watchCursor{glob: glob, from: rev, forOthers: true})
}

// WatchSameRights is [Client.Watch] for programs that keep a copy of the files, such as backups. A watch
// does not report the files that new permissions reveal or hide. So this one ends with [ErrRightsChanged]
// if the files that its user may read have changed since rev, even if that change was undone.
func (c *Client) WatchSameRights(ctx context.Context, glob string, rev int64) (*Watch, error) {
	return c.watchFrom(ctx, watchCursor{glob: glob, from: rev, sameRights: true})
}

// PastChanges returns the changes to the files that match glob, from revision from on, and up to
// revision to. Its events have Previous. It ends after the first error, which is one of those of
// [Watch.Next].
func (c *Client) PastChanges(ctx context.Context, glob string, from, to int64) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		watched, err := c.watchedGlob(ctx, glob, max(from, 1))
		if err != nil {
			yield(Event{}, callError(proto.Request_WATCH, glob, err))
			return
		}
		cur := &watchCursor{glob: watched, from: max(from, 1), until: &to, forOthers: true}
		for r, err := range c.replies(ctx, c.conns.currentCluster(), cur) {
			if err != nil {
				yield(Event{}, callError(proto.Request_WATCH, glob, err))
				return
			}
			if !yield(newEvent(&r), nil) {
				return
			}
		}
	}
}

// watchFrom opens a watch at the cursor, or after the present revision if the cursor has none.
func (c *Client) watchFrom(ctx context.Context, cur watchCursor) (_ *Watch, err error) {
	if cur.glob, err = c.watchedGlob(ctx, cur.glob, cur.from); err != nil {
		return nil, callError(proto.Request_WATCH, cur.glob, err)
	}
	if cur.from != 0 {
		return c.newWatch(ctx, c.conns.currentCluster(), &cur)
	}
	for {
		from := c.conns.currentCluster()
		now, err := c.Rev(ctx)
		if err != nil {
			return nil, callError(proto.Request_WATCH, cur.glob, err)
		}
		next := cur
		next.from = now + 1
		w, err := c.newWatch(ctx, from, &next)
		if !errors.Is(err, ErrOtherCluster) {
			return w, err
		}
	}
}

// newWatch opens a watch. from is the cluster that the cursor's revision is from.
func (c *Client) newWatch(ctx context.Context, from *cluster, cur *watchCursor) (*Watch, error) {
	s, err := c.newStream(ctx, from, cur)
	if err != nil {
		return nil, callError(proto.Request_WATCH, cur.glob, err)
	}
	return &Watch{glob: cur.glob, stream: s}, nil
}

// Next waits for the next change. Only one goroutine may call it at a time. After an error the watch has
// ended. The errors are:
//
//   - the context's error, or [ErrClosed]
//   - [ErrTooLate]: changes may have been missed
//   - [ErrLost], for a Pinned client
//   - [ErrUnreachable], if Config.GiveUp is set, or most nodes refuse the secret
//   - io.EOF, if the node ended the watch
//   - any other refusal of the node, such as [ErrBadPath]
func (w *Watch) Next() (Event, error) {
	r, err := w.stream.next()
	if err != nil {
		return Event{}, w.wrapError(err)
	}
	return newEvent(&r), nil
}

// All returns the changes as an iterator. It ends after the first error, which is one of those of
// Next. Breaking out of the loop does not close the watch: a new loop continues with the next
// change.
//
//	for ev, err := range w.All() {
//		if err != nil {
//			return err
//		}
//		...
//	}
func (w *Watch) All() iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		for {
			ev, err := w.Next()
			if !yield(ev, err) || err != nil {
				return
			}
		}
	}
}

// NextBatch waits for the next change, and appends it to buf together with all others that have
// arrived, up to 1,024. It is faster than Next for many changes. If there is an error, it returns
// buf unchanged.
func (w *Watch) NextBatch(buf []Event) ([]Event, error) {
	err := w.stream.awaitReplies(func() {
		var fields []byte
		var from origin.Origin
		for range min(len(w.stream.queue)-w.stream.head, maxQueue) {
			r := w.stream.popReply()
			if !bytes.Equal(r.origin, fields) { // the changes of a revision usually share one origin
				fields, from = r.origin, origin.Of(r.origin)
			}
			buf = append(buf, newEventFrom(&r, from))
		}
	})
	if err != nil {
		return buf, w.wrapError(err)
	}
	return buf, nil
}

// wrapError adds the verb WATCH and the glob to an error. To ErrTooLate it also adds advice on how to
// recover.
func (w *Watch) wrapError(err error) error {
	if errors.Is(err, ErrTooLate) {
		err = fmt.Errorf("%w; changes may have been missed: walk at the present revision, and watch from the next", err)
	}
	return callError(proto.Request_WATCH, w.glob, err)
}

// Pending reports whether Next would return at once. A program can use it to flush its output
// before it waits.
func (w *Watch) Pending() bool { return w.stream.hasPending() }

// Close ends the watch. A waiting Next returns [ErrClosed].
func (w *Watch) Close() { w.stream.close() }

// watchCursor is the position of a watch: a revision, and the paths of that revision's changes that have
// arrived. Counting those changes would not be enough: if the user's permissions change between two
// requests, the second one shows other changes of the same revision.
type watchCursor struct {
	glob       string
	noMove     bool   // do not try other nodes if this one no longer has the revision
	forOthers  bool   // add Previous and progress events: see Client.WatchPrevious
	progress   bool   // add progress events, which have no Path, but not Previous
	sameRights bool   // end with ErrRightsChanged if the user's permissions change
	from       int64  // the next revision to request
	shown      int64  // the latest revision that the caller has seen
	until      *int64 // the last revision to return; nil: the watch has no end
	// seen has the hashes of the paths received so far in the revision w.from, while more changes of that
	// revision may follow.
	seen     []uint64
	repeated map[uint64]bool // the hashes of the paths that arrived before the latest request, to skip repeats
	seed     maphash.Seed
}

func (w *watchCursor) fillRequest(q *request) {
	q.setVerb(proto.Request_WATCH)
	q.setPath(w.glob)
	q.setRev(w.from)
	q.msg.Until, q.shown = w.until, w.shown
	if w.forOthers {
		q.msg.Previous = &isTrue
	}
	if w.sameRights {
		q.msg.SameRights = &isTrue
	} else if w.glob == addrGlob {
		// If the field is absent, a stopping member of the previous release adds a deletion to the watch.
		q.msg.SameRights = new(false)
	}
	w.repeated = nil
	if len(w.seen) > 0 {
		w.repeated = make(map[uint64]bool, len(w.seen))
		for _, hash := range w.seen {
			w.repeated[hash] = true
		}
	}
}

func (w *watchCursor) noteReply(r *reply) bool {
	if r.rev < w.from {
		return false
	}
	if r.rev != w.from {
		w.seen, w.repeated = w.seen[:0], nil
	}
	w.shown = r.rev

	repeated := len(w.repeated) > 0 && w.repeated[w.hashOf(r.path)] // an earlier request has delivered this change
	if !r.has(proto.Response_MORE) {
		w.from, w.seen, w.repeated = r.rev+1, w.seen[:0], nil
		return !repeated
	}

	w.from = r.rev
	if !repeated {
		w.seen = append(w.seen, w.hashOf(r.path))
	}
	return !repeated
}

// hashOf returns the hash of a path. A revision changes each path once.
func (w *watchCursor) hashOf(path string) uint64 {
	if w.seed == (maphash.Seed{}) {
		w.seed = maphash.MakeSeed()
	}
	return maphash.String(w.seed, path)
}

// skipTo notes that all changes up to revision rev have arrived. It reports whether the cursor has
// advanced.
func (w *watchCursor) skipTo(rev int64) (isNews bool) {
	if len(w.seen) != 0 || w.until != nil || w.from <= 0 || rev < w.from {
		return false
	}
	w.from = rev + 1
	return true
}

// mayMove implements cursor. The histories of nodes differ in length, so another node may go back
// further.
func (w *watchCursor) mayMove() bool { return w.from > 0 && !w.noMove }
