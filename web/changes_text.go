package web

import (
	"strings"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/store"
)

// maxCandidates is how many changes one answer compares with a text: some 10 ms of work.
const maxCandidates = 10_000

// textSearch is the URL parameter "text" of /v1/changes. A change matches if each word occurs in its kind, its path,
// its author or its reason, in any letter case.
type textSearch struct {
	rowFilter
	limit int // the number of matches at which an answer ends
}

func newTextSearch(q *query, limit int) textSearch {
	s := textSearch{q.rowFilter("text"), limit}
	if len(s.words) > 0 && q.values.Has("skip") {
		q.fail("the parameters text and skip cannot be combined")
	}
	return s
}

// candidates returns how many changes to read from the log.
func (s textSearch) candidates() int {
	if len(s.words) == 0 {
		return s.limit
	}
	return maxCandidates
}

// selectByText returns the matches in a part of the log, and the revision below which the search has to continue.
// The argument next is that revision for the whole part. The matches have whole revisions, and overwrite changes.
func selectByText[C any](
	s textSearch, changes []C, next int64, eventOf func(C) store.Event, reasonOf func(store.Event) string,
) ([]C, int64) {
	if len(s.words) == 0 {
		return changes, next
	}
	matches := changes[:0]
	rev, reason, hasReason := int64(0), "", false
	for i, c := range changes {
		ev := eventOf(c)
		sharesRev := ev.Seqn == rev || i+1 < len(changes) && eventOf(changes[i+1]).Seqn == ev.Seqn
		if ev.Seqn != rev {
			if len(matches) >= s.limit {
				return matches, rev
			}
			rev, hasReason = ev.Seqn, false
		}
		text := changeText(ev, sharesRev)
		if origin.TakesReason(ev.Path) {
			if !hasReason {
				reason, hasReason = reasonOf(ev), true
			}
			text += "\n" + reason
		}
		if s.passes(strings.ToLower(text), "") {
			matches = append(matches, c)
		}
	}
	return matches, next
}

// changeText returns the kind, the path and the author of a change, as the view "Changes" shows them. sharesRev says
// whether its revision has other changes.
func changeText(ev store.Event, sharesRev bool) string {
	var f file
	f.addCommand(ev)
	kind, name, author := f.Verb, ev.Path, origin.Of(ev.Fields).Author
	switch {
	case kind != "":
	case sharesRev && (!ev.Del || author != ""): // files that expire together are no transaction
		kind = "txn"
	case ev.Del:
		kind = "del"
	default:
		kind = "set"
	}
	if ctl.HasEntryName(name) {
		name += " (lock)"
	}
	return kind + "\n" + name + "\n" + author
}
