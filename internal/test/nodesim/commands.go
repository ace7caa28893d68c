package nodesim

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/peer"
	"github.com/ha/doozer/proto"
)

// This file has the commands that a person types on a host.

// restoreBackup empties the disk of a host, and runs "doozerd -restore-journal" with the saved copy
// of the backup. alone is the flag -restore-alone.
func (w *world) restoreBackup(h *host, alone bool) error {
	t, err := latestTree(w.hosts[rune(backupHost[0])].saved)
	if err != nil {
		return fmt.Errorf("the backup: %w", err)
	}
	h.emptyDisk()
	p := h.startCommand("restore")
	defer p.kill()
	first, err := t.Head.RestoreRev(p.net.WallTime())
	if err != nil {
		return err
	}

	cfg := h.nodeConfig()
	cfg.Addr, cfg.Attach, cfg.Drain = ipOf(h.name)+":1", nil, 0 // no node knows this port
	if !alone {
		cfg.Members = 0 // as in a container, which has no file of settings
	}
	cfg.Restore = &peer.Restore{
		Rev: first, FromID: t.Head.Id, FromRev: t.Head.Rev, Files: allFiles(t), Unstarted: !alone,
	}
	ended := make(chan error, 1)
	go func() { ended <- h.runNodeWith(p, cfg) }()
	err = w.eventually(func() error { return checkSaved(p, cfg.Addr) })
	p.stop()
	if failed := <-ended; err != nil {
		return fmt.Errorf("the restore on %c: %w (%v)", h.name, err, failed)
	}
	return nil
}

// checkSaved returns an error unless the journal of the node at an address has its tree.
func checkSaved(p *process, addr string) error {
	ctx, cancel := context.WithTimeout(p.ctx, requestTime)
	defer cancel()
	cfg := client.Config{DialContext: p.dial, Pinned: true}
	c, err := cfg.Dial(ctx, addr)
	if err != nil {
		return err
	}
	defer c.Close()
	st, err := c.Status(ctx)
	if err == nil && st.Recovery.Unsaved {
		return fmt.Errorf("the journal: %s", status.WhyUnsaved(st.Recovery))
	}
	return err
}

// startCommand gives the host power, and returns the process of a command.
func (h *host) startCommand(name string) *process {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.net.PowerOn()
	return h.newProcess(name)
}

// runCommand runs doozerd with the settings of the node on a host, for a command to that node.
func (h *host) runCommand(name string, command func(context.Context, peer.Config) error) error {
	p := h.startCommand(name)
	defer p.kill()
	ctx, cancel := context.WithTimeout(p.ctx, h.world.patience)
	defer cancel()
	cfg := h.nodeConfig()
	cfg.Log = p.log
	if after := h.interruptAfter; after > 0 {
		h.interruptAfter = 0
		defer time.AfterFunc(after, func() {
			p.log.Info("the power fails")
			h.cutPower()
			h.start()
			p.kill()
		}).Stop()
	}

	err := command(ctx, cfg)
	p.log.Info("the command ends", "err", err)
	if err != nil {
		return fmt.Errorf("-%s on %c: %w%s", name, h.name, err, h.world.problems())
	}
	return nil
}

// confirm is a person who agrees to each plan.
func (w *world) confirm(plan string) (bool, error) {
	w.log.add("operator", fmt.Sprintf("confirms %q", plan))
	return true, nil
}

// follow is "doozerd -follow". The disk has to keep what the node gives up.
func (h *host) follow(cluster string) error {
	return h.runCommand("follow", func(ctx context.Context, cfg peer.Config) error {
		return peer.Follow(ctx, cfg, cluster, func(plan string) (bool, error) {
			if err := h.noteHeldFiles(); err != nil {
				return false, err
			}
			return h.world.confirm(plan)
		})
	})
}

// settleFor types -follow for each node that runs, with the cluster of the winner. That changes
// nothing at the nodes of this cluster. Then it raises the revisions.
func (w *world) settleFor(winner *host) error {
	for _, name := range w.layout.withJournals() {
		if !w.hosts[name].isEnabled() {
			continue
		}
		err := w.eventually(func() error {
			cluster, _, err := w.readLedger(winner)
			if err != nil {
				return err
			}
			return w.hosts[name].follow(cluster)
		})
		if err != nil {
			return err
		}
	}
	return w.expectAboveAll(winner)
}

// raiseIfAsked types "doozerd -raise-revisions" until the status on a host no longer asks for it.
func (w *world) raiseIfAsked(h *host) error {
	return w.eventually(func() error {
		s, err := w.readRecovery(h)
		if err != nil || s.RaiseAbove == 0 {
			return err
		}
		if s.Mode == proto.ModeFast {
			err = w.setMode(false)
		}
		err = errors.Join(err, h.runCommand("raise-revisions", func(ctx context.Context, cfg peer.Config) error {
			return peer.RaiseRevisions(ctx, cfg, w.confirm)
		}))
		return errors.Join(fmt.Errorf("the revisions stay below %d", s.RaiseAbove), err)
	})
}

// forceQuorum types "doozerd -force-quorum" on some hosts at the same time. It repeats that until
// one command succeeds, or an interrupted one has taken effect. supersede is the flag.
func (w *world) forceQuorum(hosts string, supersede bool) error {
	return w.eventually(func() (failures error) {
		results := make(chan error, len(hosts))
		for _, name := range hosts {
			go func() { results <- w.hosts[name].forceQuorum(supersede, w.confirm) }()
		}
		succeeded := false
		for range hosts {
			err := <-results
			failures, succeeded = errors.Join(failures, err), succeeded || err == nil
		}
		if succeeded || w.writeLedger(w.hosts[rune(hosts[0])]) == nil {
			return nil
		}
		return failures
	})
}

func (h *host) forceQuorum(supersede bool, confirm func(plan string) (bool, error)) error {
	return h.runCommand("force-quorum", func(ctx context.Context, cfg peer.Config) error {
		force := peer.Force{Confirm: confirm, Supersede: supersede}
		err := force.Run(ctx, cfg)
		if _, force.Reverse, _ = strings.Cut(fmt.Sprint(err), "give -reverse "); force.Reverse != "" {
			return force.Run(ctx, cfg)
		}
		return err
	})
}

// expectNoForce types "doozerd -force-quorum" on a host, and expects that it offers no plan.
func (h *host) expectNoForce() (err error) {
	h.interruptAfter = 0 // a power cut here could really cost the majority

	_ = h.forceQuorum(false, func(plan string) (bool, error) { // any reason to refuse is right
		err = fmt.Errorf("%c offers to force a quorum, although a majority answers: %q", h.name, plan)
		return false, nil
	})
	return err
}
