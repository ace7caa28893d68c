package journal

import (
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/internal/sys/work"
)

// Reason returns the reason that a client has given for the write at the record's revision, or "". The
// first record of a recovered cluster also lists files from earlier revisions. Their reasons are
// ignored.
func (r *Record) Reason() string {
	work.Count(len(r.Changes))
	for _, c := range r.Changes {
		if reason := origin.Reason(c.Fields); reason != "" && (c.Rev == 0 || c.Rev == r.Rev) {
			return reason
		}
	}
	return ""
}
