// Package servingtime says for how long a cluster has served since a revision, across restarts of its nodes.
// That is the age of a file with a TTL.
//
// The members count the time in which they have a quorum, by their monotonic clocks. From time to time
// one of them adds a checkpoint to the file ctl.Served: a revision that it has applied, and the total so
// far. It adds only time that it has counted after it saw the previous checkpoint, and the write
// compares the revision of the file. So no time counts twice, and
//
//	age(rev) >= last.Total - c.Total, for each checkpoint c with c.Rev >= rev
//
// Time that no member has written down is lost, and so is the time between a revision and its
// checkpoint. A file may therefore expire late, but never early. No wall clock is involved.
//
// Only the members write the file.
package servingtime

import (
	"fmt"
	"slices"
	"sort"
	"strconv"
	"strings"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// Checkpoint records that Rev had been applied when the cluster had served for the time Total.
type Checkpoint struct {
	Rev   int64
	Total time.Duration // time served since an arbitrary start, in whole milliseconds
}

// Checkpoints is the content of ctl.Served. Revisions and totals never decrease along the list.
type Checkpoints []Checkpoint

// Read returns the checkpoints of a tree, and the revision of their file. There are none if the
// file is not as Text writes it.
func Read(v store.View) (list Checkpoints, rev int64) {
	text, rev := v.Get(ctl.Served)
	var before Checkpoint
	for line := range strings.Lines(string(text)) {
		c, ok := parseLine(line)
		if !ok || c.Rev < before.Rev || c.Total < before.Total || c.Rev >= rev {
			return nil, rev
		}
		list, before = append(list, c), c
	}
	return list, rev
}

// maxTotal bounds Checkpoint.Total. It is longer than any cluster runs, and low enough that more time
// can be added without overflow.
const maxTotal = 200 * 365 * 24 * time.Hour

func parseLine(line string) (c Checkpoint, ok bool) {
	first, second, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
	rev, revErr := strconv.ParseInt(first, 10, 64)
	ms, msErr := strconv.ParseInt(second, 10, 64)
	return Checkpoint{rev, time.Duration(ms) * time.Millisecond},
		revErr == nil && msErr == nil && ms >= 0 && ms < maxTotal.Milliseconds()
}

// Text returns the content of the file: a line for each checkpoint, with the revision and the total
// in milliseconds.
func (list Checkpoints) Text() (text []byte) {
	for _, c := range list {
		text = fmt.Appendf(text, "%d %d\n", c.Rev, c.Total.Milliseconds())
	}
	return text
}

// Index returns the index of the first checkpoint at or after rev, or len(list). The age of rev is
// measured from that checkpoint.
func (list Checkpoints) Index(rev int64) int {
	return sort.Search(len(list), func(i int) bool { return list[i].Rev >= rev })
}

// Age returns a lower bound on how long the cluster has served since rev. since is a lower bound on how
// long it has served since the last checkpoint was written.
func (list Checkpoints) Age(rev int64, since time.Duration) time.Duration {
	i := list.Index(rev)
	if i == len(list) {
		return 0
	}
	return list[len(list)-1].Total - list[i].Total + since
}

// Add returns the list with a new checkpoint for the applied revision rev. The argument since is a lower
// bound on how long the cluster has served since the last checkpoint was written.
func (list Checkpoints) Add(rev int64, since time.Duration) Checkpoints {
	next := Checkpoint{Rev: rev}
	if n := len(list); n > 0 {
		next.Total = list[n-1].Total + since.Truncate(time.Millisecond)
	}
	return append(slices.Clip(list), next)
}

// Precision is how many checkpoints are worth writing and keeping during one TTL. A file expires late by
// about the time between two checkpoints, TTL/Precision.
const Precision = 32

// maxCheckpoints limits the size of the file to about 6 KB.
const maxCheckpoints = 256

// Thin returns the checkpoints that files need, and the last one. shortest[i] is the shortest TTL among
// the files whose age counts from checkpoint i, or 0 if there are none. If a checkpoint is dropped, its
// files count their age from a later one, so they never expire earlier.
func (list Checkpoints) Thin(shortest []time.Duration) Checkpoints {
	for parts := time.Duration(Precision); ; parts /= 2 {
		kept := list.thinTo(shortest, parts)
		if parts == 1 || len(kept) <= maxCheckpoints {
			return kept[max(0, len(kept)-maxCheckpoints):]
		}
	}
}

// thinTo drops each checkpoint from which no file's age is measured. It also drops a checkpoint if its
// files, measured from the next one, still expire at most TTL/parts late. The last checkpoint stays.
// shortest[i] is the shortest TTL among the files of checkpoint i, or 0.
func (list Checkpoints) thinTo(shortest []time.Duration, parts time.Duration) (kept Checkpoints) {
	var lifetime time.Duration // the shortest TTL among the files written since the last kept checkpoint
	for i, c := range list {
		if lifetime == 0 || shortest[i] != 0 && shortest[i] < lifetime {
			lifetime = shortest[i]
		}
		switch n := len(kept); {
		case i == len(list)-1:
		case lifetime == 0, n > 0 && list[i+1].Total-kept[n-1].Total <= lifetime/parts:
			continue
		}
		kept, lifetime = append(kept, c), 0
	}
	return kept
}
