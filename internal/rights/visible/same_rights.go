package visible

import (
	"sync/atomic"

	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/store"
)

// sameRights is the state of a watch that ends when the set of files that its user may read changes.
//
// A client resumes a lost watch at its last position, and the next node checks for changed rights only
// from there on. So the position must never advance past an unchecked change of rights. Sent changes
// cannot do that, because Next checks the user after it has read them. Heartbeats cannot, because they
// call Quiet first.
type sameRights struct {
	store   *store.Store
	from    int64                       // changes of the rights from this revision on are not checked yet
	checked atomic.Pointer[rights.User] // the version of the user at the latest check
}

// EndWithRights makes Next and Send return rights.ErrChanged once the set of matches that the user may
// read has changed at or after from, the watch's first revision. If that has happened already,
// EndWithRights returns the error itself. Call it before Next.
func (c *Changes) EndWithRights(st *store.Store, from int64) error {
	if c.who.Name() == "" {
		return nil // a client that is no user loses all of its rights, or none
	}
	c.same = &sameRights{store: st, from: from}
	return c.same.check(c.who.User(), c.glob)
}

// check returns rights.ErrChanged if the set of g's matches that the user may read has changed. now is
// the present version of the user. s may be nil.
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

// Quiet is like store.Watch.Quiet: if it is true, the client may resume after any revision that
// store.Store.Offered returned before this call. It is false while an unchecked change of rights may
// still end the watch. Any goroutine may call it.
func (c *Changes) Quiet() bool {
	return c.watch.Quiet() && (c.same == nil || c.same.checked.Load() == c.who.User())
}
