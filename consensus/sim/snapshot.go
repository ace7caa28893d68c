package sim

import (
	"slices"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/store"
)

// snapshot is the state that a node copies from another one: the tree at the time of the request,
// and usually the mutations since then.
type snapshot struct {
	at, rev int64 // of the files
	files   []store.File
	learned []store.Entry
	state   consensus.State // after learned
}

// restoreTree replaces the tree of n by that of a snapshot.
func (c *Cluster) restoreTree(n *node, snap *snapshot) {
	var next *store.Store
	var err error
	if n.store.Store == nil {
		next, err = store.Restore(store.Config{History: c.p.Changes}, snap.at, snap.rev, slices.Values(snap.files))
	} else {
		next, err = n.store.Successor(snap.at, snap.rev, slices.Values(snap.files))
	}
	if err == nil {
		next.Apply(snap.learned, snap.state.Applied, nil)
		if n.store.Store == nil {
			n.store.Store = next
		} else {
			err = n.store.Replace(next)
		}
	}

	if err != nil {
		c.fail("%s: restores %d: %v", n.id, snap.state.Applied, err)
		return
	}

	n.applied = snap.state.Applied
	v := n.store.View()
	n.store.addrs, n.store.voters = c.registeredNodes(v.Get), c.findVoters(v.Get)
	c.check.checkRestored(n)
}

// fetchSnapshot copies a snapshot from the node with that id, if it is alive.
func (c *Cluster) fetchSnapshot(n *node, from consensus.ID) {
	i, ok := c.indexOf(from)
	if !ok {
		c.fail("%s: asks for a snapshot of %q", n.id, from)
		return
	}
	n.loading = true
	c.tracef("%s fetches a snapshot of %s", n.id, from)
	c.transferSnapshot(i, n.index, func(s *snapshot) {
		n.loading = false
		if s != nil {
			c.addInput(n, input{other: func(now int64) { c.installSnapshot(n, now, s) }})
		}
	})
}

// transferSnapshot copies the state of node from to node to, and passes it to done, or nil if that
// failed. It is the state at the time of the request. The files are read later, while the node
// continues to write.
func (c *Cluster) transferSnapshot(from, to int, done func(*snapshot)) {
	src := c.nodes[from]
	lost := func() bool {
		return src.dead || c.net.paths[from][to].cut > 0 || c.net.paths[to][from].cut > 0
	}
	c.between(c.p.DelayLo, 3*c.p.DelayHi, func() {
		if lost() || src.asleep > 0 || src.m == nil {
			c.after(20*ms, func() { done(nil) })
			return
		}

		view := src.store.View()
		snap := &snapshot{
			at:    view.Applied(),
			rev:   view.Rev(),
			state: consensus.State{Applied: view.Applied(), Configs: src.m.Configs()},
		}

		c.between(c.p.DelayLo, c.p.Transfer, func() {
			if lost() {
				done(nil)
				return
			}
			snap.files = c.check.checkTree(src, view)
			if src.asleep == 0 && chance(c.rand, 0.7) {
				snap.addLearned(src)
			}
			done(snap)
		})
	})
}

// addLearned adds what src applied after the files were read, if it still has that.
func (s *snapshot) addLearned(src *node) {
	entries, to, ok := src.m.Log(s.at+1, 1<<62)
	if !ok {
		return
	}
	for _, e := range entries {
		s.learned = append(s.learned, store.Entry{Seqn: e.Seqn, Mutation: storeMutation(e.Value)})
	}
	s.state = consensus.State{Applied: to, Configs: src.m.Configs()}
}

// installSnapshot replaces the state of a running node by a snapshot, unless the node is already
// ahead of it.
func (c *Cluster) installSnapshot(n *node, now int64, snap *snapshot) {
	if snap.state.Applied <= n.applied {
		return
	}
	c.tally.Snapshots++
	c.tracef("%s restores a snapshot at %d", n.id, snap.state.Applied)
	c.restoreTree(n, snap)
	if err := n.m.Restore(now, snap.state); err != nil {
		c.fail("%s: %v", n.id, err)
	}
	c.vouchForLinks(n)
}
