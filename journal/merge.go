package journal

import (
	"cmp"
	"errors"
	"io"
	"slices"
)

// merger yields the records of several segments in the order of their revisions, each once. Usually
// a segment begins where the previous one ends. After damage, a segment may begin earlier, because
// the cluster still had the lost changes. Then both may have the same records.
type merger struct {
	todo []*Segment // segments that are not open yet, sorted by After
	open []*openSegment
	p    Progress
	bad  []*Damage // damage after the last record of a finished segment

	borrows bool // a record is valid only until the next call of nextRecord
	skims   bool // skip the checks of records: see cursor.skims
}

// openSegment is a segment that is being read.
type openSegment struct {
	*segmentReader
	seg   *Segment
	rec   *Record   // the segment's next record
	bad   []*Damage // the damage before rec
	first bool      // rec is the first record of the segment
}

// newMerger returns a merger for segs. It sorts the slice in place, and keeps it.
func newMerger(segs []*Segment, p Progress) *merger {
	slices.SortStableFunc(segs, func(a, b *Segment) int { return cmp.Compare(a.After, b.After) })
	return &merger{todo: segs, p: p}
}

// mergedRecord is a record and the damage before it in its segment. begun is that segment, if this
// is its first record.
type mergedRecord struct {
	rec    *Record
	bad    []*Damage
	begun  *Segment
	source source // where rec is on disk; set only if merger.borrows is true
}

// nextRecord returns the next record. At the end rec is nil, and bad has the remaining damage.
func (m *merger) nextRecord() (p mergedRecord, err error) {
	low, err := m.lowestSource()
	if err != nil || low == nil {
		p.bad, m.bad = m.bad, nil
		return p, err
	}

	p = mergedRecord{rec: low.rec, bad: append(m.bad, low.bad...), source: low.source}
	if low.first {
		p.begun = low.seg
	}

	m.bad = nil
	for i := len(m.open) - 1; i >= 0; i-- { // backwards, because readNext may remove s
		s := m.open[i]
		if s.rec.Rev != p.rec.Rev {
			continue
		}
		if s != low {
			p.bad = append(p.bad, s.bad...)
		}
		if err := m.readNext(s); err != nil {
			return p, err
		}
	}
	return p, nil
}

// lowestSource returns the segment with the lowest next revision, or nil at the end.
func (m *merger) lowestSource() (low *openSegment, err error) {
	for {
		low = nil
		for _, s := range m.open {
			if low == nil || s.rec.Rev < low.rec.Rev {
				low = s
			}
		}

		if len(m.todo) == 0 || low != nil && m.todo[0].After >= low.rec.Rev {
			return low, nil
		}
		r, err := m.todo[0].openReader(m.p)
		if err != nil {
			return nil, err
		}

		if r.sc.skims = m.skims; m.borrows {
			r.borrowed = new([2]borrowedRecord)
		}

		s := &openSegment{segmentReader: r, seg: m.todo[0]}
		m.todo, m.open = m.todo[1:], append(m.open, s)
		if err := m.readNext(s); err != nil {
			return nil, err
		}
		s.first = true
	}
}

// readNext reads the next record of a segment, and closes the segment if there is none.
func (m *merger) readNext(s *openSegment) error {
	s.bad, s.first = nil, false
	for {
		rec, err := s.nextRecord()
		var d *Damage
		switch {
		case err == nil:
			s.rec = rec
			return nil
		case errors.As(err, &d):
			s.bad = append(s.bad, d)
		case errors.Is(err, io.EOF):
			m.bad = append(m.bad, s.bad...)
			m.open = slices.DeleteFunc(m.open, func(o *openSegment) bool { return o == s })
			s.close()
			return nil
		default:
			return err
		}
	}
}

// closeAll closes the open segments.
func (m *merger) closeAll() {
	for _, s := range m.open {
		s.close()
	}
}
