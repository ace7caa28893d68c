package health

import (
	"bytes"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// These constants limit what ReadFacts reads, because a client with the read-write secret can write any
// number of slots, with any values.
const (
	maxSlots = 1024
	maxValue = 300 // in bytes, which is enough for any address
)

// ReadFacts returns the facts that a node has: its status, and the slots and addresses in its tree.
func ReadFacts(st *proto.Status, v store.View) Facts {
	read := func(path string) string {
		value, _ := v.Get(path)
		return string(bytes.TrimSpace(value[:min(len(value), maxValue)]))
	}
	f := Facts{Status: st, Addrs: make(map[string]string)}
	readAddr := func(id string) {
		var n ctl.Node
		n.Set(ctl.Addr, read(ctl.NodeFile(id, ctl.Addr)))
		n.Set(ctl.FullAddr, read(ctl.NodeFile(id, ctl.FullAddr)))
		f.Addrs[id] = n.Addr
	}

	for _, m := range st.Members {
		readAddr(m.ID)
	}
	names, err := v.Entries(ctl.Slots, 0)
	if err != nil {
		return f // There are no slots.
	}
	for name := range names {
		if len(f.Slots) == maxSlots {
			break
		}
		slot := Slot{name, read(ctl.SlotFile(name))}
		f.Slots = append(f.Slots, slot)
		readAddr(slot.ID)
	}
	return f
}
