package reconnect

import "time"

// health is what the periodic Tick events have shown about a link since it became the current one.
type health struct {
	ticks       int
	progress    uint64 // Tick.Progress at the last tick
	silent      int    // ticks in a row without progress
	pinged      bool   // a Ping was sent during the current silence
	suspended   bool
	provenUntil int // skip quorum checks up to this tick, since a session renewal has proved quorum
}

func (h *health) noteHeard() { h.silent, h.pinged, h.suspended = 0, false, false }

// applyTo pings a silent node, and suspends the link after more silence.
func (e Tick) applyTo(m *Machine) {
	l := m.findLink(e.Link)
	if l == nil || l.isAttempt() {
		return
	}
	h := &l.health
	h.ticks++
	h.silent++
	if e.Progress != h.progress {
		h.progress = e.Progress
		h.noteHeard()
		Heard{l.id}.applyTo(m)
	}
	if e.Renewed {
		h.provenUntil = h.ticks + provenTicks
	}

	tick := max(m.cfg.Keepalive/TicksPerKeepalive, 1)
	transfer := int(TransferTime(e.ValueBytes) / tick)
	switch {
	case h.suspended:
	case !h.pinged && h.silent >= m.pace.ticksUntilPing():
		h.pinged = true
		m.emit(Ping{l.id})
	case h.silent >= m.pace.ticksUntilSuspect()+transfer:
		h.suspended = true
		m.emit(Suspend{l.id, time.Duration(h.silent) * tick})
		if l == m.current {
			m.loseCurrent(Silent)
		}
	}
	if l == m.current && !h.suspended && !m.cfg.Pinned {
		m.askRegularly(h, e.NeedsProgress)
	}
}

// askRegularly checks the node's quorum every checkTicks, since a watch could otherwise wait without
// limit at a node that is cut off. In between, it asks which revision the watches have reached. At a
// node with many clients, these questions would be most of the work. There it asks only together with
// the quorum check, or with the renewal that replaces the check, unless needsProgress is set.
func (m *Machine) askRegularly(h *health, needsProgress bool) {
	checks, proven := h.ticks%checkTicks == 0, h.ticks <= h.provenUntil
	if checks && !proven {
		m.emit(CheckQuorum{Timed: m.current.sick})
	}
	switch crowded := m.pace.isCrowded() && !needsProgress; {
	case crowded && checks:
		m.emit(AskProgress{WithRenewal: proven})
	case !crowded && !checks && h.ticks%TicksPerKeepalive == 0:
		m.emit(AskProgress{})
	}
}
