package ctl

import (
	"slices"
	"strings"
)

// Status files are those by which the cluster describes itself, and which the nodes write without
// a client. They differ from all other files in two ways:
//
//   - Clients see their changes at once, also in the durable mode. They say which nodes and journals
//     work, and so why nothing becomes durable, and what a renewal of a session needs. And the
//     nodes write them while the journals stall, which must not delay a list of the root.
//   - Only they change before a recovered cluster serves clients.

// StatusFiles returns the paths at and below which all files are status files.
func StatusFiles() []string {
	return []string{
		Sessions, Recovery, Nodes, Name, ID, Origin, Continues, Format, Err, Lease, LeaseHistory, Served, Slots,
		Backups, Deletions,
	}
}

// IsStatusPath reports whether path, a path or a glob, matches only status files.
func IsStatusPath(path string) bool {
	if !Contains(path) {
		return false
	}
	top, _ := CutTop(path)
	return slices.Contains(StatusFiles(), top)
}

// IsClientsFile reports whether clients decide what a file says: it lies outside of Dir, or is a
// setting of the cluster, a slot or a drain mark. The other files are renewals, reports and links,
// which change all the time. web/static/log.js has the same rule. Snapshots record the changes of
// these files (journal.Touched), so a wider rule makes searches miss the added files in older
// journals, between two snapshots without any other such change.
func IsClientsFile(path string) bool {
	return !Contains(path) || IsSetting(path) || path == Durable || strings.HasPrefix(path, Slots+"/") ||
		strings.HasPrefix(path, Drained+"/")
}

// IsRoutinePath reports whether a file changes all the time in a cluster at rest: it is the pulse of
// a node, or the revision that a journal or a backup has saved.
func IsRoutinePath(path string) bool {
	if !Contains(path) {
		return false
	}
	switch top, _ := CutTop(path); top {
	case Nodes:
		_, entry := CutNodeFile(path)
		return entry == Applied
	case Backups:
		return !strings.HasSuffix(path, LossSuffix) && !strings.HasSuffix(path, RotationSuffix)
	}
	return strings.HasPrefix(path, Saved+"/")
}
