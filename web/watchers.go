package web

import (
	"context"
	"errors"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/meta/watchers"
	"github.com/ha/doozer/proto"
)

// maxWatcherRows limits the rows in the answer of /v1/watchers.
const maxWatcherRows = 10_000

// serveWatchers answers with the programs that follow some paths.
func (rq *request) serveWatchers() error {
	q := rq.parseQueryWithList("path", "rev", "wait", "since_ms", "ask", "each", "limit")
	query := &proto.WatchersQuery{Paths: q.values["path"], Rev: q.number("rev")}
	wait, each, limit := q.wait(), q.flag("each"), q.limit(maxWatcherRows)
	since := time.Duration(min(q.number("since_ms"), maxSince.Milliseconds())) * time.Millisecond
	asks := q.values.Get("ask") == "" || q.flag("ask")
	if since > 0 && wait == 0 || !asks && wait > 0 {
		q.fail("since_ms needs wait, and wait cannot be combined with ask=0")
	}
	if q.err != nil {
		return q.err
	}
	begun := time.Now().Add(-since)
	if wait > 0 {
		if err := rq.reserveWait(); err != nil {
			return err
		}
	}
	if err := rq.awaitTurn(rq.limits.WatchersBytes()); err != nil {
		return err
	}
	if err := api.CheckWatchersQuery(rq.cfg.Store.View(), rq.who.User(), query); err != nil {
		return err
	}
	rq.turn.turn.Pause()

	var fleet *watchers.Fleet
	var err error
	switch {
	case wait > 0:
		fleet, err = rq.awaitFleet(watchers.Change{Paths: query.Paths, Rev: query.Rev, Begun: begun}, wait)
	case asks:
		fleet, err = watchers.List(rq.ctx, rq.lookAtWatchers, query.Paths, query.Rev)
	default:
		fleet, err = watchers.ListUnasked(rq.ctx, rq.lookAtWatchers, query.Paths)
	}
	if err != nil {
		return err
	}
	return rq.send(fleet.Summary(each, limit))
}

// maxSince limits the parameter since_ms. A node knows the mirrors that have left for much less time.
const maxSince = 24 * time.Hour

func (rq *request) lookAtWatchers(ctx context.Context, q *proto.WatchersQuery) (*proto.Watchers, error) {
	return api.ListWatchers(ctx, rq.cfg.Node, rq.cfg.Store, rq.who, q)
}

// awaitFleet returns the fleet when its outcome is known, or after about the time wait. It always completes one list,
// which can take longer.
func (rq *request) awaitFleet(change watchers.Change, wait time.Duration) (*watchers.Fleet, error) {
	rq.allowWait(wait + treeTimeout)
	until := time.Now().Add(wait)
	ctx, stop := rq.waitContext(until.Add(treeTimeout))
	defer stop()
	fleet, err := watchers.Await(ctx, rq.lookAtWatchers, change, func(*watchers.Fleet) {
		if !time.Now().Before(until) {
			stop()
		}
	})
	switch {
	case fleet != nil && ctx.Err() != nil:
		return fleet, nil
	case errors.Is(err, context.Canceled) && rq.serving.Err() != nil:
		return nil, api.ErrReadonly
	}
	return fleet, err
}
