package keyspace

import (
	"bytes"
	"slices"
)

// The limits of a deletionSummary. Beyond them its spans grow, and include keys that were not deleted.
const (
	maxSpans   = 128
	maxSpanKey = 96 // bytes
)

// deletionSummary says in bounded space where keys were deleted, and when. It errs in one direction
// only. If key k was deleted at a revision r <= To, then r <= Floor, or a span has k and r <= Rev.
//
// Gateways share it as JSON, so its fields keep their meaning.
type deletionSummary struct {
	Mark  int64  `json:"mark"` // the revision that created the directory's deletion mark
	Floor int64  `json:"floor"`
	To    int64  `json:"to"`
	Spans []span `json:"spans"` // in order and disjoint, after shrink
}

// span is the keys whose first maxSpanKey bytes k have First <= k <= Last.
type span struct {
	First []byte `json:"first"`
	Last  []byte `json:"last"`
	Rev   int64  `json:"rev"` // of the latest deletion
}

func spanKey(key string) []byte { return []byte(key[:min(len(key), maxSpanKey)]) }

// add notes a deletion. shrink has to follow.
func (s *deletionSummary) add(key string, rev int64) {
	short := spanKey(key)
	s.Spans = append(s.Spans, span{short, short, rev})
}

// forget notes that any key may have been deleted up to a revision, which no span is after.
func (s *deletionSummary) forget(rev int64) { s.Floor, s.Spans = rev, nil }

// latest returns a revision after which no key of a range was deleted, up to s.To.
func (s *deletionSummary) latest(r Range) int64 {
	rev, from := s.Floor, spanKey(r.From)
	for _, sp := range s.Spans {
		if bytes.Compare(from, sp.Last) <= 0 && (r.To == "" || string(sp.First) < r.To) {
			rev = max(rev, sp.Rev)
		}
	}
	return rev
}

// shrink joins spans until they fit. It begins with neighbours that have the longest common prefix,
// since programs watch prefixes. So the many keys of one lock or queue become one span.
func (s *deletionSummary) shrink() {
	slices.SortFunc(s.Spans, func(a, b span) int { return bytes.Compare(a.First, b.First) })
	s.join(0, func(a, b span) bool { return bytes.Compare(b.First, a.Last) <= 0 })
	for n := maxSpanKey; len(s.Spans) > maxSpans; n-- {
		s.join(maxSpans, func(a, b span) bool { return len(a.Last) >= n && bytes.HasPrefix(b.First, a.Last[:n]) })
	}
}

// join joins the neighbours that belong together, but leaves at least so many spans.
func (s *deletionSummary) join(least int, belong func(a, b span) bool) {
	kept := s.Spans[:0]
	for i, next := range s.Spans {
		if len(kept) == 0 || len(kept)+len(s.Spans)-i <= least || !belong(kept[len(kept)-1], next) {
			kept = append(kept, next)
			continue
		}
		last := &kept[len(kept)-1]
		last.Rev = max(last.Rev, next.Rev)
		if bytes.Compare(next.Last, last.Last) > 0 {
			last.Last = next.Last
		}
	}
	s.Spans = kept
}
