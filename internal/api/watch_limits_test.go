package api

import (
	"net/http"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/proto"
)

// A client at the limit of its connection gets that error even if the node is full, too. So it does
// not try other nodes in vain.
func TestWatchLimitsOverTCP(t *testing.T) {
	w := NewTCPWatches(2, 1)
	assert.Equal(t, nil, w.Admit(Watcher{}))
	assert.Equal(t, nil, w.Admit(Watcher{}))
	assert.Equal(t, ErrFull, w.Admit(Watcher{}))
	assert.Equal(t, Problem{proto.Response_OTHER, "too many streams", http.StatusBadRequest},
		ProblemOf(w.Admit(Watcher{OfConn: 1})))
	assert.Equal(t, 2, w.Open(), "refused watches must not count")

	w.Release(nil)
	assert.Equal(t, nil, w.Admit(Watcher{}))
}

func TestWatchLimitOverHTTP(t *testing.T) {
	w := NewHTTPWatches(1)
	assert.Equal(t, nil, w.Admit(Watcher{}))
	assert.Equal(t, http.StatusServiceUnavailable, ProblemOf(w.Admit(Watcher{})).Status)
}

func TestWatchesThatBeginTogether(t *testing.T) {
	const most = 10
	w := NewHTTPWatches(most)
	var admitted atomic.Int64
	var clients sync.WaitGroup
	for range 10 * most {
		clients.Go(func() {
			if w.Admit(Watcher{}) == nil {
				admitted.Add(1)
			}
		})
	}
	clients.Wait()
	assert.Equal(t, int64(most), admitted.Load())
}
