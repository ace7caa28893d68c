package membership

import (
	"slices"
	"strconv"
	"strings"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/store"
)

// If the power was cut while a member was replaced, the recovered cluster has a slot for the old
// member and one for the new one. Only one of them may come back. So the members delete a slot that
// becomes free, but none that a person has added.

// readSlotCount returns the content of ctl.SlotCount: the number of slots, with those that were
// added, and the names of those that clients have created since the recovery. Names of slots have
// no slash. It is not ok if there is no such file, or its content is wrong.
func readSlotCount(v store.View) (wanted int, added []string, ok bool) {
	text, _ := v.Get(ctl.SlotCount)
	parts := strings.Split(string(text), "/")
	wanted, err := strconv.Atoi(parts[0])
	return wanted, parts[1:], err == nil && wanted > 0
}

// findSurplus returns how many slots the members have to delete as soon as they are free, and those
// that are free now.
func findSurplus(v store.View) (surplus int, free []registry.Slot) {
	wanted, added, ok := readSlotCount(v)
	if surplus = len(registry.Slots(v)) - wanted; !ok || surplus <= 0 {
		return 0, nil
	}
	for _, slot := range registry.Slots(v) {
		if slot.ID == "" && len(free) < surplus &&
			!slices.Contains(added, strings.TrimPrefix(slot.Path, ctl.Slots+"/")) {
			free = append(free, slot)
		}
	}
	return surplus, free
}

// deletionOfSurplus returns the steps that delete a free slot which is not needed, or none. With
// the last one they delete the file that says so.
func deletionOfSurplus(v store.View) (steps []store.Step) {
	surplus, free := findSurplus(v)
	if len(free) == 0 {
		return nil
	}
	steps = []store.Step{{Kind: store.Del, Path: free[0].Path, Rev: free[0].Rev}}
	if surplus == 1 {
		_, rev := v.Get(ctl.SlotCount)
		steps = append(steps, store.Step{Kind: store.Del, Path: ctl.SlotCount, Rev: rev})
	}
	return steps
}

// freeSlots returns the slots that a node can take.
func freeSlots(v store.View) []registry.Slot {
	_, surplus := findSurplus(v)
	return slices.DeleteFunc(registry.Slots(v), func(s registry.Slot) bool {
		return s.ID != "" || slices.Contains(surplus, s)
	})
}

// countNewSlots returns the step which notes that a client's steps add slots, or delete those that
// were added. There is none if the cluster has no surplus.
func countNewSlots(v store.View, steps []store.Step) []store.Step {
	wanted, added, ok := readSlotCount(v)
	if !ok {
		return nil
	}

	for _, s := range steps {
		top, name := ctl.CutTop(s.Path)
		_, rev := v.Get(s.Path)
		i := slices.Index(added, name)
		switch {
		case s.Path == ctl.SlotCount && !s.Kind.IsCheck():
			return nil // the client deletes it, to keep all slots
		case top != ctl.Slots || name == "":
		case s.Kind == store.Set && rev == store.Missing && i < 0:
			wanted, added = wanted+1, append(added, name)
		case s.Kind == store.Del && rev > 0 && i >= 0:
			wanted, added = wanted-1, slices.Delete(added, i, i+1)
		}
	}

	text, _ := v.Get(ctl.SlotCount)
	if next := strings.Join(slices.Insert(added, 0, strconv.Itoa(wanted)), "/"); next != string(text) {
		return []store.Step{fileStep(v, ctl.SlotCount, []byte(next))}
	}
	return nil
}
