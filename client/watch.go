package client

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/ha/doozer/client/internal/conn"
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

	instance *proto.Instance // see File.instance
}

func newEvent(r *conn.Reply) Event { return newEventFrom(r, origin.Of(r.Origin)) }

func newEventFrom(r *conn.Reply, from origin.Origin) Event {
	return Event{
		Path:  r.Path,
		Value: r.Value,
		Rev:   r.Rev,
		Del:   r.Has(proto.Response_DEL_EVENT),
		More:  r.Has(proto.Response_MORE),
		Time:  from.Time, Author: from.Author, Fields: r.Origin,
		Since: Since{r.Created, r.Writes}, Previous: previousFile(r), instance: r.Instance,
	}
}

// previousFile returns the file that an event has replaced or deleted, or nil.
func previousFile(event *conn.Reply) *File {
	if event.Previous == nil {
		return nil
	}
	var a proto.Answer
	if a.Decode(event.Previous) != nil {
		return nil
	}
	f := &File{Path: event.Path, Value: slices.Clip(a.Value), Rev: a.Rev, Since: Since{a.Created, a.Writes}}
	if len(a.Origin) > 0 {
		f.Fields = slices.Clip(a.Origin)
	}
	return f
}

// A Watch returns every change to the files that match a glob, in order. Its reader may be slow:
// the client keeps a limited number of changes, and requests later ones again from the node's
// history. It keeps the changes of one revision together, up to 256 MiB.
type Watch struct {
	glob   string
	stream *conn.Stream
}

// Watch watches the files that match glob, from revision rev on. With a rev of 0 it returns every
// change made after the call to Watch returned. A revision in the past also returns the changes
// since then, and one in the future starts there. The watch lasts until ctx ends, or Close is
// called on it or on the client. Use one of the first two, because an open watch takes resources at
// the node.
//
// A path without wildcards stands for itself and all files below it, whether or not they exist yet.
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
// A watch shows only the files that its user may read. If these change at or after rev, it ends with
// [ErrRightsChanged], even if that change was undone. Recover in the same way.
//
// Errors in glob or rev are returned by the first call of Next.
func (c *Client) Watch(ctx context.Context, glob string, rev int64) (*Watch, error) {
	return c.watchFrom(ctx, conn.WatchCursor{Glob: glob, From: rev})
}

// WatchPrevious is [Client.Watch] for programs that pass the changes on to others, such as caches.
// Its events have Previous. While there are no changes, it also returns events without a Path, one
// for each Config.Keepalive or two: all changes up to the event's Rev were returned before.
func (c *Client) WatchPrevious(ctx context.Context, glob string, rev int64) (*Watch, error) {
	c.conns.AskProgressRegularly()
	return c.watchFrom(ctx, conn.WatchCursor{Glob: glob, From: rev, ForOthers: true})
}

// WatchSameRights is the same as [Client.Watch]. Every watch ends with [ErrRightsChanged].
func (c *Client) WatchSameRights(ctx context.Context, glob string, rev int64) (*Watch, error) {
	return c.Watch(ctx, glob, rev)
}

// PastChanges returns the changes to the files that match glob, from revision from on, and up to
// revision to. Its events have Previous. It ends after the first error, which is one of those of
// [Watch.Next]. It is a read of the past, so the user's present permissions apply to all changes.
func (c *Client) PastChanges(ctx context.Context, glob string, from, to int64) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		cur := &conn.WatchCursor{Glob: glob, Below: c.meansBelow(glob), From: max(from, 1), Until: &to, ForOthers: true}
		for r, err := range c.conns.Replies(ctx, c.conns.Cluster(), cur) {
			if err != nil {
				yield(Event{}, conn.CallError(proto.Request_WATCH, glob, err))
				return
			}
			if !yield(newEvent(r), nil) {
				return
			}
		}
	}
}

// watchFrom opens a program's watch at the cursor. If the cursor has no revision, it waits until a node has
// chosen one.
func (c *Client) watchFrom(ctx context.Context, cur conn.WatchCursor) (*Watch, error) {
	from := c.conns.Cluster()
	cur.Below = c.meansBelow(cur.Glob)
	if cur.From == 0 && !cur.Below && !hasWildcard(cur.Glob) { // FOLLOW cannot watch only one file
		now, err := c.Rev(ctx)
		if err != nil {
			return nil, conn.CallError(proto.Request_WATCH, cur.Glob, err)
		}
		cur.From = now + 1
	}
	beginsNow := cur.From == 0
	w, err := c.newWatch(ctx, from, &cur)
	if err != nil || !beginsNow {
		return w, err
	}
	// Next returns a refusal of the request itself, as it does for a watch with a revision.
	err = w.stream.AwaitAccepted()
	if err != nil && (!conn.IsAnswer(err) || conn.IsAny(err, ErrUnreachable, ErrNoQuorum, ErrReadonly, ErrOldNodes)) {
		w.Close()
		return nil, w.wrapError(err)
	}
	return w, nil
}

// newWatch opens a watch. from is the cluster that the cursor's revision is from.
func (c *Client) newWatch(ctx context.Context, from *conn.Cluster, cur *conn.WatchCursor) (*Watch, error) {
	return c.newHeldWatch(ctx, from, cur, nil)
}

// newHeldWatch is newWatch for a caller that flushes the connection heldOn itself, if that is not nil.
func (c *Client) newHeldWatch(
	ctx context.Context, from *conn.Cluster, cur *conn.WatchCursor, heldOn *conn.Conn,
) (*Watch, error) {
	s, err := c.conns.NewHeldStream(ctx, from, cur, heldOn)
	if err != nil {
		return nil, conn.CallError(proto.Request_WATCH, cur.Glob, err)
	}
	return &Watch{glob: cur.Glob, stream: s}, nil
}

// awaitAccepted waits until a node has accepted the watch. After an error the watch is closed.
func (w *Watch) awaitAccepted() error {
	if err := w.stream.AwaitAccepted(); err != nil {
		w.Close()
		return conn.CallError(proto.Request_WATCH, w.glob, err)
	}
	return nil
}

// Next waits for the next change. Only one goroutine may call it at a time. After an error the watch has
// ended. The errors are:
//
//   - the context's error, or [ErrClosed]
//   - [ErrTooLate], which [ErrRightsChanged] matches too: changes may have been missed
//   - [ErrLost], for a Pinned client
//   - [ErrUnreachable], if Config.GiveUp is set, or most nodes refuse the secret
//   - io.EOF, if the node ended the watch
//   - any other refusal of the node, such as [ErrBadPath]
func (w *Watch) Next() (Event, error) {
	r, err := w.stream.Next()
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
	var fields []byte
	var from origin.Origin
	err := w.stream.NextBatch(func(r *conn.Reply) {
		if !bytes.Equal(r.Origin, fields) { // the changes of a revision usually share one origin
			fields, from = r.Origin, origin.Of(r.Origin)
		}
		buf = append(buf, newEventFrom(r, from))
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
	return conn.CallError(proto.Request_WATCH, w.glob, err)
}

// Pending reports whether Next would return at once. A program can use it to flush its output
// before it waits.
func (w *Watch) Pending() bool { return w.stream.HasPending() }

// Close ends the watch. A waiting Next returns [ErrClosed].
func (w *Watch) Close() { w.stream.Close() }
