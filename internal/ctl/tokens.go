package ctl

import "strconv"

// TokenFloor returns the revision that the fencing token of a new lock holder has to exceed, or 0. A
// waiter whose token is at or below the floor has to queue again, because the other side of a split
// brain may have granted a higher token.
//
// first is the revision of ID, and line and above are the contents of Line and Above. The result is
// below first, so a new place in a queue is always above it.
func TokenFloor(first int64, line, above []byte) (floor int64) {
	if rev, err := strconv.ParseInt(string(above), 10, 64); err == nil && rev < first {
		floor = rev
	}
	for _, fork := range ParseLine(line) {
		if fork.Kind == ForkForced && fork.Last < first {
			floor = max(floor, fork.Last)
		}
	}
	return floor
}
