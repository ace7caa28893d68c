package membership

import (
	"slices"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/store"
)

// A member whose disk is not mounted begins a new journal in the mount point, and copies the tree
// as it does on a replaced disk. Only an operator can tell the two apart. So the node serves, and with
// Config.ExpectsDisk it reports the journal in ctl.NewJournals. The report is part of the transaction
// that registers the node, because nothing shows the old journal once the node has taken its
// predecessor's slot.

// expectedJournal returns the id of the journal that this node should have but does not, or "". That is
// the journal of the member registered at this node's address. If that journal is itself reported as
// new, and no operator has confirmed it, the result is the journal that it replaced.
func (k *Keeper) expectedJournal(v store.View) string {
	groups, _ := recovery.GroupsOf(v)
	if !k.ExpectsDisk || k.Me.Journal == "" || slices.Contains(recovery.Union(groups), k.Me.Journal) {
		return ""
	}
	for _, id := range registry.Members(v) {
		expected := recovery.JournalOf(v, id)
		if registry.Addr(v, id) != k.Me.Addr || expected == "" || recovery.IsAbsentJournal(expected) {
			continue
		}
		if earlier, rev := v.Get(ctl.NewJournalFile(expected)); rev > 0 {
			expected = string(earlier)
		}
		if expected != k.Me.Journal {
			return expected
		}
	}
	return ""
}

// newJournalSteps returns the steps that report this node's journal in place of the expected one.
// They also delete one report of a journal that no node has any longer, which bounds their number.
func (k *Keeper) newJournalSteps(v store.View, expected string) (steps []store.Step) {
	used := recovery.JournalsOf(v, slices.Collect(registry.Nodes(v)))
	for journal := range registry.Names(v, ctl.NewJournals) {
		path := ctl.NewJournalFile(journal)
		if _, rev := v.Get(path); rev > 0 && journal != k.Me.Journal && !slices.Contains(used, journal) {
			steps = append(steps, store.Step{Kind: store.Del, Path: path, Rev: store.Clobber})
			break
		}
	}
	return append(steps,
		store.Step{Kind: store.Set, Path: ctl.NewJournalFile(k.Me.Journal), Value: []byte(expected), Rev: store.Clobber})
}
