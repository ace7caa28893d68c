package server

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/past"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/rights/visible"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// readAtRev answers a read at a given revision. It answers at once from the history if it can. Otherwise
// it waits until the revision is applied and durable, or reads the journal. Both can take long, so such
// a request counts as a stream.
func (c *conn) readAtRev(rd *read) error {
	v, err := c.cfg.Store.At(rd.rev)
	switch {
	case errors.Is(err, store.ErrFuture), err == nil && c.neededFor(v, rd) > 0:
		return c.readLater(rd, c.awaitView)
	case errors.Is(err, store.ErrTooLate) && c.call.Past:
		if err := rd.checkRights(visible.New(c.ctx, c.cfg.Store.View(), rd.who.User())); err != nil {
			return err
		}
		if rd.glob != nil && rd.stream && rd.page == nil && !rd.queued {
			return c.startStream(rd.index, func(ctx context.Context) error { return c.streamPastWalk(ctx, rd) })
		}
		// The view comes from the journal, and durable.Tracker can vouch only for views of the live store.
		rd.onDisk = false
		return c.readLater(rd, c.pastView)
	case err == nil:
		c.answerRead(v, rd)
	}
	return err
}

// readLater answers a read from the view that await returns.
func (c *conn) readLater(rd *read, await func(context.Context, *read) (store.View, error)) error {
	return c.startStream(rd.index, func(ctx context.Context) error {
		v, err := await(ctx, rd)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		c.keepView(rd, v)
		defer c.dropView(rd)
		if !c.hasTurn(rd.index) && rd.isExpensive(v, rd.who.User()) {
			if err := c.takeTurn(ctx, rd.index, rd.peakBytes(v)); err != nil {
				return err
			}
		}
		c.answerLongRead(ctx, v, rd)
		return nil
	})
}

// awaitView returns the state at the revision of a read, when the client may see the answer.
func (c *conn) awaitView(ctx context.Context, rd *read) (store.View, error) {
	if err := c.cfg.Store.Await(ctx, rd.rev); err != nil {
		return store.View{}, err
	}
	v, err := c.cfg.Store.At(rd.rev)
	if err != nil || c.showsPresent(rd) {
		return v, err
	}
	return c.srv.durable.AwaitView(ctx, v, rd.shownPath(), time.Now())
}

// awaitPast waits until the client may see the revision that a read takes from this node's journal, which may
// have changes that are on no other disk yet. It then waits for the read's turn.
func (c *conn) awaitPast(ctx context.Context, rd *read) error {
	if !c.showsPresent(rd) {
		if err := c.srv.durable.AwaitRev(ctx, rd.rev, rd.path, time.Now()); err != nil {
			return err
		}
	}
	return c.takeTurn(ctx, rd.index, past.ReadBytes)
}

// pastView returns the state at the revision of a read from the journal of this node.
func (c *conn) pastView(ctx context.Context, rd *read) (v store.View, err error) {
	if err := c.awaitPast(ctx, rd); err != nil {
		return v, err
	}
	if rd.verb != proto.Request_GET {
		return c.cfg.Past.View(ctx, rd.rev, rd.path)
	}

	// Stop at the first part in which the path exists. One file below the path proves that it is a
	// directory, so the rest need not be read.
	for part, err := range c.cfg.Past.Parts(ctx, rd.rev, rd.path) {
		if err != nil {
			return store.View{}, err
		}
		if _, rev := visible.New(ctx, part.View, rd.who.User()).Get(rd.path); rev != store.Missing {
			return part.View, nil
		}
		v = part.View
	}
	return v, nil
}

// streamPastWalk answers a WALK at an old revision from the journal, with one response for each file. It
// reads the files in parts, since they may not fit into memory together.
func (c *conn) streamPastWalk(ctx context.Context, rd *read) error {
	if err := c.awaitPast(ctx, rd); err != nil {
		return err
	}
	who, send, goesOn := rd.who.User(), c.walkSender(rd, valid|isSet), true
	if err := rd.checkRights(visible.New(ctx, c.cfg.Store.View(), who)); err != nil {
		return err
	}
	defer c.dropView(rd)
	for part, err := range c.cfg.Past.Parts(ctx, rd.rev, rd.path) {
		if err != nil {
			return err
		}
		c.keepView(rd, part.View)
		part.Search(ctx, who, rd.globIn(visible.New(ctx, part.View, who)), func(f *store.File) bool {
			goesOn = send(f)
			return goesOn
		})
		if err := ctx.Err(); err != nil {
			return err
		}
		if !goesOn || part.IsLast() {
			break
		}
		c.dropView(rd)
		if err := c.takeTurn(ctx, rd.index, past.ReadBytes); err != nil {
			return err
		}
	}
	c.awaitFinish(rd.index, &reply{flags: done})
	return nil
}

// servePastRev answers a REV with the revision that the tree had at a time, or else with that of the
// latest change at or below a path. The response repeats the revision in the field at, which the
// protocol promises.
func (c *conn) servePastRev(i int32) error {
	if !c.allows(access.Read) {
		return errNoAccess
	}
	if len(c.call.Path) > store.MaxPath {
		return store.ErrBadPath
	}
	c.srv.durable.NoteSeen()
	byTime, at := c.call.All(proto.HasTime), time.UnixMilli(c.call.Time)
	path, who, local := string(c.call.Path), c.who, c.call.Local

	return c.startStream(i, func(ctx context.Context) (err error) {
		if !local {
			if err := c.cfg.Node.Sync(ctx); err != nil {
				return err
			}
		}
		if err := c.takeTurn(ctx, i, past.ReadBytes); err != nil {
			return err
		}
		var rev int64
		if byTime {
			rev, err = c.cfg.Past.RevAt(ctx, at)
		} else {
			rev, err = api.LastChange(ctx, c.cfg.Past, c.srv.durable, c.cfg.Store, path, who.User())
		}
		if err == nil {
			c.awaitFinish(i, &reply{flags: valid | done, rev: rev, at: rev})
		}
		return err
	})
}

// serveLog answers with a page of past changes.
func (c *conn) serveLog(i int32) error {
	if len(c.call.Path) > store.MaxPath {
		return store.ErrBadPath
	}
	if err := checkLength("the filter", len(c.call.Value), maxLogFilter); err != nil {
		return err
	}
	q, who, local := past.LogQuery{Path: string(c.call.Path)}, c.who, c.call.Local
	if len(c.call.Value) > 0 && json.Unmarshal(c.call.Value, &q.LogFilter) != nil {
		return errLogFilter
	}
	c.srv.durable.NoteSeen()

	return c.startStream(i, func(ctx context.Context) error {
		if !local {
			err := c.cfg.Node.Sync(ctx)
			if err != nil {
				return err
			}
		}
		page, err := c.searchLog(ctx, i, q, who)
		if err != nil {
			return err
		}
		value, err := json.Marshal(page)
		if err == nil {
			c.finishBuilt(i, &reply{flags: valid | done, value: value})
		}
		return err
	})
}

// searchLog returns a page when the client may see it. A search can take long, and begins again if
// the client's rights have changed meanwhile.
func (c *conn) searchLog(ctx context.Context, i int32, q past.LogQuery, who *rights.Login) (*proto.LogPage, error) {
	if q.Gone != nil {
		return c.searchGone(ctx, i, q, who)
	}
	for {
		if err := c.takeTurn(ctx, i, past.LogPeakBytes); err != nil {
			return nil, err
		}
		user := who.User()
		page, err := c.cfg.Past.Log(ctx, q, user)
		if err == nil && len(page.Changes) > 0 && !c.srv.durable.IsShown(q.Path, page.Changes[0].Rev) {
			c.pauseTurn(i)
			err = c.srv.durable.AwaitRev(ctx, page.Changes[0].Rev, q.Path, time.Now())
		}
		if err != nil || who.User() == user {
			return page, err
		}
	}
}

// maxLogFilter is the most bytes in the filter of a LOG.
const maxLogFilter = 64 << 10

var errLogFilter = otherError("the value of LOG is not a filter in JSON")
