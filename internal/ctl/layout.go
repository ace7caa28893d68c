package ctl

import "strings"

// anyName stands for each name of a directory in the paths of layout.
const anyName = "*"

// anyPaths ends a path of layout whose directory can have files at any depth.
const anyPaths = "**"

// layout lists the files that nodes and clients act on. All their parents are directories.
var layout = newLayout(
	Name, ID, Origin, Continues, Lease, LeaseHistory, Served, Format, Err, RaisedMaxBytes, HadUsers,
	Journals, Durable, Begun, Lost, Restored, RestoredTime, Line, Digest, Claimed, Above, Inherited, Last, AllLocks,
	OldMaxBytes, UsualLease, Planned, LastingID, Saved+"/*", NewJournals+"/*",
	Slots+"/*", Nodes+"/*/*", Sessions+"/*", Ended+"/*", Users+"/*", Unconfirmed+"/*", Founders+"/*", Services+"/*/*",
	Links+"/**", Quotas+"/**", Backups+"/**", Unhealthy+"/**", Drained+"/**", Deletions+"/**", deletedKeys+"/**",
	Roll+"/**",
)

// entries has the known entries of a directory by name. A file has none.
type entries map[string]entries

func newLayout(files ...string) entries {
	root := make(entries)
	for _, file := range files {
		dir := root
		for name := range strings.SplitSeq(file[1:], "/") {
			if dir[name] == nil {
				dir[name] = make(entries)
			}
			dir = dir[name]
		}
	}
	return root
}

// findInLayout follows path through layout as far as that knows it. It returns the known beginning of
// path, and its entries.
func findInLayout(path string) (known string, has entries) {
	has = layout
	for len(known) < len(path) {
		name, _, _ := strings.Cut(path[len(known)+1:], "/")
		next := has[name]
		if next == nil {
			next = has[anyName]
		}
		if next == nil {
			break
		}
		known, has = path[:len(known)+1+len(name)], next
	}
	return known, has
}

// PlaceError says that a file would take the place of a directory that the cluster needs, or would turn
// one of its files into a directory.
type PlaceError struct {
	Path  string // the cluster's file or directory
	IsDir bool
}

func (e *PlaceError) Error() string {
	if e.IsDir {
		return "the cluster needs " + e.Path + " as a directory"
	}
	return "the cluster needs " + e.Path + " as a file"
}

// CheckPlace returns nil if a file may be at path. Links follow the layout of their files.
func CheckPlace(path string) *PlaceError {
	file := Linked(path)
	if !Contains(file) {
		return nil
	}
	switch known, has := findInLayout(file); {
	case known == file && len(has) > 0:
		return &PlaceError{Path: path, IsDir: true}
	case known != file && len(has) == 0:
		return &PlaceError{Path: path[:len(path)-len(file)] + known}
	}
	return nil
}

// IsKnown reports whether nodes or clients act on the file at path, which lies below Dir.
func IsKnown(path string) bool {
	known, has := findInLayout(path)
	return known == path && len(has) == 0 || known != path && has[anyPaths] != nil
}

// ListOf returns the outermost directory of the layout above path whose entries can have any name, such
// as Backups. It returns "" for a file with a fixed path.
func ListOf(path string) (dir string) {
	for has := layout; len(dir) < len(path) && has != nil; {
		if has[anyName] != nil || has[anyPaths] != nil {
			return dir
		}
		name, _, _ := strings.Cut(path[len(dir)+1:], "/")
		dir, has = path[:len(dir)+1+len(name)], has[name]
	}
	return ""
}

// NeverEnds reports whether a file stays when its session or TTL ends, because the cluster needs it.
func NeverEnds(path string) bool {
	return IsMembersFile(path) || path == Name || path == Format || path == Durable || path == HadUsers
}
