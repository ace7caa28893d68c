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
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/store"
)

// Slot is a file in /ctl/cal, and the node that it names.
type Slot struct {
	Path string
	Rev  int64
	ID   consensus.ID // "": the slot is free
}

// Slots returns all slots, free ones included, in the order of their names.
func Slots(v store.View) (slots []Slot) {
	for name := range Names(v, ctl.Slots) {
		path := ctl.SlotFile(name)
		id, rev := v.Get(path)
		if ctl.IsFree(id) {
			id = nil
		}
		if rev > 0 { // skip directories
			slots = append(slots, Slot{path, rev, string(id)})
		}
	}
	return slots
}

// SlotOf returns the slot of a node. ok is false if it has none. The id "" finds the first free
// slot.
func SlotOf(v store.View, id consensus.ID) (slot Slot, ok bool) {
	for _, s := range Slots(v) {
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
// duplicates. Requiring an address keeps a mistyped id from becoming a member.
func Members(v store.View) []consensus.ID {
	var ids []consensus.ID
	for _, s := range Slots(v) {
		if handshake.ValidID(s.ID) && Addr(v, s.ID) != "" {
			ids = append(ids, s.ID)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// HasStopped reports whether a node that leaves has done its last write. A member stays registered
// after that while recovery is on.
func HasStopped(v store.View, id consensus.ID) bool {
	return Entry(v, id, ctl.Leaving) != "" && Entry(v, id, ctl.Writable) == ""
}

// Nodes yields the ids of all registered nodes, in order.
func Nodes(v store.View) iter.Seq[consensus.ID] { return Names(v, ctl.Nodes) }

// Names yields the names in a directory in byte order, or none if dir is not a directory.
func Names(v store.View, dir string) iter.Seq[string] {
	if names, err := v.Entries(dir, 0); err == nil {
		return names
	}
	return func(func(string) bool) {}
}

// Entry returns the value of the file /ctl/node/<id>/<entry>, or "".
func Entry(v store.View, id consensus.ID, entry string) string {
	value, _ := v.Get(ctl.NodeFile(id, entry))
	return string(value)
}

// Addr returns the address at which a node can be dialed, or "".
func Addr(v store.View, id consensus.ID) string {
	return ctl.WholeAddr(Entry(v, id, ctl.Addr), Entry(v, id, ctl.FullAddr))
}

// FilesOf returns the files by which a node is registered, its address first.
func FilesOf(v store.View, id consensus.ID) (files []store.File) {
	for name := range Names(v, ctl.Nodes+"/"+id) {
		if f, ok := v.File(ctl.NodeFile(id, name)); ok {
			files = append(files, f)
		}
	}
	return files
}

// NewFile returns the file /ctl/node/<id>/<entry> with a value.
func NewFile(id consensus.ID, entry, value string) store.File {
	return store.File{Path: ctl.NodeFile(id, entry), Value: []byte(value)}
}

// NewFiles returns the files by which a node registers.
func NewFiles(me *handshake.Identity) []store.File {
	hostname, err := os.Hostname()
	if err != nil {
		hostname = "unknown"
	}

	files := []store.File{
		NewFile(me.ID, ctl.Addr, me.Addr),
		NewFile(me.ID, ctl.Hostname, hostname),
		NewFile(me.ID, ctl.Knows, strconv.Itoa(store.Format)),
		NewFile(me.ID, ctl.UserFormat, strconv.Itoa(rights.FileFormat)),
		NewFile(me.ID, ctl.Version, me.Release),
	}
	if me.Journal != "" {
		files = append(files, NewFile(me.ID, ctl.Journal, me.Journal), NewFile(me.ID, ctl.Locks, ctl.DurableLocks))
	}
	return files
}
