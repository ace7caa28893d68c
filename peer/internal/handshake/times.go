package handshake

import (
	"maps"
	"sync"
	"time"
)

const (
	timeCounts = 30 * time.Second // how long a handshake's duration is remembered
	maxTime    = 4 * Timeout      // cap on durations; longer ones include a DNS lookup or a local stall
	maxTimes   = 1024             // maximum number of addresses that are recorded
)

// Times records how long the handshakes take that a node dials. Any goroutine may use it. A nil
// Times records nothing.
type Times struct {
	mu     sync.Mutex
	byAddr map[string]span // the latest handshake with each address
}

type span struct{ began, ended time.Time }

// note records a handshake that has just succeeded.
func (t *Times) note(addr string, began time.Time) {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byAddr == nil {
		t.byAddr = make(map[string]span)
	}
	if _, known := t.byAddr[addr]; known || len(t.byAddr) < maxTimes {
		t.byAddr[addr] = span{began, time.Now()}
	}
}

// Longest returns the time of a handshake with the slowest node that has answered lately, or 0.
func (t *Times) Longest() (longest time.Duration) {
	if t == nil {
		return 0
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.byAddr, func(_ string, s span) bool { return time.Since(s.ended) > timeCounts })
	for _, s := range t.byAddr {
		longest = max(longest, s.ended.Sub(s.began))
	}
	return min(longest, maxTime)
}
