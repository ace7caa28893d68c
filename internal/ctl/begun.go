package ctl

import (
	"fmt"
	"strconv"
	"strings"
)

// Founding is a founding record, the content of the file Begun.
type Founding struct {
	Root    string // the id of the first cluster, from which Cluster descends
	Cluster string // the id of the latest cluster that has written its record
	First   int64  // the revision with which that cluster began
	Phase   Phase
}

// Phase is how far a recovered cluster has come into use. It only grows.
type Phase int

// The phases, in their order.
const (
	PhaseRecorded Phase = iota // it has written its founding record
	PhaseServing               // it serves clients: a majority of each journal group has the record on disk
	PhaseGranting              // it grants locks: no client still counts on a lock that the tree lacks
)

// ParseBegun reads the content of Begun. ok is false if that is no founding record.
func ParseBegun(text []byte) (f Founding, ok bool) {
	words := strings.Fields(string(text))
	if len(words) < 3 {
		return Founding{}, false
	}
	first, _ := strconv.ParseInt(words[2], 10, 64)   // 0 if it is damaged: the oldest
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

// HasChangesBefore reports whether a tree has a past before revision first, given the revisions of
// the files Name and Restored. A cluster gets its name when it is founded or restored.
func HasChangesBefore(first, named, restored int64) bool {
	return first > 1 && (first > named+1 || restored > 0)
}
