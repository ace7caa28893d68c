package nodesim

import (
	"strings"
	"sync"
	"time"
)

// moments lets the steps wait for an event. No virtual time passes between the event and the next
// step, so no packet arrives and no sync ends in between.
type moments struct {
	mu      sync.Mutex
	awaited action
	reached chan struct{}
}

// expect returns a channel that is closed at the next moment of a kind.
func (m *moments) expect(kind action) <-chan struct{} {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.awaited, m.reached = kind, make(chan struct{})
	return m.reached
}

// announce ends the wait for a moment of a kind, if there is one.
func (m *moments) announce(kind action) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.awaited == kind {
		m.awaited = ""
		close(m.reached)
	}
}

// noticeLine announces the moments that only a node's log shows at once. A client would see them
// when they are durable.
func (m *moments) noticeLine(line string) {
	switch {
	case strings.Contains(line, "the journals of the members change"):
		m.announce(awaitGroups)
	case strings.Contains(line, "took a slot"):
		m.announce(awaitSlot)
	case strings.Contains(line, "recovering the cluster"):
		m.announce(awaitFounding)
	}
}

// momentMissed is the log line for a moment that has not come. That is no failure: while journals
// lag, a correct cluster may acknowledge nothing.
const momentMissed = "the moment has not come"

// awaitMoment waits for the moment of a step, at most for its time.
func (w *world) awaitMoment(s step) {
	reached, limit := w.moments.expect(s.action), time.After(s.time)
	var release chan<- struct{}
	if s.action == awaitGrant {
		release = w.load.release
	}
	for {
		select {
		case release <- struct{}{}:
			release = nil
		case <-reached:
			return
		case <-limit:
			w.log.add("operator", momentMissed)
			return
		}
	}
}
