package rights

import (
	"context"
	"sync"
	"time"
)

// A search rests after it has looked at SearchPart files. That takes some milliseconds, and never
// counts as more than SearchPartTime, because the search may also have waited for a slow client.
const (
	SearchPart     = 4096
	SearchPartTime = 5 * time.Millisecond
)

// Pace limits the time that the searches of a user through hidden files cost a node. The searches
// of all users together keep at most one processor busy: after each part of its work, a search
// rests for as long as that took, one search after the other.
//
// A search can also end without a rest, because it was short or cancelled. The user owes that work.
// Once files >= SearchPart, the user's next search rests for it before it looks at any file. So a
// user owes less than one part, and one more for each search that runs at the same time.
type Pace struct {
	rests  *restQueue
	paying chan struct{} // holds an element while a search rests for owed work: the user's others wait for it

	mu    sync.Mutex
	files int           // that the user's searches have looked at, and not rested for
	owed  time.Duration // the time that this took, without the rests so far
}

func newPace(rests *restQueue) *Pace { return &Pace{rests: rests, paying: make(chan struct{}, 1)} }

// Begin returns when a search may look at the next part of the files. If ctx ends before, it
// returns false.
func (p *Pace) Begin(ctx context.Context) bool {
	if !p.mustRest() {
		return true
	}
	select {
	case p.paying <- struct{}{}:
		defer func() { <-p.paying }()
	case <-ctx.Done():
		return false
	}

	for p.mustRest() {
		if !p.restForOwed(ctx) {
			return false
		}
	}
	return true
}

// mustRest reports whether the user owes a part or more. Past time in which no search has rested
// pays for it, too.
func (p *Pace) mustRest() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.files < SearchPart {
		return false
	}
	if p.rests.takeSpare(p.owed) {
		p.files, p.owed = 0, 0
	}
	return p.files > 0
}

// restForOwed rests for at most SearchPartTime of the owed work, so that the searches of other
// users have their turns in between.
func (p *Pace) restForOwed(ctx context.Context) bool {
	p.mu.Lock()
	part := min(p.owed, SearchPartTime)
	p.mu.Unlock()
	unpaid, ok := p.rests.rest(ctx, part)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.owed = max(0, p.owed-(part-unpaid)); ok && p.owed == 0 {
		p.files = 0
	}
	return ok
}

// Rest returns when a search may continue, after it has looked at files for the time worked. If ctx
// ends before, Rest returns false at once, and the user owes the work. The searches of other users
// do not rest for it. Otherwise a client that cancels many searches would stop those of all users.
func (p *Pace) Rest(ctx context.Context, files int, worked time.Duration) bool {
	unpaid, ok := p.rests.rest(ctx, worked)
	if !ok {
		p.Owe(files, unpaid)
	}
	return ok
}

// Owe notes the work of a search that has ended without a rest for it.
func (p *Pace) Owe(files int, worked time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.files += files
	p.owed += worked
}

// restQueue lets the searches of all users rest one after the other.
type restQueue struct {
	mu   sync.Mutex
	free time.Time // the end of all rests so far
}

// maxSpare is how much time without rests can pay for later work.
const maxSpare = time.Second

// rest returns after a rest of that length, which begins after all earlier ones. If ctx ends
// before, it returns what is left of the rest.
func (q *restQueue) rest(ctx context.Context, length time.Duration) (left time.Duration, ok bool) {
	now := time.Now()
	q.mu.Lock()
	if q.free.Before(now) {
		q.free = now
	}

	q.free = q.free.Add(length)
	end := q.free
	q.mu.Unlock()

	select {
	case <-ctx.Done():
		q.mu.Lock()
		defer q.mu.Unlock()
		left = max(0, min(length, time.Until(end)))
		q.free = q.free.Add(-left)
		return left, false
	case <-time.After(end.Sub(now)):
		return 0, true
	}
}

// takeSpare takes a length of time from the past in which no search has rested. It returns false if
// there was less.
func (q *restQueue) takeSpare(length time.Duration) bool {
	now := time.Now()
	q.mu.Lock()
	defer q.mu.Unlock()
	if first := now.Add(-maxSpare); q.free.Before(first) {
		q.free = first
	}
	if q.free.Add(length).After(now) {
		return false
	}
	q.free = q.free.Add(length)
	return true
}

// Pace returns the pace of the user's searches, or nil if the user is not one of Users.
func (u *User) Pace() *Pace { return u.pace }
