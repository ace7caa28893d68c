// Package checkup finds two faults of other members that working links hide: a member accepts no
// connections, or it keeps restarting. It only decides: the node observes the members and calls them,
// that is, opens a test connection to each.
package checkup

import (
	"maps"
	"slices"
	"time"
)

// Every is the time between two calls of Record.Observe.
const Every = time.Second

const (
	// A working link hides that a member accepts no new connections, so the node tests that regularly.
	callEvery   = 15 * time.Second // pause after a successful test connection
	maxFailures = 3                // consecutive failed connections that make a member uncallable

	// A member keeps restarting if it has restarted maxRestarts times within restartWindow. That ends
	// when it has run for minSteady, and twice as long as between any two of these restarts.
	//
	// Rolling restarts never count: each one also restarts the observer, which loses its Record.
	maxRestarts   = 3
	restartWindow = 15 * time.Minute
	minSteady     = 20 * time.Second
)

// Member describes another member of the cluster, as this node saw it at one check.
type Member struct {
	ID, Addr, Version string
	Linked            bool // the member and this node have a working link
}

// Record is what one node has seen of the others, by address. Times are those of a monotonic clock.
type Record map[string]*history

type history struct {
	Member
	seen     time.Duration
	restarts []time.Duration // times of the latest restarts, at most maxRestarts
	nextCall time.Duration
	failures int
}

// Observe records the current members, and returns those that are due for a test connection.
func (r Record) Observe(now time.Duration, members []Member) (due []Member) {
	for _, m := range members {
		h := r[m.Addr]
		switch {
		case h == nil || h.Version != m.Version: // a restart for an upgrade is not a fault
			h = new(history)
		case h.ID == m.ID:
		case slices.ContainsFunc(members, func(other Member) bool { return other.ID == h.ID }):
			continue // the previous process at this address is still a member
		default:
			h = &history{restarts: append(h.restarts[max(0, len(h.restarts)+1-maxRestarts):], now)}
		}
		h.Member, h.seen, r[m.Addr] = m, now, h

		if !m.Linked {
			h.failures = 0 // a missing link is a different fault
		} else if now >= h.nextCall {
			due = append(due, m)
		}
	}
	maps.DeleteFunc(r, func(_ string, h *history) bool { return now-h.seen > restartWindow })
	return due
}

// NoteCall notes whether a member from the latest Observe has answered at its address.
func (r Record) NoteCall(m Member, answered bool) {
	h := r[m.Addr]
	h.failures++
	if answered {
		h.failures, h.nextCall = 0, h.seen+callEvery
	}
}

// Faults are the results of a Record, sorted.
type Faults struct {
	Uncallable []string // ids of members that accept no connections
	Restarting []string // addresses of members that keep restarting
	Unresolved []string // addresses whose DNS lookup fails; filled in by the caller
}

// Faults returns the faults of the members that were passed to Observe with the same value of now.
func (r Record) Faults(now time.Duration) (f Faults) {
	for _, h := range r {
		if h.seen == now && h.failures >= maxFailures {
			f.Uncallable = append(f.Uncallable, h.ID)
		}
		if h.seen == now && h.keepsRestarting(now) {
			f.Restarting = append(f.Restarting, h.Addr)
		}
	}
	slices.Sort(f.Uncallable)
	slices.Sort(f.Restarting)
	return f
}

func (h *history) keepsRestarting(now time.Duration) bool {
	if len(h.restarts) < maxRestarts || now-h.restarts[0] > restartWindow {
		return false
	}
	steady := minSteady
	for i, at := range h.restarts[1:] {
		steady = max(steady, 2*(at-h.restarts[i]))
	}
	return now-h.restarts[maxRestarts-1] < steady
}
