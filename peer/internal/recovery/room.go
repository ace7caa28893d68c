package recovery

import (
	"bytes"
	"cmp"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/lineage"
	"github.com/ha/doozer/store"
)

// Room returns the size of the largest tree for which a majority of each group has room on disk, or 0 if
// the disks set no limit. A larger tree could not become durable. A journal that has not reported its
// room counts as having enough.
//
// With ctl.DurableOffNow there is no limit, because an operator writes that to go on without the disks.
func Room(v store.View) int64 {
	if mode, _ := v.Get(ctl.Durable); string(bytes.TrimSpace(mode)) == ctl.DurableOffNow {
		return 0
	}

	groups, _ := GroupsOf(v)
	room := lineage.SavedByMajorities(groups, func(journal string) int64 {
		report, _ := v.Get(ctl.Saved + "/" + journal)
		return cmp.Or(ctl.ParseSavedReport(string(report)).Room, store.MaxRev)
	})
	if room == store.MaxRev {
		return 0
	}
	return room
}
