package server

import (
	"cmp"
	"context"
	"encoding/binary"
	"io"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/meta/lockqueue"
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
	from := c.call.Rev
	if c.call.All(proto.HasUntil) {
		return c.startWatch(i, max(from, 1), (*watchStream).sendEvents)
	}
	if glob := borrowString(c.call.Path); from == 0 && !c.seesAll(glob) {
		from = c.srv.durable.FirstChange(glob)
	}
	if c.savesTree.Load() {
		c.cfg.Store.Hold(max(from-1, 0))
		return c.startWatch(i, from, (*watchStream).sendToJournal)
	}
	return c.startWatch(i, from, (*watchStream).sendEvents)
}

func (c *conn) serveWait(i int32) error {
	if err := c.checkPathAndRev(); err != nil {
		return err
	}
	if c.call.Place > 0 {
		if g, err := c.compileGlob(i); err == nil && g.String() == g.Dir()+"/*" {
			return c.serveTurn(i, g, c.call.Place)
		}
	}
	return c.startWatch(i, max(c.call.Rev, 1), (*watchStream).sendFirstEvent)
}

// serveTurn answers a WAIT for a place in a lock's queue when that place holds the lock, or is gone. A
// place that the user may not read counts as gone. The answer grants nothing: the client then reads the
// queue.
func (c *conn) serveTurn(i int32, queue store.Glob, token int64) error {
	st, user := c.cfg.Store, c.who.User()
	if !user.MaySearch(queue) {
		return rights.ErrDenied
	}
	return c.startStream(i, func(ctx context.Context) error {
		err := st.Await(ctx, token)
		found := lockqueue.LatestUpTo(st.View(), queue.Dir(), token, 1)
		if err == nil && len(found) > 0 && found[0].Token == token {
			if mayRead, _ := user.May(rights.Read, found[0].Path); mayRead {
				err = c.srv.lockWaiters.Await(ctx, st, queue.Dir(), found[0])
			}
		}
		if err == nil {
			c.awaitFinish(i, &reply{flags: valid | done, rev: st.View().Applied()})
		}
		return err
	})
}

// watchStream serves a WATCH or WAIT. It is a visible.Receiver.
type watchStream struct {
	*conn
	index   int32 // the request's index in conn.requests
	watch   *store.Watch
	changes *visible.Changes // the watch's changes that the client's permissions let it see
	ends    bool             // the stream ends after revision until
	until   int64
	sent    int64 // changes sent, but not added to Counts.Events yet

	previous   bool // each change includes the version that it replaced
	sameRights bool // the stream ends when the user's read permissions change

	turn *moveTurn // nil unless the client follows the list of nodes with this watch
}

// startWatch serves a stream from a watch of the request's glob. A watch with an end revision is opened
// only after the store has applied that revision. So the stream is complete as soon as the watch has no
// more changes.
func (c *conn) startWatch(i int32, from int64, serve func(*watchStream, context.Context) error) error {
	g, err := c.compileGlob(i)
	if err != nil {
		return err
	}
	who := c.who
	if !who.User().MaySearch(g) {
		return rights.ErrDenied
	}

	w := &watchStream{conn: c, index: i, until: c.call.Until, previous: c.call.Previous}
	w.sameRights = c.call.Verb == proto.Request_WATCH && c.call.SameRights
	if w.ends = c.call.Verb == proto.Request_WATCH && c.call.All(proto.HasUntil); w.ends {
		return c.startStream(i, func(ctx context.Context) error {
			if err := c.cfg.Store.Await(ctx, w.until); err != nil {
				return err
			}
			if err := w.open(g, from, who); err != nil {
				return err
			}
			defer w.closeWatch()
			return serve(w, ctx)
		})
	}

	if err := w.open(g, from, who); err != nil {
		return err
	}
	c.mu.Lock()
	c.requests.all[i].watch = w.changes
	c.mu.Unlock()
	isOfAll := c.call.Verb == proto.Request_WATCH && g.String() == "/**"
	followsNodes := c.call.Verb == proto.Request_WATCH && g.String() == addrGlob
	err = c.startStream(i, func(ctx context.Context) error {
		defer w.closeWatch()
		if followsNodes {
			w.turn = &moveTurn{conn: c, isDue: make(chan struct{}, 1)}
			c.srv.limits.HandOver.AddNodeWatch(w.turn)
			defer c.srv.limits.HandOver.Remove(w.turn)
		}
		if isOfAll {
			c.watchesAll.Add(1)
			defer c.watchesAll.Add(-1)
		}
		return serve(w, ctx)
	})
	if err != nil {
		w.watch.Close()
	}
	return err
}

// open begins the watch.
func (w *watchStream) open(g store.Glob, from int64, who *rights.Login) (err error) {
	first := cmp.Or(from, w.cfg.Store.View().Applied()+1)
	if w.ends {
		w.watch, err = api.WatchUntil(w.cfg.Store, g, from, w.until)
	} else {
		w.watch, err = api.Watch(w.cfg.Store, g, from)
	}
	if err != nil {
		return err
	}
	if w.previous {
		w.watch.IncludePrevious()
	}
	w.changes = visible.NewChanges(w.watch, g, who)
	if w.sameRights {
		if err = w.changes.EndWithRights(w.cfg.Store, first); err != nil {
			w.watch.Close()
		}
	}
	return err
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
		if r := watchReply(ev); !w.awaitSend(w.index, &r) {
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
	w.cfg.Counts.Events.Add(1)
	w.awaitFinish(w.index, &r)
	return nil
}

// AwaitShown implements visible.Receiver. It returns io.EOF for a change after the end of the stream.
func (w *watchStream) AwaitShown(ctx context.Context, ev *store.Event) error {
	if w.ends && ev.Seqn > w.until {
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
	case !w.ends:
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

// serveProgress answers with a revision up to which this connection's watches have sent all
// changes, and with the tags of the watches for which that is not known at the moment. So a client
// whose watch has been quiet for long can continue at another node, whose history may begin later
// than the last change. The response also has the milliseconds of Server.Spread.
func (c *conn) serveProgress(i int32) error {
	spread := int32(c.scratch.failover.spread().Milliseconds())
	c.mu.Lock()
	defer c.mu.Unlock()
	// Read the revision before examining the watches below. Otherwise it could cover a change that a
	// watch has not sent yet.
	r := reply{flags: valid | done, rev: c.cfg.Store.Offered()}
	r.length, r.hasLen = spread, spread > 0
	for k := range c.requests.all {
		if s := &c.requests.all[k]; s.watch != nil && s.linked && !s.watch.Quiet() {
			r.value = binary.AppendUvarint(r.value, uint64(uint32(s.tag)))
		}
	}
	c.finishLocked(i, &r)
	return nil
}
