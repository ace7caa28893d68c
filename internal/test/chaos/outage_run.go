package main

import (
	"context"
	"fmt"
	"math"
	"slices"
	"syscall"
	"time"

	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/test/kit/consistency"
)

// outageRun carries out the steps of an outage, and notes what the cluster has to continue with.
type outageRun struct {
	*campaign
	plan    outage
	ready   []readiness
	rev     []int64 // the latest revision that each host knew when the cluster began to start again
	started []*host // whose node was started in this outage
}

// readiness has the times when the parts of a host were last started, on the history's clock. 0
// means that a part has run since before the outage. never means that it does not run, or cannot
// take part in a recovery.
type readiness struct{ node, journal time.Duration }

func newOutageRun(c *campaign, plan outage) *outageRun {
	n := len(c.hosts)
	return &outageRun{campaign: c, plan: plan, ready: make([]readiness, n), rev: make([]int64, n)}
}

// lastNeeded returns when the last part started that the cluster needed to continue: a majority of
// the hosts.
func lastNeeded(hosts []readiness) time.Duration {
	var ready []time.Duration
	for _, h := range hosts {
		ready = append(ready, max(h.node, h.journal))
	}
	slices.Sort(ready)
	return ready[len(ready)/2]
}

// known returns the revision up to which no write may be lost. Unless at least half of the hosts
// have lost their memory in this outage, the cluster has lost nothing.
func (r *outageRun) known() int64 {
	if r.plan.mild || 2*len(r.started) < len(r.hosts) {
		return math.MaxInt64
	}
	return knownToMajorities(r.rev)
}

func (r *outageRun) runSteps(ctx context.Context) error {
	for _, s := range r.plan.steps {
		if !wait.Sleep(ctx, s.pause) {
			return ctx.Err()
		}
		if err := r.act(ctx, r.hosts[s.host], s); err != nil {
			return fmt.Errorf("%v: %w", s, err)
		}
	}
	return nil
}

func (r *outageRun) act(ctx context.Context, h *host, s step) (err error) {
	ready := &r.ready[h.index]
	switch s.do {
	case awaitWhole:
		return r.awaitWhole(ctx)
	case killNode:
		h.node.latest().Kill()
	case endNode:
		h.node.latest().Signal(syscall.SIGTERM)
	case killJournal:
		h.journal.latest().Kill()
	case endJournal:
		h.journal.latest().Signal(syscall.SIGTERM)
	case startNode:
		if err := r.noteKnown(ctx, h); err != nil {
			return err
		}
		err = r.startNode(h)
		ready.node = max(ready.node, r.now())
	case startJournal:
		err = r.startJournal(h)
		ready.journal = max(ready.journal, r.now())
	case move:
		return h.changeAddress()
	case replaceHost:
		ready.node, ready.journal = consistency.Never, consistency.Never
		return h.replace()
	case emptyJournal:
		ready.journal = r.now()
		return h.emptyJournal()
	case swapJournals:
		return h.swapJournals(r.hosts[(h.index+1)%len(r.hosts)])
	case heal:
		err = h.heal()
		h.heal = nil
		if ready.journal == consistency.Never {
			ready.journal = r.now()
		} else {
			ready.node = r.now()
		}
	default:
		return r.beginFault(h, s, ready)
	}
	return err
}

// beginFault begins a fault that lasts until heal.
func (r *outageRun) beginFault(h *host, s step, ready *readiness) error {
	w := r.net
	switch s.do {
	case fillDisk:
		ready.journal, h.heal = consistency.Never, h.disk.clear
		return h.disk.fill()
	case freeze:
		h.signal(syscall.SIGSTOP)
		h.heal = func() error { h.signal(syscall.SIGCONT); return nil }
	case slowDown:
		speedUp := h.node.latest().SlowDown(s.turns)
		h.heal = func() error { speedUp(); return nil }
	case unplug:
		h.heal = func() error { return w.setPlug(h.index, "up") }
		return w.setPlug(h.index, "down")
	default:
		links := s.links(len(r.hosts))
		h.heal = func() error { return w.setCut(links, false) }
		return w.setCut(links, true)
	}
	ready.node = consistency.Never
	return nil
}

// links returns the links that a fault cuts, as pairs of sender and receiver.
func (s step) links(hosts int) (list [][2]int) {
	switch s.do {
	case cutOneWay:
		return [][2]int{{s.host, s.other}}
	case cutPair:
		return [][2]int{{s.host, s.other}, {s.other, s.host}}
	case hide:
		return [][2]int{{s.host, tester}}
	}

	for other := range hosts {
		if other != s.host && s.do != deaf {
			list = append(list, [2]int{s.host, other})
		}
		if other != s.host && s.do != mute {
			list = append(list, [2]int{other, s.host})
		}
	}
	return list
}

// noteKnown notes what the hosts know, before the node of a host starts: this one from its journal,
// and the survivors from their memory. Only the first start of each node counts: later, its journal
// can have revisions of a successor that has never served clients.
func (r *outageRun) noteKnown(ctx context.Context, h *host) error {
	if err := h.node.awaitEnd(); err != nil {
		return err
	}
	if slices.Contains(r.started, h) {
		return nil
	}
	if len(r.started) == 0 {
		for i, other := range r.hosts {
			if other != h && other.heal == nil && other.node.latest().Alive() {
				r.rev[i] = other.memoryRev(ctx)
			}
		}
	}

	r.started = append(r.started, h)
	saved, err := h.savedRev()
	r.rev[h.index] = saved
	return err
}
