package journal

import (
	"cmp"
	"fmt"
	"math"
	"os"
	"slices"
	"time"
)

// End returns the highest revision that any file mentions, readable or not, and its time. The time
// is zero if it cannot be read.
func (a *Archive) End() (rev int64, at time.Time, err error) {
	e, err := a.newest()
	if err != nil {
		return 0, at, err
	}

	for _, s := range a.Segments {
		e.update(s.After, 0) // from its name
	}
	for _, snap := range a.Snapshots {
		e.update(snap.Rev, 0) // from its name
		if h, err := snap.Head(); err == nil {
			e.update(h.Rev, h.Time)
			e.update(h.Last, h.LastTime)
		}
	}

	if e.time != 0 {
		at = time.Unix(0, e.time)
	}
	return e.rev, at, nil
}

// Latest returns the revision of the newest tree: that of the last change, or of a newer snapshot.
// Use At to find out whether the tree is available.
func (a *Archive) Latest() (int64, error) {
	e, err := a.newest()
	if err != nil {
		return 0, err
	}
	if n := len(a.Snapshots); n > 0 {
		e.update(a.Snapshots[n-1].Rev, 0)
	}
	return e.rev, nil
}

// End returns the revision and the time of the segment's last record. If there is none it returns
// After.
func (s *Segment) End() (rev int64, at time.Time, err error) {
	e := lastSeen{rev: s.After}
	if err := e.readSegment(s); err != nil || e.time == 0 {
		return e.rev, at, err
	}
	return e.rev, time.Unix(0, e.time), nil
}

// findNewest finds the record with the highest revision.
func (a *Archive) findNewest() (e lastSeen, err error) {
	for _, s := range slices.Backward(a.Segments) {
		if s.UpTo <= e.rev {
			continue
		}
		if err := e.readSegment(&s); err != nil {
			return e, err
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

// readSegment reads all records of a segment.
func (l *lastSeen) readSegment(s *Segment) error {
	for r, err := range s.allRecords {
		switch {
		case err != nil && !isDamage(err):
			return err
		case r != nil:
			l.update(r.Rev, r.Time)
		}
	}
	return nil
}

// RevAt returns the highest revision whose time is t or earlier. If a clock was set back, a later
// revision may have an earlier time, so RevAt examines all records, starting with the newest.
// Error: ErrMissing if all are later.
func (a *Archive) RevAt(t time.Time, p Progress) (int64, error) {
	f := &timeSearch{at: t.UnixNano(), oldest: math.MaxInt64}
	for _, s := range slices.Backward(a.Segments) {
		if s.UpTo <= f.rev {
			continue
		}
		if err := f.searchSegment(&s, p); err != nil {
			return 0, err
		}
	}

	for _, snap := range a.Snapshots {
		if h, err := snap.Head(); err == nil {
			f.considerRev(h.Rev, h.Time)
		}
	}

	switch {
	case f.rev > 0:
		return f.rev, nil
	case f.oldest == math.MaxInt64:
		return 0, fmt.Errorf("%s: the tree of %s is %w: it tells no times", a.Dir, t.Format(time.RFC3339), ErrMissing)
	}
	return 0, fmt.Errorf("%s: the tree of %s is %w: the oldest is of %s",
		a.Dir, t.Format(time.RFC3339), ErrMissing, time.Unix(0, f.oldest).In(t.Location()).Format(time.RFC3339))
}

// timeSearch is the state of RevAt.
type timeSearch struct {
	at, oldest int64 // in nanoseconds since 1970
	rev        int64
}

func (f *timeSearch) considerRev(rev, heard int64) {
	if heard == 0 {
		return // unknown
	}
	f.oldest = min(f.oldest, heard)
	if heard <= f.at {
		f.rev = max(f.rev, rev)
	}
}

// searchSegment considers the records of a segment.
func (f *timeSearch) searchSegment(s *Segment, p Progress) error {
	for r, err := range s.readRecords(p) {
		switch {
		case err != nil && !isDamage(err):
			return err
		case r != nil:
			f.considerRev(r.Rev, r.Time)
		}
	}
	return nil
}

// Span is a range of revisions whose trees are all available.
type Span struct{ First, Last int64 }

// Spans returns the available ranges of a folder, in order. It reads everything.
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
func (a *Archive) completeRanges(p Progress) (runs []Span, failure error) {
	if len(a.Segments) == 0 {
		return nil, nil
	}
	first := a.First()
	run := Span{first, first}
	c := &cursor{from: first + 1, to: math.MaxInt64, progress: p}
	c.yield = func(r *Record, err error) bool {
		switch e := err.(type) {
		case nil:
			run.Last = r.Rev
		case *Damage:
		case *Gap:
			run.Last = e.After
			runs = append(runs, run)
			run = Span{e.UpTo, e.UpTo}
		default:
			failure = err
			return false
		}
		return true
	}
	a.readRecords(c)
	return append(runs, run), failure
}

// First returns the revision after which the changes of the segments begin, or 0 if there is no
// segment.
func (a *Archive) First() int64 {
	if len(a.Segments) == 0 {
		return 0
	}
	return slices.MinFunc(a.Segments, func(s, t Segment) int { return cmp.Compare(s.After, t.After) }).After
}

// checkWhole returns an error if a snapshot is damaged, incomplete, or has the wrong name.
func (s *Snapshot) checkWhole(p Progress) error {
	f, err := os.Open(s.Path)
	if err != nil {
		return asMissing(err)
	}
	defer f.Close()

	r, err := NewSnapshotReader(p.Reader(&blockSkipper{src: f}), s.Path)
	if err != nil {
		return err
	}

	for _, err := range r.Files() {
		if err != nil {
			return err
		}
	}
	return s.checkName(r.Head)
}
