package ctl

import "strconv"

// TokenFloor returns the highest fencing token that no new holder of a lock may get, or 0. The other
// side of a split brain may have granted a higher one, so a waiter up to it has to queue again.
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
