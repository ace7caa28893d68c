package journal

import (
	"maps"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/ctl"
)

// Most records of a quiet cluster are the reports of its nodes. So a snapshot from StreamAt names
// the paths that clients have changed since the previous one, and a search for another path need not
// read the segments between the two. The paths include deleted files. So the head of a loaded tree
// has none, and no copy of that tree shows them.

// maxTouchedBytes limits the paths in a head. Beyond it, directories stand for their files.
const maxTouchedBytes = 16 << 10

// touchedPaths collects Touched.Paths. The zero value is empty.
type touchedPaths struct {
	paths map[string]bool
	bytes int
	depth int // paths are cut before the slash with this number, counted from 1; 0: they are whole
}

// addRecord adds the clients' files of a record, which may be borrowed.
func (t *touchedPaths) addRecord(r *Record) {
	for _, c := range r.Changes {
		if ctl.IsClientsFile(c.Path) {
			t.addPath(c.Path)
		}
		for t.bytes > maxTouchedBytes {
			t.dropLastLevel()
		}
	}
}

func (t *touchedPaths) addPath(path string) {
	for i, slashes := 0, 0; t.depth > 0 && i < len(path); i++ {
		if path[i] != '/' {
			continue
		}
		if slashes++; slashes == t.depth {
			path = path[:i]
		}
	}
	if t.paths[path] {
		return
	}
	if t.paths == nil {
		t.paths = make(map[string]bool)
	}
	t.paths[strings.Clone(path)] = true
	t.bytes += len(path)
}

// dropLastLevel replaces the deepest paths by their directories.
func (t *touchedPaths) dropLastLevel() {
	all := t.paths
	*t = touchedPaths{}
	for path := range all {
		t.depth = max(t.depth, strings.Count(path, "/"))
	}
	for path := range all {
		t.addPath(path)
	}
}

// message returns the paths as those of the revisions in (after, upTo].
func (t *touchedPaths) message(after, upTo int64) *Touched {
	return &Touched{After: after, UpTo: upTo, Paths: slices.Sorted(maps.Keys(t.paths))}
}

// Untouched returns a function that reports whether the revisions in (after, upTo] are known to
// change no file of clients (ctl.IsClientsFile) whose path begins with a prefix. It reads only the
// heads of the snapshots.
func (a *Archive) Untouched(prefix string) func(after, upTo int64) bool {
	concerns := func(path string) bool { return strings.HasPrefix(path, prefix) || strings.HasPrefix(prefix, path+"/") }
	var quiet []*Touched // by UpTo
	for _, s := range a.Snapshots {
		h, _ := s.Head() // without it, the caller reads the segments
		if t := h.GetTouched(); t != nil && !slices.ContainsFunc(t.Paths, concerns) {
			quiet = append(quiet, t)
		}
	}

	return func(after, upTo int64) bool {
		for _, t := range quiet {
			if t.After <= after {
				after = max(after, t.UpTo)
			}
		}
		return after >= upTo
	}
}
