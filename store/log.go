package store

import (
	"bytes"
	"iter"
	"slices"
	"strings"
	"sync"

	"github.com/ha/doozer/store/internal/btree"
)

// Log is a part of the kept changes, the newest first.
type Log struct {
	Events []Event // newest first, but Event.More still means that a later change has the same seqn
	Next   int64   // pass Next to View.Log as "before" to get older changes; 0 if there are none
	First  int64   // the lowest revision whose changes are kept
	Skip   int     // the LogSearch.Skip that goes with Next; 0 unless the part ends within a revision
}

// LogSearch selects a part of the kept changes.
type LogSearch struct {
	Glob, But Glob                   // a file must match Glob, and must not match But
	Keeps     func(path string) bool // an additional filter, or nil
	Before    int64                  // only changes below this revision are selected
	Skip      int                    // the number of selected changes of revision Before-1 to leave out

	// The search stops at the end of a revision, once it has found Limit changes, or has examined Look
	// changes of any files. Both must be at least 1.
	Limit, Look int
	Splits      bool // the search stops at Limit even within a revision
}

// Log returns the changes of the files that match the glob g and do not match the glob "but". It returns
// only changes below the revision "before", and none newer than the view. It stops when it has found
// "limit" changes, or has examined "look" changes of any files; both must be at least 1. It never
// separates the changes of one revision. For a glob without wildcards it examines only the changes of
// that file.
func (v View) Log(g, but Glob, before int64, limit, look int) Log {
	return v.SearchLog(LogSearch{Glob: g, But: but, Before: before, Limit: limit, Look: look})
}

// SearchLog is Log with further options.
func (v View) SearchLog(s LogSearch) Log {
	h := &v.st.hist
	l := Log{First: h.floor + 1}
	before := min(s.Before, v.at+1)
	if before <= l.First {
		return l
	}

	i, next := h.firstEntryFrom(before)-1, func(i int64) int64 { return i - 1 }
	if !s.Glob.hasWildcard() || s.Glob.pattern.IsTree() && !v.st.tree.hasPathsBelow(s.Glob.String()) {
		i = h.asOf(v.st.tree.newestVersion(s.Glob.String()), before-1).historyIndex()
		next = func(i int64) int64 { return h.entry(i).old.historyIndex() }
	}

	seqn, selected := int64(0), 0 // the present revision, and the number of its selected changes so far
	for ; i >= h.first; i = next(i) {
		c := h.entry(i)
		if c.cur.seqn != seqn {
			if len(l.Events) >= s.Limit || s.Look <= 0 {
				l.Next = seqn
				return l
			}
			seqn, selected = c.cur.seqn, 0
		}
		s.Look--
		if !c.event || !s.selects(c.cur.record().path()) {
			continue
		}
		if s.Splits && len(l.Events) >= s.Limit {
			l.Next, l.Skip = seqn+1, selected
			return l
		}
		if selected++; seqn != s.Before-1 || selected > s.Skip {
			l.Events = append(l.Events, c.toEvent())
		}
	}
	return l
}

// hasPathsBelow reports whether a path below dir exists, or has a change in the history.
func (t *tree) hasPathsBelow(dir string) bool {
	prefix := dirPrefix(dir)
	var c btree.Cursor
	if c.Seek(t.levelRoot(strings.Count(prefix, "/")), prefix); !c.SkipToEntry() {
		return false
	}
	path, _ := c.Entry()
	return strings.HasPrefix(path, prefix)
}

func (s *LogSearch) selects(path string) bool {
	return s.Glob.Match(path) && !s.But.Match(path) && (s.Keeps == nil || s.Keeps(path))
}

// FewChanges returns all kept changes below the revision "before" of the files that match g, the newest
// first. It reads only the paths that begin like g, so its cost does not depend on the history's length.
// ok is false if these paths and their changes are more than a few thousand, or if Log is quicker.
func (v View) FewChanges(g Glob, before int64) (events []Event, ok bool) {
	h := &v.st.hist
	entries, ok := v.st.changesOf(g, g.Match, h.first, h.firstEntryFrom(min(before, v.at+1)), maxWhole)
	for _, i := range slices.Backward(entries) {
		events = append(events, h.entry(i).toEvent())
	}
	return events, ok
}

// Revisions yields the first changes of each kept revision up to rev, the newest revision first. It reads
// at most the given number of a revision's changes. The slice is never empty, and is valid until the
// next one.
func (v View) Revisions(rev int64, most int) iter.Seq[[]Event] {
	return func(yield func([]Event) bool) {
		h := &v.st.hist
		var events []Event
		for end := h.firstEntryFrom(min(rev, v.at) + 1); end > h.first; {
			begin := h.beginOfRevision(end - 1)
			events = events[:0]
			for i := begin; i < end && len(events) < most; i++ {
				if s := h.entry(i); s.event {
					events = append(events, s.toEvent())
				}
			}
			if end = begin; len(events) > 0 && !yield(events) {
				return
			}
		}
	}
}

// beginOfRevision returns the first entry of the revision of entry i.
func (h *history) beginOfRevision(i int64) int64 {
	for range shortRevision {
		if i == h.first || !h.entry(i-1).joined {
			return i
		}
		i--
	}
	return h.firstEntryFrom(h.entry(i).cur.seqn)
}

// FieldsAt returns the different metadata of the changes of a kept revision, in their order. The result
// must not be modified. It is cached for a revision with many changes, such as the deletion of a range.
func (v View) FieldsAt(rev int64) [][]byte {
	h := &v.st.hist
	begin, end := h.firstEntryFrom(rev), h.firstEntryFrom(min(rev, v.at)+1)
	isCached := end-begin > maxWhole
	if isCached {
		if fields, ok := v.pages.fields.find(rev, begin); ok {
			return fields
		}
	}

	var all [][]byte
	seen := make(map[string]bool)
	for i := begin; i < end; i++ {
		s := h.entry(i)
		fields := s.cur.record().fields()
		if !s.event || len(all) > 0 && bytes.Equal(fields, all[len(all)-1]) || seen[string(fields)] {
			continue
		}
		seen[string(fields)] = true
		all = append(all, bytes.Clone(fields))
	}
	if isCached {
		v.pages.fields.put(revisionFields{rev, begin, all})
	}
	return all
}

// revisionFields is the result of FieldsAt for the revision rev, whose first entry is begin.
type revisionFields struct {
	rev, begin int64
	fields     [][]byte
}

// fieldsCache has the latest results of FieldsAt for revisions with many changes.
type fieldsCache struct {
	mu     sync.Mutex
	recent []revisionFields // at most maxPages, the oldest first
}

func (c *fieldsCache) find(rev, begin int64) (fields [][]byte, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range c.recent {
		if r.rev == rev && r.begin == begin {
			return r.fields, true
		}
	}
	return nil, false
}

func (c *fieldsCache) put(r revisionFields) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.recent) == maxPages {
		c.recent = slices.Delete(c.recent, 0, 1)
	}
	c.recent = append(c.recent, r)
}

// ChangesAt yields the changes of one revision in their order, if they are kept.
func (v View) ChangesAt(rev int64) iter.Seq[Event] {
	return func(yield func(Event) bool) {
		h := &v.st.hist
		for i := h.firstEntryFrom(rev); rev <= v.at && i < h.next && h.entry(i).cur.seqn == rev; i++ {
			if s := h.entry(i); s.event && !yield(s.toEvent()) {
				return
			}
		}
	}
}

// historyIndex returns the number of v's entry in the history. It returns the constant unhistoric if v is
// nil or came from a snapshot.
func (v *version) historyIndex() int64 {
	if v == nil {
		return unhistoric
	}
	return v.idx
}
