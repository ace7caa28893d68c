package recovery_test

import (
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/store"
)

// simHost runs a node, and a journal next to it.
type simHost struct {
	place    int
	address  string
	seeds    []string // in the command line of its node
	journal  string   // its id
	node     *simNode
	received simTree  // from the node, in the memory of the journal's process
	written  simTree  // readable
	disk     simTree  // synced
	source   *simNode // from which the journal received that
	highest  int64    // the highest revision in the journal
	keeps    bool     // the journal's process is running
	gone     bool     // for good
	slow     bool     // its node copies nothing from others
}

func (h *simHost) addr() string { return h.address }

// keep is what the journal of a host does again and again. A node can end between any two steps.
func (w *simWorld) keep(h *simHost) {
	longest := w.diskTime
	if w.calm {
		longest = min(longest, 200)
	}

	w.After(10+w.rnd.IntN(longest), func() { w.keep(h) })
	if !h.keeps || h.gone {
		return
	}
	if h.written.of != nil {
		h.disk = h.written
		w.report(h)
	}
	if h.received.of != nil {
		h.written, h.received = h.received, simTree{}
		h.highest = max(h.highest, h.written.view().Applied())
	}

	n := h.node
	if w.anyNode && (n == nil || n.tree.of == nil) {
		n = w.hosts[w.rnd.IntN(len(w.hosts))].node
	}
	if n != nil && n.tree.of != nil && n.tree.of.hasBegun() && n.tree != h.written {
		h.received, h.source = n.tree, n
	}
}

// report writes into the tree up to which revision the journal is on disk, through the node that is
// there at this time.
func (w *simWorld) report(h *simHost) {
	n := h.node
	if w.anyNode && h.source != nil && !h.source.dead {
		n = h.source
	}
	if n == nil || n.tree.of == nil || !n.tree.of.hasBegun() {
		return
	}

	saved := h.disk
	if w.earlyReport && h.received.of != nil {
		saved = h.received
	}
	if saved.of == n.tree.of {
		w.tellNodes(n, saved.view().Rev())
	}

	path, v := ctl.Saved+"/"+h.journal, n.tree.view()
	value := string(ctl.SavedReport{Rev: saved.view().Rev(), Cluster: saved.of.id, Format: store.Format}.Bytes())
	if before, _ := v.Get(path); string(before) != value {
		w.propose(n, []store.Step{{Kind: store.Set, Path: path, Value: []byte(value), Rev: store.Clobber}})
	}
}

// tellNodes tells all nodes of n's cluster, without the log, that the journal next to n is on disk
// up to a revision.
func (w *simWorld) tellNodes(n *simNode, rev int64) {
	for _, h := range w.hosts {
		w.send(n.host, h, func() {
			if m := h.node; m != nil && m.tree.of == n.tree.of {
				m.told[n.id] = max(m.told[n.id], rev)
				w.noteDurable(m)
			}
		})
	}
}

// heard returns the reports in n.told that count, by the ids of nodes.
func (w *simWorld) heard(n *simNode) map[string]int64 {
	if !w.newcomer {
		return n.told
	}
	heard := make(map[string]int64)
	for id, rev := range n.told {
		for registered := range n.tree.now().about.addrs {
			if recovery.JournalOf(n.tree.view(), registered) == w.nodes[id].host.journal {
				heard[registered] = max(heard[registered], rev)
			}
		}
	}
	return heard
}
