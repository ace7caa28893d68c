package child

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/past"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/store"
)

// partBytes is how many bytes of segments a search of the log reads before it answers, even if it has
// found nothing. Then the node can send a page, and other readers of the journal get their turn.
const partBytes = 32 << 20

// searchLog answers a question about the log. It reads one segment after the other, the newest
// first, until one has changes that the query selects, or partBytes are read.
func (r *reading) searchLog() (*past.LogPart, error) {
	part := &past.LogPart{After: r.Log.To}
	first, isUntouched := r.archive.First(), r.findUntouched(r.Log.Path, r.Log.Clients)
	var read int64
	for _, s := range slices.Backward(r.archive.Segments) {
		after := max(s.After, r.Log.From-1)
		if after >= part.After || part.More {
			continue
		}
		// The oldest segment is never skipped, because it shows when the log begins.
		if after > first && isUntouched(after, part.After) {
			part.After = after
			continue
		}
		err := r.extendLog(part, after)
		if err != nil {
			return nil, err
		}
		read += s.Size
		part.More = len(part.Changes) > 0 || read >= partBytes
	}

	part.More = part.More && part.After > first
	part.After = max(part.After, first)
	slices.Reverse(part.Changes)
	return part, nil
}

// findUntouched returns a function that reports whether a range of revisions certainly has no change at
// a path or glob: see journal.Archive.Untouched. ofClients says that the search ignores the files in
// /ctl.
func (r *reading) findUntouched(glob string, ofClients bool) func(after, upTo int64) bool {
	prefix := glob
	if i := strings.IndexAny(glob, "*?"); i >= 0 {
		prefix = glob[:i]
	}
	if !ofClients && (ctl.Contains(prefix) || strings.HasPrefix(ctl.Dir, prefix)) {
		return func(_, _ int64) bool { return false }
	}
	return r.archive.Untouched(prefix)
}

// extendLog searches the revisions in (after, part.After]. If their changes exceed a page, it keeps
// the newest revisions.
func (r *reading) extendLog(part *past.LogPart, after int64) error {
	selects, err := r.Log.Selector()
	if err != nil {
		return err
	}
	upTo, reached, bytes := part.After, after, 0
	part.After, part.Begins = after, time.Time{}

	// Read beyond upTo: that revision may have no record, and then only a later record proves that the
	// journal reaches it.
	for rec, err := range r.archive.BorrowRecords(after+1, math.MaxInt64) {
		gap, isGap := errors.AsType[*journal.Gap](err)
		switch {
		case isGap:
			if gap.After < upTo {
				part.Gaps = append(part.Gaps, past.LogGap{After: gap.After, UpTo: min(gap.UpTo, upTo)})
			}
			reached = gap.UpTo
		case err != nil && errors.As(err, new(*journal.Damage)): // If the damage has lost changes, a Gap comes next.
		case err != nil:
			return err
		case rec.Rev > upTo:
			return nil
		default:
			at := time.Unix(0, rec.ChangeTime())
			reached, part.Begins = rec.Rev, cmp.Or(part.Begins, at)
			for _, c := range rec.Changes {
				ev := store.Event{Seqn: rec.Rev, Path: c.Path, Value: c.Value, Del: c.Del, Fields: c.Fields}
				e, ok := selects(ev, at)
				if ok {
					part.Changes, bytes = append(part.Changes, e), bytes+past.EntryBytes(e)
				}
			}
			if n := len(part.Changes); n > 0 && part.Changes[n-1].Rev == rec.Rev {
				part.SetReason(rec.Rev, rec.Reason())
			}
			bytes = dropOldRevisions(part, bytes)
		}

		err = r.progress(0)
		if err != nil || reached >= upTo {
			return err
		}
	}
	part.Gaps = append(part.Gaps, past.LogGap{After: reached, UpTo: upTo})
	return nil
}

// dropOldRevisions drops whole revisions, except the newest, until the bytes of the changes fit into
// a page. It returns the bytes that are left. The changes are in the order of the journal.
func dropOldRevisions(part *past.LogPart, bytes int) int {
	for bytes > past.LogBytes && part.Changes[0].Rev != part.Changes[len(part.Changes)-1].Rev {
		part.After, part.IsFull = part.Changes[0].Rev, true
		delete(part.Reasons, part.After)
		for part.Changes[0].Rev == part.After {
			part.Changes, bytes = part.Changes[1:], bytes-past.EntryBytes(part.Changes[0])
		}
	}
	return bytes
}
