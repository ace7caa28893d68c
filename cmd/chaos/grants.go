package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/ha/doozer/client"
)

// grant is a time during which a program held a lock, for certain.
type grant struct {
	holder      int
	token       int64
	from, until int64 // on the history's clock
}

func (g grant) String() string {
	return fmt.Sprintf("holder %d with token %d from %.3f to %.3f", g.holder, g.token,
		time.Duration(g.from).Seconds(), time.Duration(g.until).Seconds())
}

// checkGrants finds locks with two holders, and tokens that fell.
func checkGrants(list []grant) (wrong []string) {
	list = slices.SortedFunc(slices.Values(list), func(a, b grant) int { return cmp.Compare(a.from, b.from) })
	for i := 1; i < len(list); i++ {
		last, next := list[i-1], list[i]
		if next.from < last.until {
			wrong = append(wrong, fmt.Sprintf("a lock had two holders: %v, and %v", last, next))
		}
		if next.token <= last.token {
			wrong = append(wrong, fmt.Sprintf("a token fell: %v, and then %v", last, next))
		}
		if last.until > next.until { // the longer one can overlap with later ones, too
			list[i].until, list[i].holder = last.until, last.holder
		}
	}
	return wrong
}

// holders compete for one lock.
type holders struct {
	hist *history
	path string

	mu     sync.Mutex
	grants []grant
	ended  error // why one of the programs has ended
}

// takeGrants returns the grants so far, and keeps the latest one for comparison with the next. The
// error says why a program that takes the lock has ended.
func (h *holders) takeGrants() ([]grant, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	list := h.grants
	h.grants = slices.Clone(list[max(0, len(list)-1):])
	return list, h.ended
}

// noteEnd notes that one of the programs has ended.
func (h *holders) noteEnd(err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ended = errors.Join(h.ended, err)
}

// addGrant notes a grant, unless it was lost at once.
func (h *holders) addGrant(g grant) {
	if g.until > 0 {
		h.mu.Lock()
		h.grants = append(h.grants, g)
		h.mu.Unlock()
	}
}

// run takes the lock again and again until the context ends.
func (h *holders) run(ctx context.Context, holder int, one *client.Client) {
	r := rand.New(rand.NewPCG(uint64(holder), 0))
	for pause(ctx, time.Duration(r.Int64N(int64(100*time.Millisecond)))) {
		s, err := one.NewSession(ctx)
		for err == nil {
			err = h.holdOnce(ctx, holder, s, drawHoldTime())
		}
		if s != nil {
			end, cancel := context.WithTimeout(ctx, opTime)
			_ = s.Close(end) // otherwise it ends with its lease
			cancel()
		}
	}
}

// drawHoldTime returns for how long a program wants to hold the lock: for a moment, or sometimes
// for longer than an outage lasts.
func drawHoldTime() time.Duration {
	longest := 500 * time.Millisecond
	if rand.IntN(10) == 0 {
		longest = 8 * time.Second
	}
	return rand.N(longest)
}

// holdOnce takes the lock, and holds it for some time or until it is lost. After an error the
// caller needs a new session.
func (h *holders) holdOnce(ctx context.Context, holder int, s *client.Session, span time.Duration) error {
	l, err := s.Lock(ctx, h.path)
	if err != nil {
		return err
	}

	g := grant{holder: holder, token: l.Token(), from: h.hist.now()}
	for held := g.from; l.Err() == nil && ctx.Err() == nil && time.Duration(held-g.from) < span; {
		g.until = held
		pause(ctx, 5*time.Millisecond)
		held = h.hist.now()
	}

	h.addGrant(g)
	end, cancel := context.WithTimeout(ctx, opTime)
	defer cancel()
	_ = l.Unlock(end) // the client continues in the background
	return s.Err()
}
