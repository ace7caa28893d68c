package ctl

import (
	"fmt"
	"strconv"
	"strings"
)

// Founding is the founding record, the content of the file Begun. It identifies a cluster and its first
// ancestor. A recovered cluster replaces the record with its own before it serves clients.
type Founding struct {
	Root    string // the id of the first cluster, from which Cluster descends
	Cluster string // the id of the latest cluster that has written a founding record
	First   int64  // the revision with which Cluster began
	Phase   Phase
}

// Phase says how far a recovered cluster has progressed towards full service. It only increases.
type Phase int

// The phases, in their order.
const (
	PhaseRecorded Phase = iota // the cluster has written its founding record
	// PhaseServing means that the cluster serves clients: a majority of each journal group has the
	// founding record on disk.
	PhaseServing
	// PhaseGranting means that the cluster grants locks: no client still relies on a lock that the
	// recovered tree lacks.
	PhaseGranting
)

// ParseBegun reads the content of Begun. ok is false if text is not a founding record.
func ParseBegun(text []byte) (f Founding, ok bool) {
	words := strings.Fields(string(text))
	if len(words) < 3 {
		return Founding{}, false
	}
	first, _ := strconv.ParseInt(words[2], 10, 64)   // a damaged number gives 0, the oldest revision
	phase := min(Phase(len(words)-3), PhaseGranting) // each phase adds a word
	return Founding{Root: words[0], Cluster: words[1], First: first, Phase: phase}, true
}

// FormatBegun is the inverse of ParseBegun.
func FormatBegun(f Founding) []byte {
	text := fmt.Appendf(nil, "%s %s %d", f.Root, f.Cluster, f.First)
	if f.Phase >= PhaseServing {
		text = append(text, " serving"...)
	}
	if f.Phase >= PhaseGranting {
		text = append(text, " granting"...)
	}
	return text
}

// HasChangesBefore reports whether a tree has any history before revision first. The arguments named and
// restored are the revisions of the files Name and Restored. The revision of Name marks the cluster's
// start, because a cluster writes that file when it is founded or restored.
func HasChangesBefore(first, named, restored int64) bool {
	return first > 1 && (first > named+1 || restored > 0)
}
