package server

import (
	"cmp"
	"context"
	"io"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/durable"
	"github.com/ha/doozer/internal/api/followers"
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
	w.syncsFirst, w.tellsStart = w.request.From == 0, true
	return w.start((*watchStream).sendEvents)
}

// watchStream serves a WATCH, WAIT or FOLLOW. It is a streamTask and a visible.Receiver.
type watchStream struct {
	*conn
	index   int32 // the request's index in conn.requests
	stream  stream
	send    func(*watchStream, context.Context) error // sends the available changes: see streamTask.resume
	request api.WatchRequest
	watch   *store.Watch     // nil until the watch is open
	changes *visible.Changes // the watch's changes that the client's permissions let it see
	sent    int64            // changes sent, but not added to Counts.Events yet

	shown       durable.Waiter // wakes the stream when the client may see the next change
	awaitsDisks atomic.Bool    // the stream sleeps until shown wakes it, so further changes need not

	syncsFirst bool // the watch begins after a linearizable read of the revision
	tellsStart bool // the first response says where the watch begins
	parsed     bool // each change has the fields of an instance
	isJournals bool // the watch feeds the journal writer, and has a goroutine: see journalWatch
	hasBegun   bool // begin was called
	coversAll  bool // the watch counts in conn.watchesAll

	follower followers.Entry // lists the watch for WATCHERS

	turn *moveTurn // nil unless the client follows the list of nodes with this watch
}

// newWatchStream decodes the current request, which has index i.
func (c *conn) newWatchStream(i int32) (*watchStream, error) {
	g, err := c.compileGlob(i)
	if err != nil {
		return nil, err
	}
	if err := api.CheckMirrorID(string(c.call.Mirror)); err != nil {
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
func (w *watchStream) start(send func(*watchStream, context.Context) error) error {
	if !w.request.Who.User().MaySearch(w.request.Glob) {
		return rights.ErrDenied
	}
	s := &w.stream
	s.conn, s.index, s.task, w.send = w.conn, w.index, w, send
	if w.request.Until == 0 && !w.syncsFirst {
		if err := w.open(); err != nil {
			return err
		}
	}
	if err := s.admit(); err != nil {
		w.cleanUp()
		return err
	}
	if w.request.Until == 0 && !w.call.Unlisted && !w.savesTree.Load() {
		w.srv.limits.Followers.Add(&w.follower, w.describeFollower(), &w.memory)
	}
	if !w.request.OneChange || !s.trySleep() { // A WAIT has nothing to do before its watch wakes it.
		w.srv.workers.add(s)
	}
	return nil
}

// resume implements streamTask.
func (w *watchStream) resume(ctx context.Context) error {
	if !w.hasBegun {
		w.hasBegun = true
		if err := w.begin(ctx); err != nil {
			return err
		}
	}
	w.awaitsDisks.Store(false)
	return w.send(w, ctx)
}

// begin does the work that precedes the first change.
func (w *watchStream) begin(ctx context.Context) error {
	if w.watch == nil {
		if err := w.openLater(ctx); err != nil {
			return err
		}
	}
	if r := &w.request; r.Until == 0 && !r.OneChange {
		w.follower.Attach(w.changes, cmp.Or(r.From, w.cfg.Store.View().Applied()+1))
		w.enrolForHandOver()
		if w.coversAll = r.Glob.String() == "/**"; w.coversAll {
			w.watchesAll.Add(1)
		}
	}
	if w.tellsStart {
		if !w.awaitSend(w.index, &reply{flags: valid, rev: w.request.From - 1}) {
			return context.Canceled
		}
		w.pc.Flush()
	}
	return nil
}

// noteChange wakes the stream because its watch may have changes, or its user has other rules.
func (w *watchStream) noteChange() {
	if !w.awaitsDisks.Load() {
		w.stream.wake()
	}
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
		if !w.isJournals {
			w.changes.WakeWith(w.noteChange)
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		w.requests.all[w.index].watch = w.changes
	}
	return nil
}

// cleanUp implements streamTask. It ends the watch, whose last changes may be unsent.
func (w *watchStream) cleanUp() {
	w.follower.RemoveAt(w.cfg.Store.View().Applied())
	if w.watch == nil {
		return
	}
	if w.coversAll {
		w.watchesAll.Add(-1)
	}
	if w.turn != nil {
		w.srv.limits.HandOver.Remove(w.turn)
	}
	if w.shown.Wake != nil {
		w.srv.durable.Remove(&w.shown)
	}
	w.changes.Close()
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
		if w.addInstance(&r, ev); !w.awaitSend(w.index, &r) || !w.sendAsk(w.follower.AskAfter(ev)) {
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
		r.instance = services.FieldsOf(ev.Value, ev.Fields)
	}
}

// AwaitShown implements visible.Receiver. It returns io.EOF for a change after the end of the stream, and
// errAsleep for one that has to become durable first.
func (w *watchStream) AwaitShown(_ context.Context, ev *store.Event) error {
	if until := w.request.Until; until > 0 && ev.Seqn > until {
		return io.EOF
	}
	if w.savesTree.Load() || w.srv.durable.IsShown(ev.Path, ev.Seqn) {
		return nil
	}
	if w.shown.Wake == nil {
		w.shown.Wake = w.stream.wake
	}
	if !w.srv.durable.WakeWhenShown(&w.shown, ev.Seqn) {
		return nil
	}
	w.awaitsDisks.Store(true)
	return errAsleep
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
	if w.sent > 0 {
		w.cfg.Counts.Events.Add(w.sent)
		w.sent = 0
		w.pc.Flush()
	}
	return nil
}

// Idle implements visible.Receiver. A stream with an end never sleeps: all its changes are in the
// history.
func (w *watchStream) Idle() (wake <-chan time.Time, err error) {
	switch {
	case !w.sendAsk(w.follower.AskIfIdle(w.cfg.Store)):
		return nil, context.Canceled
	case w.request.Until == 0:
		return nil, errAsleep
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
