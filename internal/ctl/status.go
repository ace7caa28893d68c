package ctl

import (
	"slices"
	"strings"
)

// Status files are the files by which the cluster describes itself, and which the nodes write without a
// client. They differ from all other files in two ways:
//
//   - Clients see their changes at once, also in the durable mode. While the journals stall, these files
//     show which nodes and journals work, and renewals of sessions need them. The nodes keep writing
//     them during a stall, and those writes must not delay a listing of the root.
//   - No other file changes before a recovered cluster serves clients.

// StatusFiles returns the paths at and below which all files are status files: files that describe the
// cluster itself, and whose changes clients see without waiting for the disks.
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

// IsClientsFile reports whether clients decide what a file says: it lies outside of Dir, or is a setting
// of the cluster, a slot or a drain mark. The other files are renewals, reports and links, which change
// all the time. web/static/log.js has the same rule. Snapshots record the changes of the files for which
// it is true (journal.Touched), so take care when you add files to this rule: in older journals, a
// search would miss their changes between two snapshots that record no other change.
func IsClientsFile(path string) bool {
	return !Contains(path) || IsSetting(path) || path == Durable || strings.HasPrefix(path, Slots+"/") ||
		strings.HasPrefix(path, Drained+"/")
}

// IsRoutinePath reports whether a file changes all the time in an idle cluster: it is the pulse of a
// node, or the revision that a journal or a backup has saved.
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
