package ctl

import "slices"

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
