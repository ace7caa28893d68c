package snapshot

import "github.com/ha/doozer/peer/internal/handshake"

// Snapshots from and for nodes of older releases have fewer parts.

// hasDeltas reports whether a snapshot in a version of the peer protocol comes with the entries
// that are learned while it is sent.
func hasDeltas(version uint32) bool { return version >= handshake.VersionDeltas }

// FirstCommit returns the lowest revision that the members of a cluster can agree on, or 0 if they have
// agreed on a change already. said is the value that came with the snapshot. Older releases send none:
// their clusters began at revision 0 with alpha no-ops, so the result is alpha.
func FirstCommit(version uint32, said, alpha int64) int64 {
	if version < handshake.VersionFirstCommit {
		return alpha
	}
	return said
}
