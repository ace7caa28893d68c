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

// firstGroup returns the journal group of a recovered cluster that has recovery, though the tree
// before had not: see recovery.GroupsBefore and offer.countLoneJournal.
func firstGroup(v store.View, own string) recovery.JournalGroup {
	journals := recovery.JournalsOf(v, registry.Members(v))
	if len(journals) < 2 {
		return recovery.JournalGroup{own}
	}
	slices.Sort(journals)
	return slices.Compact(journals)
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

// lastAddr returns the address of the node next to a journal: that of the member, if several were.
func lastAddr(v store.View, journal string) (addr string) {
	for id := range registry.Nodes(v) {
		if recovery.JournalOf(v, id) == journal && (addr == "" || registry.HasSlot(v, id)) {
			addr = registry.Addr(v, id)
		}
	}
	return addr
}

// fillSlots returns the slots of the old tree with the new members. A member has the slot of its
// predecessor, if that had one.
func fillSlots(v store.View, members []founder) (files []store.File) {
	var rest []int // free slots, as indices of files
	for _, slot := range registry.Slots(v) {
		f := store.File{Path: slot.Path}
		journal := recovery.JournalOf(v, slot.ID)
		i := slices.IndexFunc(members, func(m founder) bool { return journal != "" && m.journal == journal })
		if i >= 0 {
			f.Value = []byte(members[i].id)
			members = slices.Delete(slices.Clone(members), i, i+1)
		} else {
			rest = append(rest, len(files))
		}
		files = append(files, f)
	}

	for number := 0; len(rest) < len(members); number++ {
		path := ctl.SlotFile(strconv.Itoa(number))
		if !slices.ContainsFunc(files, func(f store.File) bool { return f.Path == path }) {
			rest, files = append(rest, len(files)), append(files, store.File{Path: path})
		}
	}
	for i, m := range members {
		files[rest[i]].Value = []byte(m.id)
	}
	return files
}
