package ctl

import (
	"fmt"
	"slices"
	"strings"
)

// Lossless is a recovery that can have lost no acknowledged write, and no change that a watch of
// clients' files has reported. It is a line of the file Continues.
type Lossless struct {
	From  string // the id of the cluster that ended
	Last  int64  // the last revision of From that was kept
	To    string // the id of the recovered cluster
	First int64  // the revisions that To writes are above First
}

// HasDropped reports whether the recovery has dropped rev: it is above the last kept revision of the old
// cluster, and below all revisions that the recovered cluster writes.
func (r Lossless) HasDropped(rev int64) bool { return rev > r.Last && rev <= r.First }

// ParseContinues returns the lossless recoveries that lead to a cluster, the oldest first. text is the
// content of Continues.
//
// A stored tree can be from a recovery by an early release, which did not update the file. Then no line
// leads to the recovered cluster, so that recovery counts as one that may have lost writes.
func ParseContinues(text []byte, cluster string) (chain []Lossless) {
	for _, line := range slices.Backward(strings.Split(string(text), "\n")) {
		var r Lossless
		if _, err := fmt.Sscan(line, &r.From, &r.Last, &r.To, &r.First); err == nil && r.To == cluster {
			chain, cluster = append(chain, r), r.From
		}
	}
	slices.Reverse(chain)
	return chain
}

// FormatContinues returns the content of Continues.
func FormatContinues(chain []Lossless) []byte {
	lines := make([]string, len(chain))
	for i, r := range chain {
		lines[i] = fmt.Sprintf("%s %d %s %d", r.From, r.Last, r.To, r.First)
	}
	return []byte(strings.Join(lines, "\n"))
}
