package bootstrap

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// writeJournals writes a tree to the journals of the first n hosts, with one more change at each.
// It returns the value that the last one has.
func writeJournals(all *hosts, st *store.Store, n int) (last string) {
	for i, h := range all.list[:n] {
		last = fmt.Sprint("written ", i)
		set(all.t, st, "/user", last)
		writeJournal(all.t, h.dir, st.View())
	}
	return last
}

func membersIn(v store.View, nodes ...*testNode) (count int) {
	for _, n := range nodes {
		if slices.Contains(registry.Members(v), n.me.ID) {
			count++
		}
	}
	return count
}

func TestRecoverAll(t *testing.T) {
	all := newHosts(t, 3)
	st := all.lastTree(3)
	newest := writeJournals(all, st, 3)
	var nodes []*testNode
	for _, h := range all.list {
		// the founder waits that long for a member that starts late
		nodes = append(nodes, h.start(func(cfg *Config) { cfg.ReadersEnd = time.Minute }))
	}

	v := untilTogether(t, nodes...)
	assert.Equal(t, newest, valueOf(v, "/user"))
	assert.Equal(t, 3, membersIn(v, nodes...))
	assertCountsAs(t, recovery.StateOf(st.View()), v)
	for _, n := range nodes {
		assert.Equal(t, n.host.journal, n.me.Journal)
		assert.Equal(t, n.host.journal, recovery.JournalOf(v, n.me.ID))
	}
	assert.T(t, valueOf(v, ctl.Last) != "")
}

// A cluster began with a node without seeds, and grew. That node and one other continue it, whichever
// of them founds it, and whichever has the newest state.
func TestRecoverWithNodeWithoutSeeds(t *testing.T) {
	for lone := range 2 {
		all := newHosts(t, 3)
		newest := writeJournals(all, all.lastTree(3), 2)
		first := all.list[lone].start(func(cfg *Config) { cfg.Attach, cfg.Members = nil, 0 })
		other := all.list[1-lone].start()

		v := untilTogether(t, first, other)
		assert.Equal(t, newest, valueOf(v, "/user"))
		assert.Equal(t, 2, membersIn(v, first, other))
	}
}

// Empty journals are those of a new cluster.
func TestFoundWithEmptyJournals(t *testing.T) {
	all := newHosts(t, 3)
	nodes := []*testNode{all.list[0].start(), all.list[1].start(), all.list[2].start()}
	v := untilTogether(t, nodes...)
	s := recovery.StateOf(v)
	assert.Equal(t, 1, len(s.Groups))
	for _, h := range all.list {
		assert.T(t, slices.Contains(s.Groups[0], h.journal))
	}
	assert.T(t, recovery.IsServing(v))
}

// A majority continues. One node alone says what it waits for.
func TestRecoverMajority(t *testing.T) {
	all := newHosts(t, 3)
	newest := writeJournals(all, all.lastTree(3), 2)
	b := all.list[1].start()
	poll.Until(t, "it names what is missing", func() bool {
		return b.waited("missing: ", all.list[0].addr+" ("+all.list[0].journal+")",
			all.list[2].journal, all.list[0].addr+": connection refused",
			"doozer help doc/recover.md#force-a-new-quorum")
	})

	assert.Equal(t, "", b.cluster())
	c := all.list[2].start()
	v := untilTogether(t, b, c)
	assert.Equal(t, newest, valueOf(v, "/user"))
	assert.Equal(t, 3, len(registry.Members(v)))
	a := all.list[0].start()
	untilTogether(t, a, b, c) // it copies the tree, and claims its slot later
}

// A survivor that gave up has the newest state in memory.
func TestRecoverFromMemory(t *testing.T) {
	all := newHosts(t, 3)
	st := all.lastTree(3)
	writeJournals(all, st, 3)
	set(t, st, "/user", "never on disk")
	survivor := all.list[1].start(func(cfg *Config) { cfg.Memory = st })
	poll.Until(t, "it warns", func() bool { return survivor.waited("missing: ", "do not stop this node") })
	other := all.list[0].start()
	assert.Equal(t, "never on disk", valueOf(untilTogether(t, other, survivor), "/user"))
	assert.Equal(t, false, other.waited("do not stop this node"))
}

// The others continue without a damaged journal. Its node joins them.
func TestRecoverDamaged(t *testing.T) {
	all := newHosts(t, 3)
	newest := writeJournals(all, all.lastTree(3), 3)
	snaps, err := filepath.Glob(all.list[0].dir + "/*.snap")
	assert.Equal(t, nil, err)
	must(t, os.Truncate(snaps[0], 100))
	bad := all.list[0].start()
	poll.Until(t, "it says so", func() bool {
		return bad.waited("a decision", "its journal does not count", "was durable")
	})
	b := all.list[1].start()
	poll.Until(t, "the other waits", func() bool { return b.waited("missing: ") })
	c := all.list[2].start()
	v := untilTogether(t, bad, b, c)
	assert.Equal(t, newest, valueOf(v, "/user"))
	assert.Equal(t, 2, membersIn(v, bad, b, c))
	assert.Equal(t, all.list[0].journal, bad.me.Journal)
}

// A node with a journal that is damaged founds no empty cluster, and neither do others with it.
func TestDamagedFoundsNothing(t *testing.T) {
	all := newHosts(t, 2)
	writeJournals(all, all.lastTree(2), 1)
	snaps, err := filepath.Glob(all.list[0].dir + "/*.snap")
	assert.Equal(t, nil, err)
	must(t, os.Truncate(snaps[0], 100))
	a, b := all.list[0].start(), all.list[1].start()
	poll.Until(t, "both wait", func() bool {
		return a.waited("does not count") && b.waited(all.list[0].addr, "its journal is not ready")
	})
	assert.Equal(t, "", a.cluster()+b.cluster())
}

// Of two nodes with copies of the same journal neither counts.
func TestRecoverCopiedJournal(t *testing.T) {
	all := newHosts(t, 3)
	st := all.lastTree(3)
	writeJournals(all, st, 1)
	must(t, os.RemoveAll(all.list[1].dir))
	must(t, os.CopyFS(all.list[1].dir, os.DirFS(all.list[0].dir)))
	a, b := all.list[0].start(), all.list[1].start()
	poll.Until(t, "both wait", func() bool {
		const why = " have the same journal, "
		return a.waited("missing: "+all.list[0].addr, why) && b.waited("missing: "+all.list[0].addr, why)
	})
	must(t, os.RemoveAll(all.list[2].dir)) // its disk was replaced
	assert.Equal(t, "", a.cluster()+b.cluster())
}

// A node with the data of another cluster does not join, and founds nothing.
func TestRecoverStrangeJournal(t *testing.T) {
	all := newHosts(t, 3)
	writeJournals(all, all.lastTree(2), 2)
	st := foundAt(t, 1<<40, []founder{{handshake.NewID(), all.list[2].addr, all.list[2].journal}}).Store
	writeJournal(t, all.list[2].dir, st.View())
	a, b := all.list[0].start(), all.list[1].start()
	untilTogether(t, a, b)
	c := all.list[2].start()
	poll.Until(t, "it asks for a decision", func() bool {
		return c.waited("a decision: ", "the data of another cluster")
	})
	assert.Equal(t, "", c.cluster())
	d := all.list[2]
	c.kill()
	named := d.start(func(cfg *Config) { cfg.Waiting = nil })
	assert.Equal(t, "", named.cluster())
}

// A founder that ends before another node has its tree is replaced by the next one.
func TestFounderDies(t *testing.T) {
	all := newHosts(t, 3)
	newest := writeJournals(all, all.lastTree(3), 3)
	a, b := all.list[0].start(), all.list[1].start()
	poll.Until(t, "the first one founds", func() bool { return a.cluster() != "" })
	a.kill()
	c := all.list[2].start()
	poll.Until(t, "the second one has a tree", func() bool { return b.cluster() != "" })
	if b.cluster() != a.cluster() { // otherwise it was fast, and its cluster continues with c if that is a member
		assert.Equal(t, newest, valueOf(untilTogether(t, b, c), "/user"))
	}
}

// Two nodes that cannot hear of each other both found a recovered cluster. Only one of them can get
// a majority.
func TestTwoFounders(t *testing.T) {
	all := newHosts(t, 3)
	st := all.lastTree(3)
	for id := range registry.Nodes(st.View()) {
		set(t, st, ctl.NodeFile(id, ctl.Addr), ctl.NoAddr) // so the old tree does not help
	}

	newest := writeJournals(all, st, 3)
	a, b, c := all.list[0], all.list[1], all.list[2]
	knows := func(addrs ...string) func(*Config) { return func(cfg *Config) { cfg.Attach = addrs } }
	nodes := []*testNode{a.start(knows(a.addr, c.addr)), b.start(knows(b.addr, c.addr))}
	third := c.start()
	poll.Until(t, "there is a majority", third.hasQuorum)
	v, _ := third.view()
	assert.Equal(t, newest, valueOf(v, "/user"))
	t.Log(nodes[0].cluster(), nodes[1].cluster(), third.cluster())
	winners := 0

	for _, n := range nodes {
		if n.hasQuorum() && n.cluster() == third.cluster() {
			winners++
		}
	}

	assert.T(t, winners >= 1)
	for _, n := range nodes {
		assert.T(t, n.cluster() == third.cluster() || !n.hasQuorum())
	}
}

// A spare has replaced a member whose host is gone. It is at none of the seeds.
func TestRecoverOutsideSeeds(t *testing.T) {
	all := newHosts(t, 4)
	newest := writeJournals(all, all.lastTree(4), 4)
	seeds := func(cfg *Config) { cfg.Attach, cfg.Members = all.addrs()[:3], 3 }
	b, c, d := all.list[1].start(seeds), all.list[2].start(seeds), all.list[3].start(seeds)
	v := untilTogether(t, b, c, d)
	assert.Equal(t, newest, valueOf(v, "/user"))
	assert.Equal(t, 3, membersIn(v, b, c, d))
}

// A node without a journal founds nothing while others have data.
func TestRecoverWithoutJournal(t *testing.T) {
	all := newHosts(t, 3)
	writeJournals(all, all.lastTree(2), 2)
	none := func(cfg *Config) { cfg.Recover = "" }
	b, plain := all.list[1].start(), all.list[2].start(none)
	poll.Until(t, "it waits", func() bool { return plain.waited("missing: "+all.list[0].journal, "without -data-dir") })
	a := all.list[0].start()
	v := untilTogether(t, a, b, plain)
	assert.Equal(t, 2, membersIn(v, a, b, plain))
}

// A journal that gets further changes, or an id, is read again.
func TestJournalGrows(t *testing.T) {
	all := newHosts(t, 2)
	st := all.lastTree(2)
	must(t, os.Remove(all.list[0].dir+"/id"))
	a := all.list[0].start()
	poll.Until(t, "there is no journal", func() bool {
		return a.waited("there is none in", "until doozer-backup creates it", "is mounted", "doozer-journal")
	})
	must(t, os.WriteFile(all.list[0].dir+"/id", []byte(all.list[0].journal+"\n"), 0o600))
	set(t, st, "/user", "1")
	writeJournal(t, all.list[0].dir, st.View())
	poll.Until(t, "it waits for the other", func() bool { return a.waited("missing: " + all.list[1].addr) })
	set(t, st, "/user", "2")
	writeJournal(t, all.list[0].dir, st.View())
	b := all.list[1].start()
	assert.Equal(t, "2", valueOf(untilTogether(t, a, b), "/user"))
}

// A member of a living cluster that starts again does not read its journal, however large that is.
func TestRejoinWithoutReading(t *testing.T) {
	all := newHosts(t, 3)
	writeJournals(all, all.lastTree(3), 3)
	a, b, c := all.list[0].start(), all.list[1].start(), all.list[2].start()
	v := untilTogether(t, a, b, c)
	c.kill()
	writeJournal(t, c.host.dir, v)
	cfg := &Config{Recover: c.host.dir, Attach: all.addrs()}
	own := &offerReader{cfg: cfg, cluster: "c", wake: make(chan struct{}, 1)}
	state := own.update(t.Context())
	assert.Equal(t, recovery.StateOf(v).Cluster, state.cluster)
	own.holdBack()
	assert.T(t, own.results == nil && own.current == nil)
	state.id = "X"
	living := seedReply{
		Addr:     a.host.addr,
		Answered: true,
		Offer:    &proto.Offer{Quorum: true, State: handshake.EncodeState(recovery.StateOf(v))},
	}

	// A founding from this cluster may lack what the journal has.
	assert.Equal(t, waitFor(readsJournal), decideNext(state, 1, nil, []seedReply{living}))
	living.Offer.State.Line = nil
	assert.Equal(t, []string{a.host.addr}, decideNext(state, 1, nil, []seedReply{living}).AttachTo)
	living.Offer.State.Cluster = "another"
	assert.Equal(t, waitFor(readsJournal), decideNext(state, 1, nil, []seedReply{living}))
	untilTogether(t, a, b, c.host.start())
}

// A lone node recovers from its own journal, also if recovery was off when that was written.
func TestRecoverLone(t *testing.T) {
	lone := func(cfg *Config) { cfg.Attach, cfg.Members = nil, 0 }
	for _, recovers := range []bool{true, false} {
		all := newHosts(t, 1)
		h := all.list[0]
		first := h.start(lone)
		poll.Until(t, "it founds a cluster", func() bool { return first.cluster() != "" })
		first.kill()
		st := first.tree.Store
		assert.Equal(t, 1, len(recovery.StateOf(st.View()).Groups))
		if !recovers {
			st = foundAt(t, 1000, []founder{{id: first.me.ID, addr: h.addr}}).Store
			assert.Equal(t, 0, len(recovery.StateOf(st.View()).Groups))
		}

		set(t, st, "/user", "x")
		writeJournal(t, h.dir, st.View())
		again := h.start(lone)
		poll.Until(t, "it continues", func() bool { return again.cluster() != "" })
		v, _ := again.view()
		assert.Equal(t, "x", valueOf(v, "/user"))
		assert.Equal(t, []recovery.JournalGroup{{h.journal}}, recovery.StateOf(v).Groups)
		assert.Equal(t, []string{again.me.ID}, registry.Members(v))
		assert.T(t, strings.HasPrefix(valueOf(v, ctl.Origin), valueOf(st.View(), ctl.ID)+" "))
		assert.T(t, !recovery.IsRecorded(v))
	}
}

// A restored cluster has recovery from the start, if the journal is empty. A journal with data is
// never replaced: a node that starts again with the same settings would otherwise begin another
// cluster.
func TestRestoreNextToJournal(t *testing.T) {
	all := newHosts(t, 1)
	h, root := all.list[0], handshake.NewID()
	restored := func(cfg *Config) {
		cfg.Attach, cfg.Members = nil, 3
		cfg.Restore = &Restore{Rev: 2000, FromID: root, FromRev: 1000, Files: saved("/user")}
	}

	first := h.start(restored)
	poll.Until(t, "it restores the files", func() bool { return first.cluster() != "" })
	first.kill()
	v, _ := first.view()
	assert.Equal(t, "/user", valueOf(v, "/user"))
	assert.Equal(t, root+" 1000", valueOf(v, ctl.Origin))
	assert.Equal(t, []recovery.JournalGroup{{h.journal}}, recovery.StateOf(v).Groups)
	assert.T(t, recovery.IsRecorded(v))
	writeJournal(t, h.dir, v)
	again := h.start(restored)
	<-again.ended
	assert.T(t, again.err != nil && strings.Contains(again.err.Error(), "has data already: start the node as usual"),
		again.err)
}
