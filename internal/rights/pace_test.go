package rights

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"
)

// Searches that work for 160 ms together take at least that time, although they run side by side. A
// lone one takes twice its time.
//
// Promise: searches-share-one-processor
func TestSearchesShareOneProcessor(t *testing.T) {
	for _, c := range []struct {
		searches int
		takes    time.Duration
	}{{1, 80 * time.Millisecond}, {4, 160 * time.Millisecond}} {
		synctest.Test(t, func(t *testing.T) {
			began, p := time.Now(), newPace(new(restQueue))
			var all sync.WaitGroup
			for range c.searches {
				all.Go(func() {
					for range 40 {
						assert.T(t, p.Begin(t.Context()))
						time.Sleep(time.Millisecond)
						assert.T(t, p.Rest(t.Context(), SearchPart, time.Millisecond))
					}
				})
			}
			all.Wait()
			took := time.Since(began)
			assert.T(t, took >= c.takes && took < c.takes*11/10, c.searches, took)
		})
	}
}

// Clients of three users repeat searches that end before they rest. They keep one processor busy,
// as long searches do.
func TestSearchesWithoutRestsShareOneProcessor(t *testing.T) {
	const part, lasts = time.Millisecond, 20 * time.Second
	ended, end := context.WithCancel(t.Context())
	end()
	for name, search := range map[string]func(p *Pace) time.Duration{
		"cancelled": func(p *Pace) time.Duration {
			time.Sleep(part)
			p.Rest(ended, SearchPart, part)
			return part
		},
		"short": func(p *Pace) time.Duration {
			time.Sleep(part / 4)
			p.Owe(SearchPart/4, part/4)
			return part / 4
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			var (
				rests  restQueue
				all    sync.WaitGroup
				mu     sync.Mutex
				worked time.Duration
			)

			began := time.Now()
			for range 3 {
				p := newPace(&rests)
				for range 8 {
					all.Go(func() {
						for time.Since(began) < lasts {
							assert.T(t, p.Begin(t.Context()))
							took := search(p)
							mu.Lock()
							worked += took
							mu.Unlock()
						}
					})
				}
			}
			all.Wait()
			assert.T(t, worked > lasts*8/10 && worked < lasts+maxSpare+100*part, name, worked)
		})
	}
}

// A client begins and cancels many searches. That does not delay the search of another user.
func TestCancelledSearchesDelayNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var rests restQueue
		p, other := newPace(&rests), newPace(&rests)
		ended, end := context.WithCancel(t.Context())
		end()
		for range 1000 {
			assert.T(t, !p.Rest(ended, SearchPart, time.Millisecond)) // they work side by side
		}
		began := time.Now()
		assert.T(t, other.Begin(t.Context()))
		assert.T(t, other.Rest(t.Context(), SearchPart, 0))
		assert.Equal(t, time.Duration(0), time.Since(began))
	})
}

// A user that has searched a little does not wait for the long searches of others, and not for its
// own work of long ago.
func TestShortSearchesDoNotWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var rests restQueue
		p, other := newPace(&rests), newPace(&rests)
		began := time.Now()
		p.Owe(SearchPart, time.Millisecond)
		time.Sleep(time.Millisecond)
		assert.T(t, p.Begin(t.Context()))
		go other.Rest(t.Context(), SearchPart, time.Hour)
		synctest.Wait()
		p.Owe(SearchPart-1, time.Millisecond)
		assert.T(t, p.Begin(t.Context()))
		assert.Equal(t, time.Millisecond, time.Since(began))
	})
}
