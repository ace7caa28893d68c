// Package registry reads the files by which nodes register in the tree: their entries under
// /ctl/node, and the slots of the members in /ctl/cal.
package registry

import (
	"iter"
	"os"
	"slices"
	"strconv"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/store"
)

// Slot is a file in /ctl/cal, and the node that it names.
type Slot struct {
	Path string
	Rev  int64
	ID   consensus.ID // "": the slot is free
}

// Slots yields all slots, in the order of their names.
func Slots(v store.View) iter.Seq[Slot] {
	return func(yield func(Slot) bool) {
		names, err := v.Entries(ctl.Slots, 0)
		if err != nil {
			return // there are none
		}

		for name := range names {
			path := ctl.SlotFile(name)
			id, rev := v.Get(path)
			if rev < 1 {
				continue // a directory
			}
			if ctl.IsFree(id) {
				id = nil
			}
			if !yield(Slot{path, rev, string(id)}) {
				return
			}
		}
	}
}

// CountSlots returns the number of slots, free ones included.
func CountSlots(v store.View) (count int) {
	for range Slots(v) {
		count++
	}
	return count
}

// SlotOf returns the slot of a node. ok is false if it has none. The id "" finds the first free
// slot.
func SlotOf(v store.View, id consensus.ID) (slot Slot, ok bool) {
	for s := range Slots(v) {
		if s.ID == id {
			return s, true
		}
	}
	return slot, false
}

// HasSlot reports whether a node has a slot.
func HasSlot(v store.View, id consensus.ID) bool {
	_, ok := SlotOf(v, id)
	return ok
}

// Members returns the members in a tree: the ids in slots that have an address, sorted and without
// duplicates. A typo must not become a member.
func Members(v store.View) []consensus.ID {
	var ids []consensus.ID
	for s := range Slots(v) {
		if handshake.ValidID(s.ID) && Addr(v, s.ID) != "" {
			ids = append(ids, s.ID)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// Nodes yields the ids of all registered nodes, in order.
func Nodes(v store.View) iter.Seq[consensus.ID] {
	ids, err := v.Entries(ctl.Nodes, 0)
	if err != nil {
		return func(func(consensus.ID) bool) {} // there are none
	}
	return ids
}

// Addr returns the address at which a node can be dialed, or "".
func Addr(v store.View, id consensus.ID) string {
	addr, _ := v.Get(ctl.NodeFile(id, ctl.Addr))
	return string(addr)
}

// FilesOf returns the files by which a node is registered, its address first.
func FilesOf(v store.View, id consensus.ID) (files []store.File) {
	names, err := v.Entries(ctl.Nodes+"/"+id, 0)
	if err != nil {
		return nil
	}
	for name := range names { // in byte order
		if value, rev := v.Get(ctl.NodeFile(id, name)); rev > 0 {
			files = append(files, store.File{Path: ctl.NodeFile(id, name), Value: value, Rev: rev})
		}
	}
	return files
}

// NewFiles returns the files by which a node registers. version is that of its program.
func NewFiles(me *handshake.Identity, version string) []store.File {
	hostname, err := os.Hostname()
	if err != nil {
		hostname = "unknown"
	}

	files := []store.File{
		{Path: ctl.NodeFile(me.ID, ctl.Addr), Value: []byte(me.Addr)},
		{Path: ctl.NodeFile(me.ID, ctl.Hostname), Value: []byte(hostname)},
		{Path: ctl.NodeFile(me.ID, ctl.Knows), Value: strconv.AppendInt(nil, store.Format, 10)},
		{Path: ctl.NodeFile(me.ID, ctl.Version), Value: []byte(version)},
		{Path: ctl.NodeFile(me.ID, ctl.Reads), Value: []byte(ctl.NewestReads)},
	}
	if me.Journal != "" {
		files = append(files, store.File{Path: ctl.NodeFile(me.ID, ctl.Journal), Value: []byte(me.Journal)},
			store.File{Path: ctl.NodeFile(me.ID, ctl.Locks), Value: []byte(ctl.DurableLocks)})
	}
	return files
}
