package recovery_test

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/peer/internal/recovery"
)

// In the fast mode, clients get their answers before writes are on disk. Then only the last writes
// before the end of a majority of the members may be missing afterwards. In the durable mode none
// is: checkDurable checks that.

// isFast reports whether n answers writes that are not on disk. The end of the durable mode counts
// when that is on disk.
func (w *simWorld) isFast(n *simNode) bool {
	v := n.tree.view()
	mode, rev := v.Get(ctl.Durable)
	return string(mode) != "true" && (rev <= 0 || w.earlyMode || recovery.Durable(v) >= rev)
}

// wasFast reports whether a cluster may have answered writes that are not on disk, up to now. A
// mode counts when it is on disk.
func (w *simWorld) wasFast(c *simCluster) bool {
	v := c.last().view
	mode, rev := v.Get(ctl.Durable)
	isOnDisk := rev <= 0 || recovery.Durable(v) >= rev
	return isOnDisk != (string(mode) == "true") || w.earlyMode
}

// readMode returns the state of a tree. With a planted bug, the mode in it counts at once.
func (w *simWorld) readMode(s recovery.State, t simTree) recovery.State {
	if w.hastyMode && t.of != nil {
		mode, _ := t.view().Get(ctl.Durable)
		s.Fast = string(mode) != "true"
	}
	return s
}

// checkFast checks that a recovered cluster lacks a write that was answered early only if a
// majority of the members has ended. A node that gave up its place by itself in that mode has not:
// it could have waited for the others.
func (w *simWorld) checkFast(c *simCluster) {
	v := c.last().view
	ended := func(id string) bool { m := w.nodes[id]; return m == nil || m.dead && !w.deserted[id] }
	for _, p := range w.fast {
		text, _ := v.Get(fmt.Sprint("/w/", p.file))
		if has, _ := strconv.Atoi(string(text)); has >= p.id || !c.continues(p.of) {
			continue
		}
		for _, config := range p.of.configsAfter(p.rev - 1) {
			living := slices.DeleteFunc(slices.Clone(config.members), ended)
			if len(living) > len(config.members)/2 {
				w.fail("%s lacks the write %d of %s, and most members have not ended: %v",
					c.id, p.id, p.of.id, strings.Join(living, ", "))
			}
		}
	}
	w.fast = nil
}

// isLost reports whether a member has ended, and no other process can show that: its host is gone,
// or has another address and another disk.
func (w *simWorld) isLost(n *simNode, id string) bool {
	addr, journal := n.tree.now().about.addrs[id], recovery.JournalOf(n.tree.view(), id)
	shows := func(h *simHost) bool { return h.node != nil && (h.addr() == addr || h.journal == journal) }
	m := w.nodes[id]
	return (m == nil || m.dead) && !slices.ContainsFunc(w.hosts, shows)
}

// decideToContinue is the documented command: a person restarts a node that waits, because the
// members for which it waits are lost for good. Its journal has everything then.
func (w *simWorld) decideToContinue() {
	w.After(3000, w.decideToContinue)
	for _, h := range w.hosts {
		n := h.node
		if n == nil || !n.awaits || n.tree.of == nil {
			continue
		}
		lives := func(id string) bool { m := w.nodes[id]; return id != n.id && m != nil && !m.dead }
		lost := func(id string) bool { return w.isLost(n, id) }
		var members []string // as in the node's missingMembers: of each config, and not only of the slots
		for _, c := range n.tree.of.configsAfter(n.tree.view().Applied()) {
			members = append(members, c.members...)
		}
		if !slices.ContainsFunc(members, lost) {
			continue
		}
		w.note("a person restarts %s, which waits; living: %v", n, slices.ContainsFunc(members, lives))
		w.restarts++
		w.kill(h)
		h.received, h.written, h.disk = simTree{}, n.tree, n.tree
		h.highest = max(h.highest, n.tree.view().Applied())
		w.start(h)
		return
	}
}
