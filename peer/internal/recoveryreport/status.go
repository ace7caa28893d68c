package recoveryreport

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/durable"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// Describe returns the state of recovery as a tree shows it. behind returns the age of the oldest change above a revision.
func Describe(v store.View, behind func(rev int64) time.Duration) *proto.RecoveryStatus {
	s := &proto.RecoveryStatus{Last: ReadRecovered(v)}
	sets, _ := recovery.SetsOf(v)
	if len(sets) == 0 {
		s.Without = withoutJournal(v)
		return s
	}
	s.On, s.Durable, s.Closed, s.Mode = true, recovery.Durable(v), ReasonClosed(v), proto.ModeFast
	if durable.IsModeIn(v, s.Durable) {
		s.Mode = proto.ModeDurable
	}
	s.BehindMS = behind(s.Durable).Milliseconds()
	addrs := addrsByJournal(v)
	for _, id := range recovery.Union(sets) {
		rev := recovery.SavedBy(v, id)
		s.Journals = append(s.Journals, proto.JournalStatus{ID: id, Addr: addrs[id], Rev: rev, BehindMS: behind(rev).Milliseconds()})
	}
	return s
}

// withoutJournal returns the addresses of the registered nodes that have no journal, if another one has one. These nodes keep recovery off.
func withoutJournal(v store.View) (addrs []string) {
	some := false
	for id := range registry.Nodes(v) {
		if addr := registry.Addr(v, id); recovery.JournalOf(v, id) != "" {
			some = true
		} else if addr != "" {
			addrs = append(addrs, addr)
		}
	}
	if !some {
		return nil
	}
	slices.Sort(addrs)
	return addrs
}

// addrsByJournal returns the addresses of the registered nodes, by the journals next to them.
func addrsByJournal(v store.View) map[string]string {
	addrs := make(map[string]string)
	for id := range registry.Nodes(v) {
		if journal, addr := recovery.JournalOf(v, id), registry.Addr(v, id); journal != "" && addr != ctl.NoAddr {
			addrs[journal] = addr
		}
	}
	return addrs
}

// ReasonClosed returns why a recovered cluster does not serve clients yet, or "".
func ReasonClosed(v store.View) string {
	if recovery.IsServing(v) {
		return ""
	}
	needed := int64(1) // any state of this cluster
	if recovery.IsMarked(v) {
		_, needed = v.Get(ctl.Begun)
	}
	sets, _ := recovery.SetsOf(v)
	addrs := addrsByJournal(v)
	var missing []string
	for _, id := range recovery.Union(sets) {
		if recovery.SavedBy(v, id) < needed {
			missing = append(missing, strings.TrimSpace(id+" "+addrs[id]))
		}
	}
	if len(missing) == 0 {
		return "the members of the recovered cluster are about to serve clients"
	}
	return fmt.Sprintf("the recovered cluster waits until a majority of the journals has it on disk; missing: %s; if this takes long, look at their logs", strings.Join(missing, ", "))
}
