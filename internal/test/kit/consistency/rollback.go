package consistency

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Rollback is the loss of the latest revisions in a recovery: those above from and below to are in
// no tree.
type Rollback struct{ from, to int64 }

// ParseRollbacks reads the lines of /ctl/recovery/lost.
func ParseRollbacks(text string) (list []Rollback, err error) {
	for line := range strings.Lines(text) {
		var r Rollback
		if _, err := fmt.Sscan(line, &r.from, &r.to); err != nil || r.from >= r.to {
			return nil, fmt.Errorf("%q is not a range of revisions: %w", line, err)
		}
		list = append(list, r)
	}
	return list, nil
}

// LastKept returns the revision from which the cluster continued.
func (r Rollback) LastKept() int64 { return r.from }

// Resumed returns the revision above which the recovered cluster began.
func (r Rollback) Resumed() int64 { return r.to }

func (r Rollback) has(rev int64) bool { return rev > r.from && rev < r.to }

// IsLost reports whether a revision is in any of the rollbacks.
func IsLost(list []Rollback, rev int64) bool {
	return slices.ContainsFunc(list, func(r Rollback) bool { return r.has(rev) })
}

// doubt is the time on the history's clock during which an operation may have seen revisions that
// were lost.
type doubt struct{ from, to time.Duration }

// doubtOf derives the doubt of a rollback from the writes around it.
func doubtOf(r Rollback, ops []Op) doubt {
	d := doubt{0, Never}
	for _, o := range ops {
		switch {
		case o.Verb == Get || o.Out != Done || o.At == 0:
		case o.At <= r.from:
			d.from = max(d.from, o.Call)
		case o.At >= r.to:
			d.to = min(d.to, o.Returns)
		}
	}
	return d
}

// RemoveLost splits a history into the operations that must be linearizable, and the writes that
// the rollbacks undid. Reads that saw such a write are in neither, unless they are durable, nor are
// answers without a revision from a time of doubt. A durable DEL stays: if there was no file, it
// changed nothing that could be on disk, but there must still be none.
func RemoveLost(ops []Op, list []Rollback) (kept, lost []Op) {
	var doubts []doubt
	for _, r := range list {
		doubts = append(doubts, doubtOf(r, ops))
	}

	for _, o := range ops {
		inDoubt := slices.ContainsFunc(doubts, func(d doubt) bool { return o.Returns > d.from && o.Call < d.to })
		switch {
		case o.Durable && o.Verb == Del && o.Out == Done:
			kept = append(kept, o)
		case o.At > 0 && IsLost(list, o.At):
			if o.Verb != Get || o.Durable {
				lost = append(lost, o)
			}
		case o.Out == Refused && (inDoubt || IsLost(list, o.Rev)):
		case o.Verb == Get && o.At == 0 && inDoubt:
		default:
			kept = append(kept, o)
		}
	}
	return kept, lost
}

// CheckLost returns the mistakes among lost operations: durable ones, and ones that a node must
// have known when the cluster recovered. Each recovery used the latest state of a majority of the
// hosts, so it had at least the revision known.
func CheckLost(lost []Op, known int64) (wrong Problems) {
	for _, o := range lost {
		switch {
		case o.Durable:
			wrong.Add("it was durable, and is lost: %v", o)
		case o.At <= known:
			wrong.Add("lost, though most hosts knew at least revision %d: %v", known, o)
		}
	}
	return wrong
}

// CheckComparisons finds writes that succeeded after a recovery although they compare with a lost
// revision.
func CheckComparisons(ops []Op, list []Rollback) (wrong Problems) {
	for _, o := range ops {
		for _, r := range list {
			if o.Verb != Get && o.Out == Done && r.has(o.Rev) && o.At >= r.to {
				wrong.Add("it compared with a lost revision, and succeeded: %v", o)
			}
		}
	}
	return wrong
}
