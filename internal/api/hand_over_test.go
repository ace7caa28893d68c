package api

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"
)

// timedWatch notes when it was sent away, and ends after a time.
type timedWatch struct {
	h     *HandOver
	takes time.Duration
	at    time.Time
}

func (w *timedWatch) SendAway() {
	w.at = time.Now()
	time.AfterFunc(w.takes, func() { w.h.Remove(w) })
}

func addWatches(h *HandOver, add func(Movable), count int, takes time.Duration) (watches []*timedWatch) {
	for range count {
		watches = append(watches, &timedWatch{h: h, takes: takes})
		add(watches[len(watches)-1])
	}
	return watches
}

// runHandOver returns the number of turns, and the time that they took.
func runHandOver(ctx context.Context, h *HandOver, limit time.Duration) (int, time.Duration) {
	begun := time.Now()
	turns := h.Run(ctx, limit)
	return turns, time.Since(begun)
}

func TestNextClientsFollowWhenOthersHaveLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const takes = 302 * time.Millisecond
		var h HandOver
		watches := addWatches(&h, h.AddNodeWatch, 161, takes)
		h.Remove(watches[0])
		assert.Equal(t, nil, h.Check())

		begun := time.Now()
		turns, _ := runHandOver(t.Context(), &h, time.Minute)
		assert.Equal(t, 160, turns)
		assert.T(t, watches[0].at.IsZero())
		for i, w := range watches[1:33] {
			assert.Equal(t, time.Duration(i/16)*305*time.Millisecond, w.at.Sub(begun), i)
		}
		assert.T(t, slices.IsSortedFunc(watches, func(v, w *timedWatch) int { return v.at.Compare(w.at) }), "not the oldest first")
		assert.Equal(t, time.Duration(0), h.SpreadAfterTurn())
		assert.Equal(t, http.StatusServiceUnavailable, ProblemOf(h.Check()).Status)
		assert.Equal(t, time.Now(), addWatches(&h, h.AddNodeWatch, 1, 0)[0].at)
	})
}

func TestHurriedClientsGetSpread(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var h HandOver
		addWatches(&h, h.AddNodeWatch, 1000, 600*time.Millisecond)
		turns, took := runHandOver(t.Context(), &h, time.Second)
		assert.Equal(t, []any{1000, time.Second, hurriedSpread}, []any{turns, took, h.SpreadAfterTurn()})
	})
}

func TestStreamsMoveAsSlowlyAsOtherClients(t *testing.T) {
	for others, want := range map[int]time.Duration{0: 2 * time.Second, 101: 8 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			var h HandOver
			addWatches(&h, h.AddNodeWatch, others, 500*time.Millisecond)
			addWatches(&h, h.Add, 21*16, 0)
			_, took := runHandOver(t.Context(), &h, time.Minute)
			assert.T(t, took >= want && took < want*5/4, others, took)
		})
	}
}

func TestHandOverEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var h HandOver
		addWatches(&h, h.Add, 1000, 0)
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		defer cancel()
		turns, took := runHandOver(ctx, &h, time.Minute)
		assert.Equal(t, []any{16, 50 * time.Millisecond}, []any{turns, took})
	})
}

func TestSkipReleasesOnlyTCPClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var h HandOver
		watches := slices.Concat(addWatches(&h, h.AddNodeWatch, 1, 0), addWatches(&h, h.Add, 1, 0))
		h.Expect()
		h.Skip()
		assert.Equal(t, []any{false, true, false, nil}, []any{watches[0].at.IsZero(), watches[1].at.IsZero(), h.IsExpected(), h.Check()})
	})
}

// renewingFleet is programs that renew their sessions every 2 s, and need 200 ms for a move.
type renewingFleet struct {
	h HandOver
}

// renew runs one program. After as many turns as returns says, it is at this node again.
func (f *renewingFleet) renew(ctx context.Context, first time.Duration, returns int) {
	conn := new(int)
	f.h.AddRenewer(conn)
	for time.Sleep(first); ctx.Err() == nil; time.Sleep(2 * time.Second) {
		var arrived atomic.Bool
		if !f.h.TakeTurn(conn, arrived.Load) {
			continue
		}
		time.Sleep(200 * time.Millisecond)
		arrived.Store(true)
		if returns--; returns < 0 {
			return
		}
		conn = new(int)
		f.h.AddRenewer(conn)
	}
}

func TestRenewalsMoveInRounds(t *testing.T) {
	for name, c := range map[string]struct {
		programs    int
		returns     func(program int) int
		least, most time.Duration
		remain      int
	}{
		"few":             {100, func(int) int { return 0 }, 0, 0, 100},
		"all leave":       {600, func(int) int { return 0 }, 2 * time.Second, 4 * time.Second, 100},
		"a third returns": {600, func(i int) int { return i % 3 / 2 }, 4 * time.Second, 8 * time.Second, 100},
		"all return":      {600, func(int) int { return 99 }, 3 * time.Second, 6 * time.Second, 600},
	} {
		synctest.Test(t, func(t *testing.T) {
			var f renewingFleet
			var programs sync.WaitGroup
			defer programs.Wait()
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			for i := range c.programs {
				first := time.Millisecond + 2*time.Second*time.Duration(i)/time.Duration(c.programs) + time.Duration(i)
				programs.Go(func() { f.renew(ctx, first, c.returns(i)) })
			}
			synctest.Wait()
			_, took := runHandOver(ctx, &f.h, time.Minute)
			synctest.Wait()
			assert.T(t, took >= c.least && took <= c.most, name, took)
			assert.T(t, len(f.h.renewers) <= c.remain, name, len(f.h.renewers))
		})
	}
}

// In the first second, only the even pace towards the time limit moves streams: one in each 200 ms.
func TestStreamsOfCrowdWaitForItsRenewals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const count = 300
		var f renewingFleet
		var programs sync.WaitGroup
		defer programs.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		for i := range count {
			programs.Go(func() { f.renew(ctx, time.Millisecond+2*time.Second*time.Duration(i)/count, 0) })
		}
		streams := addWatches(&f.h, f.h.Add, count, 0)
		synctest.Wait()

		begun := time.Now()
		_, took := runHandOver(ctx, &f.h, time.Minute)
		early := slices.IndexFunc(streams, func(w *timedWatch) bool { return w.at.Sub(begun) >= time.Second })
		assert.Equal(t, 5, early)
		assert.T(t, !streams[count-1].at.IsZero() && took < 10*time.Second, took)
	})
}

func TestUnusedConnectionsDelayHandOverBriefly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var h HandOver
		for range 1000 {
			h.AddRenewer(new(int))
		}
		turns, took := runHandOver(t.Context(), &h, time.Minute)
		assert.Equal(t, []any{0, 3 * time.Second}, []any{turns, took})
	})
}
