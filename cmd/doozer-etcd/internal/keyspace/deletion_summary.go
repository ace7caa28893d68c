package keyspace

import (
	"bytes"
	"slices"
)

// These constants limit the size of a deletionSummary. To stay within them, its key ranges (spans) are
// widened, and then also cover keys that were not deleted.
const (
	maxSpans   = 128
	maxSpanKey = 96 // keys in a span are truncated to this many bytes
)

// deletionSummary records in bounded space in which key ranges deletions happened, and when. It can
// report a deletion that did not happen, but never misses one: if key k was deleted at a revision r <=
// To, then r <= Floor, or some span contains k and has r <= Rev.
//
// Gateways share the summary as JSON, so the meaning of its fields must not change.
type deletionSummary struct {
	// Mark is the revision since which the cluster has tracked deletions in the directory: the creation
	// revision of ctl.DeletionMark.
	Mark  int64  `json:"mark"`
	Floor int64  `json:"floor"`
	To    int64  `json:"to"`
	Spans []span `json:"spans"` // sorted and disjoint once shrink has run
}

// span is a key range in which keys may have been deleted. It contains each key whose first maxSpanKey
// bytes k satisfy First <= k <= Last.
type span struct {
	First []byte `json:"first"`
	Last  []byte `json:"last"`
	Rev   int64  `json:"rev"` // the revision of the latest deletion in the span
}

func spanKey(key string) []byte { return []byte(key[:min(len(key), maxSpanKey)]) }

// add records that key was deleted at revision rev. Call shrink after the last add.
func (s *deletionSummary) add(key string, rev int64) {
	short := spanKey(key)
	s.Spans = append(s.Spans, span{short, short, rev})
}

// forget drops all spans, and records instead that any key may have been deleted up to rev. No span may
// have a later revision than rev.
func (s *deletionSummary) forget(rev int64) { s.Floor, s.Spans = rev, nil }

// latest returns an upper bound on the revision of the latest deletion in r. It knows only the deletions
// up to revision s.To.
func (s *deletionSummary) latest(r Range) int64 {
	rev, from := s.Floor, spanKey(r.From)
	for _, sp := range s.Spans {
		if bytes.Compare(from, sp.Last) <= 0 && (r.To == "" || string(sp.First) < r.To) {
			rev = max(rev, sp.Rev)
		}
	}
	return rev
}

// shrink merges spans until at most maxSpans remain. It begins with neighbours that have the longest
// common prefix, since programs watch prefixes. So the many keys of one lock or queue become one span.
func (s *deletionSummary) shrink() {
	slices.SortFunc(s.Spans, func(a, b span) int { return bytes.Compare(a.First, b.First) })
	s.join(0, func(a, b span) bool { return bytes.Compare(b.First, a.Last) <= 0 })
	for n := maxSpanKey; len(s.Spans) > maxSpans; n-- {
		s.join(maxSpans, func(a, b span) bool { return len(a.Last) >= n && bytes.HasPrefix(b.First, a.Last[:n]) })
	}
}

// join merges adjacent spans for which belong returns true, while len(s.Spans) > least.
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
