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

// slotCount is the content of ctl.SlotCount.
type slotCount struct {
	wanted int      // slots, with those that were added
	added  []string // the names of the slots that clients have created since the recovery
}

// parseSlotCount is not ok if there is no such file, or its content is wrong. Names of slots have
// no slash.
func parseSlotCount(text string) (c slotCount, ok bool) {
	parts := strings.Split(text, "/")
	wanted, err := strconv.Atoi(parts[0])
	return slotCount{wanted, parts[1:]}, err == nil && wanted > 0
}

func (c *slotCount) text() []byte {
	return []byte(strings.Join(append([]string{strconv.Itoa(c.wanted)}, c.added...), "/"))
}

// findSurplus returns how many slots the members have to delete as soon as they are free, and those
// that are free now.
func findSurplus(v store.View) (surplus int, free []registry.Slot) {
	text, _ := v.Get(ctl.SlotCount)
	c, ok := parseSlotCount(string(text))
	if surplus = len(registry.Slots(v)) - c.wanted; !ok || surplus <= 0 {
		return 0, nil
	}
	for _, slot := range registry.Slots(v) {
		if slot.ID == "" && len(free) < surplus &&
			!slices.Contains(c.added, strings.TrimPrefix(slot.Path, ctl.Slots+"/")) {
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
func freeSlots(v store.View) (free []registry.Slot) {
	_, surplus := findSurplus(v)
	for _, slot := range registry.Slots(v) {
		if slot.ID == "" && !slices.Contains(surplus, slot) {
			free = append(free, slot)
		}
	}
	return free
}

// countNewSlots returns the step which notes that a client's steps add slots, or delete those that
// were added. There is none if the cluster has no surplus.
func countNewSlots(v store.View, steps []store.Step) []store.Step {
	text, _ := v.Get(ctl.SlotCount)
	c, ok := parseSlotCount(string(text))
	if !ok {
		return nil
	}

	for _, s := range steps {
		top, name := ctl.CutTop(s.Path)
		_, rev := v.Get(s.Path)
		i := slices.Index(c.added, name)
		switch {
		case s.Path == ctl.SlotCount && !s.Kind.IsCheck():
			return nil // the client deletes it, to keep all slots
		case top != ctl.Slots || name == "":
		case s.Kind == store.Set && rev == store.Missing && i < 0:
			c.wanted, c.added = c.wanted+1, append(c.added, name)
		case s.Kind == store.Del && rev > 0 && i >= 0:
			c.wanted, c.added = c.wanted-1, slices.Delete(c.added, i, i+1)
		}
	}

	if next := c.text(); string(next) != string(text) {
		return []store.Step{fileStep(v, ctl.SlotCount, next)}
	}
	return nil
}
