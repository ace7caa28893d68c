package visible

import (
	"slices"

	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/store"
)

// Changes is a store.Watch as a client sees it: without the changes that the user's present rules hide. If
// new rules hide or reveal a match, the watch ends: see EndWithRights. So all changes of a watch are filtered
// alike, and a new watch can resume within a revision by their number: see Part.
//
// One goroutine at a time may call the methods.
type Changes struct {
	watch *store.Watch
	glob  store.Glob
	who   *rights.Login
	user  *rights.User // the version of the user whose rules have filtered the latest changes
	same  *sameRights  // same ends the watch if the user's read rights change. It is nil unless EndWithRights was called.

	wake     func()      // see WakeWith; may be nil
	unfollow func() bool // keeps the replacement of user from calling wake; may be nil

	partRev int64 // the latest revision from which the client has received a change
	part    int   // how many changes of partRev the client has received
	skip    int   // how many changes of partRev the client has from an earlier watch, and Next has yet to drop

	batch   []store.Event  // the result of the latest Next, which Receive hands out
	pending []store.Event  // the part of batch that Receive has not returned
	lent    *[]store.Event // the pool's buffer from which batch comes; may be nil
	isKept  bool           // Receiver.Keep has been called for batch

	// Next returns very large revisions in parts. The last visible change of a part waits in delayed until it
	// is known whether more visible changes follow.
	delayed []store.Event
}

// NewChanges returns the changes of a watch of g that a client may see.
func NewChanges(w *store.Watch, g store.Glob, who *rights.Login) *Changes {
	return &Changes{watch: w, glob: g, who: who}
}

// WakeWith makes the watch call wake whenever Next may have changes or an error, also if that is so
// already: see store.Watch.WakeWith. The Receiver's Idle must then return an error, and the caller calls
// Receive again after wake. Call WakeWith before Next, and Close at the end.
func (c *Changes) WakeWith(wake func()) {
	c.wake = wake
	c.watch.WakeWith(wake)
	if c.takeRules() != nil {
		wake()
	}
}

// Wake makes Receive look for changes again, and so call the Receiver's Idle. Any goroutine may call it.
func (c *Changes) Wake() { c.watch.Wake() }

// Close ends the watch.
func (c *Changes) Close() {
	c.watch.Close()
	if c.unfollow != nil {
		c.unfollow()
	}
}

// SkipReceived makes a resumed watch skip the first n visible changes of revision rev, which the client
// already has. Call it before Next.
func (c *Changes) SkipReceived(rev int64, n int) { c.partRev, c.part, c.skip = rev, n, n }

// Next appends the visible changes that are available to buf[:0]: see store.Watch.Next. The result can
// be empty although the watch's Ready channel has fired. It returns rights.ErrDenied once the client may
// read no path that the glob matches. For rights.ErrChanged, see EndWithRights.
func (c *Changes) Next(buf []store.Event, limit int) ([]store.Event, error) {
	events, err := c.watch.Next(buf[:0], limit)
	if err := c.takeRules(); err != nil { // must follow the read of the changes: see rights.Users.Change
		return nil, err
	}
	if err != nil || len(events) == 0 {
		return events, err
	}
	return c.dropReceived(c.dropHidden(events)), nil
}

// takeRules notes the present version of the user, and returns an error if that ends the watch.
func (c *Changes) takeRules() error {
	if c.setUser(c.who.User()); !c.user.MaySearch(c.glob) {
		return rights.ErrDenied
	}
	return c.same.check(c.user, c.glob)
}

// setUser notes a version of the user, whose replacement calls c.wake.
func (c *Changes) setUser(u *rights.User) {
	if u != c.user && c.wake != nil {
		if c.unfollow != nil {
			c.unfollow()
		}
		c.unfollow = u.AfterReplaced(c.wake)
	}
	c.user = u
}

// Replaced returns a channel that is closed when the rules have changed since Next.
func (c *Changes) Replaced() <-chan struct{} { return c.user.Replaced() }

// Send has to be called before each change from Next is sent, with the changes that are still unsent. It
// calls await, which returns once the client may receive the first change, for example when that change
// is on disk. Send then returns events without the changes that newer rules hide, or an error of Next. The
// first change in the result counts as received. With an error of await, the result is the unsent changes.
func (c *Changes) Send(events []store.Event, await func(first *store.Event) error) ([]store.Event, error) {
	for len(events) > 0 {
		if err := await(&events[0]); err != nil {
			return events, err
		}
		if c.who.User() != c.user {
			if err := c.takeRules(); err != nil {
				return nil, err
			}
			events = Events(c.user, c.glob, events) // another change can be the first one now
			continue
		}

		if rev := events[0].Seqn; rev != c.partRev {
			c.partRev, c.part = rev, 0
		}
		c.part++
		return events, nil
	}
	return nil, nil
}

// Part returns how many changes the client has received of the revision of its latest change.
func (c *Changes) Part() int { return c.part }

// dropHidden removes the hidden changes, and sets each change's More as if they did not exist. It holds back
// the last visible change of a partly read revision, since the rest of that revision may be hidden.
func (c *Changes) dropHidden(events []store.Event) []store.Event {
	if len(c.delayed) > 0 {
		events, c.delayed = slices.Insert(events, 0, c.delayed...), nil
	}
	if shows(c.user, c.glob) == nil {
		return events
	}
	events = Events(c.user, c.glob, events)
	if last := len(events) - 1; last >= 0 && events[last].More {
		c.delayed = append(c.delayed, events[last])
		return slices.Delete(events, last, last+1)
	}
	return events
}

// dropReceived removes the changes that the client has from an earlier watch.
func (c *Changes) dropReceived(events []store.Event) []store.Event {
	n := 0
	for n < min(c.skip, len(events)) && events[n].Seqn == c.partRev {
		n++
	}
	if c.skip -= n; n < len(events) {
		c.skip = 0
	}
	if n == 0 {
		return events
	}
	return slices.Delete(events, 0, n)
}

// Events removes the changes that a user may not see from the result of Watch.Next, for a watch of
// g. If the last revision is incomplete, its last visible change has More set, whether others
// follow or not.
func Events(who *rights.User, g store.Glob, events []store.Event) []store.Event {
	shown := shows(who, g)
	if shown == nil || len(events) == 0 {
		return events
	}
	rest := events[len(events)-1]
	events = slices.DeleteFunc(events, func(ev store.Event) bool { return !shown(ev.Path) })
	markRevisions(events, 1)
	if last := len(events) - 1; last >= 0 && rest.More && events[last].Seqn == rest.Seqn {
		events[last].More = true
	}
	return events
}
