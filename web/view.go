package web

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/past"
	"github.com/ha/doozer/internal/rights/visible"
	"github.com/ha/doozer/store"
)

// This file selects the state of the store that a read shows, and waits for later states.

// awaitMax is how long a read waits for a revision that this node has not reached.
const awaitMax = 5 * time.Second

// journalMax is how long a read waits for the journal. It is less than writeTimeout, so the error can
// still be sent.
const journalMax = 25 * time.Second

// viewOfPath returns the state of the store that the URL parameters select, for a request about a file
// or a directory: see selectView.
func (rq *request) viewOfPath(q *query, path string) (visible.View, error) {
	return rq.selectView(q, path, func(v visible.View) error { return v.CheckPath(path) })
}

// directoryHeader says that a glob is the path of a directory at present.
const directoryHeader = "Doozer-Directory"

// viewOfGlob returns the state of the store that the URL parameters select, for a request about the
// files that match g: see selectView. It also waits for a turn, with the memory that weigh returns. Searches in the
// view end with the client.
//
// If *g is the path of a directory in that state, viewOfGlob replaces it by the glob of the files below.
func (rq *request) viewOfGlob(q *query, g *store.Glob, weigh func(visible.View) int) (visible.View, error) {
	asked := *g
	resolve := func() (visible.View, error) {
		v, err := rq.selectView(q, asked.String(), func(v visible.View) error { return v.CheckGlob(asked) })
		if err == nil {
			*g = v.Resolve(asked)
		}
		return v, err
	}
	v, err := resolve()
	if err == nil {
		v, err = rq.turnWithView(v, weigh(v), resolve)
	}
	if err != nil {
		return v, err
	}
	if g.String() != asked.String() {
		rq.w.Header().Set(directoryHeader, "1")
	}
	return rq.endingWithClient(v), nil
}

// selectView returns the store as the sender sees it, in the state that the URL parameters select. "rev"
// selects a revision in the history. "at" selects a revision or a time, also if only the journal has it.
// The default is the current state: see presentView. path is the file, or the glob of the files, that
// the request is about. check returns an error if the sender may read none of them.
func (rq *request) selectView(q *query, path string, check func(visible.View) error) (visible.View, error) {
	rev, local := q.number("rev"), q.flag("local")
	pastRev, pastTime := q.moment(rq.cfg.Node.Now())

	all, err := rq.cfg.Store.View(), q.err
	switch {
	case err != nil:
	case pastRev > 0 || !pastTime.IsZero():
		// Check the permissions first, so that a refused request does not read the journal.
		if err = check(rq.visible(all)); err == nil {
			all, err = rq.pastView(path, pastRev, pastTime, local)
		}
	case rev > 0:
		all, err = rq.viewAt(path, rev)
	default:
		all, err = rq.presentView(path, local)
	}
	if err != nil {
		return visible.View{}, err
	}

	v := rq.visible(all)
	return v, check(v)
}

// presentView returns a state with every write that any node acknowledged before the request. If local
// is true, it returns this node's own state, which may be stale.
func (rq *request) presentView(path string, local bool) (store.View, error) {
	began := time.Now()
	if err := rq.syncUnless(local); err != nil {
		return store.View{}, err
	}
	present := rq.cfg.Store.View()
	if local {
		if v, ready := api.LocalView(rq.durable, present, path); ready {
			return v, nil
		}
	}
	return rq.durable.AwaitView(rq.ctx, present, path, began)
}

// syncUnless waits until the store is recent enough for a linearizable read. If local is true, it
// returns at once, and so needs no quorum. A read does this before it queues for a turn, and need not repeat it.
func (rq *request) syncUnless(local bool) error {
	if local || rq.hasQueued {
		return nil
	}
	return rq.cfg.Node.Sync(rq.ctx)
}

// pastView returns the state at revision rev, or at the given time if rev is 0. It reads this node's
// history or journal. A search for a time, and a read of the journal, need a turn.
func (rq *request) pastView(path string, rev int64, at time.Time, local bool) (v store.View, err error) {
	if rev == 0 {
		if rev, err = rq.revAt(at, local); err != nil {
			return v, err
		}
	}
	if v, err = rq.viewAt(path, rev); !errors.Is(err, store.ErrTooLate) {
		return v, err
	}
	// The journal of this node may have changes that are on no other disk.
	if err := rq.durable.AwaitRev(rq.ctx, rev, path, time.Now()); err != nil {
		return v, err
	}
	if err := rq.awaitPastTurn(); err != nil {
		return v, err
	}
	ctx, cancel := context.WithTimeout(rq.ctx, journalMax)
	defer cancel()
	return rq.cfg.Past.View(ctx, rev, path)
}

// revAt returns the revision that the tree had at a time.
func (rq *request) revAt(at time.Time, local bool) (int64, error) {
	if err := rq.syncUnless(local); err != nil {
		return 0, err
	}
	if err := rq.awaitPastTurn(); err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(rq.ctx, journalMax)
	defer cancel()
	return rq.cfg.Past.RevAt(ctx, at)
}

// awaitPastTurn waits for a turn to read the past, unless the request has one. So it changes nothing in a plan,
// whose goroutines share the request.
func (rq *request) awaitPastTurn() error {
	if rq.turn.isHeld() {
		return nil
	}
	return rq.awaitTurn(past.ReadBytes)
}

// viewAt returns the state at a revision from the history.
func (rq *request) viewAt(path string, rev int64) (store.View, error) {
	ctx, cancel := context.WithTimeout(rq.ctx, awaitMax)
	defer cancel()
	err := rq.cfg.Store.Await(ctx, rev)
	if errors.Is(err, context.DeadlineExceeded) {
		err = otherError(http.StatusServiceUnavailable,
			fmt.Sprintf("revision %d is not reached; this node is at %d", rev, rq.cfg.Store.View().Applied()))
	}
	if err != nil {
		return store.View{}, err
	}
	v, err := rq.cfg.Store.At(rev)
	if err != nil {
		return v, err
	}
	return rq.durable.AwaitView(rq.ctx, v, path, time.Now())
}

// checkReached refuses a client that knows a revision which this cluster has not reached. That revision
// is from an earlier cluster, which was ahead of this one because a clock was wrong. Without the error
// the client would silently wait for later revisions. If there is no quorum to confirm this, the client
// may wait.
func (s *Server) checkReached(ctx context.Context, rev int64) error {
	st := s.cfg.Store
	if rev <= st.View().Applied() || s.cfg.Node.Sync(ctx) != nil {
		return nil
	}
	// Wait a little longer, because Sync does not wait for the latest revisions if they are no-ops.
	ctx, cancel := context.WithTimeout(ctx, awaitMax)
	defer cancel()
	if st.Await(ctx, rev) == nil {
		return nil
	}
	return fmt.Errorf("%w: revision %d is from another cluster; this cluster is at %d",
		store.ErrTooLate, rev, st.View().Applied())
}

// awaitVisible serves a long poll of path. It calls done with the sender's view of the store, and again
// after changes of files that match glob, until done returns true or the timeout (most) expires. Once it
// has to wait, the request counts toward the limit on watches.
func (rq *request) awaitVisible(path, glob string, most time.Duration, done func(visible.View) bool) (visible.View, error) {
	rq.allowWait(most)
	var refused error
	last, err := rq.awaitFiles(glob, most, func(v store.View) bool {
		if done(rq.visible(v)) || most == 0 {
			return true
		}
		refused = rq.reserveWait()
		return refused != nil
	})
	v := rq.visible(last)
	return v, cmp.Or(refused, err, v.CheckPath(path)) // the rules may have changed meanwhile
}

// awaitFiles calls done with a view of the store, and again when a file that matches glob has changed,
// until done returns true or the timeout (most) expires. It returns the last view, in the durable mode
// only once the matching files are durable.
func (rq *request) awaitFiles(glob string, most time.Duration, done func(store.View) bool) (store.View, error) {
	until := time.Now().Add(most)
	for isOver := false; ; {
		// No view may be in use during the wait, because it would keep an old tree in memory.
		v := rq.cfg.Store.View()
		if done(v) || isOver {
			return v, rq.endWait(glob, v)
		}
		isOver = !rq.awaitChange(v.Applied(), until, glob)
	}
}

// waitContext returns a context that ends at a time, or with the request or the server.
func (rq *request) waitContext(until time.Time) (context.Context, context.CancelFunc) {
	ctx, stop := context.WithDeadline(rq.ctx, until)
	detach := context.AfterFunc(rq.serving, stop)
	return ctx, func() { detach(); stop() }
}

// awaitChange waits until a file that matches glob has changed after rev. It returns false if the
// deadline (until) passes first, or if the request or the server ends.
func (rq *request) awaitChange(rev int64, until time.Time, glob string) bool {
	ctx, stop := rq.waitContext(until)
	defer stop()

	g, err := store.CompileGlob(glob)
	if err != nil {
		return false
	}
	w, err := rq.cfg.Store.Watch(g, rev+1)
	if err != nil {
		return ctx.Err() == nil // The history no longer reaches back to rev, so the caller must look again.
	}
	defer w.Close()
	listed := rq.addLongPoll(g)
	defer func() { listed.RemoveAt(rq.cfg.Store.View().Applied()) }()

	for ctx.Err() == nil && rq.serving.Err() == nil {
		if changes, err := w.Next(nil, 1); len(changes) > 0 || err != nil {
			return true
		}
		select {
		case <-ctx.Done():
		case <-w.Ready():
		}
	}
	return false
}

// endWait finishes a long poll whose final view is last. In the durable mode, it waits until that view's
// files that match glob are durable. If that takes too long, it fails as other reads do.
func (rq *request) endWait(glob string, last store.View) error {
	switch {
	case rq.ctx.Err() != nil:
		return rq.ctx.Err()
	case rq.serving.Err() != nil:
		return api.ErrReadonly
	}
	_, err := rq.durable.AwaitView(rq.ctx, last, glob, time.Now())
	return err
}
