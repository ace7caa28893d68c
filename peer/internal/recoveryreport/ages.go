package recoveryreport

import (
	"math"
	"slices"
	"sync"
	"time"
)

// maxMoments limits the memory of Ages. A moment is added each second.
const maxMoments = 512

// Ages remembers when a node had which revision. The zero Ages is ready. Its methods may be called from any goroutine.
type Ages struct {
	mu      sync.Mutex
	moments []moment // in the order of both fields
}

type moment struct {
	rev int64
	at  time.Duration
}

// Add remembers that rev is the latest revision at this time. Times and revisions must not fall.
func (a *Ages) Add(rev int64, now time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if n := len(a.moments); n > 0 && a.moments[n-1].rev == rev {
		return // the first moment of a revision counts
	}
	if len(a.moments) == maxMoments {
		a.thinOut(now)
	}
	a.moments = append(a.moments, moment{rev, now})
}

// thinOut removes the moment that is missed least: its neighbours are close to each other, compared with its age.
func (a *Ages) thinOut(now time.Duration) {
	least, at := math.Inf(1), 1
	for i := 1; i < len(a.moments)-1; i++ {
		gap := float64(a.moments[i+1].at-a.moments[i-1].at) / float64(now-a.moments[i].at)
		if gap < least {
			least, at = gap, i
		}
	}
	a.moments = slices.Delete(a.moments, at, at+1)
}

// SinceAfter returns how long ago the node had the first revision above rev, or 0 if it has none. Revisions from before
// the first call of Add count from that call.
func (a *Ages) SinceAfter(rev int64, now time.Duration) time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	i := slices.IndexFunc(a.moments, func(m moment) bool { return m.rev > rev })
	if i < 0 {
		return 0
	}
	return max(0, now-a.moments[i].at)
}
