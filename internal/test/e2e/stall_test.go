package e2e

import (
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

// A machine can stand still for longer than nodes wait for each other or for their journals. They
// refuse requests then. Without a stall the same refusal is a fault, so tests have to know which
// it was.

// leastStall is how long this process must not have run for that to count as a stall.
const leastStall = time.Second

// stallLog knows when this process last stood still.
type stallLog struct {
	mu    sync.Mutex
	ran   time.Time // when it was last seen to run
	ended time.Time // the end of the latest stall
}

// stalls is the log of this process. TestMain starts its watch.
var stalls = stallLog{ran: time.Now()}

// watch notes that the process runs, until it ends.
func (s *stallLog) watch() {
	for range time.Tick(leastStall / 10) {
		s.noteRunning(time.Now())
	}
}

// noteRunning notes that the process runs at a time. It returns the end of the latest stall.
func (s *stallLog) noteRunning(now time.Time) time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now.Sub(s.ran) >= leastStall {
		s.ended = now
	}
	if now.After(s.ran) {
		s.ran = now
	}
	return s.ended
}

// stalledSince reports whether a stall of the machine has ended after a time.
func stalledSince(began time.Time) bool { return stalls.noteRunning(time.Now()).After(began) }

func TestStallLog(t *testing.T) {
	t.Parallel()
	start := time.Now()
	s := stallLog{ran: start}
	for i := range 10 {
		assert.T(t, s.noteRunning(start.Add(time.Duration(i)*leastStall/2)).IsZero(), i)
	}

	woke := start.Add(time.Minute)
	assert.Equal(t, woke, s.noteRunning(woke))
	assert.Equal(t, woke, s.noteRunning(woke.Add(leastStall/2)))
}
