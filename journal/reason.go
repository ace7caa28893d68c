package journal

import "github.com/ha/doozer/internal/origin"

// Reason returns the reason that a client has given for the record's revision, or "". Files of earlier
// revisions, as in the first record of a recovered cluster, do not count.
func (r *Record) Reason() string {
	for _, c := range r.Changes {
		if reason := origin.Reason(c.Fields); reason != "" && (c.Rev == 0 || c.Rev == r.Rev) {
			return reason
		}
	}
	return ""
}
