package journal

import (
	"cmp"
	"fmt"
	"iter"
	"math"
	"slices"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/internal/sys/work"
)

// A journal knows two times of a revision. The time of the change is in its fields, and is the same
// in the history and in all journals. The time of arrival is by the clock of the writer, and is
// later if the journal lagged. It serves for the age of files, and stands in for the time of a
// change that has none, as in a tree of format 0.

// ChangeTime returns the time of the record's revision, in nanoseconds since 1970.
func (r *Record) ChangeTime() int64 { return cmp.Or(r.timeInFields(), r.Time) }

// ChangeTime returns the time of the head's revision, in nanoseconds since 1970, or 0 if it is
// unknown.
func (h *Head) ChangeTime() int64 { return cmp.Or(h.GetChanged(), h.GetTime()) }

// timeInFields returns the time of the first change that has one, or 0. The first record of a recovered
// cluster also has files of earlier revisions. There, the file with the highest revision gives the time.
func (r *Record) timeInFields() (at int64) {
	work.Count(len(r.Changes))
	latest := int64(0)
	for _, c := range r.Changes {
		if rev := cmp.Or(c.Rev, r.Rev); rev > latest {
			if t := origin.TimeOf(c.Fields); t != 0 {
				latest, at = rev, t
			}
		}
	}
	return at
}

// isFailure reports whether a record has only the error of a failed write, in /ctl/err. Such a change
// never has a time, and the record's time of arrival is not used in its place.
func (r *Record) isFailure() bool { return len(r.Changes) == 1 && r.Changes[0].Path == ctl.Err }

// revTime returns the record's revision and time for origin.RevAt.
func (r *Record) revTime() origin.RevTime {
	if r.isFailure() {
		return origin.RevTime{Rev: r.Rev, Time: r.timeInFields()}
	}
	c := r.Changes[0]
	return origin.RevTime{Rev: r.Rev, Time: r.ChangeTime(), Pulse: len(r.Changes) == 1 && origin.IsPulse(c.Path, c.Del)}
}

// changedAfter returns the time of the latest change once r is applied, for Head.Changed. The argument
// is that time before r. A record of a failed write leaves it unchanged.
func (r *Record) changedAfter(before int64) int64 {
	if r.isFailure() {
		return before
	}
	return r.timeInFields()
}

// RevAt returns the revision that the tree had at a time: the highest one whose change was made at
// t or earlier. Nodes search their history by the same rule, which ignores the times of a single
// wrong clock. If all clocks were set back, a later revision may have an earlier time, so RevAt
// examines all records, starting with the newest. Error: ErrTooEarly if all are later.
func (a *Archive) RevAt(t time.Time, p Progress) (int64, error) {
	var failure error
	oldest := int64(0) // the time of the lowest revision
	found := origin.RevAt(func(yield func(origin.RevTime) bool) {
		for revTime, err := range a.revTimesBackward(p) {
			oldest = cmp.Or(revTime.Time, oldest)
			if failure = err; err != nil || !yield(revTime) {
				return
			}
		}
	}, t)

	switch {
	case failure != nil:
		return 0, failure
	case found > 0:
		return found, nil
	case oldest == 0:
		return 0, fmt.Errorf("%s: the tree of %s is %w: the journal has no timestamps", a.Dir, t.Format(time.RFC3339), ErrTooEarly)
	}
	return 0, fmt.Errorf("%s: the tree of %s is %w: the earliest available time is %s",
		a.Dir, t.Format(time.RFC3339), ErrTooEarly, time.Unix(0, oldest).In(t.Location()).Format(time.RFC3339))
}

// LastTime returns the time of the newest change, which can be a pulse. The journal does not show what has
// happened since. The time is zero if no change has one.
func (a *Archive) LastTime() (time.Time, error) {
	for revTime, err := range a.revTimesBackward(nil) {
		if err != nil {
			return time.Time{}, err
		}
		if revTime.Time != 0 {
			return time.Unix(0, revTime.Time), nil
		}
	}
	return time.Time{}, nil
}

// ErrTooEarly reports that a time lies before all changes of a journal. It wraps ErrMissing.
var ErrTooEarly = fmt.Errorf("%w", ErrMissing)

// revTimesBackward yields each revision once with the time of its change, the highest revision first. It
// reads a segment only when it gets to that segment's revisions. For a revision that has a snapshot but
// no record, the time comes from the snapshot. It stops after yielding an error.
func (a *Archive) revTimesBackward(p Progress) iter.Seq2[origin.RevTime, error] {
	return func(yield func(origin.RevTime, error) bool) {
		segments := slices.SortedStableFunc(slices.Values(a.Segments), func(s, t Segment) int {
			return cmp.Compare(s.UpTo, t.UpTo)
		})
		var due []origin.RevTime // sorted by revision; among equal revisions, the last entry wins
		for _, snap := range a.Snapshots {
			if h, err := snap.Head(); err == nil {
				due = append(due, origin.RevTime{Rev: h.Rev, Time: h.ChangeTime()})
			}
		}

		for below := int64(math.MaxInt64); len(due)+len(segments) > 0; {
			if n := len(segments); n > 0 && (len(due) == 0 || segments[n-1].UpTo >= due[len(due)-1].Rev) {
				err := segments[n-1].visitRecords(p, func(r *Record) bool {
					due = append(due, r.revTime())
					return true
				})
				if err != nil {
					yield(origin.RevTime{}, err)
					return
				}
				slices.SortStableFunc(due, func(s, t origin.RevTime) int { return cmp.Compare(s.Rev, t.Rev) })
				segments = segments[:n-1]
				continue
			}

			next := due[len(due)-1]
			due = due[:len(due)-1]
			if next.Rev < below && !yield(next, nil) {
				return
			}
			below = min(below, next.Rev)
		}
	}
}

// BeginsAfter reports whether the first changes of a segment were all made after t. It reads until
// several nodes have written a pulse, because a single node's clock can be ahead. If the result is true,
// Archive.RevAt does not need the segment to look up t, unless all clocks were set back.
func (s *Segment) BeginsAfter(t time.Time) bool {
	after, pulses, read := false, 0, 0
	err := s.visitRecords(nil, func(r *Record) bool {
		revTime := r.revTime()
		if revTime.Time == 0 {
			return true
		}
		if read++; revTime.Pulse {
			pulses++
		}
		after = time.Unix(0, revTime.Time).After(t)
		return after && pulses < origin.Witnesses && read < origin.MaxToWitnesses
	})
	return after && err == nil
}
