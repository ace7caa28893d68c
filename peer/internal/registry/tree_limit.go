package registry

import (
	"strconv"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// SmallestLimit returns the smallest limit of the tree that members other than self have announced,
// or store.NoBound. silent reports whether one of these members has announced none, because it has not
// registered since a recovery, or the tree was stored by a release without limits.
func SmallestLimit(v store.View, self consensus.ID) (least int64, silent bool) {
	least = store.NoBound
	for _, id := range Members(v) {
		if id != self {
			limit, rev := readBound(v, ctl.NodeFile(id, ctl.MaxBytes))
			least, silent = min(least, limit), silent || rev < 1
		}
	}
	return least, silent
}

// LastLimit returns the limit on the tree's size under which the cluster last accepted writes. For
// members that have announced no limit, the limit from before the latest recovery counts. If that is
// missing, isCertain is false: those members may have accepted more.
func LastLimit(v store.View) (limit int64, isCertain bool) {
	limit, silent := SmallestLimit(v, "")
	old, recorded := readBound(v, ctl.OldMaxBytes)
	if _, began := v.Get(ctl.ID); silent && recorded > began {
		return min(limit, old), true
	}
	return limit, !silent
}

// RaisedLimit returns the limit to which a node has last raised its default. The result is
// store.NoBound if there is no such limit, or if the tree has outgrown it under a higher limit.
func RaisedLimit(v store.View, treeBytes int64) int64 {
	limit, _ := readBound(v, ctl.RaisedMaxBytes)
	if treeBytes-limit > limit/100 { // The nodes' own files take a full tree a little beyond its limit.
		return store.NoBound
	}
	return limit
}

// equalRooms says that two members have the same memory if their rooms differ by at most 1/equalRooms.
// Machines of one type report slightly different sizes.
const equalRooms = 32

// OthersHaveMoreRoom reports whether at least half of the members have memory for a tree of clearly more
// than room bytes. Each quorum then includes such a member. So in each quorum, the result is false for the
// member with the most room. A member that has not announced its capacity, because it is missing or
// cannot measure its memory, counts only if countsSilent is true, and then by its limit of the tree.
func OthersHaveMoreRoom(v store.View, self consensus.ID, room int64, countsSilent bool) bool {
	members, larger := Members(v), 0
	for _, id := range members {
		other, _ := readBound(v, ctl.NodeFile(id, ctl.Room))
		isKnown := other != store.NoBound
		if !isKnown {
			other, _ = readBound(v, ctl.NodeFile(id, ctl.MaxBytes))
		}
		if id != self && other-room > room/equalRooms && (isKnown || countsSilent) {
			larger++
		}
	}
	return 2*larger >= len(members)
}

// readBound returns the positive number in a file, or else store.NoBound, and the file's revision.
func readBound(v store.View, path string) (bound, rev int64) {
	text, rev := v.Get(path)
	if n, err := strconv.ParseInt(string(text), 10, 64); err == nil && n > 0 {
		return n, rev
	}
	return store.NoBound, rev
}
