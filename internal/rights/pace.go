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
	// paying is a lock that a search holds while it sleeps to make up for the work of the user's earlier
	// searches. The user's other searches wait for it.
	paying chan struct{}

	mu    sync.Mutex
	files int           // how many files the user's searches have examined without sleeping afterwards
	owed  time.Duration // how long the user's searches still have to sleep for their past work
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

// mustRest reports whether the user's next search has to sleep first, because earlier searches have
// examined at least SearchPart files without sleeping. It clears that debt instead if p.rests has
// recently been idle for long enough.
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

// restForOwed sleeps off a part of p.owed. It sleeps for at most SearchPartTime of that debt, so that
// the searches of other users can proceed in between. It returns false if ctx ends first.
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

// Rest throttles a search that has looked at files for the time worked: it sleeps until the search may
// continue. If ctx ends first, Rest returns false at once, and the work is charged to the user's later
// searches. The searches of other users do not sleep for it. Otherwise a client that cancels many
// searches would stop those of all users.
func (p *Pace) Rest(ctx context.Context, files int, worked time.Duration) bool {
	unpaid, ok := p.rests.rest(ctx, worked)
	if !ok {
		p.Owe(files, unpaid)
	}
	return ok
}

// Owe records the work of a search that has ended without sleeping for it. A later search of the same
// user sleeps instead.
func (p *Pace) Owe(files int, worked time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.files += files
	p.owed += worked
}

// restQueue serializes the sleeps (rests) that throttle the searches of all users, so that no two of
// them overlap.
type restQueue struct {
	mu   sync.Mutex
	free time.Time // when the last queued sleep ends
}

// maxSpare is how much recent idle time of the restQueue can be credited against the time that throttled
// searches have to sleep.
const maxSpare = time.Second

// rest sleeps until all sleeps that were queued earlier have ended, and then for length. If ctx ends
// first, it returns the remaining part of length, and false.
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

// takeSpare deducts length from the queue's recent idle time, so that a search need not sleep for that
// long. It returns false if there is not enough idle time.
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
