package visible

import (
	"slices"

	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/store"
)

// Changes is a store.Watch as a client sees it. It returns each visible change once, whatever happens to
// the user's rules meanwhile.
//
// The rules can change while the changes of one revision are being sent. The client may already have the
// first change, whose More promises another. So the rules at the first sent change hold for the whole
// revision. But a client that has lost all access receives nothing.
//
// The visible changes of a revision are numbered, so that a new watch can resume after any of them: see
// Part. The rules in force when Next first reads from a revision determine all its numbers. If other
// rules are in force when the first change is sent, they can hide further changes, which leaves gaps in
// the numbers.
//
// One goroutine at a time may call the methods.
type Changes struct {
	watch *store.Watch
	glob  store.Glob
	who   *rights.Login
	user  *rights.User // the version of the user whose rules have filtered the latest changes
	// read is the version of the user at the latest call of Next. Its rules decide which changes of a
	// newly read revision get a number: see Part.
	read *rights.User
	same *sameRights // same ends the watch if the user's read rights change. It is nil unless EndWithRights was called.

	// numbers has the position of each change within its revision, for the changes that Next or Send
	// returned last. Its last element belongs to the last of these changes.
	numbers  []int
	counted  numbered // the latest revision that Next has read, and its number of visible changes so far
	earlier  numbered // the value of the field counted before the latest call of Next
	received numbered // the changes that the client has from an earlier watch

	begun int64 // the latest revision from which the client has received a change
	part  int   // the position of the last received change within its revision
	// numberer is the version of the user whose rules decide which changes get a number in the revision
	// that is being sent.
	numberer *rights.User
	// rules is the version of the user that was current when the client received the first change of the
	// revision that is being sent.
	rules *rights.User

	batch   []store.Event // the result of the latest Next, which Receive hands out
	pending []store.Event // the part of batch that Receive has not returned
	lent    *batchBuffer  // the pool's buffer from which batch and numbers come; may be nil
	isKept  bool          // Receiver.Keep has been called for batch

	// Next returns very large revisions in parts. incomplete is the revision that is only partly read, or
	// 0. Its last visible change waits in delayed until it is known whether more visible changes follow.
	incomplete    int64
	delayed       []store.Event
	delayedNumber int
}

// numbered says that n changes of revision rev have been numbered so far.
type numbered struct {
	rev int64
	n   int
	by  *rights.User // the rules that decide which changes get a number
}

// NewChanges returns the changes of a watch of g that a client may see.
func NewChanges(w *store.Watch, g store.Glob, who *rights.Login) *Changes {
	return &Changes{watch: w, glob: g, who: who}
}

// SkipReceived makes a resumed watch skip the first n changes of revision rev, which the client already
// has. The parameter by has the rules that numbered those changes: changes that it hides are not
// counted. Call SkipReceived before Next.
func (c *Changes) SkipReceived(rev int64, n int, by *rights.User) { c.received = numbered{rev, n, by} }

// Next appends the visible changes that are available to buf[:0]: see store.Watch.Next. The result can
// be empty although the watch's Ready channel has fired. It returns rights.ErrDenied once the client may
// read no path that the glob matches. For rights.ErrChanged, see EndWithRights.
func (c *Changes) Next(buf []store.Event, limit int) ([]store.Event, error) {
	events, err := c.watch.Next(buf[:0], limit)
	c.user = c.who.User() // must follow the read of the changes: see rights.Users.Change
	c.read = c.user
	if !c.user.MaySearch(c.glob) {
		return nil, rights.ErrDenied
	}
	if err := c.same.check(c.user, c.glob); err != nil {
		return nil, err
	}
	if err != nil || len(events) == 0 {
		return events, err
	}

	c.incomplete = 0
	if last := &events[len(events)-1]; last.More {
		c.incomplete = last.Seqn
	}
	events = c.dropReceived(events)
	c.earlier = c.counted
	return c.selectRead(events), nil
}

// Replaced returns a channel that is closed when the rules have changed since Next.
func (c *Changes) Replaced() <-chan struct{} { return c.user.Replaced() }

// Send has to be called before each change from Next is sent, with the changes that are still unsent. It
// calls await, which returns once the client may receive the first change, for example when that change
// is on disk. Send then returns events without the changes that newer rules hide. The first change in
// the result counts as received. For rights.ErrChanged, see EndWithRights.
func (c *Changes) Send(events []store.Event, await func(first *store.Event) error) ([]store.Event, error) {
	for len(events) > 0 {
		if err := await(&events[0]); err != nil {
			return nil, err
		}
		now, rev := c.who.User(), events[0].Seqn
		switch {
		case rev == c.begun && now != c.rules && !now.MaySearch(c.glob):
			return nil, nil
		case rev != c.begun && now != c.user:
			if err := c.same.check(now, c.glob); err != nil {
				return nil, err
			}
			c.user = now
			events = c.selectAgain(events) // another change can be the first one now
			continue
		case rev != c.begun:
			c.begun, c.numberer, c.rules = rev, c.numbererOf(rev), now
		}
		c.part = c.numbers[len(c.numbers)-len(events)]
		return events, nil
	}
	return nil, nil
}

// Part returns the number of the change that the client received last, and the revision of the user's
// rules by which the changes of its revision are numbered: see rights.User.LatestRev. rules is 0 for
// clients that are not users.
func (c *Changes) Part() (n int, rules int64) {
	if c.numberer == nil {
		return c.part, 0
	}
	return c.part, c.numberer.LatestRev()
}

// numbererOf returns the version of the user whose rules decide which changes of rev get a number. That
// is the version at the time when Next first read from rev. The latest call of Next must have read from
// rev.
func (c *Changes) numbererOf(rev int64) *rights.User {
	if rev == c.earlier.rev {
		return c.earlier.by
	}
	return c.read
}

// dropReceived removes the changes that the client has from an earlier watch.
func (c *Changes) dropReceived(events []store.Event) []store.Event {
	r := &c.received
	if r.n == 0 {
		return events
	}
	if c.begun != r.rev {
		c.begun, c.numberer, c.rules = r.rev, c.user, c.user
		c.counted = numbered{rev: r.rev, by: c.user}
	}

	before, now, k := shows(r.by, c.glob), shows(c.numberer, c.glob), 0
	for ; k < len(events) && events[k].Seqn == r.rev && r.n > 0; k++ {
		if before == nil || before(events[k].Path) {
			r.n--
		}
		if now == nil || now(events[k].Path) {
			c.counted.n++
		}
	}

	if k < len(events) {
		r.n = 0
	}
	return slices.Delete(events, 0, k)
}

// selectRead numbers the changes that Next has read, and removes hidden ones.
func (c *Changes) selectRead(events []store.Event) []store.Event {
	c.numbers = c.numbers[:0]
	events = c.number(events)
	if len(c.delayed) > 0 {
		events, c.numbers = slices.Insert(events, 0, c.delayed...), slices.Insert(c.numbers, 0, c.delayedNumber)
		c.delayed = c.delayed[:0]
	}

	also := c.read
	if c.earlier.rev == c.begun {
		also = c.rules
	}
	if shown := shows(also, c.glob); also != c.earlier.by && shown != nil {
		events = c.hide(events, func(ev *store.Event) bool { return ev.Seqn == c.earlier.rev && !shown(ev.Path) })
	}
	return c.endRevisions(events)
}

// selectAgain removes the changes that new rules hide.
func (c *Changes) selectAgain(events []store.Event) []store.Event {
	if len(c.delayed) > 0 {
		events, c.numbers = append(events, c.delayed...), append(c.numbers, c.delayedNumber)
		c.delayed = c.delayed[:0]
	}
	if shown := shows(c.user, c.glob); shown != nil {
		events = c.hide(events, func(ev *store.Event) bool { return !shown(ev.Path) })
	}
	return c.endRevisions(events)
}

// number appends each change's position within its revision to c.numbers. It removes the changes that
// the user's rules hid when their revision was first read. Those get no position.
func (c *Changes) number(events []store.Event) []store.Event {
	now, earlier, kept := shows(c.read, c.glob), shows(c.earlier.by, c.glob), 0
	for i := range events {
		ev := &events[i]
		if ev.Seqn != c.counted.rev {
			c.counted = numbered{rev: ev.Seqn, by: c.read}
		}
		shown := now
		if ev.Seqn == c.earlier.rev {
			shown = earlier
		}
		if shown != nil && !shown(ev.Path) {
			continue
		}
		c.counted.n++
		c.numbers = append(c.numbers, c.counted.n)
		if kept < i {
			events[kept] = *ev
		}
		kept++
	}
	clear(events[kept:])
	return events[:kept]
}

// hide removes the changes for which hidden is true from events, and their numbers from c.numbers.
func (c *Changes) hide(events []store.Event, hidden func(ev *store.Event) bool) []store.Event {
	numbers, kept := c.numbers[len(c.numbers)-len(events):], 0
	for i := range events {
		if !hidden(&events[i]) {
			events[kept], numbers[kept] = events[i], numbers[i]
			kept++
		}
	}
	clear(events[kept:])
	c.numbers = numbers[:kept]
	return events[:kept]
}

// endRevisions sets each change's More as if the hidden changes did not exist. It holds back the last
// change of a partly read revision if the remaining changes of that revision may be hidden.
func (c *Changes) endRevisions(events []store.Event) []store.Event {
	markRevisions(events, 1)
	last := len(events) - 1
	if last < 0 || events[last].Seqn != c.incomplete {
		return events
	}

	rules := c.user
	if c.incomplete == c.begun {
		rules = c.rules
	}
	if shows(rules, c.glob) == nil && shows(c.numbererOf(c.incomplete), c.glob) == nil {
		events[last].More = true
		return events
	}
	c.delayed, c.delayedNumber = append(c.delayed, events[last]), c.numbers[len(c.numbers)-1]
	c.numbers = c.numbers[:len(c.numbers)-1]
	return slices.Delete(events, last, last+1)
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
