package lineage

import (
	"slices"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// This file says up to which revision a tree shows its cluster to be durable. get is as for Parse.

// ReportedDurable returns the revision that a majority of each group of journals has reported, or 0
// if the files name no journals.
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
		saved := make([]int64, 0, 8) // on the stack
		for _, journal := range group {
			saved = append(saved, savedBy(journal))
		}
		slices.Sort(saved)
		durable = min(durable, saved[(len(saved)-1)/2])
	}
	return durable
}
