package nodesim

import (
	"sync"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/consistency"
)

// modes is what the operator knows about the mode of writes. During a change, it counts as fast.
type modes struct {
	mu           sync.Mutex
	durableSince time.Duration // 0: always; consistency.Never: the mode may be fast now
}

func newModes(fast bool) modes {
	if fast {
		return modes{durableSince: consistency.Never}
	}
	return modes{}
}

func (m *modes) setDurableSince(t time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.durableSince = t
}

// isDurableSince reports whether the durable mode has been on from a time until now.
func (m *modes) isDurableSince(t time.Duration) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.durableSince <= t
}

// wasFast reports whether the fast mode has ever been on.
func (m *modes) wasFast() bool { return !m.isDurableSince(0) }

// setMode changes the mode of writes.
func (w *world) setMode(fast bool) error {
	w.modes.setDurableSince(consistency.Never)
	_, err := w.write(ctl.Durable, string(ctl.FormatDurable(!fast)))
	if err == nil && !fast {
		w.modes.setDurableSince(w.now())
	}
	return err
}
