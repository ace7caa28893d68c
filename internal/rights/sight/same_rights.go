package sight

import (
	"sync/atomic"

	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/store"
)

// sameRights is the state of a watch that ends when its user may read other files.
//
// The client continues a lost watch at its position, and the next node looks for changes of the
// rights from there on. So no position may pass a change that was not checked. Changes do not,
// because Next checks the user after it has read them. Heartbeats do not, because they ask Quiet.
type sameRights struct {
	store   *store.Store
	from    int64                       // changes of the rights from this revision on are not checked yet
	checked atomic.Pointer[rights.User] // the version of the user at the latest check
}

// EndWithRights makes Next return rights.ErrChanged once the user may read other matches of the
// glob than before revision from, the first one of the watch. It returns that error itself if that
// is so already. Call it before Next.
func (c *Changes) EndWithRights(st *store.Store, from int64) error {
	if c.who.Name() == "" {
		return nil // the rights of the cluster's secrets never change
	}
	c.same = &sameRights{store: st, from: from}
	return c.same.check(c.who.User(), c.glob)
}

// check returns rights.ErrChanged if the present version of the user ends the watch. s may be nil.
func (s *sameRights) check(now *rights.User, g store.Glob) error {
	if s == nil || now == s.checked.Load() {
		return nil
	}
	if err := now.CheckReading(s.store, g, s.from, s.checked.Load()); err != nil {
		return err
	}
	s.from = max(s.from, now.LatestRev()+1)
	s.checked.Store(now)
	return nil
}

// Quiet is store.Watch.Quiet: if store.Store.Offered returned r before, the client may continue
// after r. It is false while a change of the rights may still end the watch. Any goroutine may call
// it.
func (c *Changes) Quiet() bool {
	return c.watch.Quiet() && (c.same == nil || c.same.checked.Load() == c.who.User())
}
