package status

import "strings"

// noSnapshotText is the error text that signals Journal.NoSnapshot if the node or the writer is of
// release 1.1.0 or older. It must never change.
const noSnapshotText = "cannot take a snapshot"

// lacksSnapshot reports whether a writer of any release fails with ErrNoSnapshot.
func (j *Journal) lacksSnapshot() bool {
	why, fails := j.Errors[Watch]
	return fails && (j.NoSnapshot || strings.Contains(why, noSnapshotText))
}
