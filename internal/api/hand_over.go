package api

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ha/doozer/internal/sys/wait"
)

// HandOver moves HTTP watches to other nodes before this node shuts down. Their clients know nothing
// about the node's state, and connect again when their stream ends. So the node ends the streams one
// after the other, and refuses new ones.
//
// The zero value is ready for use. The methods may be called from any goroutine.
type HandOver struct {
	mu      sync.Mutex
	begun   bool
	watches map[Movable]struct{}
}

// Movable is a watch that can continue at another node. Its dynamic type has to be comparable.
type Movable interface {
	// SendAway makes the watch end soon. It must not block, and may be called after Remove.
	SendAway()
}

// Check returns an error if new watches are refused because the handover has begun.
func (h *HandOver) Check() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.begun {
		return TryAgain("the node is about to stop: ask another one")
	}
	return nil
}

// Add registers a watch that Check has allowed. The caller must call Remove later. If Run has begun
// since the Check, the watch is not sent away, and ends when the node stops.
func (h *HandOver) Add(w Movable) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.watches == nil {
		h.watches = make(map[Movable]struct{})
	}
	h.watches[w] = struct{}{}
}

// Remove removes a watch that has ended.
func (h *HandOver) Remove(w Movable) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.watches, w)
}

// Count returns how many watches Run would send away.
func (h *HandOver) Count() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.watches)
}

// Run sends all watches away, at an even pace over the time spread. It returns after the last one,
// or when ctx ends.
func (h *HandOver) Run(ctx context.Context, spread time.Duration) {
	h.mu.Lock()
	h.begun = true
	watches := slices.Collect(maps.Keys(h.watches))
	h.mu.Unlock()

	begun := time.Now()
	for i, w := range watches {
		turn := begun.Add(spread * time.Duration(i) / time.Duration(len(watches)))
		if pause := time.Until(turn); pause > 0 && !wait.Sleep(ctx, pause) {
			return
		}
		w.SendAway()
	}
}
