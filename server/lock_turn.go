package server

import (
	"context"

	"github.com/ha/doozer/internal/meta/lockqueue"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/store"
)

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
