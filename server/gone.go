package server

import (
	"context"
	"time"

	"github.com/ha/doozer/internal/meta/services"
	"github.com/ha/doozer/internal/past"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/visible"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// searchGone answers a LOG that asks for the service instances that are gone. In the durable mode, it
// first waits until their files are durable.
func (c *conn) searchGone(ctx context.Context, i int32, q past.LogQuery, who *rights.Login) (*proto.LogPage, error) {
	if err := store.CheckPath(q.Path); err != nil {
		return nil, err
	}
	if err := c.takeTurn(ctx, i, past.LogPeakBytes); err != nil {
		return nil, err
	}
	all, began := c.cfg.Store.View(), time.Now()
	for _, top := range services.RecordDirs() {
		if c.srv.durable.NeededFor(all, top+q.Path) > 0 {
			c.pauseTurn(i)
		}
		if _, err := c.srv.durable.AwaitView(ctx, all, top+q.Path, began); err != nil {
			return nil, err
		}
	}

	v := visible.New(ctx, all, who.User()).EndingWith(ctx)
	if err := v.CheckPath(q.Path); err != nil {
		return nil, err
	}
	list := c.cfg.Past.GoneInstances(v, past.GoneQuery{GoneFilter: *q.Gone, Path: q.Path, Now: c.cfg.Node.Now()})
	return &proto.LogPage{Gone: list}, ctx.Err()
}
