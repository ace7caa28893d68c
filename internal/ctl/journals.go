package ctl

import (
	"fmt"
	"strconv"
	"strings"
)

// SavedReport is the content of a file in Saved, by which a journal says what it has on disk.
type SavedReport struct {
	Rev     int64  // the journal has the tree up to this revision
	Cluster string // the id of the cluster that Rev belongs to
	Format  int    // the highest format of mutations that the journal's program knows
	Room    int64  // the size in bytes of the largest tree that fits on the journal's disk; 0: unknown
}

// ParseSavedReport is the inverse of SavedReport.Bytes. A number that is missing or invalid is 0, and
// further words are ignored, so it reads the reports of all releases.
func ParseSavedReport(text string) SavedReport {
	var words [4]string
	for i := range words {
		words[i], text, _ = strings.Cut(text, " ")
	}
	return SavedReport{parseCount(words[0]), words[1], int(parseCount(words[2])), parseCount(words[3])}
}

// parseCount returns the number in a word, or 0 if that is invalid or negative.
func parseCount(word string) int64 {
	n, err := strconv.ParseInt(word, 10, 64)
	if err != nil {
		return 0
	}
	return max(n, 0)
}

// Bytes returns the content of the file.
func (r SavedReport) Bytes() []byte {
	text := fmt.Appendf(nil, "%d %s %d", r.Rev, r.Cluster, r.Format)
	if r.Room > 0 {
		text = fmt.Appendf(text, " %d", r.Room)
	}
	return text
}

// RevOf returns the revision up to which the journal has the tree of a cluster. It is 0 if the
// report is about another cluster.
func (r SavedReport) RevOf(cluster string) int64 {
	if r.Cluster != cluster {
		return 0
	}
	return r.Rev
}

// Groups is the content of Journals: the ids of the journals in each group. No group is empty.
type Groups [][]string

// ParseGroups reads a group from each line that is not blank.
func ParseGroups(text string) (groups Groups) {
	for line := range strings.Lines(text) {
		if group := strings.Fields(line); len(group) > 0 {
			groups = append(groups, group)
		}
	}
	return groups
}
