package durable

import (
	"slices"
	"strings"
	"sync"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// maxUnsaved limits the changes in an unsavedChanges. While more wait for the disks, reads of all
// directories and missing files wait, too.
const maxUnsaved = 4096

// unsavedChanges lists the changes that are not durable, except those of status files. While the
// journals stall, pulses and renewals fill the history. With this list, those entries are scanned once,
// and not by every read.
type unsavedChanges struct {
	mu       sync.Mutex
	from, to int64    // The list covers the revisions in (from, to].
	changes  []change // sorted by revision
}

// change is the change of a file at a revision.
type change struct {
	rev  int64
	path string
}

// lastChangeOf returns an upper bound for the revision of the latest change in v of a matching file,
// ignoring status files. The result exceeds durable only if such a change is not durable, or if the list
// is full or the history too short to tell.
func (u *unsavedChanges) lastChangeOf(v store.View, durable int64, matches func(path string) bool) int64 {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.from = max(u.from, durable)
	u.extendTo(v)
	for len(u.changes) > 0 && u.changes[0].rev <= u.from {
		u.changes = u.changes[1:]
	}

	for _, c := range slices.Backward(u.changes) {
		if c.rev <= v.Applied() && matches(c.path) {
			return c.rev
		}
	}
	return min(u.from, v.Applied())
}

// extendTo appends the changes in v that are newer than the list. If some do not fit, or the history has
// dropped them, it raises u.from, so that the list no longer claims to cover them.
func (u *unsavedChanges) extendTo(v store.View) {
	known := max(u.from, u.to)
	if v.Applied() <= known {
		return
	}
	history, floor := v.ChangedPaths()
	if floor > known {
		u.from = floor
	}

	old := len(u.changes)
	for rev, path := range history {
		if rev <= known || len(u.changes)-old > maxUnsaved {
			break
		}
		if !ctl.IsStatusPath(path) {
			// Cloning the path avoids keeping the file's value in memory.
			u.changes = append(u.changes, change{rev, strings.Clone(path)})
		}
	}
	slices.Reverse(u.changes[old:])
	u.to = v.Applied()
	if beyond := len(u.changes) - maxUnsaved; beyond > 0 {
		u.from = max(u.from, u.changes[beyond-1].rev)
	}
}
