package rights

import (
	"context"
	"sync"
	"time"
)

// A search pauses each time that it has looked at SearchPart files. Such a part takes some milliseconds.
// It is never charged more than SearchPartTime, because the search may also have waited for a slow
// client.
const (
	SearchPart     = 4096
	SearchPartTime = 5 * time.Millisecond
)

// Pace limits the CPU time that a user's searches through hidden files cost a node. The searches of all
// users together keep at most one processor busy: after each part of its work, a search rests (sleeps)
// for as long as the part took. The rests of all searches are queued, and do not overlap.
//
// A search can also end without a rest, because it was short or cancelled. The user then owes a rest for
// that work. Once files >= SearchPart, the user's next search takes that rest before it looks at any
// file. So a user owes less than one part, plus one for each concurrent search.
type Pace struct {
	rests *restQueue
	// paying is a lock that a search holds while it takes an owed rest. The user's other searches wait
	// for it.
	paying chan struct{}

	mu    sync.Mutex
	files int           // how many files the user's searches have examined without a rest
	owed  time.Duration // the rest still owed for those files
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

// mustRest reports whether the user owes a rest for SearchPart files or more. It clears the debt instead
// if the rest queue has recently been idle for long enough.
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
	free time.Time // when the last queued rest ends
}

// maxSpare is how much idle time of the rest queue can be credited against owed rests.
const maxSpare = time.Second

// rest sleeps until all earlier rests have ended, and then for length. If ctx ends first, it returns the
// remaining part of length, and false.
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

// takeSpare uses up length of the queue's recent idle time, in place of a rest. It returns false if
// there is not enough.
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

// Pace returns the throttle for the user's searches, or nil if the user does not come from a Users
// table.
func (u *User) Pace() *Pace { return u.pace }
