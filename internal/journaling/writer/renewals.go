package writer

import (
	"context"
	"slices"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/store"
)

// From store.RenewalsFormat on, a journal has no renewals of sessions. A node sends none to the
// writer of its own journal. A backup watches as any client does, so it drops them itself.

// renewalFilter drops the renewals from the records of one watch.
type renewalFilter struct {
	readFormat func() (text []byte, err error) // reads the file ctl.Format
	format     int
	known      bool // The field format is valid, and later records keep it up to date.

	kept    int64             // the revision of the latest record that was not dropped
	dropped func(droppedRevs) // called when a batch ends with dropped renewals
}

// newRenewalFilter returns the filter for a watch, or nil for the journal of a member.
func (f *tailer) newRenewalFilter(ctx context.Context) *renewalFilter {
	if f.saved != nil {
		return nil
	}
	return &renewalFilter{dropped: f.state.setDropped, readFormat: func() ([]byte, error) {
		ctx, cancel := context.WithTimeout(ctx, pollTimeout)
		defer cancel()
		text, _, err := f.c.Get(ctx, ctl.Format, client.Local())
		return text, err
	}}
}

// dropRenewals removes the renewals of sessions from recs, in place, and returns the remaining records.
// It removes nothing while the tree's format is unknown or too low, or if the filter is nil.
func (r *renewalFilter) dropRenewals(recs []*journal.Record) []*journal.Record {
	if r == nil || len(recs) == 0 {
		return recs
	}
	if !r.known && slices.ContainsFunc(recs, isRenewal) {
		r.learnFormat()
	}
	latest := recs[len(recs)-1].Rev
	recs = slices.DeleteFunc(recs, func(rec *journal.Record) bool {
		for _, c := range rec.Changes {
			if c.Path == ctl.Format {
				r.noteFormat(c.Value)
			}
		}
		return r.format >= store.RenewalsFormat && isRenewal(rec)
	})
	if len(recs) > 0 {
		r.kept = recs[len(recs)-1].Rev
	}
	if r.kept < latest {
		r.dropped(droppedRevs{r.kept, latest})
	}
	return recs
}

// learnFormat tries to read the tree's format version from the file ctl.Format. After a failure, the
// next session renewal causes another attempt.
func (r *renewalFilter) learnFormat() {
	if text, err := r.readFormat(); err == nil {
		r.noteFormat(text)
	}
}

func (r *renewalFilter) noteFormat(text []byte) {
	now, _ := ctl.FormatNumbers(string(text))
	r.format, r.known = max(r.format, now), true
}

// isRenewal reports whether the only change of a record sets the file of a session again.
func isRenewal(r *journal.Record) bool {
	c := r.Changes[0]
	return len(r.Changes) == 1 && !c.Del && c.Writes > 1 && store.IsSession(c.Path)
}
