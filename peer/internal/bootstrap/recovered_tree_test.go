package bootstrap

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/lineage"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/peer/internal/snapshot"
	"github.com/ha/doozer/store"
)

// set sets files in a tree, each at the next revision.
func set(t *testing.T, st *store.Store, files ...string) {
	t.Helper()
	for i := 0; i < len(files); i += 2 {
		m, err := store.EncodeSet(files[i], []byte(files[i+1]), store.Clobber)
		assert.Equal(t, nil, err)
		at := st.View().Applied() + 1
		assert.Equal(t, []error{nil}, st.Apply([]store.Entry{{Seqn: at, Mutation: m}}, at, nil))
	}
}

// foundersOf returns a new process next to each journal.
func foundersOf(journals ...string) (list []founder) {
	for _, j := range journals {
		list = append(list, founder{handshake.NewID(), strings.ToLower(j) + ":1", j})
	}
	return list
}

// foundAt founds a cluster with recovery, in the fast mode, which begins above a revision.
func foundAt(t *testing.T, first int64, members []founder) *snapshot.State {
	t.Helper()
	o, err := (&Config{FastWrites: true}).foundCluster(identityOf(members[0]), first, members...)
	assert.Equal(t, nil, err)
	return o
}

func identityOf(m founder) *handshake.Identity {
	return &handshake.Identity{ID: m.id, Addr: m.addr, Journal: m.journal, Cluster: "c", Alpha: 512, Release: "v1"}
}

// continueAt returns the first tree of a recovered cluster.
func continueAt(t *testing.T, old store.View, first int64, members []founder) *snapshot.State {
	t.Helper()
	me := identityOf(members[0])
	next := continueTree(treeOf(old), first, members, registry.NewFiles(me), new(recovery.RecoveredCluster))
	o, err := next.build(store.Config{}, me, time.Now())
	assert.Equal(t, nil, err)
	_, err = consensus.New(consensus.Config{Self: me.ID, Alpha: 512}, o.Consensus)
	assert.Equal(t, nil, err)
	return o
}

// slots returns the journals of the members, in the order of the slots.
func slots(v store.View) (journals []string) {
	for _, s := range registry.Slots(v) {
		journals = append(journals, recovery.JournalOf(v, s.ID))
	}
	return journals
}

func valueOf(v store.View, path string) string {
	value, _ := v.Get(path)
	return string(value)
}

func TestRecoveredClusterKeepsFiles(t *testing.T) {
	was := foundersOf("A", "B", "C")
	old := foundAt(t, 1000, was).Store
	kept := []string{"/a", "1", "/b/c", "2", ctl.Sessions + "/s", "x", ctl.Ended + "/e", "", ctl.Links + "/a", "s",
		ctl.Quotas + "/b", "1MB",
		ctl.Lease, "30s", ctl.Format, "4", ctl.Backups + "/nightly", "5", ctl.Recovery + "/durable", "true"}
	set(t, old, kept...)
	set(t, old, ctl.Saved+"/A", "1010 "+valueOf(old.View(), ctl.ID),
		ctl.Err, "bad", ctl.NodeFile(was[1].id, ctl.Applied), "1500")
	before := old.View()
	id := valueOf(before, ctl.ID)

	now := foundersOf("B", "A") // B founds, and C is absent
	o := continueAt(t, before, 1_000_000, now)
	v := o.Store.View()
	for i := 0; i < len(kept); i += 2 {
		value, rev := v.Get(kept[i])
		_, original := before.Get(kept[i])
		assert.Equal(t, kept[i+1], string(value), kept[i])
		assert.Equal(t, original != rev, kept[i] == ctl.Format, kept[i]) // each cluster writes that itself
	}
	for _, path := range []string{ctl.Name, ctl.Journals, ctl.Begun} {
		value, rev := v.Get(path)
		original, at := before.Get(path)
		assert.Equal(t, string(original), string(value), path)
		assert.Equal(t, at, rev, path)
	}
	for _, path := range []string{ctl.Saved + "/A", ctl.Err, ctl.NodeFile(was[1].id, ctl.Addr)} {
		_, rev := v.Get(path)
		assert.Equal(t, store.Missing, rev, path)
	}
	assert.NotEqual(t, id, valueOf(v, ctl.ID))
	assert.Equal(t, fmt.Sprint(id, " ", before.Rev()), valueOf(v, ctl.Origin))
	assert.Equal(t, fmt.Sprint(before.Rev(), " ", 1_000_000), valueOf(v, ctl.Lost))
	assert.T(t, !recovery.IsRecorded(v))
	state := recovery.StateOf(before)
	assert.T(t, state.Fast) // no journal has reported the mode
	state.Fast = false
	assertCountsAs(t, state, v)

	assert.Equal(t, slots(before), slots(v))
	members := registry.Members(v)
	assert.Equal(t, 3, len(members))
	assert.T(t, groupsAllow(v, members))
	for _, m := range now {
		assert.T(t, slices.Contains(members, m.id))
		assert.Equal(t, m.addr, registry.Addr(v, m.id))
	}
	absent, _ := registry.SlotOf(v,
		members[slices.IndexFunc(members, func(id string) bool { return recovery.JournalOf(v, id) == "C" })])
	assert.T(t, handshake.ValidID(absent.ID) && absent.ID != was[2].id)
	assert.Equal(t, "c:1", registry.Addr(v, absent.ID))
	assert.Equal(t, o.Consensus.Applied+1, o.FirstCommit)
	assert.T(t, v.Rev() < o.FirstCommit) // so only members may copy it: see peer.node.isFounding
}

// The first recovery saves the cluster's id, and later ones keep it.
func TestLastingIDOutlastsRecoveries(t *testing.T) {
	st := foundAt(t, 1000, foundersOf("A", "B", "C")).Store
	id := valueOf(st.View(), ctl.ID)
	for i := range int64(3) {
		st = continueAt(t, st.View(), (i+1)*1_000_000, foundersOf("A", "B")).Store
		assert.Equal(t, id, valueOf(st.View(), ctl.LastingID))
		if i > 0 { // the first recovered cluster never serves
			set(t, st, ctl.Begun, string(ctl.FormatBegun(recovery.FoundingAt(st.View(), ctl.PhaseServing))))
		}
	}
}

// mark does what the members do when their journals have the recovered cluster.
func mark(t *testing.T, st *store.Store) {
	v := st.View()
	s := recovery.StateOf(v)
	_, first := v.Get(ctl.ID)
	set(t, st, ctl.Begun, string(ctl.FormatBegun(ctl.Founding{Root: s.Root, Cluster: valueOf(v, ctl.ID), First: first})))
}

// Of three recovered clusters in a row, the second one gets no founding record. The third one
// continues from the first, and counts as newer.
func TestRecoveredClustersInARow(t *testing.T) {
	st := foundAt(t, 1000, foundersOf("A", "B", "C")).Store
	set(t, st, "/user", "0")
	root := recovery.StateOf(st.View()).Root

	st = continueAt(t, st.View(), 1_000_000, foundersOf("A", "B")).Store
	mark(t, st)
	set(t, st, "/user", "1")
	first := st.View()

	st = continueAt(t, first, 2_000_000, foundersOf("B", "C")).Store
	set(t, st, ctl.Sessions+"/odd", "") // above the revision from which the recovered cluster continues
	assertCountsAs(t, recovery.StateOf(first), st.View())

	st = continueAt(t, st.View(), 3_000_000, foundersOf("A", "C")).Store
	third := st.View()
	assertCountsAs(t, recovery.StateOf(first), third)
	assert.Equal(t, "1", valueOf(third, "/user"))
	_, at := third.Get(ctl.Sessions + "/odd")
	assert.Equal(t, int64(3_000_000), at)
	lost := strings.Split(valueOf(third, ctl.Lost), "\n")
	assert.Equal(t, 2, len(lost), lost)
	assert.Equal(t, fmt.Sprint(first.Rev(), " ", 3_000_000), lost[1])
	assert.T(t, strings.HasSuffix(lost[0], " 1000000"), lost)
	assert.Equal(t, []string{"A", "B", "C"}, slots(third))
	assert.Equal(t, "b:1", registry.Addr(third, idOf(third, "B"))) // that of a process that has been absent since

	mark(t, st)
	now := recovery.StateOf(st.View())
	assert.T(t, now.Compare(recovery.StateOf(first)) > 0)
	assert.Equal(t, root, now.Root)
}

func idOf(v store.View, journal string) string {
	for id := range registry.Nodes(v) {
		if recovery.JournalOf(v, id) == journal {
			return id
		}
	}
	return ""
}

// groupsAllow reports whether the journal groups in a tree allow some nodes as the members.
func groupsAllow(v store.View, members []string) bool {
	s := recovery.StatusOf(v)
	s.Serving = true
	return s.Allows(recovery.JournalsOf(v, members))
}

// The members are those of all journal groups, whatever the slots are at the moment. The slots of
// the old tree stay as many, and the others are marked for deletion.
func TestRestoreWithoutSizeGetsThatOfItsFounders(t *testing.T) {
	for name, c := range map[string]struct {
		members   int
		unstarted bool
		want      int
	}{
		"without -members":      {0, true, 3},
		"with -members":         {5, true, 5},
		"it has served clients": {0, false, 1},
	} {
		cfg := Config{Members: c.members, Recover: "journal", Log: slog.New(slog.DiscardHandler)}
		cfg.Restore = &Restore{Rev: 1000, Unstarted: c.unstarted, Files: func(func(store.File, error) bool) {}}
		restorer, founders := foundersOf("A")[0], foundersOf("A", "B", "C")
		restored, err := cfg.restoreCluster(t.Context(), identityOf(restorer), restorer)
		assert.Equal(t, nil, err)

		plan := &recovery.RecoveredCluster{Regroups: true, Size: 3}
		begun, err := continueTree(treeIn(restored.Store), 1_000_000, founders, nil, plan).
			build(store.Config{}, identityOf(founders[0]), time.Now())
		assert.Equal(t, nil, err)
		lasting := slices.DeleteFunc(registry.Slots(begun.Store.View()), func(s registry.Slot) bool {
			return recovery.IsSurplusSlot(s.Path)
		})
		assert.Equal(t, c.want, len(lasting), name)
	}
}

func TestRecoveredClusterSlots(t *testing.T) {
	was := foundersOf("A", "B", "C", "D")
	ids := map[string]string{"": ""}
	for _, m := range was {
		ids[m.journal] = m.id
	}

	for name, c := range map[string]struct {
		groups string
		slots  []string // journals
		want   []string
	}{
		"one has left":                    {"A B C", []string{"A", "", "C"}, []string{"A", "B", "C"}},
		"all but one have left":           {"A B C", []string{"", "", "C"}, []string{"A", "B", "C"}},
		"a slot was always free":          {"A B C", []string{"C", "", "A", "B"}, []string{"C", "", "A", "B"}},
		"a spare has replaced a member":   {"A B C\nA B D", []string{"A", "B", "D"}, []string{"A", "B", "D", "C"}},
		"a spare is about to replace one": {"A B C\nA B D", []string{"A", "B", "C"}, []string{"A", "B", "C", "D"}},
		"slots were deleted":              {"A B C", []string{"C"}, []string{"C", "A", "B"}},
		"a replaced member takes no free slot": {
			"A B C\nA B D", []string{"A", "B", "D", ""}, []string{"A", "B", "D", "", "C"},
		},
		"a member is in two slots":         {"A B C", []string{"A", "A", "B"}, []string{"A", "C", "B"}},
		"the last slot is free, and first": {"A B", []string{"", "B", ""}, []string{"A", "B", ""}},
	} {
		st := foundAt(t, 1000, was).Store
		for i, journal := range c.slots {
			set(t, st, ctl.SlotFile(fmt.Sprint(i)), ids[journal])
		}
		for i := len(c.slots); i < len(was); i++ {
			m, err := store.EncodeDel(ctl.SlotFile(fmt.Sprint(i)), store.Clobber)
			assert.Equal(t, nil, err)
			at := st.View().Applied() + 1
			assert.Equal(t, []error{nil}, st.Apply([]store.Entry{{Seqn: at, Mutation: m}}, at, nil))
		}
		set(t, st, ctl.Journals, c.groups)
		v := continueAt(t, st.View(), 1_000_000, foundersOf("B")).Store.View()
		assert.Equal(t, c.want, slots(v), name)
		for i, slot := range registry.Slots(v) {
			assert.Equal(t, i >= len(c.slots), recovery.IsSurplusSlot(slot.Path), name, slot.Path)
		}
		again := continueAt(t, v, 2_000_000, foundersOf("B")).Store.View()
		assert.Equal(t, c.want, slots(again), name, "after an interrupted recovery")
		members := registry.Members(v)
		groups, _ := recovery.GroupsOf(v)
		assert.Equal(t, len(recovery.Union(groups)), len(members), name)
		assert.Equal(t, len(groups) == 1, groupsAllow(v, members), name)
	}
}

// A member whose registration is gone is still counted.
func TestRecoveredClusterOfUnknownMember(t *testing.T) {
	st := foundAt(t, 1000, foundersOf("A", "B")).Store
	set(t, st, ctl.Journals, "A B X")
	v := continueAt(t, st.View(), 1_000_000, foundersOf("A", "B")).Store.View()
	assert.Equal(t, 3, len(registry.Members(v)))
	assert.Equal(t, ctl.NoAddr, registry.Addr(v, idOf(v, "X")))
}

func TestLostIsBounded(t *testing.T) {
	st := foundAt(t, 0, foundersOf("A")).Store
	for i := range int64(100) {
		set(t, st, ctl.Lost, string(ctl.FormatLost(lineage.LostIn(st.View()).With(i*10, i*10+5))))
	}
	lines := strings.Split(valueOf(st.View(), ctl.Lost), "\n")
	assert.Equal(t, ctl.MaxLost, len(lines))
	assert.Equal(t, "990 995", lines[len(lines)-1])
}

// TestForkedRecoveredTree: the founder makes the first tree from its store without copying the
// files. It must be the tree that it makes from the files alone.
func TestForkedRecoveredTree(t *testing.T) {
	members := foundersOf("A", "B", "C")
	old := foundAt(t, 1000, members).Store
	set(t, old, "/a/b", "1", "/a/c", "2", "/ctl/sess/x", "3", "/ctl/err", "4", "/a/b", "5", "/ctl/lease", "3s")
	next := foundersOf("A", "B", "C")
	me, now := identityOf(next[0]), time.Now()
	var trees []map[string]store.File
	for _, tree := range []oldTree{treeOf(old.View()), treeIn(old)} {
		s := continueTree(tree, 5000, next, registry.NewFiles(me), new(recovery.RecoveredCluster))
		assert.Equal(t, tree.store, s.old)
		o, err := s.build(store.Config{}, me, now)
		assert.Equal(t, nil, err)
		files := make(map[string]store.File)
		for f := range treeOf(o.Store.View()).files {
			if f.Path == ctl.ID || f.Path == ctl.Line { // the id is drawn for each tree
				f.Value = nil
			}
			files[f.Path] = f
		}
		trees = append(trees, files)
	}
	assert.Equal(t, trees[0], trees[1])
	assert.Equal(t, "5", string(trees[1]["/a/b"].Value))
}

// The power was cut when recovery was about to be turned on. The recovered cluster has it on, with
// the journals of the members alone.
func TestRecoveredClusterTurnsRecoveryOn(t *testing.T) {
	was := foundersOf("A", "B", "C", "D")
	st := foundAt(t, 1000, was[:3]).Store
	for _, m := range was {
		for _, f := range m.files() {
			set(t, st, f.Path, string(f.Value))
		}
	}
	for _, path := range []string{ctl.Journals, ctl.Begun} {
		m, err := store.EncodeDel(path, store.Clobber)
		assert.Equal(t, nil, err)
		at := st.View().Applied() + 1
		assert.Equal(t, []error{nil}, st.Apply([]store.Entry{{Seqn: at, Mutation: m}}, at, nil))
	}
	var o offer
	o.addTree(st, 0)
	assert.Equal(t, []recovery.JournalGroup{{"A"}, {"B"}, {"C"}, {"D"}}, o.state.Groups) // all have to be there

	v := continueAt(t, st.View(), 1_000_000, foundersOf("B", "A", "C", "D")).Store.View()
	groups, _ := recovery.GroupsOf(v)
	assert.Equal(t, []recovery.JournalGroup{{"A", "B", "C"}}, groups)
	assert.Equal(t, []string{"A", "B", "C"}, slots(v))
	assert.T(t, !recovery.IsRecorded(v))
	assert.Equal(t, o.state.Cluster, recovery.StateOf(v).Cluster)

	set(t, st, ctl.NodeFile(was[3].id, ctl.Journal), "")
	o = offer{}
	o.addTree(st, 0)
	assert.Equal(t, 0, len(o.state.Groups))
}

// A recovered cluster grants locks at once if its tree has all of them. So does the next one, even
// if this one has not served clients, once the cluster refuses nodes of release 98bc8ec3.
func TestRecoveredClusterHasAllLocks(t *testing.T) {
	me := foundersOf("A")[0]
	for name, c := range map[string]struct {
		change     []string // "newer" stands for the cluster's id
		fromOthers bool
		off        bool // recovery was turned off, so the tree has a founding record and no journal groups
		want       bool
	}{
		"durable mode":           {want: true},
		"fast mode":              {change: []string{ctl.Durable, "false"}},
		"too few journals":       {fromOthers: true},
		"a node of an old state": {change: []string{ctl.NodeFile("old", ctl.Addr), "b:1"}},
		"locks are not granted":  {change: []string{ctl.Begun, "older newer 1 serving"}},

		"fast mode, old nodes are refused": {
			change: []string{ctl.Durable, "false", ctl.Format, "2"},
			want:   true,
		},
		"fast mode, they will be refused": {
			change: []string{ctl.Durable, "false", ctl.Format, "1 next 2"},
		},
		"fast mode, an old node has founded it": {
			change: []string{ctl.Durable, "false", ctl.Format, "2", ctl.ID, "newer"},
		},
		"old nodes are refused, too few journals": {change: []string{ctl.Format, "2"}, fromOthers: true},
		"old nodes are refused, and one has left a file": {
			change: []string{ctl.Format, "2", ctl.NodeFile("old", ctl.Addr), "b:1"},
			want:   true,
		},
		"old nodes are refused, locks are not granted": {
			change: []string{ctl.Format, "2", ctl.Begun, "older newer 1 serving"},
		},
		"old nodes are refused, recovery was off": {change: []string{ctl.Format, "2"}, off: true},
	} {
		st := foundWithoutFormat(t, 1000, []founder{me})
		set(t, st, ctl.Durable, "true", ctl.NodeFile(me.id, ctl.Locks), ctl.DurableLocks)
		id := valueOf(st.View(), ctl.ID)
		set(t, st, ctl.Saved+"/A", string(formatSaved(1<<40, id)))
		for i := 0; i < len(c.change); i += 2 {
			set(t, st, c.change[i], strings.ReplaceAll(c.change[i+1], "newer", id))
		}
		if c.off {
			m, err := store.EncodeDel(ctl.Journals, store.Clobber)
			assert.Equal(t, nil, err)
			at := st.View().Applied() + 1
			assert.Equal(t, []error{nil}, st.Apply([]store.Entry{{Seqn: at, Mutation: m}}, at, nil))
		}
		next := continueTree(treeOf(st.View()), 5000, []founder{me}, nil, &recovery.RecoveredCluster{MayLack: c.fromOthers})
		o, err := next.build(store.Config{}, identityOf(me), time.Now())
		assert.Equal(t, nil, err)
		assert.Equal(t, c.want, recovery.HasAllLocks(o.Store.View()), name)

		again := continueAt(t, o.Store.View(), 9000, []founder{me}).Store // before this one has served clients
		assert.Equal(t, c.want, recovery.HasAllLocks(again.View()), name)
	}
}

// assertCountsAs checks that the first tree of a recovered cluster counts as the state that it
// continues, and has a fork from that state.
func assertCountsAs(t *testing.T, old recovery.State, v store.View) {
	t.Helper()
	fork := ctl.Fork{From: old.Cluster, Last: old.Rev, Durable: old.Durable, To: recovery.ClusterOf(v), Kind: ctl.ForkRecovered}
	old.Line, old.Durable = append(slices.Clone(old.Line), fork), 0
	assert.Equal(t, old, recovery.StateOf(v))
}

// The limit of the tree outlasts recoveries, also if no member registers in between.
func TestRecoveryKeepsLastLimit(t *testing.T) {
	members := foundersOf("J", "K", "L")
	st := foundAt(t, 1000, members).Store
	for i, m := range members {
		set(t, st, ctl.NodeFile(m.id, ctl.MaxBytes), fmt.Sprint(700-i))
	}
	for _, first := range []int64{10_000, 20_000} {
		st = continueAt(t, st.View(), first, foundersOf("J", "K")).Store
		limit, isCertain := registry.LastLimit(st.View())
		assert.Equal(t, []any{int64(698), true}, []any{limit, isCertain})
	}

	set(t, st, ctl.ID, handshake.NewID()) // An older release recovers, and keeps the record.
	_, isCertain := registry.LastLimit(st.View())
	assert.T(t, !isCertain, "the limit of an earlier cluster counts")
}
