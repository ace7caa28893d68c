package main

import (
	"context"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/test/kit/consistency"
)

// lockPath is the lock for which all holders compete.
const lockPath = "/chaos/lock"

// takeGrants returns the grants so far. They begin with the latest one of the last call, for
// comparison with the next.
func (h *history) takeGrants() []consistency.Grant {
	list := h.grants.Take()
	if len(list) > 0 {
		h.grants.Add(list[len(list)-1])
	}
	return list
}

// holdLock holds a lock for a moment, or sometimes for longer than an outage lasts, and notes the
// grant. It stops early once isHeld returns false.
func (h *history) holdLock(ctx context.Context, holder int, token int64, isHeld func() bool) {
	longest := 500 * time.Millisecond
	if h.rand.IntN(10) == 0 {
		longest = 8 * time.Second
	}

	g := consistency.Grant{Holder: holder, Token: token, From: h.now()}
	for now, end := g.From, g.From+h.rand.Duration(longest); now < end && ctx.Err() == nil && isHeld(); now = h.now() {
		g.Until = now
		wait.Sleep(ctx, 5*time.Millisecond)
	}
	if g.Until > 0 { // otherwise it was lost at once
		h.grants.Add(g)
	}
}

// runHolder takes the lock again and again until the context ends.
func (h *history) runHolder(ctx context.Context, holder int, one *client.Client) {
	for wait.Sleep(ctx, h.rand.Duration(100*time.Millisecond)) {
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
