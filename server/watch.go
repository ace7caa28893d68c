package server

import (
	"context"
	"io"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/meta/services"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/visible"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// eventsAtOnce is how many changes a watch takes from the store at a time.
const eventsAtOnce = 256

// serveWatch begins the watch before it returns, so the watch sees the writes that follow on the
// connection. A watch with an end revision begins later: see startWatch.
func (c *conn) serveWatch(i int32) error {
	w, err := c.newWatchStream(i)
	if err != nil {
		return err
	}
	if w.request.From == 0 && !c.seesAll(w.request.Glob.String()) {
		w.request.From = c.srv.durable.FirstChange(w.request.Glob.String())
	}
	if c.savesTree.Load() && w.request.Until == 0 {
		return w.startJournalFeed()
	}
	return w.start((*watchStream).sendEvents)
}

func (c *conn) serveWait(i int32) error {
	if err := c.checkPathAndRev(); err != nil {
		return err
	}
	w, err := c.newWatchStream(i)
	if err != nil {
		return err
	}
	if g := w.request.Glob; c.call.Place > 0 && g.String() == g.Dir()+"/*" {
		return c.serveTurn(i, g, c.call.Place)
	}
	return w.startWait()
}

// serveFollow serves a watch whose first response says where it begins. Without a revision, it begins after a
// linearizable read, so the client needs no request before it.
func (c *conn) serveFollow(i int32) error {
	w, err := c.newWatchStream(i)
	if err != nil {
		return err
	}
	w.request.OneFile, w.parsed = false, c.call.Instances
	if c.call.Limit == 1 {
		return w.startWait()
	}
	c.srv.durable.NoteSeen()
	w.syncsFirst = w.request.From == 0
	return w.start(func(w *watchStream, ctx context.Context) error {
		if !w.awaitSend(w.index, &reply{flags: valid, rev: w.request.From - 1}) {
			return context.Canceled
		}
		w.pc.Flush()
		return w.sendEvents(ctx)
	})
}

// watchStream serves a WATCH, WAIT or FOLLOW. It is a visible.Receiver.
type watchStream struct {
	*conn
	index   int32 // the request's index in conn.requests
	request api.WatchRequest
	watch   *store.Watch
	changes *visible.Changes // the watch's changes that the client's permissions let it see
	sent    int64            // changes sent, but not added to Counts.Events yet

	syncsFirst bool // the watch begins after a linearizable read of the revision
	parsed     bool // each change has the fields of an instance

	turn *moveTurn // nil unless the client follows the list of nodes with this watch
}

// newWatchStream decodes the current request, which has index i.
func (c *conn) newWatchStream(i int32) (*watchStream, error) {
	g, err := c.compileGlob(i)
	if err != nil {
		return nil, err
	}
	r := api.WatchRequest{Who: c.who, Glob: g, OneFile: true, From: c.call.Rev, Previous: c.call.Previous}
	if c.call.All(proto.HasUntil) {
		if r.From, r.Until = max(r.From, 1), c.call.Until; r.Until < 1 {
			r.From, r.Until = 2, 1 // an empty range
		}
	}
	return &watchStream{conn: c, index: i, request: r}, nil
}

// startWait serves a request that ends with its first change.
func (w *watchStream) startWait() error {
	r := &w.request
	r.From, r.Until, r.OneChange = max(r.From, 1), 0, true
	return w.start((*watchStream).sendFirstEvent)
}

// start serves the stream. A watch with an end revision is opened only after the store has applied that
// revision. So the stream is complete as soon as the watch has no more changes.
func (w *watchStream) start(serve func(*watchStream, context.Context) error) error {
	isLater := w.request.Until > 0 || w.syncsFirst
	if !w.request.Who.User().MaySearch(w.request.Glob) {
		return rights.ErrDenied
	}
	if !isLater {
		if err := w.open(); err != nil {
			return err
		}
	}
	err := w.startStream(w.index, func(ctx context.Context) error {
		if isLater {
			if err := w.openLater(ctx); err != nil {
				return err
			}
		}
		defer w.closeWatch()
		if r := &w.request; r.Until == 0 && !r.OneChange {
			defer w.enrolForHandOver()()
			if r.Glob.String() == "/**" {
				w.watchesAll.Add(1)
				defer w.watchesAll.Add(-1)
			}
		}
		return serve(w, ctx)
	})
	if err != nil && !isLater {
		w.watch.Close()
	}
	return err
}

// openLater begins the watch once the store has reached its end revision, or is up to date.
func (w *watchStream) openLater(ctx context.Context) error {
	if err := w.cfg.Store.Await(ctx, w.request.Until); err != nil {
		return err
	}
	if w.syncsFirst {
		if err := w.cfg.Node.Sync(ctx); err != nil {
			return err
		}
		w.request.From = w.cfg.Store.View().Applied() + 1
	}
	return w.open()
}

// open begins the watch.
func (w *watchStream) open() error {
	opened, err := api.OpenWatch(w.cfg.Store, w.request)
	if err != nil {
		return err
	}
	w.watch, w.changes = opened.Watch, opened.Changes
	if w.request.Until == 0 {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.requests.all[w.index].watch = w.changes
	}
	return nil
}

// closeWatch ends the watch, whose last changes may be unsent.
func (w *watchStream) closeWatch() {
	w.watch.Close()
	w.Keep(store.Kept{})
}

// sendEvents answers a WATCH with every change, in order, until the watch ends, is cancelled, or
// falls behind the history.
func (w *watchStream) sendEvents(ctx context.Context) error {
	defer w.Flush()
	for {
		ev, err := w.changes.Receive(ctx, w, eventsAtOnce)
		if err == nil && w.turn != nil {
			err = w.awaitTurn(ctx, ev)
		}
		if err != nil {
			return err
		}
		w.sent++
		r := watchReply(ev)
		if w.addInstance(&r, ev); !w.awaitSend(w.index, &r) {
			return context.Canceled
		}
	}
}

// sendFirstEvent answers a WAIT with the first change.
func (w *watchStream) sendFirstEvent(ctx context.Context) error {
	ev, err := w.changes.Receive(ctx, w, 1)
	if err != nil {
		return err
	}
	r := eventReply(ev)
	w.addInstance(&r, ev)
	w.cfg.Counts.Events.Add(1)
	w.awaitFinish(w.index, &r)
	return nil
}

// addInstance adds the fields of an instance to the response for ev, if the client has asked for them.
func (w *watchStream) addInstance(r *reply, ev *store.Event) {
	if w.parsed && !ev.Del {
		r.instance = services.FieldsOf(ev.Value)
	}
}

// AwaitShown implements visible.Receiver. It returns io.EOF for a change after the end of the stream.
func (w *watchStream) AwaitShown(ctx context.Context, ev *store.Event) error {
	if until := w.request.Until; until > 0 && ev.Seqn > until {
		return io.EOF
	}
	return w.awaitShown(ctx, ev.Path, ev.Seqn)
}

// AwaitRoom implements visible.Receiver.
func (w *watchStream) AwaitRoom() error {
	if w.blocked.Load() > 0 && w.pc.Await() != nil {
		return context.Canceled
	}
	return nil
}

// Keep implements visible.Receiver.
func (w *watchStream) Keep(k store.Kept) { w.memory.Keep(w, k) }

// Flush implements visible.Receiver.
func (w *watchStream) Flush() error {
	w.cfg.Counts.Events.Add(w.sent)
	w.sent = 0
	w.pc.Flush()
	return nil
}

// Idle implements visible.Receiver. A stream with an end never sleeps: all its changes are in the
// history.
func (w *watchStream) Idle() (wake <-chan time.Time, err error) {
	switch {
	case w.request.Until == 0:
		return nil, nil
	case w.watch.Quiet():
		return nil, io.EOF
	}
	return time.After(0), nil
}

// eventReply returns an event as the response to WAIT.
func eventReply(e *store.Event) (r reply) {
	r = reply{flags: isDel, path: e.Path, rev: e.Seqn, origin: e.Fields, previous: e.Previous}
	if !e.Del {
		r.flags, r.value, r.since = isSet, fileValue(e.Value), since{e.Created, e.Writes}
	}
	return r
}

// watchReply returns an event as a response to WATCH.
func watchReply(e *store.Event) reply {
	r := eventReply(e)
	r.flags |= valid
	if e.More {
		r.flags |= more
	}
	return r
}
