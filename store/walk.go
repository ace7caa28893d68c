package store

import (
	"strings"

	"github.com/ha/doozer/store/internal/glob"
)

// Search selects the files that match a glob. Its other fields can narrow the selection.
type Search struct {
	Glob Glob
	// From and To restrict the search to the entries of Glob.Dir whose name n has From <= n < To, and to
	// everything below those entries. An empty To means no upper limit.
	From, To string
	After    string // the search starts after this path, which need not exist
	// Owner, if set, restricts Search and Count to the files below ctl.Links that name this session. The
	// links of other sessions cost nothing.
	Owner string
	// Enter, if set, is asked about each directory. If it returns false, the search skips the directory
	// without reading its files.
	Enter  func(dir string) bool
	Filter *Filter // an additional filter, or nil
	Pass   func()  // if set, called for each file and directory that the search examines
}

// Search calls fn for each selected file, until fn returns false. The order is depth first, and the
// names of a directory are in byte order. The file is valid until fn returns, and its contents must not
// be modified. Skipping the files before After or From takes no time.
func (v View) Search(s Search, fn func(*File) bool) {
	if s.Owner != "" {
		v.searchOwned(s, fn)
		return
	}
	var file File
	v.walkMatches(s, s.After, func(path string, f *version) bool {
		if path == s.After || !s.Filter.selects(v, path) {
			return true
		}
		f.writeTo(&file)
		return fn(&file)
	})
}

// Walk calls fn for each file that matches g, in the order of Search. The value must not be
// modified.
func (v View) Walk(g Glob, fn func(path string, value []byte, rev int64) bool) {
	v.walkMatches(Search{Glob: g}, "", func(path string, f *version) bool {
		return fn(path, f.record().value(), f.seqn)
	})
}

// WalkAt returns the match number offset, from 0, in the order of Walk. Reading all matches one by
// one costs little more than one Walk.
func (v View) WalkAt(g Glob, offset int) (path string, value []byte, rev int64, ok bool) {
	f, ok := v.WalkFileAt(g, offset)
	return f.Path, f.Value, f.Rev, ok
}

// WalkFileAt is like WalkAt, but returns the file with its metadata.
func (v View) WalkFileAt(g Glob, offset int) (f File, ok bool) {
	return v.FileAt(Search{Glob: g}, offset)
}

// FileAt returns the file number offset, from 0, of a search without After. Reading all files one by one
// costs little more than one Search. Positions are cached by Filter.Key. So if Enter is set, Filter must
// also leave out the files that Enter skips.
func (v View) FileAt(s Search, offset int) (f File, ok bool) {
	if offset < 0 {
		return File{}, false
	}
	path, ok := v.pages.findNth(v.matchListing(s), offset)
	if !ok {
		return File{}, false
	}
	return v.File(path)
}

// matchListing returns the listing of the files that a search selects.
func (v View) matchListing(s Search) listing {
	text := s.Glob.String()
	if s.From != "" || s.To != "" {
		text += "\x00" + s.From + "\x00" + s.To
	}

	return listing{
		view:   v,
		key:    pageKey{rev: v.st.hist.lastChange(v.at), glob: true, text: text, filter: s.Filter.key()},
		filter: s.Filter,
		scan: func(from string, yield func(path string) bool) {
			v.walkMatches(s, from, s.Filter.passSelected(v, yield))
		},
		pathFor: func(changed string) string {
			if !s.selects(changed) {
				return ""
			}
			return changed
		},
		is:      (*version).isFile,
		compare: compareNames,
	}
}

// walkMatches yields the files that a search selects, from the path from on, or all if that is empty. It
// ignores s.After, and uses s.Filter only for cancellation, so the caller has to filter the paths.
func (v View) walkMatches(s Search, from string, yield func(path string, f *version) bool) {
	text, end := s.Glob.String(), ""
	if s.From != "" {
		if first := dirPrefix(s.Glob.Dir()) + s.From; compareNames(from, first) < 0 {
			from = first
		}
	}
	if s.To != "" {
		end = dirPrefix(s.Glob.Dir()) + s.To
	}

	switch {
	case !s.Glob.hasWildcard():
		if f := v.versionOf(text); f.isFile() && compareNames(text, from) >= 0 && (end == "" || text < end) {
			yield(text, f)
		}
	default:
		rest, prefix := s.Glob.pattern.Rest(), s.Glob.pattern.Prefix()
		if from != "" && !strings.HasPrefix(from, prefix) {
			if compareNames(from, prefix) > 0 {
				return
			}
			from = ""
		}
		w := walker{Search: s, view: v, states: rest, yield: yield, sets: make([]uint64, rest.Words())}
		w.matchesAllFiles = strings.TrimPrefix(text, prefix) == "*" || strings.TrimPrefix(text, prefix) == "**"
		rest.Start(w.sets)
		w.walkBelow(prefix, from, end)
	}
}

// walker walks down the directories in which a match is possible.
type walker struct {
	Search // the walker uses Filter only for cancellation; its callers filter the paths

	view   View
	states *glob.Automaton
	yield  func(path string, f *version) bool
	sets   []uint64 // a stack of the automaton's state sets; the top one is for the current prefix

	matchesAllFiles bool // the glob's only wildcard is at its end, so each file that the walk reaches matches
}

// walkBelow walks the paths that begin with prefix, in the range [from, end). An empty bound means no
// limit, and end must be a path directly in the directory of prefix. It returns false if the walk must
// stop: it has reached that upper bound, yield has returned false, or the search was cancelled.
func (w *walker) walkBelow(prefix, from, end string) bool {
	first := prefix
	if from != "" {
		first = upToName(from, len(prefix))
	}

	words, size := w.states.Words(), len(w.sets)
	return w.view.eachLiving(prefix, first, func(path string, f *version) bool {
		if end != "" && path >= end {
			return false
		}
		if w.Pass != nil {
			w.Pass()
		}
		if w.Filter.ended() {
			return false
		}

		if w.matchesAllFiles && f.isFile() && path != first {
			return w.yield(path, f)
		}

		w.sets = append(w.sets[:size], w.sets[size-words:size]...)
		set := w.sets[size:]
		if !w.states.Step(set, path[len(prefix):]) {
			return true
		}

		inside := path == first && len(from) > len(path) // the walk resumes somewhere below path
		if f.isFile() {
			return inside || !w.states.Accepts(set) || w.yield(path, f)
		}
		if !w.states.Step(set, "/") || w.Enter != nil && !w.Enter(path) {
			return true
		}
		if inside {
			return w.walkBelow(path+"/", from, "")
		}
		return w.walkBelow(path+"/", "", "")
	})
}

// upToName returns path up to the end of the name that contains byte n.
func upToName(path string, n int) string {
	if i := strings.IndexByte(path[n:], '/'); i >= 0 {
		return path[:n+i]
	}
	return path
}
