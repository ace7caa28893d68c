package lineage

import (
	"slices"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// This file computes up to which revision a cluster is durable, from the journals' reports in its tree.

// ReportedDurable returns the highest revision that a majority of each group of journals has reported as
// saved, or 0 if the tree lists no journals. get reads a file, as for Parse.
func ReportedDurable(get func(path string) (value []byte, rev int64)) int64 {
	text, _ := get(ctl.Journals)
	groups := ctl.ParseGroups(string(text))
	if groups == nil {
		return 0
	}
	cluster, _ := get(ctl.ID)
	return SavedByMajorities(groups, func(journal string) int64 {
		report, _ := get(ctl.Saved + "/" + journal)
		return ctl.ParseSavedReport(string(report)).RevOf(string(cluster))
	})
}

// SavedByMajorities returns the highest revision that a majority of each group has on disk.
func SavedByMajorities[Group ~[]string](groups []Group, savedBy func(journal string) int64) int64 {
	durable := int64(store.MaxRev)
	for _, group := range groups {
		saved := make([]int64, 0, 8) // a constant capacity avoids a heap allocation
		for _, journal := range group {
			saved = append(saved, savedBy(journal))
		}
		slices.Sort(saved)
		durable = min(durable, saved[(len(saved)-1)/2])
	}
	return durable
}
