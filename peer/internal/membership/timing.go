package membership

import (
	"fmt"
	"maps"
	"slices"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/peer/internal/registry"
)

// The length of read leases depends on -fill and -prefer, and a recovery waits for the old leases by the
// founder's own settings. So each node publishes both settings when it registers, and the status reports
// a difference.

// maxTimingEntry is how many characters of a node's entry ctl.Timing are shown. Valid entries are
// shorter.
const maxTimingEntry = 64

// ownTiming returns the value of this node's entry ctl.Timing.
func (k *Keeper) ownTiming() string { return fmt.Sprintf("-fill %v -prefer %s", k.Fill, k.Prefer) }

// DifferingTiming returns the entries ctl.Timing of the members by their addresses, or nil if they
// agree. A member that has not registered itself has none, and does not count.
func (k *Keeper) DifferingTiming() map[string]string {
	v, all := k.Store.View(), make(map[string]string)
	for _, id := range registry.Members(v) {
		if timing := registry.Entry(v, id, ctl.Timing); timing != "" {
			all[registry.Addr(v, id)] = fmt.Sprintf("%.*s", maxTimingEntry, timing)
		}
	}
	if len(slices.Compact(slices.Sorted(maps.Values(all)))) < 2 {
		return nil
	}
	return all
}
