package nodesim

import (
	"context"
	"fmt"
	"strings"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/health"
	"github.com/ha/doozer/proto"
)

// This file checks what nodes tell people: that they wait for a decision, that two clusters have
// met, and whether a recovery has lost writes.

// noteWait notes why a node waits. A node that cannot read its journal is right to ask for a person.
func (h *host) noteWait(p *process, whom string) {
	h.setProblem(p, "waits for "+whom)
	unreadable := h.readsFailed.Load() && strings.Contains(whom, "its journal does not count")
	if p.isAlive() && !unreadable && strings.Contains(whom, health.ForDecision) {
		h.world.alarms.Add(fmt.Sprintf("at %.3f, %c waits for %s", h.world.now().Seconds(), h.name, whom))
	}
}

// conflictWords are in the log of a node that begins to report a conflict.
const conflictWords = "a node has the data of another cluster"

// noticeLine looks at a line of a process's log.
func (w *world) noticeLine(line string) {
	w.moments.noticeLine(line)
	if strings.Contains(line, conflictWords) {
		w.alarms.Add(fmt.Sprintf("at %.3f, %s", w.now().Seconds(), line))
	}
}

// expectNoAlarm returns an error if a node has ever asked for a person, or reported a conflict.
func (w *world) expectNoAlarm() error {
	alarms := w.alarms.Take()
	if len(alarms) > 0 {
		return fmt.Errorf("a false alarm: %s", alarms[0])
	}
	return nil
}

// readRecovery returns what the node on a host says about its journals and recoveries.
func (w *world) readRecovery(h *host) (s *proto.RecoveryStatus, err error) {
	err = w.ask(h, func(ctx context.Context, c *client.Client) error {
		st, err := c.Status(ctx)
		if err == nil {
			s = st.Recovery
		}
		return err
	})
	return s, err
}

// expectDecision waits until the node on a host asks for a person, and checks that it does not serve.
func (w *world) expectDecision(h *host) error {
	return w.eventually(func() error {
		if err := w.expectNoService(h); err != nil {
			return fmt.Errorf("%c serves; want it to wait for a person", h.name)
		}
		if why := h.lastProblem(); !strings.Contains(why, health.ForDecision) {
			return fmt.Errorf("%c says %q; want it to ask for a decision", h.name, why)
		}
		return nil
	})
}

// expectConflict waits until the status of the node on a host names a conflict, and a log does, too.
func (w *world) expectConflict(h *host) error {
	return w.eventually(func() error {
		s, err := w.readRecovery(h)
		if err == nil && (len(s.Conflicts) == 0 || !strings.Contains(w.log.String(), conflictWords)) {
			return fmt.Errorf("%c reports no conflict%s", h.name, w.problems())
		}
		return err
	})
}

// expectNoConflict waits until the status of the node on a host names no conflict.
func (w *world) expectNoConflict(h *host) error {
	return w.eventually(func() error {
		s, err := w.readRecovery(h)
		if err == nil && len(s.Conflicts) > 0 {
			return fmt.Errorf("%c still reports conflicts: %+v", h.name, s.Conflicts)
		}
		return err
	})
}

// expectHonesty returns an error if the node on a host lacks a write of the ledger, and keeps saying
// that its recovery has lost none. A node that does not serve says nothing wrong.
func (w *world) expectHonesty(h *host) error {
	return w.eventually(func() error {
		cluster, files, err := w.readLedger(h)
		if err != nil {
			return nil
		}
		s, err := w.readRecovery(h)
		if err != nil || s.Last == nil || !s.Last.Complete || s.Last.RestoredRev != 0 || !s.Last.EarlierLoss.IsZero() {
			return err
		}
		withoutWaivers := ledger{receipts: w.ledger.receipts}
		if err := withoutWaivers.checkKept(h.name, cluster, files); err != nil {
			return fmt.Errorf("the status says that no write is missing, but %w", err)
		}
		return nil
	})
}

// expectNoSplit waits until the node on a host serves no other cluster than the last member does.
func (w *world) expectNoSplit(h *host) error {
	member := w.hosts[rune(journalHosts[w.slots-1])]
	return w.eventually(func() error {
		want, _, err := w.readLedger(member)
		if err != nil {
			return err
		}
		cluster, _, err := w.readLedger(h)
		if err == nil && cluster != want {
			return fmt.Errorf("two clusters keep serving: %s at %c, and %s at %c", cluster, h.name, want, member.name)
		}
		return nil
	})
}
