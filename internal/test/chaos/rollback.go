package main

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// rollback is the loss of the latest revisions in a recovery: those above from and below to are in
// no tree.
type rollback struct{ from, to int64 }

// parseRollbacks reads the lines of /ctl/recovery/lost.
func parseRollbacks(text string) (list []rollback, err error) {
	for line := range strings.Lines(text) {
		var r rollback
		if _, err := fmt.Sscan(line, &r.from, &r.to); err != nil || r.from >= r.to {
			return nil, fmt.Errorf("%q is not a range of revisions: %w", line, err)
		}
		list = append(list, r)
	}
	return list, nil
}

func (r rollback) has(rev int64) bool { return rev > r.from && rev < r.to }

// isLost reports whether a revision is in any of the rollbacks.
func isLost(list []rollback, rev int64) bool {
	return slices.ContainsFunc(list, func(r rollback) bool { return r.has(rev) })
}

// doubt is the time on the history's clock during which an operation may have seen revisions that
// were lost.
type doubt struct{ from, to time.Duration }

// doubtOf derives the doubt of a rollback from the writes around it.
func doubtOf(r rollback, ops []op) doubt {
	d := doubt{0, never}
	for _, o := range ops {
		switch {
		case o.verb == get || o.out != done || o.at == 0:
		case o.at <= r.from:
			d.from = max(d.from, o.call)
		case o.at >= r.to:
			d.to = min(d.to, o.returns)
		}
	}
	return d
}

// removeLost splits a history into the operations that must be linearizable, and the writes that
// the rollbacks undid. Reads that saw such a write are in neither, unless they are durable, nor are
// answers without a revision from a time of doubt. A durable DEL stays: if there was no file, it
// changed nothing that could be on disk, but there must still be none.
func removeLost(ops []op, list []rollback) (kept, lost []op) {
	var doubts []doubt
	for _, r := range list {
		doubts = append(doubts, doubtOf(r, ops))
	}

	for _, o := range ops {
		inDoubt := slices.ContainsFunc(doubts, func(d doubt) bool { return o.returns > d.from && o.call < d.to })
		switch {
		case o.durable && o.verb == del && o.out == done:
			kept = append(kept, o)
		case o.at > 0 && isLost(list, o.at):
			if o.verb != get || o.durable {
				lost = append(lost, o)
			}
		case o.out == refused && (inDoubt || isLost(list, o.rev)):
		case o.verb == get && o.at == 0 && inDoubt:
		default:
			kept = append(kept, o)
		}
	}
	return kept, lost
}

// checkLost returns the mistakes among lost operations: durable ones, and ones that a node must
// have known when the cluster recovered. Each recovery used the latest state of a majority of the
// hosts, so it had at least the revision known.
func checkLost(lost []op, known int64) (wrong problems) {
	for _, o := range lost {
		switch {
		case o.durable:
			wrong.add("it was durable, and is lost: %v", o)
		case o.at <= known:
			wrong.add("lost, though most hosts knew at least revision %d: %v", known, o)
		}
	}
	return wrong
}

// checkComparisons finds writes that succeeded after a recovery although they compare with a lost
// revision.
func checkComparisons(ops []op, list []rollback) (wrong problems) {
	for _, o := range ops {
		for _, r := range list {
			if o.verb != get && o.out == done && r.has(o.rev) && o.at >= r.to {
				wrong.add("it compared with a lost revision, and succeeded: %v", o)
			}
		}
	}
	return wrong
}

// knownToMajorities returns the revision that every majority of the hosts knows, given the latest
// one that each knows.
func knownToMajorities(known []int64) int64 {
	return slices.Sorted(slices.Values(known))[len(known)/2]
}
