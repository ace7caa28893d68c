package status

import "strings"

// noSnapshotText stands for Journal.NoSnapshot between a node and a writer if one of them is of
// release 1.1.0 or older. So it never changes.
const noSnapshotText = "cannot take a snapshot"

// lacksSnapshot reports whether a writer of any release fails with ErrNoSnapshot.
func (j *Journal) lacksSnapshot() bool {
	why, fails := j.Errors[Watch]
	return fails && (j.NoSnapshot || strings.Contains(why, noSnapshotText))
}
