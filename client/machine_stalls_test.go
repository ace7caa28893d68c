package client

import (
	"sync"
	"testing"
	"time"
)

// machineStalls notices when the whole process stands still, for tests that need real time. After
// such a stall nodes rightly refuse requests: those that have expired, and new ones until they hear
// from a majority again. Without a stall, the same errors remain failures.
type machineStalls struct {
	mu    sync.Mutex
	ran   time.Time // when the process was last seen running
	ended time.Time // the end of the latest stall
}

const (
	shortestStall = time.Second
	stallEffect   = 5 * time.Second // how long after a stall it explains errors
)

// watchMachineStalls notices stalls until the test ends.
func watchMachineStalls(t *testing.T) *machineStalls {
	s := &machineStalls{ran: time.Now()}
	go func() {
		for sleep(t.Context(), shortestStall/10) {
			s.isRecent()
		}
	}()
	return s
}

// isRecent notes that the process runs, and reports whether a stall has just ended.
func (s *machineStalls) isRecent() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	if now.Sub(s.ran) >= shortestStall {
		s.ended = now
	}
	s.ran = now
	return now.Sub(s.ended) < stallEffect
}

// explains reports whether a stall that has just ended can be the cause of an error.
func (s *machineStalls) explains(err error) bool {
	return isAny(err, ErrNoQuorum, ErrReadonly, ErrOutcomeUnknown) && s.isRecent()
}

// outlast calls request until it returns nil, or an error that no stall explains.
func (s *machineStalls) outlast(request func() error) error {
	for {
		if err := request(); !s.explains(err) {
			return err
		}
		time.Sleep(10 * time.Millisecond)
	}
}
