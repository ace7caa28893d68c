package journal

import (
	"math"
	"slices"
)

// This file tells an unfinished write from damage of durable data.
//
// A power cut can leave any sectors of the last batch, so intact records after damage prove nothing
// by themselves. The durable mark (a file with a revision that was durable) is not synced with each
// batch, and can be seconds old. But a batch is written only after the previous one was synced. So
// each record, and the head of each segment, names the revision that was durable when it was written.
// If that is beyond the damage, data was lost.
//
// The files of earlier releases lack these fields, and prove nothing. Neither do the files between
// Begin and Keep, because they are useless without their snapshot.

// provenRev returns the revision that the next record or segment head may declare as durable. It returns
// 0 between Begin and Keep, when the snapshot that the records build on may not exist yet.
func (j *Journal) provenRev() int64 {
	if j.provisional {
		return 0
	}
	return j.last
}

// setDurableBefore stores in the record which revision is already durable when the record is written. A
// rev of 0 means unknown.
func (r *Record) setDurableBefore(rev int64) {
	r.Unsynced = 0
	if rev > 0 {
		r.Unsynced = r.Rev - rev
	}
}

// durableBefore returns the revision that was durable when the record was written, or 0.
func (r *Record) durableBefore() int64 {
	if r.Unsynced <= 0 {
		return 0
	}
	return r.Rev - r.Unsynced
}

// durableInHeads returns the highest revision that was durable according to the heads of the segments
// that begin beyond end, or 0. It ignores a head that records a gap, since such a head only copies its
// revision from the file "durable".
func (a *Archive) durableInHeads(end int64) (rev int64) {
	for _, s := range a.Segments {
		if s.After <= end {
			continue
		}
		h, err := s.Head()
		if err == nil && !h.Gap {
			rev = max(rev, h.Last)
		}
	}
	return rev
}

// holeFinder recognizes holes: damage in a batch that was never synced, of which a power cut has left
// only some sectors.
type holeFinder struct {
	*Archive
	path  string // the path of the segment with the latest damage
	limit int64  // the revision up to which that segment was synced, cached from durableUpTo
}

// isHole reports whether an unfinished write explains the damage between revision at and the record
// next.
func (f *holeFinder) isHole(at int64, bad []*Damage, next *Record) bool {
	if next.Unsynced <= 0 || next.durableBefore() > at || slices.ContainsFunc(bad, (*Damage).isUnread) {
		return false
	}
	i := slices.IndexFunc(bad, func(d *Damage) bool { return !d.Tail })
	if i < 0 {
		return false
	}
	if f.path != bad[i].Path {
		f.path, f.limit = bad[i].Path, f.durableUpTo(bad[i].Path)
	}
	return f.limit <= at
}

// durableUpTo returns the revision up to which the journal's files prove that the segment at path was
// synced. It returns math.MaxInt64 if all of the segment was synced, or if a read error leaves that
// open.
func (a *Archive) durableUpTo(path string) (rev int64) {
	first := slices.IndexFunc(a.Segments, func(s Segment) bool { return s.Path == path })
	for i, s := range a.Segments[first:] {
		if i > 0 {
			h, err := s.Head()
			if err == nil && h.Gap {
				return max(rev, h.Last)
			}
			if s.beyond == 0 { // this segment continues after all earlier records, so those were durable
				return math.MaxInt64
			}
		}
		hidden, err := s.visitToEnd(nil, func(r *Record) bool {
			rev = max(rev, r.durableBefore())
			return true
		})
		if hidden != nil || err != nil {
			return math.MaxInt64
		}
	}
	if a.unread != nil {
		return math.MaxInt64
	}
	return max(rev, a.durable)
}

// endBeforeHole returns the revision of the newest record. If a power cut has left a hole in the last,
// unsynced batch, it returns the revision before the first hole instead.
func (a *Archive) endBeforeHole(e newestRecord) (int64, error) {
	end := e.rev
	if !e.broken || e.durable == 0 {
		return end, nil
	}
	c := &cursor{from: e.durable + 1, to: e.rev, borrows: true}
	c.yield = func(_ *Record, err error) bool {
		gap, found := err.(*Gap)
		if found && c.inHole {
			end = gap.After
		}
		return !found
	}
	_, err := a.readRecords(c)
	return end, err
}
