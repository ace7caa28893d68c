package main

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/sys/wait"
)

// grant is a time during which a program held a lock, for certain.
type grant struct {
	holder      int
	token       int64
	from, until time.Duration // on the history's clock
}

func (g grant) String() string {
	return fmt.Sprintf("holder %d with token %d from %.3f to %.3f", g.holder, g.token,
		g.from.Seconds(), g.until.Seconds())
}

// checkGrants finds locks with two holders, and tokens that fell.
func checkGrants(list []grant) (wrong problems) {
	list = slices.SortedFunc(slices.Values(list), func(a, b grant) int { return cmp.Compare(a.from, b.from) })
	for i := 1; i < len(list); i++ {
		last, next := list[i-1], list[i]
		if next.from < last.until {
			wrong.add("a lock had two holders: %v, and %v", last, next)
		}
		if next.token <= last.token {
			wrong.add("a token fell: %v, and then %v", last, next)
		}
		if last.until > next.until { // the longer one can overlap with later ones, too
			list[i].until, list[i].holder = last.until, last.holder
		}
	}
	return wrong
}

// lockPath is the lock for which all holders compete.
const lockPath = "/chaos/lock"

// takeGrants returns the grants so far. They begin with the latest one of the last call, for
// comparison with the next.
func (h *history) takeGrants() []grant {
	list := h.grants.take()
	if len(list) > 0 {
		h.grants.add(list[len(list)-1])
	}
	return list
}

// holdLock holds a lock for a moment, or sometimes for longer than an outage lasts, and notes the
// grant. It stops early once isHeld returns false.
func (h *history) holdLock(ctx context.Context, holder int, token int64, isHeld func() bool) {
	longest := 500 * time.Millisecond
	if rand.IntN(10) == 0 {
		longest = 8 * time.Second
	}

	g := grant{holder: holder, token: token, from: h.now()}
	for now, end := g.from, g.from+rand.N(longest); now < end && ctx.Err() == nil && isHeld(); now = h.now() {
		g.until = now
		wait.Sleep(ctx, 5*time.Millisecond)
	}
	if g.until > 0 { // otherwise it was lost at once
		h.grants.add(g)
	}
}

// runHolder takes the lock again and again until the context ends.
func (h *history) runHolder(ctx context.Context, holder int, one *client.Client) {
	for wait.Sleep(ctx, rand.N(100*time.Millisecond)) {
		if s, err := one.NewSession(ctx); err == nil {
			h.holdInSession(ctx, holder, s)
		}
	}
}

// holdInSession takes the lock again and again until the session fails.
func (h *history) holdInSession(ctx context.Context, holder int, s *client.Session) {
	// After an error, the client continues an Unlock in the background, and a session ends with its
	// lease.
	try := func(end func(context.Context) error) {
		ctx, cancel := context.WithTimeout(ctx, opTime)
		defer cancel()
		_ = end(ctx)
	}
	defer try(s.Close)

	for s.Err() == nil {
		l, err := s.Lock(ctx, lockPath)
		if err != nil {
			return
		}
		h.holdLock(ctx, holder, l.Token(), func() bool { return l.Err() == nil })
		try(l.Unlock)
	}
}
