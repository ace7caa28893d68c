package journal

import (
	"cmp"
	"math"
	"slices"
	"time"
)

// End returns the highest revision that any file mentions, readable or not, and when it was
// received. The time is zero if it cannot be read.
func (a *Archive) End() (rev int64, at time.Time, err error) {
	e, err := a.newest()
	if err != nil {
		return 0, at, err
	}

	for _, s := range a.Segments {
		e.update(s.After, 0) // known from the file name, even if the segment is unreadable
	}
	for _, snap := range a.Snapshots {
		e.update(snap.Rev, 0) // known from the file name, even if the snapshot is unreadable
		if h, err := snap.Head(); err == nil {
			e.update(h.Rev, h.Time)
			e.update(h.Last, h.LastTime)
		}
	}
	return e.rev, e.when(), nil
}

// Latest returns the revision of the newest tree: that of the last change, or of a newer snapshot. If a
// power cut has left only parts of the last, unsynced batch, Latest ignores the changes after the first
// missing part. Use At to find out whether the tree is available.
func (a *Archive) Latest() (int64, error) {
	e, err := a.newest()
	if err != nil {
		return 0, err
	}
	e.rev, err = a.endBeforeHole(e)
	if err != nil {
		return 0, err
	}
	if n := len(a.Snapshots); n > 0 {
		e.update(a.Snapshots[n-1].Rev, 0)
	}
	return e.rev, nil
}

// End returns the revision of the segment's last record, and the time of its change. If there is
// none it returns After.
func (s *Segment) End() (rev int64, at time.Time, err error) {
	e := lastSeen{rev: s.After}
	err = s.visitRecords(nil, func(r *Record) bool {
		e = lastSeen{r.Rev, cmp.Or(r.changedAfter(e.time), r.Time)}
		return true
	})
	return e.rev, e.when(), err
}

// CheckEnd returns ErrLost if a read error may hide later revisions than those of End and Latest.
func (a *Archive) CheckEnd() error {
	e, err := a.newest()
	return cmp.Or(err, e.hidden, a.unread)
}

// newestRecord is the highest revision in the records of a directory.
type newestRecord struct {
	lastSeen
	hidden  error // errHiddenEnd if a read error may hide a higher revision
	durable int64 // the highest revision that the last records prove to be durable
	broken  bool  // records are missing within the segments that were read
}

// findNewest finds the record with the highest revision. It reads the newest segment first, and
// leaves out those without a higher revision.
func (a *Archive) findNewest() (e newestRecord, err error) {
	var covered int64 // the revision of the newest snapshot
	if n := len(a.Snapshots); n > 0 {
		covered = a.Snapshots[n-1].Rev
	}
	for _, s := range slices.Backward(a.Segments) {
		if s.UpTo <= e.rev {
			continue
		}
		previous := s.After
		hidden, err := s.visitToEnd(nil, func(r *Record) bool {
			e.durable, e.broken = max(e.durable, r.durableBefore()), e.broken || r.Rev-r.Step > previous
			previous = r.Rev
			e.update(r.Rev, r.Time)
			return true
		})
		if err != nil {
			return e, err
		}
		if s.UpTo > covered {
			e.hidden = cmp.Or(e.hidden, hidden)
		}
	}
	return e, nil
}

// lastSeen is the highest revision so far, and its time. 0 means unknown.
type lastSeen struct{ rev, time int64 }

func (l *lastSeen) update(rev, heard int64) {
	if rev > l.rev || rev == l.rev && l.time == 0 {
		l.rev, l.time = rev, heard
	}
}

// when returns the time, or the zero time if it is unknown.
func (l *lastSeen) when() time.Time {
	if l.time == 0 {
		return time.Time{}
	}
	return time.Unix(0, l.time)
}

// Span is a range of revisions whose trees are all available.
type Span struct{ First, Last int64 }

// Spans returns the ranges of revisions whose trees the journal can rebuild, in order. It may read every
// file.
func (a *Archive) Spans(p Progress) ([]Span, error) {
	runs, err := a.completeRanges(p)
	if err != nil {
		return nil, err
	}

	var spans []Span
	for _, snap := range a.Snapshots {
		if n := len(spans); n > 0 && spans[n-1].Last >= snap.Rev {
			continue
		}
		if err := snap.checkWhole(p); isContentError(err) {
			continue
		} else if err != nil {
			return nil, err
		}
		span := Span{snap.Rev, snap.Rev}
		for _, run := range runs {
			if run.First <= snap.Rev && snap.Rev <= run.Last {
				span.Last = run.Last
			}
		}
		spans = append(spans, span)
	}
	return spans, nil
}

// completeRanges returns the ranges in which no change is missing.
func (a *Archive) completeRanges(p Progress) (runs []Span, err error) {
	if len(a.Segments) == 0 {
		return nil, nil
	}
	first := a.First()
	run := Span{first, first}
	c := &cursor{from: first + 1, to: math.MaxInt64, progress: p}
	c.yield = func(r *Record, err error) bool {
		if r != nil {
			run.Last = r.Rev
		} else if gap, ok := err.(*Gap); ok {
			runs = append(runs, Span{run.First, gap.After})
			run = Span{gap.UpTo, gap.UpTo}
		}
		return true
	}
	_, err = a.readRecords(c)
	return append(runs, run), err
}

// First returns the revision after which the changes of the segments begin, or 0 if there is no
// segment.
func (a *Archive) First() int64 {
	if len(a.Segments) == 0 {
		return 0
	}
	return slices.MinFunc(a.Segments, func(s, t Segment) int { return cmp.Compare(s.After, t.After) }).After
}
