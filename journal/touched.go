package journal

import (
	"maps"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/ctl"
)

// Most records of a quiet cluster are the reports of its nodes. A snapshot from StreamAt therefore lists
// the paths that clients have changed since the previous snapshot, so that a search for another path can
// skip the segments between the two. The list includes deleted files. It is removed from the head of a
// loaded tree, so that no copy of that tree reveals their paths.

// maxTouchedBytes limits the total size of the changed paths in a snapshot's head. Beyond the limit,
// paths are replaced by their parent directories.
const maxTouchedBytes = 16 << 10

// touchedPaths collects the paths that clients have changed, for a snapshot's head (Touched.Paths). The
// zero value is empty.
type touchedPaths struct {
	paths map[string]bool
	bytes int
	depth int // if not 0, paths are cut to their first depth-1 components
}

// addRecord adds the paths of the clients' files that r changes. It copies them, so r may be borrowed.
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

// message returns the collected paths as the Touched message for the revisions in (after, upTo].
func (t *touchedPaths) message(after, upTo int64) *Touched {
	return &Touched{After: after, UpTo: upTo, Paths: slices.Sorted(maps.Keys(t.paths))}
}

// Untouched returns a function that reports whether the revisions in (after, upTo] are known to
// change no file of clients (ctl.IsClientsFile) whose path begins with a prefix. It reads only the
// heads of the snapshots.
func (a *Archive) Untouched(prefix string) func(after, upTo int64) bool {
	concerns := func(path string) bool { return strings.HasPrefix(path, prefix) || strings.HasPrefix(prefix, path+"/") }
	var quiet []*Touched // revision ranges without a change below prefix, sorted by UpTo
	for _, s := range a.Snapshots {
		h, _ := s.Head() // if the head is unreadable, the caller reads the segments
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
