package bootstrap

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/store"
)

// This file computes the members and the slots of a recovered cluster, for recovered_tree.go.

// firstGroup returns the journal group of a cluster that is recovered from a tree in which recovery was
// still off: see recovery.GroupsBefore and offer.countLoneJournal.
func firstGroup(v store.View, own string) recovery.JournalGroup {
	journals := recovery.JournalsOf(v, registry.Members(v))
	if len(journals) < 2 {
		return recovery.JournalGroup{own}
	}
	slices.Sort(journals)
	return slices.Compact(journals)
}

// groupOf returns the journals of some members.
func groupOf(members []founder) (group recovery.JournalGroup) {
	for _, m := range members {
		group = append(group, m.journal)
	}
	slices.Sort(group)
	return group
}

// withAbsent returns a member for each journal of a group, in this order. If no process has
// answered for a journal, the member has a new id, and the address that the journal's node had. So
// its host can claim the slot later.
func withAbsent(v store.View, group recovery.JournalGroup, members []founder) (all []founder) {
	for _, journal := range group {
		i := slices.IndexFunc(members, func(m founder) bool { return m.journal == journal })
		if i >= 0 {
			all = append(all, members[i])
			continue
		}
		all = append(all, founder{handshake.NewID(), cmp.Or(lastAddr(v, journal), ctl.NoAddr), journal})
	}
	return all
}

// lastAddr returns the address of the node that is registered with a journal. If there are several, it
// prefers a member.
func lastAddr(v store.View, journal string) (addr string) {
	for id := range registry.Nodes(v) {
		if recovery.JournalOf(v, id) == journal && (addr == "" || registry.HasSlot(v, id)) {
			addr = registry.Addr(v, id)
		}
	}
	return addr
}

// slotsOf returns the member slots of an old tree. A restore without -members creates only one slot. In
// that case free slots are added up to size, the founder's configured number of members.
func slotsOf(v store.View, size int) []registry.Slot {
	slots := registry.Slots(v)
	if len(slots) == 1 && recovery.StateOf(v).IsUnbound() {
		for i := 1; i < size; i++ {
			slots = append(slots, registry.Slot{Path: ctl.SlotFile(strconv.Itoa(i))})
		}
	}
	return slots
}

// fillSlots returns the slots of the old tree with the new members. A member has the slot of its
// predecessor, if that had one. Otherwise it gets a free slot if its journal is in last, the newest
// journal group. The other members were leaving the cluster, or had not replaced a member yet. They get
// temporary slots, which the cluster deletes once it serves. With lasting slots, a recovery would undo
// the removal of a member.
func fillSlots(v store.View, slots []registry.Slot, members []founder, last recovery.JournalGroup) (files []store.File) {
	var free []int // the positions of the free slots in files
	for _, slot := range slots {
		journal := recovery.JournalOf(v, slot.ID)
		i := slices.IndexFunc(members, func(m founder) bool { return journal != "" && m.journal == journal })
		switch {
		case recovery.IsSurplusSlot(slot.Path): // dropped here, and recreated below if needed
		case i >= 0:
			files = append(files, store.File{Path: slot.Path, Value: []byte(members[i].id)})
			members = slices.Delete(slices.Clone(members), i, i+1)
		default:
			free, files = append(free, len(files)), append(files, store.File{Path: slot.Path})
		}
	}

	for _, m := range members {
		if len(free) > 0 && slices.Contains(last, m.journal) {
			files[free[0]].Value, free = []byte(m.id), free[1:]
		} else {
			files = append(files, store.File{Path: recovery.SurplusSlot(m.journal), Value: []byte(m.id)})
		}
	}
	return files
}
