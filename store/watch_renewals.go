package store

import "github.com/ha/doozer/internal/ctl"

// This file lets a watch follow the list of renewals, next to the history: see renewals.go. A
// renewal has a revision of its own, so Next merges both by revision.

// RenewalMode says which renewals of sessions a watch returns.
type RenewalMode uint8

// The modes say which renewals of sessions a watch returns. They make a difference only if the tree's
// format is at least RenewalsFormat.
const (
	RecentRenewals RenewalMode = iota // the renewals that the store still has; the default
	AllRenewals                       // all renewals; the watch ends with ErrTooLate if it may have missed one
	NoRenewals
)

// SetRenewalMode sets the mode of the watch. Call it before the first Next.
func (w *Watch) SetRenewalMode(mode RenewalMode) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.renewalMode = mode; mode == NoRenewals {
		w.renewals.from = w.renewals.to
	}
}

// revSpan is the revisions [from, to).
type revSpan struct{ from, to int64 }

func (s revSpan) isEmpty() bool { return s.from >= s.to }

// renewalsFor returns the past revisions that a new watch of g, starting at the given revision, has to
// search for renewals of sessions. The span is empty if g cannot match a session's file.
func (st *state) renewalsFor(g Glob, from int64) revSpan {
	if some, _ := g.Below(ctl.Sessions); some && from <= st.rev && len(st.hist.renewals.entries) > 0 {
		return revSpan{from, st.rev + 1}
	}
	return revSpan{}
}

// notifyRenewal records a matching renewal, which is already published.
func (w *Watch) notifyRenewal(seqn int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.renewalMode == NoRenewals || seqn < max(w.fromRev, w.renewals.to) {
		return
	}
	if w.renewals.isEmpty() {
		w.renewals.from = seqn
	}
	w.renewals.to = seqn + 1
	w.signalReady()
}

// nextRenewal returns the first session renewal within span that matches the watch, or nil. It marks the
// renewals before that one as handled. span must come from takeFound.
func (w *Watch) nextRenewal(st *state, span revSpan) (*historyEntry, error) {
	if span.isEmpty() {
		return nil, nil
	}
	if w.renewalMode == AllRenewals && span.from <= st.hist.renewals.floor {
		return nil, ErrTooLate
	}
	s := w.firstRenewalIn(st, span)
	if s == nil {
		w.skipRenewalsBelow(span.to)
	} else if s.cur.seqn > span.from {
		w.skipRenewalsBelow(s.cur.seqn)
	}
	return s, nil
}

func (w *Watch) skipRenewalsBelow(seqn int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.renewals.from = seqn
}

// fewRenewals is how many entries of the list of renewals a watch of a single file scans before it
// switches to that file's chain of versions. Each session has such a watch, and thousands of sessions
// can move to a node at once.
const fewRenewals = 64

// firstRenewalIn returns the first listed renewal in a span that matches the watch, or nil.
func (w *Watch) firstRenewalIn(st *state, span revSpan) *historyEntry {
	g, list := &w.glob, &st.hist.renewals
	entries := list.entries[list.indexFrom(span.from):]
	for i := 0; i < len(entries) && entries[i].cur.seqn < span.to; i++ {
		if w.matches(entries[i].cur.record().path()) {
			return &entries[i]
		}
		if i == fewRenewals && !g.hasWildcard() {
			return st.firstRenewalOf(g.String(), span)
		}
	}
	return nil
}

// firstRenewalOf returns the first listed renewal of the session file at path within span, or nil. It
// follows the file's chain of versions, and does not scan the list.
func (st *state) firstRenewalOf(path string, span revSpan) (first *historyEntry) {
	h := &st.hist
	for v := h.asOf(st.tree.newestVersion(path), st.applied); v != nil && v.seqn >= span.from; {
		switch r := v.asRenewal(); {
		case r != nil:
			s := h.renewals.entryOf(r)
			if s == nil {
				return first
			}
			if v.seqn < span.to {
				first = s
			}
			v = s.old
		case v.idx < h.first:
			return first
		default:
			v = h.entry(v.idx).old
		}
	}
	return first
}
