package recovery_test

import (
	"slices"
	"testing"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/store"
)

// simBugList has a bug for each rule, and a script of the schedule in which it does harm. At random
// that is rare.
var simBugList = []struct {
	name  string
	plant func(*simBugs)
	run   func(w *simWorld, h []*simHost)
	slots int
}{
	{"a minority is enough", func(b *simBugs) { b.minority = true }, scriptMinority, 3},
	{"only the last Set counts", func(b *simBugs) { b.oneGroup = true }, scriptBothGroups, 3},
	{"a successor has only the members that answer", func(b *simBugs) { b.fewMembers = true }, scriptFewMembers, 5},
	{"a member votes before its Set is on disk", func(b *simBugs) { b.eagerGroup = true }, scriptNewGroup, 3},
	{"a Set ends before the members that it allowed", func(b *simBugs) { b.unsettled = true }, scriptConfigs, 3},
	{"any member may leave its slot free", func(b *simBugs) { b.freeLeave = true }, scriptLeave, 3},
	{"a successor has the members of the first Set alone", func(b *simBugs) { b.firstGroup = true }, scriptSiblings, 3},
	{"a successor serves without a mark", func(b *simBugs) { b.unmarked = true }, scriptNoRecord, 3},
	{"a successor serves before the mark is on disk", func(b *simBugs) { b.early = true }, scriptRecord, 3},
	{"nodes ask only once", func(b *simBugs) { b.oneRound = true }, scriptOneRound, 5},
	{"a journal is copied, and both are used", func(b *simBugs) { b.copied = true }, scriptCopy, 3},
	{"the highest revision wins", func(b *simBugs) { b.byRevision = true }, scriptRevisions, 3},
	{"a journal follows other nodes", func(b *simBugs) { b.anyNode = true }, scriptOtherNode, 3},
	{"a journal reports what is not on disk", func(b *simBugs) { b.earlyReport = true }, scriptReport, 3},
	{"a node reports before it is registered", func(b *simBugs) { b.newcomer = true }, scriptNewcomer, 3},
	{"a node gives up alone in the fast mode", func(b *simBugs) { b.alone = true }, scriptCutOff, 3},
	{"a node looks only at its own tree for the mode", func(b *simBugs) { b.ownMode = true }, scriptModeChanged, 3},
	{"the durable mode ends before that is on disk", func(b *simBugs) { b.earlyMode = true }, scriptModeNotOnDisk, 3},
	{"the durable mode begins before that is on disk", func(b *simBugs) { b.hastyMode = true }, scriptModeBegins, 3},
	{"a node looks for the mode before it has caught up", func(b *simBugs) { b.behind = true }, scriptBehind, 5},
	{"a journal that has gone back counts", func(b *simBugs) { b.rewound = true }, scriptGoneBack, 3},
}

// TestRecoveryRulesAreNeeded runs each script without its bug for several seeds, and with it until
// a run notices it.
func TestRecoveryRulesAreNeeded(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	const leastSeeds = 4 // of the runs without a bug

	for _, bug := range simBugList {
		t.Run(bug.name, func(t *testing.T) {
			t.Parallel()
			noticed := false
			for seed := uint64(0); seed < leastSeeds || !noticed && seed < 200; seed++ {
				p := simPlan{
					slots:      bug.slots,
					hosts:      bug.slots + 1,
					diskTime:   20,
					changeTime: 1,
					jump:       1,
					alpha:      100,
					mode:       "true",
				}

				w := newSimWorld(seed, p)
				if bug.run(w, w.hosts); w.failed != nil {
					t.Fatalf("seed %d, without the bug: %v\n%s", seed, w.failed, w.log())
				}
				if testing.Short() {
					return
				}
				if noticed {
					continue
				}

				bug.plant(&p.simBugs)
				w = newSimWorld(seed, p)
				if bug.run(w, w.hosts); w.failed != nil {
					t.Logf("noticed by seed %d:\n%s", seed, w.log())
					noticed = true
				}
			}
			if !noticed {
				t.Error("no run noticed it")
			}
		})
	}
}

// until lets time pass until a condition holds, or for 10 s.
func (w *simWorld) until(holds func() bool) {
	w.RunUntil(w.Now+10_000, func() bool { return w.failed != nil || holds() })
}

// off ends the nodes and journals of some hosts, and on starts them.
func (w *simWorld) off(hosts ...*simHost) {
	for _, h := range hosts {
		w.kill(h)
		h.keeps, h.received = false, simTree{}
	}
}

func (w *simWorld) on(hosts ...*simHost) {
	for _, h := range hosts {
		h.keeps = true
		w.start(h)
	}
}

// apart cuts the links between these hosts and the others.
func (w *simWorld) apart(hosts ...*simHost) {
	w.cut = map[[2]int]bool{}
	w.split(1_000_000, func(h *simHost) bool { return slices.Contains(hosts, h) })
}

// hasGroups reports whether the newest tree of the cluster of h's node lists so many groups, and
// the journal of the host with is in the last one.
func hasGroups(h *simHost, count int, with *simHost) bool {
	if h.node == nil || h.node.tree.of == nil {
		return false
	}
	groups := h.node.tree.of.last().state.Groups
	return len(groups) == count && slices.Contains(groups[count-1], with.journal)
}

func isServing(h *simHost) bool {
	return h.node != nil && h.node.tree.of != nil && h.node.tree.of.last().serving
}

// wait lets 10 s pass.
func (w *simWorld) wait() { w.until(func() bool { return false }) }

// inForce reports whether the node of h sees so many members, and no change of them is to come.
func inForce(h *simHost, members int) bool {
	t := h.node.tree
	return t.of != nil && len(t.now().about.members) == members && len(t.of.configsAfter(t.view().Applied())) == 1
}

// scriptMinority: a restarts apart from the others.
func scriptMinority(w *simWorld, h []*simHost) {
	w.apart(h[0])
	w.off(h[0])
	w.on(h[0])
	w.wait()
}

// scriptBothGroups: an operator is about to replace a by d. b and d restart apart from the others.
func scriptBothGroups(w *simWorld, h []*simHost) {
	b, d := h[1], h[3]
	w.until(func() bool { return len(w.servedBy) > 0 })
	next := recovery.FormatGroups([]recovery.JournalGroup{{"A", "B", "C"}, {"B", "C", "D"}})
	w.propose(b.node, []store.Step{{Kind: store.Set, Path: ctl.Journals, Value: next, Rev: store.Clobber}})
	w.until(func() bool { return len(b.disk.state().Groups) == 2 && len(d.disk.state().Groups) == 2 })
	w.apart(b, d)
	w.off(b, d)
	w.on(b, d)
	w.wait()
}

// scriptFewMembers: three of five continue. One of them and the other two restart apart from the
// rest.
func scriptFewMembers(w *simWorld, h []*simHost) {
	w.off(h...)
	w.on(h[:3]...)
	w.until(func() bool { return isServing(h[0]) })
	w.apart(h[:2]...)
	w.off(h[2])
	w.on(h[2:5]...)
	w.wait()
}

// scriptNewGroup: d replaces a while the journals of b and c do not write. b and a restart apart
// from the others.
func scriptNewGroup(w *simWorld, h []*simHost) {
	a, b, c, d := h[0], h[1], h[2], h[3]
	w.until(func() bool { return len(w.servedBy) > 0 && d.disk.of != nil })
	w.off(a)
	b.keeps, c.keeps = false, false
	w.until(func() bool {
		return hasGroups(b, 2, d) && inForce(c, 3) && slices.Contains(c.node.tree.now().about.members, d.node.id)
	})
	w.apart(a, b)
	w.off(b)
	w.on(a, b)
	w.wait()
}

// scriptOtherNode: a write is on the disks of a and c, because c's journal follows a while c's node
// has no tree. Then a is lost, and b restarts.
func scriptOtherNode(w *simWorld, h []*simHost) {
	a, b, c, d := h[0], h[1], h[2], h[3]
	w.off(d)
	w.apart(c)
	w.off(c)
	w.on(c)
	b.keeps = false
	w.until(func() bool { return w.Now > 2000 })
	w.off(a, b)
	w.apart()
	w.on(b)
	w.wait()
}

// scriptReport: a and b lose power, and b and c continue.
func scriptReport(w *simWorld, h []*simHost) {
	w.off(h[3])
	h[2].keeps = false
	w.until(func() bool { return len(w.durable) > 3 })
	for _, h := range h[:3] {
		h.written = h.disk
		w.off(h)
	}
	w.on(h[1:3]...)
	w.wait()
}

// scriptRecord: c is ahead when all lose power. a and b continue, and end as soon as clients are
// served. Then b meets c.
func scriptRecord(w *simWorld, h []*simHost) {
	a, b, c := h[0], h[1], h[2]
	w.off(h[3])
	a.keeps, b.keeps = false, false
	w.until(func() bool { return c.disk.entry > 50 })
	w.off(a, b, c)
	w.on(a, b)
	w.until(func() bool { return len(w.servedBy) > 1 })
	b.written = b.disk
	w.off(a, b)
	w.on(b, c)
	w.wait()
}

// scriptConfigs: d replaces a, which is cut off. Before the new members are in force, b and d
// restart apart from the others.
func scriptConfigs(w *simWorld, h []*simHost) {
	a, b, d := h[0], h[1], h[3]
	w.lazy = true
	b.node.tree.of.alpha = 100_000
	w.apart(a)
	w.until(func() bool {
		return hasGroups(b, 1, d) && len(b.disk.state().Groups) == 1 && len(d.disk.state().Groups) == 1
	})
	w.apart(b, d)
	w.off(b, d)
	w.on(b, d)
	w.wait()
}

// scriptRevisions: the journal of c is far ahead when all hosts lose power. Without it the others
// continue, and serve clients. Then b restarts, and meets c apart from a.
func scriptRevisions(w *simWorld, h []*simHost) {
	a, b, c, d := h[0], h[1], h[2], h[3]
	w.off(d)
	a.node.tree.of.step = 1000
	a.keeps, b.keeps = false, false
	w.until(func() bool { return c.disk.entry > 50 })
	w.off(a, b, c)
	w.on(a, b)
	w.until(func() bool { return isServing(a) && len(w.durable) > 2 && len(w.servedBy) > 1 })
	w.off(a, b)
	w.on(b, c)
	w.wait()
}

// scriptNoRecord is like scriptRevisions, but a and b end as soon as a write is durable.
func scriptNoRecord(w *simWorld, h []*simHost) {
	a, b, c := h[0], h[1], h[2]
	w.off(h[3])
	a.keeps, b.keeps = false, false
	w.until(func() bool { return c.disk.entry > 50 })
	w.off(a, b, c)
	w.on(a, b)
	last := w.writes
	w.until(func() bool {
		for _, id := range w.durable {
			if id > last {
				return true
			}
		}
		return false
	})

	b.written = b.disk
	w.off(a, b)
	w.on(b, c)
	w.wait()
}

// scriptLeave: c and then b end in good order, and free their slots. They restart apart from a.
func scriptLeave(w *simWorld, h []*simHost) {
	a, b, c := h[0], h[1], h[2]
	w.off(h[3])
	w.until(func() bool { return len(w.servedBy) > 0 })
	for left, h := range []*simHost{c, b} {
		w.release(h.node, h.node.id)
		w.until(func() bool { return inForce(a, 2-left) })
		w.off(h)
	}
	w.apart(a)
	w.on(b, c)
	w.wait()
}

// scriptSiblings: two clusters continue an older one, because d alone knows its latest group. The
// second one is marked, and never serves. Then the first one serves. Then d returns.
func scriptSiblings(w *simWorld, h []*simHost) {
	a, b, c, d := h[0], h[1], h[2], h[3]
	w.off(a)
	w.until(func() bool { return len(b.disk.state().Groups) == 2 && len(c.disk.state().Groups) == 2 })
	b.keeps, c.keeps = false, false
	w.until(func() bool { return hasGroups(b, 1, d) && inForce(b, 3) && len(d.disk.state().Groups) == 1 })
	w.off(b, c, d)
	w.on(a, b, c)
	b.keeps = false
	w.until(func() bool { return a.disk.of.id == "cluster1" && c.disk.of.id == "cluster1" })
	w.off(b)
	w.apart(b, d)
	w.on(b, d)
	w.until(func() bool { return b.disk.of.id == "cluster2" })
	b.keeps = false
	w.until(func() bool { return d.disk.state().Cluster == "cluster2" })
	w.off(b, d)
	w.apart(d)
	w.on(b)
	if w.reply(a.node, b.node).Quorum { // b does not wait, although it knows more
		w.attach(b.node, []string{a.addr()})
	}
	last := w.writes
	w.until(func() bool { return w.writes > last+10 })
	w.off(a, b, c)
	w.apart(a)
	w.on(c, d)
	w.wait()
}

// scriptOneRound: a asks b and c, and their answers are late. b has no tree when it answers, and
// then becomes a member again. After that c restarts, and answers. So a counts three of five nodes
// without a tree, though b and c were never without a tree at the same time.
func scriptOneRound(w *simWorld, h []*simHost) {
	a, b, c := h[0], h[1], h[2]
	w.off(h[5])
	w.until(func() bool { return len(w.servedBy) > 0 })
	w.apart(a)
	w.off(a, b)
	w.on(a, b)
	b.keeps = false // after a newer report, its early answer would count as one of a journal that has gone back
	early := w.reply(b.node, a.node)
	w.until(func() bool {
		return b.node.tree.of != nil && inForce(b, 5) && slices.Contains(b.node.tree.now().about.members, b.node.id)
	})
	w.off(c)
	w.on(c)
	w.apart()
	a.node.asked = w.Now
	w.decide(a.node, []recovery.Reply{w.reply(a.node, a.node), early, w.reply(c.node, a.node)})
	w.wait()
}

// scriptCopy: an operator copies the journal of b to d. Then a restarts, and meets only d.
func scriptCopy(w *simWorld, h []*simHost) {
	a, b, d := h[0], h[1], h[3]
	w.until(func() bool { return len(w.durable) > 0 })
	w.apart(a, d)
	w.off(a, d)
	if w.copied {
		d.journal, d.disk, d.written, d.highest = b.journal, b.disk, b.disk, b.highest
	}
	w.on(a, d)
	w.wait()
}

// scriptNewcomer: the latest writes are on the disk of a alone when b and c continue without it.
// Then b restarts, and takes the tree of a, which has not noticed yet that its cluster is over.
func scriptNewcomer(w *simWorld, h []*simHost) {
	a, b, c := h[0], h[1], h[2]
	w.off(h[3])
	b.keeps, c.keeps = false, false
	last := w.writes
	w.until(func() bool { return w.writes > last+10 })
	w.apart(a)
	w.off(b, c)
	w.on(b, c)
	w.until(func() bool { return len(w.servedBy) > 1 })
	w.off(b)
	w.apart(a, b)
	w.on(b)
	a.node.heard = w.Now
	b.node.tree, b.node.since, b.node.heard = a.node.tree, w.Now, w.Now
	w.until(func() bool { return b.disk.of == a.node.tree.of })
	w.until(func() bool { return a.node.told[b.node.id] > 0 })
	w.off(a, b, c)
	w.apart(a)
	w.on(b, c)
	w.wait()
}

// scriptCutOff: a is cut off for some seconds, while b and c answer writes. Then c restarts, and
// reaches a, but not b, which has them.
func scriptCutOff(w *simWorld, h []*simHost) {
	a, b, c := h[0], h[1], h[2]
	w.off(h[3])
	w.until(func() bool { return len(w.servedBy) > 0 })
	w.setMode(b.node, "false")
	w.until(func() bool { return hasMode(a, "false") && w.isFast(b.node) && w.isFast(c.node) })
	w.apart(a)
	w.loseJournalAndNode(b, c)
}

// loseJournalAndNode lets the journal of c stop, then writes happen, and then c restarts apart from
// b.
func (w *simWorld) loseJournalAndNode(b, c *simHost) {
	c.keeps = false
	w.untilWrites(10)
	w.off(c)
	w.apart(b)
	w.on(c)
	w.wait()
}

// untilWrites waits until clients have written so many times.
func (w *simWorld) untilWrites(count int) {
	last := w.writes
	w.until(func() bool { return w.writes > last+count })
}

// setMode has a person change the mode of writes at n.
func (w *simWorld) setMode(n *simNode, mode string) {
	w.propose(n, []store.Step{{Kind: store.Set, Path: ctl.Durable, Value: []byte(mode), Rev: store.Clobber}})
}

// hasMode reports whether the journal of h has the latest mode on disk.
func hasMode(h *simHost, mode string) bool {
	return h.disk.of != nil && h.disk.state().Fast == (mode != "true")
}

// beginDurable turns the durable mode on, and cuts a off when all journals know that.
func (w *simWorld) beginDurable(a, b, c *simHost) {
	w.until(func() bool { return len(w.servedBy) > 0 })
	w.setMode(b.node, "true")
	w.until(func() bool { return hasMode(a, "true") && hasMode(b, "true") && hasMode(c, "true") })
	w.apart(a)
}

// scriptModeChanged is like scriptCutOff, but a was cut off in the durable mode, which has ended
// since.
func scriptModeChanged(w *simWorld, h []*simHost) {
	a, b, c := h[0], h[1], h[2]
	w.off(h[3])
	w.beginDurable(a, b, c)
	w.setMode(b.node, "false")
	w.until(func() bool { return hasMode(b, "false") && hasMode(c, "false") && w.isFast(b.node) && w.isFast(c.node) })
	w.loseJournalAndNode(b, c)
}

// scriptModeNotOnDisk is like scriptModeChanged, but no journal has the end of the durable mode on
// disk.
func scriptModeNotOnDisk(w *simWorld, h []*simHost) {
	a, b, c := h[0], h[1], h[2]
	w.off(h[3])
	w.beginDurable(a, b, c)
	b.keeps, c.keeps = false, false
	w.setMode(b.node, "false")
	w.loseJournalAndNode(b, c)
}

// scriptModeBegins: a is cut off while b and c answer writes in the fast mode. The durable mode
// begins, and only the journal of c has that, not on disk yet. Then c restarts apart from b. It
// loses power when a has given up its place.
func scriptModeBegins(w *simWorld, h []*simHost) {
	a, b, c := h[0], h[1], h[2]
	w.off(h[3])
	w.until(func() bool { return len(w.servedBy) > 0 })
	w.setMode(b.node, "false")
	w.until(func() bool { return hasMode(a, "false") && w.isFast(b.node) && w.isFast(c.node) })
	w.apart(a)
	c.keeps = false
	w.untilWrites(10)
	w.setMode(b.node, "true")
	w.until(func() bool { return !w.isFast(c.node) })
	before := c.disk
	c.written = c.node.tree
	w.kill(c)
	w.apart(b)
	w.start(c)
	w.until(func() bool { return len(w.deserted) > 0 })
	w.off(c)
	c.disk, c.written = before, before
	w.on(c)
	w.wait()
}

// scriptBehind: a was cut off in the durable mode, which has ended since. Then it hears c, and
// copies slowly what c knows. The journal of b is from before the change. So a and the journals of
// b and c would suffice without the last writes, which only c and e have later.
func scriptBehind(w *simWorld, h []*simHost) {
	a, b, c, d, e := h[0], h[1], h[2], h[3], h[4]
	w.off(h[5])
	w.beginDurable(a, b, c)
	w.off(b)
	w.setMode(c.node, "false")
	w.until(func() bool {
		return hasMode(c, "false") && hasMode(d, "false") && hasMode(e, "false") && w.isFast(c.node) &&
			w.isFast(d.node) && w.isFast(e.node)
	})

	d.keeps = false
	w.untilWrites(10)
	a.slow = true
	w.apart(a, b, c)
	w.on(b)
	w.until(func() bool { return len(w.deserted) > 0 })
	w.off(d)
	w.apart(a, b, d)
	w.on(d)
	w.wait()
}

// scriptGoneBack: a and b have a durable write on disk, and c has an older state. The power is cut,
// and the disk of a returns as it was before. Then a and c are there.
func scriptGoneBack(w *simWorld, h []*simHost) {
	a, b, c := h[0], h[1], h[2]
	w.off(h[3])
	w.until(func() bool { return len(w.servedBy) > 0 && a.disk.of != nil })
	before := a.disk
	w.until(func() bool {
		return c.disk.of != nil && recovery.SavedBy(c.disk.view(), a.journal) > before.view().Rev()
	})
	c.keeps, c.received, c.written = false, simTree{}, c.disk
	last := w.writes
	w.until(func() bool {
		for _, id := range w.durable {
			if id > last {
				return true
			}
		}
		return false
	})

	w.off(a, b, c)
	a.disk, a.written = before, before
	w.on(a, c)
	w.wait()
}
