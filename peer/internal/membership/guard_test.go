package membership

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/peer/internal/leases"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/store"
)

// guardedTree applies the writes of clients as guardWrite returns them.
type guardedTree struct {
	t  *testing.T
	st *store.Store
}

func newGuardedTree(t *testing.T, files ...string) *guardedTree {
	st, err := store.New(store.Config{})
	assert.Equal(t, nil, err)
	g := &guardedTree{t, st}
	for i := 0; i < len(files); i += 2 {
		m, err := store.EncodeSet(files[i], []byte(files[i+1]), store.Clobber)
		assert.Equal(t, nil, err)
		assert.Equal(t, nil, g.apply(m))
	}
	return g
}

func (g *guardedTree) apply(mutation []byte) error {
	seqn := g.st.View().Applied() + 1
	return g.st.Apply([]store.Entry{{Seqn: seqn, Mutation: mutation}}, seqn, nil)[0]
}

func (g *guardedTree) write(s store.Step) error {
	m, err := store.EncodeStep(&s)
	assert.Equal(g.t, nil, err)
	guarded, _, err := guardWrite(g.st.View(), m)
	if err != nil {
		return err
	}
	return g.apply(guarded)
}

func (g *guardedTree) set(path, value string) error {
	return g.write(store.Step{Kind: store.Set, Path: path, Value: []byte(value), Rev: store.Clobber})
}

func (g *guardedTree) del(path string) error {
	return g.write(store.Step{Kind: store.Del, Path: path, Rev: store.Clobber})
}

func (g *guardedTree) file(path string) string {
	value, _ := g.st.View().Get(path)
	return string(value)
}

// Clients can neither change nor delete the files that the members rely on, whether recovery is on
// or not.
func TestMembersFiles(t *testing.T) {
	for _, journals := range []string{"", "J"} {
		g := newGuardedTree(t, ctl.Begun, "ROOT ID 1", ctl.Lost, "1 2", ctl.Last, "{}",
			ctl.LeaseHistory, "6s", ctl.Served, "1 0", ctl.ID, "ID", ctl.Origin, "ROOT 1", ctl.Ended+"/s", "")
		if journals != "" {
			assert.Equal(t, nil, g.apply(mustEncode(t, ctl.Journals, journals)))
		}

		refused := new(*membersFileError)
		for _, path := range []string{
			ctl.ID, ctl.Origin, ctl.Continues, ctl.Journals, ctl.Begun, ctl.Lost, ctl.Last, ctl.LeaseHistory,
			ctl.Served,
			ctl.Ended + "/s",
		} {
			assert.T(t, errors.As(g.del(path), refused), path)
			assert.T(t, errors.As(g.set(path, "x"), refused), path)
			assert.T(t, errors.As(g.set(path+"/x", "x"), refused), path)
		}

		for _, path := range []string{ctl.Durable, ctl.Saved + "/J", "/ctl/recovery/notes", "/a"} {
			assert.Equal(t, nil, g.set(path, "true"), path)
			if path == ctl.Durable && journals != "" {
				assert.Equal(t, errNoMode, g.del(path))
			} else {
				assert.Equal(t, nil, g.del(path), path)
			}
		}
	}
}

// A client cannot add a quota that would not be in force, but can still edit a tree that has too many.
func TestNumberOfQuotas(t *testing.T) {
	g := newGuardedTree(t)
	for i := range store.MaxQuotas {
		assert.Equal(t, nil, g.set(fmt.Sprint(ctl.Quotas, "/d", i), "1000000"))
	}
	assert.Equal(t, errManyQuotas, g.set(ctl.Quotas+"/a", "1000000"))
	assert.Equal(t, nil, g.del(ctl.Quotas+"/d0"))
	assert.Equal(t, nil, g.set(ctl.Quotas+"/a", "1000000"))

	assert.Equal(t, nil, g.apply(mustEncode(t, ctl.Quotas+"/stored", "1000000")))
	assert.Equal(t, nil, g.set(ctl.Quotas+"/a", "2000000"))
	assert.Equal(t, errManyQuotas, g.set(ctl.Quotas+"/b", "1000000"))
}

func mustEncode(t *testing.T, path, value string) []byte {
	m, err := store.EncodeSet(path, []byte(value), store.Clobber)
	assert.Equal(t, nil, err)
	return m
}

// Each change of the lease notes the earlier one, also a deletion, and no other write does.
func TestLeaseIsNoted(t *testing.T) {
	g := newGuardedTree(t)
	assert.Equal(t, nil, g.set(ctl.Lease, "20s"))
	assert.Equal(t, nil, g.set(ctl.Lease, "2s"))
	assert.Equal(t, "20s\n2s", g.file(ctl.LeaseHistory))
	renewal, err := store.EncodeTxn([]store.Step{
		{Kind: store.Check, Path: ctl.Lease, Rev: 2},
		{Kind: store.Set, Path: ctl.Sessions + "/s", Rev: store.Clobber},
	})
	assert.Equal(t, nil, err)
	same, _, err := guardWrite(g.st.View(), renewal)
	assert.T(t, err == nil && &same[0] == &renewal[0])
	assert.Equal(t, nil, g.del(ctl.Lease))
	assert.Equal(t, "20s 2\n6s", g.file(ctl.LeaseHistory))

	// A change by another client at the same time makes this one fail. ChangeMembers tries again.
	m, _, err := guardWrite(g.st.View(), mustEncode(t, ctl.Lease, "1s"))
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, g.set(ctl.Lease, "30s"))
	assert.Equal(t, errChanged, ownError(g.apply(m), mustEncode(t, ctl.Lease, "1s")))
	m, _, err = guardWrite(g.st.View(), mustEncode(t, ctl.Lease, "30s"))
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, g.set(ctl.Lease, "2s"))
	assert.Equal(t, errChanged, ownError(g.apply(m), mustEncode(t, ctl.Lease, "30s")))
}

// While recovery is on, the lease becomes longer when the journals have that. A shorter one needs
// no disk.
func TestLongerLeaseIsOnDiskFirst(t *testing.T) {
	g := newGuardedTree(t, ctl.ID, "ID", ctl.Journals, "J", ctl.Begun, "ID ID 1")
	assert.Equal(t, nil, g.set(ctl.Lease, "2s"))
	step := store.Step{Kind: store.Set, Path: ctl.Lease, Value: []byte("20s"), Rev: store.Clobber}
	var late *groupsError
	assert.T(t, errors.As(g.write(step), &late))
	first, _ := leases.Announce(g.st.View(), []store.Step{step})
	m, err := store.EncodeTxn(first)
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, g.apply(m))
	assert.Equal(t, "2s 20s", g.file(ctl.Lease)+" "+g.file(ctl.LeaseHistory))
	assert.T(t, errors.As(g.write(step), &late))
	noted := g.st.View().Applied()
	assert.Equal(t, nil, g.set(ctl.Saved+"/J", string(formatSaved(noted-1, "ID"))))
	assert.T(t, errors.As(g.write(step), &late))
	assert.Equal(t, nil, g.set(ctl.Saved+"/J", string(formatSaved(noted, "ID"))))
	assert.Equal(t, nil, g.write(step))
	assert.Equal(t, "20s 20s", g.file(ctl.Lease)+" "+g.file(ctl.LeaseHistory))
}

// treeOfMembers returns a tree with recovery on, and a member for each of some journals. Its id is
// made of the journal's letter, which is also the name of its slot.
func treeOfMembers(t *testing.T, journals string) *guardedTree {
	files := []string{ctl.ID, "ID", ctl.Begun, "ID ID 1", ctl.Journals, journals}
	for journal := range strings.FieldsSeq(journals) {
		id := strings.Repeat(journal, 16)
		files = append(files, ctl.SlotFile(journal), id, ctl.NodeFile(id, ctl.Addr), "h:1",
			ctl.NodeFile(id, ctl.Journal), journal)
	}
	return newGuardedTree(t, files...)
}

// Of the writes of clients, only the deletion of a slot leads to a smaller group.
func TestOnlyDeletedSlotsShrinkGroups(t *testing.T) {
	g, id := treeOfMembers(t, "A B C D"), strings.Repeat("D", 16)
	stepFor := func(err error) recovery.Do {
		late, ok := errors.AsType[*groupsError](err)
		assert.T(t, ok, err)
		return late.Next.Do
	}
	assert.Equal(t, recovery.Refuse, stepFor(g.set(ctl.SlotFile("D"), "")))
	assert.Equal(t, recovery.Refuse, stepFor(g.del(ctl.NodeFile(id, ctl.Addr))))
	assert.Equal(t, recovery.Refuse, stepFor(g.del(ctl.NodeFile(id, ctl.Journal))))
	assert.Equal(t, recovery.Refuse, stepFor(g.set(ctl.NodeFile(id, ctl.Journal), "X")))
	assert.Equal(t, recovery.AddGroup, stepFor(g.del(ctl.SlotFile("D"))))
	assert.Equal(t, nil, treeOfMembers(t, "A B D").set(ctl.SlotFile("D"), ""), "the group allows two members")
}

// Of two concurrent writes that the groups allow only one at a time, the later one fails.
func TestConcurrentChangesOfMembers(t *testing.T) {
	id := func(letter string) string { return strings.Repeat(letter, 16) }
	set := func(path, value string) store.Step {
		return store.Step{Kind: store.Set, Path: path, Value: []byte(value), Rev: store.Clobber}
	}
	unregister := func(letter string) []store.Step {
		return []store.Step{{Kind: store.Del, Path: ctl.NodeFile(id(letter), ctl.Addr), Rev: store.Clobber}}
	}
	register := func(journal string) []store.Step {
		return []store.Step{
			set(ctl.NodeFile(id("N"), ctl.Addr), "h:2"), set(ctl.NodeFile(id("N"), ctl.Journal), journal),
		}
	}
	giveSlot := []store.Step{set(ctl.SlotFile("A"), id("N"))}

	for name, c := range map[string]struct{ before, one, other []store.Step }{
		"a node registers with a member's journal": {nil, giveSlot, register("B")},
		"a node registers with a foreign journal":  {nil, giveSlot, register("X")},
		"a node registers without a journal":       {nil, giveSlot, register("")[:1]},
		"a spare gets another journal":             {register("A"), giveSlot, register("X")[1:]},
		"two members are unregistered":             {nil, unregister("A"), unregister("B")},
		"a slot is freed, and a member unregistered": {
			nil, []store.Step{set(ctl.SlotFile("A"), "")}, unregister("B"),
		},
	} {
		for _, order := range [][2][]store.Step{{c.one, c.other}, {c.other, c.one}} {
			t.Run(name, func(t *testing.T) {
				g := treeOfMembers(t, "A B C")
				for _, s := range c.before {
					assert.Equal(t, nil, g.write(s))
				}
				var own, guarded [2][]byte
				var err error
				for i, steps := range order {
					own[i], err = store.EncodeTxn(steps)
					assert.Equal(t, nil, err)
					guarded[i], _, err = guardWrite(g.st.View(), own[i])
					assert.Equal(t, nil, err)
				}

				assert.Equal(t, nil, g.apply(guarded[0]))
				assert.Equal(t, errChanged, ownError(g.apply(guarded[1]), own[1]))
				_, _, err = guardWrite(g.st.View(), own[1])
				assert.T(t, errors.As(err, new(*groupsError)), err)
			})
		}
	}
}

// formatSaved returns a journal's report that it has saved a cluster's tree up to rev.
func formatSaved(rev int64, cluster string) []byte {
	return ctl.SavedReport{Rev: rev, Cluster: cluster, Format: store.Format}.Bytes()
}
