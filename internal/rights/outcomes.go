package rights

import (
	"slices"

	"github.com/ha/doozer/store"
)

// outcomes is the set of decisions that rules may make about the files of a range. It can have more than
// really occur. Among groups that add up, the higher bit wins.
type outcomes uint8

const (
	undecided outcomes = 1 << iota // no rule covers the file
	readable
	writable
	denied
)

var outcomeOf = [...]outcomes{None: denied, Read: readable, Write: writable}

// outcomesWith returns the outcomes that give the right need.
func outcomesWith(need Right) outcomes {
	if need == Write {
		return writable
	}
	return readable | writable
}

// orElse returns the outcomes if next decides about the files that s leaves undecided.
func (s outcomes) orElse(next outcomes) outcomes {
	if s&undecided == 0 {
		return s
	}
	return s&^undecided | next
}

// plus returns the outcomes of two groups that add up. No result is lower than the lowest outcome of either.
func (s outcomes) plus(other outcomes) outcomes {
	lowest := max(s&-s, other&-other)
	return (s | other) &^ (lowest - 1)
}

// outcomesIn returns the outcomes for a range. The function covers says whether a rule's glob matches some or
// all of the range.
func (u *User) outcomesIn(covers func(store.Glob, store.Range) (some, all bool), in store.Range) (own outcomes) {
	for r := range u.ownRules() {
		if some, all := covers(r.Glob, in); some {
			if own |= outcomeOf[r.Right]; all {
				return own
			}
		}
	}

	ofGroups := undecided
	for _, group := range slices.Backward(u.joined) {
		if next := group.outcomesIn(covers, in); u.AddsUp {
			ofGroups = ofGroups.plus(next)
		} else {
			ofGroups = ofGroups.orElse(next)
		}
	}
	return own | ofGroups
}
