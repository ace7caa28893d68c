package recovery_test

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/store"
)

// simCluster is a cluster: one log, and the real tree after each of its entries.
type simCluster struct {
	id      string
	from    simTree // the state that it continues
	st      *store.Store
	log     []*simState
	alpha   int64       // entries after which a change of the members is in force
	step    int         // up to which an entry raises the revision
	configs []simConfig // ascending
}

// simConfig names the members from a revision on.
type simConfig struct {
	from    int64
	members []string
}

// simState is a tree with its state in terms of package recovery.
type simState struct {
	view    store.View
	state   recovery.State
	serving bool
	at      int // the time
	about   *simAbout
}

// simAbout is what a tree says about the nodes. Trees with the same files about nodes share it.
type simAbout struct {
	slots   []registry.Slot
	members []string
	addrs   map[string]string       // of registered nodes
	before  []recovery.JournalGroup // that count while recovery is off
	status  recovery.Status         // without what depends on the time
}

func aboutNodes(v store.View) *simAbout {
	a := &simAbout{
		slots:   registry.Slots(v),
		members: registry.Members(v),
		addrs:   make(map[string]string),
		status:  recovery.StatusOf(v),
	}

	for _, id := range a.members {
		a.status.Members = append(a.status.Members, recovery.JournalOf(v, id))
	}
	for _, slot := range a.slots {
		if isSurplus(slot) {
			a.status.Surplus = append(a.status.Surplus, recovery.JournalOf(v, slot.ID))
		} else if slot.ID == "" {
			a.status.Free++
		}
	}
	a.status.Slots = len(a.slots)

	var journals []string
	for id := range registry.Nodes(v) {
		journals = append(journals, recovery.JournalOf(v, id))
		a.addrs[id] = registry.Addr(v, id)
		if !slices.Contains(a.members, id) {
			a.status.Spares = append(a.status.Spares, recovery.JournalOf(v, id))
		}
	}
	a.before = recovery.GroupsBefore(journals)
	return a
}

// simTree is a copy of a cluster's tree, as of an entry.
type simTree struct {
	of    *simCluster
	entry int
}

func (t simTree) now() *simState   { return t.of.log[t.entry] }
func (t simTree) view() store.View { return t.now().view }
func (t simTree) state() recovery.State {
	if t.of == nil {
		return recovery.State{}
	}
	return t.now().state
}

func (t simTree) String() string {
	if t.of == nil {
		return "nothing"
	}
	return fmt.Sprintf("%s %d", t.of.id, t.view().Applied())
}

// newer returns the tree with the newer state.
func newer(a, b simTree) simTree {
	if b.state().Compare(a.state()) > 0 {
		return b
	}
	return a
}

// continues reports whether c began with a state that counts as one of old, or of a cluster that
// continues old.
func (c *simCluster) continues(old *simCluster) bool {
	for t := c.from; t.of != nil; t = t.of.from {
		if t.state().Cluster == old.id {
			return true
		}
	}
	return false
}

func (c *simCluster) last() *simState { return c.log[len(c.log)-1] }

// hasBegun reports whether the members have agreed on anything.
func (c *simCluster) hasBegun() bool { return len(c.log) > 1 }

// configsAfter returns the configs that a node knows which has applied a revision: those in force
// for the entries after it.
func (c *simCluster) configsAfter(applied int64) []simConfig {
	known := c.configs
	for len(known) > 1 && known[len(known)-1].from > applied+c.alpha {
		known = known[:len(known)-1]
	}
	for len(known) > 1 && known[1].from <= applied+1 {
		known = known[1:]
	}
	return known
}

var errNoQuorum = errors.New("no quorum")

// agree has the members of n's cluster agree on a mutation, or on nops if it is nil. n then knows
// the whole log.
func (w *simWorld) agree(n *simNode, mutation []byte) error {
	c := n.tree.of
	next := c.last().view.Applied() + 1
	configs := c.configsAfter(next - 1)
	if !w.hears(n, configs[0].members) {
		return errNoQuorum
	}

	changes := bytes.Contains(mutation, []byte(ctl.Slots)) || bytes.Contains(mutation, []byte(ctl.Nodes))
	top := next
	switch {
	case mutation == nil:
		top += w.rnd.Int64N(c.alpha)
	case !changes:
		top += int64(w.rnd.IntN(c.step))
	}

	if len(configs) > 1 {
		top = min(top, configs[1].from-1)
	}
	var entries []store.Entry
	if mutation != nil {
		entries = append(entries, store.Entry{Seqn: next, Mutation: mutation})
	}

	errs := c.st.Apply(entries, top, nil)
	c.add(w.Now, changes, bytes.Contains(mutation, []byte(ctl.Dir+"/")))
	if changes {
		c.changeConfig(next)
	}
	n.tree.entry = len(c.log) - 1
	w.checkEntry(n)
	return errors.Join(errs...)
}

// add adds the newest state to the log. ofNodes says whether slots or entries of nodes may have
// changed, and ofCtl whether any files under /ctl may have.
func (c *simCluster) add(now int, ofNodes, ofCtl bool) {
	v := c.st.View()
	next := &simState{view: v, at: now}
	switch {
	case ofNodes:
		next.state, next.serving, next.about = recovery.StateOf(v), recovery.IsServing(v), aboutNodes(v)
	case ofCtl: // above all, reports of journals
		about, status := *c.last().about, recovery.StatusOf(v)
		status.Members, status.Spares, status.Free = about.status.Members, about.status.Spares, about.status.Free
		status.Slots, status.Surplus = about.status.Slots, about.status.Surplus
		about.status = status
		next.state, next.serving, next.about = recovery.StateOf(v), status.Serving, &about
	default:
		last := c.last()
		next.state, next.serving, next.about = last.state, last.serving, last.about
		if recovery.IsRecorded(v) {
			next.state.Rev = v.Rev()
		}
	}
	c.log = append(c.log, next)
}

// changeConfig puts the members at a revision in force alpha entries later, if they have changed.
func (c *simCluster) changeConfig(rev int64) {
	members := c.last().about.members
	if len(members) > 0 && !slices.Equal(members, c.configs[len(c.configs)-1].members) {
		c.configs = append(c.configs, simConfig{rev + c.alpha, members})
	}
}

// hears reports whether n has a link to a majority of the members.
func (w *simWorld) hears(n *simNode, members []string) bool {
	heard := 0
	for _, id := range members {
		if m := w.nodes[id]; m != nil && !m.dead && m.tree.of == n.tree.of && w.connected(n.host, m.host) {
			heard++
		}
	}
	return heard > len(members)/2
}

// quorum reports whether n's cluster can agree on changes, as far as n knows.
func (w *simWorld) quorum(n *simNode) bool {
	if n.tree.of == nil {
		return false
	}
	cut := func(c simConfig) bool { return !w.hears(n, c.members) }
	return !slices.ContainsFunc(n.tree.of.configsAfter(n.tree.view().Applied()), cut)
}

// members returns the members that are in force, as far as n knows.
func (n *simNode) members() []string {
	return n.tree.of.configsAfter(n.tree.view().Applied())[0].members
}

// linkedMembers returns the other members that have a link to n.
func (w *simWorld) linkedMembers(n *simNode) (linked []*simNode) {
	for _, id := range n.members() {
		if m := w.nodes[id]; m != nil && m != n && !m.dead && m.tree.of == n.tree.of && w.connected(n.host, m.host) {
			linked = append(linked, m)
		}
	}
	return linked
}

// knowsQuorum reports whether n has quorum, or hears a member that has.
func (w *simWorld) knowsQuorum(n *simNode) bool {
	return w.quorum(n) || (n.tree.of != nil && slices.ContainsFunc(w.linkedMembers(n), w.quorum))
}

// nominatorFor returns the member with quorum that n's writes reach, or else n. A member without
// quorum forwards its own writes, and those of followers.
func (w *simWorld) nominatorFor(n *simNode) *simNode {
	if w.hears(n, n.members()) {
		return n
	}
	targets := w.linkedMembers(n)
	for _, m := range targets {
		if !slices.Contains(n.members(), n.id) {
			targets = append(targets, w.linkedMembers(m)...)
		}
	}
	if i := slices.IndexFunc(targets, w.quorum); i >= 0 {
		return targets[i]
	}
	return n
}

// newCluster returns a cluster with some files of an older one, and more files.
func (w *simWorld) newCluster(id string, from simTree, first int64, more []store.File) *simCluster {
	old := from.view()
	st, err := store.Restore(store.Config{History: 100}, first, first, func(yield func(store.File) bool) {
		old.Files(func(path string, value []byte, rev int64) bool {
			top, _ := ctl.CutTop(path)
			if path == ctl.ID || path == ctl.Origin || top == ctl.Nodes || top == ctl.Slots ||
				bytes.HasPrefix([]byte(path), []byte(ctl.Saved)) {
				return true
			}
			return yield(store.File{Path: path, Value: value, Rev: min(rev, first)})
		})
	})
	if err != nil {
		w.fail("%v", err)
	}
	return w.beginCluster(id, from, st, more)
}

func (w *simWorld) beginCluster(id string, from simTree, st *store.Store, files []store.File) *simCluster {
	c := &simCluster{id: id, from: from, st: st, alpha: int64(w.alpha), step: 1 + w.rnd.IntN(w.jump)*w.rnd.IntN(2)}
	at := st.View().Applied()
	for _, f := range files {
		m, err := store.EncodeSet(f.Path, f.Value, store.Clobber)
		at++
		if err := errors.Join(append(st.Apply([]store.Entry{{Seqn: at, Mutation: m}}, at, nil), err)...); err != nil {
			w.fail("%s: %v", f.Path, err)
		}
	}
	c.add(w.Now, true, true)
	c.configs = []simConfig{{at + 1, c.last().about.members}}
	return c
}

// memberFiles returns the slots of a new cluster, and the entries of its members. The last members
// get surplus slots if there are too few.
func memberFiles(members []simMember, slots int) (files []store.File) {
	for i := range max(slots, len(members)) {
		slot := store.File{Path: ctl.SlotFile(fmt.Sprint(i))}
		if i < len(members) {
			if slot.Value = []byte(members[i].id); i >= slots {
				slot.Path = recovery.SurplusSlot(members[i].journal)
			}
			files = append(files, members[i].files()...)
		}
		files = append(files, slot)
	}
	return files
}

type simMember struct{ id, addr, journal string }

func (m simMember) files() []store.File {
	return []store.File{
		{Path: ctl.NodeFile(m.id, ctl.Addr), Value: []byte(m.addr)},
		{Path: ctl.NodeFile(m.id, ctl.Journal), Value: []byte(m.journal)},
	}
}
