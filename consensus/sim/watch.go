package sim

import (
	"errors"
	"strings"

	"github.com/ha/doozer/store"
)

// watcher is a client that watches the changes below a directory at a node. If the node dies, and
// sometimes without a reason, it continues at another node.
type watcher struct {
	below string // a directory
	node  *node
	watch *store.Watch

	from int64 // it has not seen the changes from this revision on
	next int   // the index in checker.events of the first change that it may not have seen
}

// startWatchers starts the watchers.
func (c *Cluster) startWatchers() {
	for range c.p.Watchers {
		below := pick(c.rand, "/", "/b/", "/ctl/")
		w := &watcher{below: below, from: c.check.base + 1}
		c.watchers = append(c.watchers, w)
		c.runWatcher(w)
	}
}

// runWatcher polls for w repeatedly.
func (c *Cluster) runWatcher(w *watcher) {
	if !c.faulty {
		return
	}
	if w.node == nil || w.node.dead || chance(c.rand, 0.03) {
		if n := c.anyNode(); n != nil {
			c.moveWatcher(w, n)
		}
	}
	if w.node != nil && w.node.asleep == 0 {
		c.pollWatcher(w, 1+c.rand.IntN(6))
	}
	c.between(ms/2, 20*ms, func() { c.runWatcher(w) })
}

// moveWatcher lets w continue at n.
func (c *Cluster) moveWatcher(w *watcher, n *node) {
	if w.watch != nil {
		w.watch.Close()
	}
	w.node, w.watch = n, nil
	c.tracef("a watcher of %s is at %s, from %d", w.below, n.id, w.from)
}

// subscribeWatcher opens w's watch. If the node no longer has all changes that w needs, w skips to
// the present tree.
func (c *Cluster) subscribeWatcher(w *watcher) {
	st, glob := w.node.store, store.MustCompileGlob(w.below+"**")
	watch, err := st.Watch(glob, w.from)
	if errors.Is(err, store.ErrTooLate) {
		if w.from > st.FirstKept() {
			c.fail("watch: %s says that %d is too late, and keeps all after %d", w.node.id, w.from, st.FirstKept())
			return
		}
		w.from = w.node.applied + 1
		for w.next < len(c.check.events) && c.check.events[w.next].seqn < w.from {
			w.next++
		}
		watch, err = st.Watch(glob, w.from)
	}
	if err != nil {
		c.fail("watch: %s from %d at %s: %v", w.below, w.from, w.node.id, err)
		return
	}
	w.watch = watch
}

// pollWatcher reads up to limit changes for w. They must be the next ones of the log, and all of
// them if there are fewer than limit.
func (c *Cluster) pollWatcher(w *watcher, limit int) {
	if w.watch == nil {
		c.subscribeWatcher(w)
	}
	if c.err != nil {
		return
	}

	changes, err := w.watch.Next(nil, limit)
	for i := range changes {
		c.checkChange(w, &changes[i])
	}

	switch {
	case errors.Is(err, store.ErrTooLate):
		c.moveWatcher(w, w.node)
	case err != nil:
		c.fail("watch: %s at %s: %v", w.below, w.node.id, err)
	case len(changes) < limit:
		if e := c.nextChange(w); e != nil && e.seqn <= w.node.applied {
			c.fail("watch: %s at %s, which applied %d, does not show the change of %s at %d",
				w.below, w.node.id, w.node.applied, e.path, e.seqn)
		}
	}
}

// nextChange returns the next change that w must see.
func (c *Cluster) nextChange(w *watcher) *change {
	for ; w.next < len(c.check.events); w.next++ {
		if e := &c.check.events[w.next]; strings.HasPrefix(e.path, w.below) {
			return e
		}
	}
	return nil
}

// checkChange checks a change that w received.
func (c *Cluster) checkChange(w *watcher, got *store.Event) {
	want := c.nextChange(w)
	if want == nil || want.hash != c.check.eventHash(got) {
		c.fail("watch: %s at %s shows %+v, and %+v was to come", w.below, w.node.id, *got, want)
		return
	}
	c.tally.Events++
	w.next++
	w.from = got.Seqn + 1
}

// watchToEnd lets all watchers read everything that their nodes applied.
func (c *Cluster) watchToEnd() {
	for _, w := range c.watchers {
		if w.node == nil || w.node.dead {
			n := c.anyNode()
			if n == nil {
				return
			}
			c.moveWatcher(w, n)
		}
		for w.node.asleep == 0 && c.err == nil {
			before := w.from
			c.pollWatcher(w, 1000)
			if w.watch != nil && w.from == before {
				break
			}
		}
	}
}
