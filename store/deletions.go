package store

import "iter"

// Deletions yields the deletions of files in the history up to the view, the latest first. It skips
// other changes without reading their paths, so it is much faster than Log.
func (v View) Deletions() iter.Seq[Event] {
	return func(yield func(Event) bool) {
		h := &v.st.hist
		for i := h.firstEntryFrom(v.at+1) - 1; i >= h.first; i-- {
			if s := h.entry(i); s.event && s.dead && !yield(s.toEvent()) {
				return
			}
		}
	}
}

// IsMissingSince reports whether the history proves that path has had no file from revision rev up to the
// view. known is false if there is no file, and the history does not reach back to rev.
func (v View) IsMissingSince(path string, rev int64) (isMissing, known bool) {
	rev = min(rev, v.at)
	if f := v.versionOf(path); f.isFile() || f.lastAsFile() > rev {
		return false, true
	}
	known = rev >= v.st.hist.floorFor(compileGlob(path), v.at)
	return known, known
}

// Before returns the state just before the changes of a revision, which can be Applied()+1 at most.
// ok is false if the view's history does not have that state. Unlike Store.At, Before does not depend
// on what the store has dropped since the view was taken.
func (v View) Before(rev int64) (earlier View, ok bool) {
	if rev <= v.st.hist.floor || rev > v.at+1 {
		return View{}, false
	}
	v.at = rev - 1
	return v, true
}
