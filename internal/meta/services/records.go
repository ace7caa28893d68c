package services

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// Record has the files of the instance at a path, as of one revision.
type Record struct {
	Path      string
	Listed    LinkedFile // the file at Path, where the service's clients find the instance
	Unlisted  LinkedFile // the instance's file in ctl.Unhealthy
	DrainMark LinkedFile // the instance's file in ctl.Drained
	// MarkAge is how much of the TTLs in DrainMark has passed. It is 0 until SetMarkAge is called.
	MarkAge time.Duration
}

// IsRegistered reports whether the instance has more than a drain mark.
func (r *Record) IsRegistered() bool { return r.Listed.Exists() || r.Unlisted.Exists() }

// ConfirmsDrain reports whether the instance is unlisted because its server has seen a drain mark.
func (r *Record) ConfirmsDrain() bool {
	_, isDrained := parseUnlisted(r.Unlisted.Value)
	return isDrained && !r.Listed.Exists()
}

// LinkedFile is a file, which may be missing, together with its entry in ctl.Links, which holds the
// file's session or TTL.
type LinkedFile struct {
	Path          string
	Value, Fields []byte
	Rev           int64
	Link          string
	LinkFields    []byte
	LinkRev       int64 // Records.AddLink does not set it
}

// Exists reports whether there is such a file.
func (f *LinkedFile) Exists() bool { return f.Rev > 0 }

// HasTTL reports whether the file expires.
func (f *LinkedFile) HasTTL() bool {
	_, hasTTL := ctl.ParseLifetime(f.Link)
	return hasTTL
}

// Session returns the name of the session that the file belongs to, or "".
func (f *LinkedFile) Session() string { return ctl.SessionOfLink(f.Link) }

// IsPlace reports whether the file is in the queue of a lock or an election. Rewriting such a file would
// move it to the end of the queue.
func (f *LinkedFile) IsPlace() bool {
	return f.Session() != "" && ctl.LockOf(f.Path, f.Session()) != ""
}

// Records maps the path of each instance to its record. A node fills it from its tree, and the CLI from
// the answers of a node.
type Records map[string]*Record

// RecordDirs returns the prefixes that turn an instance's path into the paths of its listed file, its
// unlisted file and its drain mark.
func RecordDirs() []string { return []string{"", ctl.Unhealthy, ctl.Drained} }

// AddFile adds a file that is in one of RecordDirs.
func (all Records) AddFile(dir string, f LinkedFile) {
	path := f.Path[len(dir):]
	if all[path] == nil {
		all[path] = &Record{Path: path}
	}
	*all[path].fileIn(dir) = f
}

// AddLink records the session or TTL of a file, if AddFile has added that file before. linkPath, link
// and fields are the path, the content and the fields of the file's entry in ctl.Links.
func (all Records) AddLink(dir, linkPath string, link, fields []byte) {
	if r := all[linkPath[len(ctl.Links)+len(dir):]]; r != nil && r.fileIn(dir).Exists() {
		r.fileIn(dir).Link, r.fileIn(dir).LinkFields = string(link), fields
	}
}

func (r *Record) fileIn(dir string) *LinkedFile {
	switch dir {
	case ctl.Unhealthy:
		return &r.Unlisted
	case ctl.Drained:
		return &r.DrainMark
	}
	return &r.Listed
}

// At returns the record of a path. It has no files if there is no such instance.
func (all Records) At(path string) *Record {
	if r := all[path]; r != nil {
		return r
	}
	return &Record{Path: path}
}

// Sorted returns the records in the order of their paths.
func (all Records) Sorted() []*Record {
	return slices.SortedFunc(maps.Values(all), func(a, b *Record) int { return strings.Compare(a.Path, b.Path) })
}

// Searcher is a view of a tree: a store.View, or what a user sees of one.
type Searcher interface {
	Search(s store.Search, fn func(*store.File) bool)
}

// ReadRecords returns the records of the instances whose paths match one of some globs.
func ReadRecords(v Searcher, globs ...string) Records {
	search := func(dir string, add func(*store.File)) {
		for _, text := range globs {
			glob, _ := store.CompileGlob(dir + text) // the zero Glob matches nothing
			v.Search(store.Search{Glob: glob}, func(f *store.File) bool {
				add(f)
				return true
			})
		}
	}

	all := make(Records)
	for _, top := range RecordDirs() {
		search(top, func(f *store.File) {
			all.AddFile(top, LinkedFile{Path: f.Path, Value: f.Value, Fields: f.Fields, Rev: f.Rev})
		})
		search(ctl.Links+top, func(link *store.File) { all.AddLink(top, link.Path, link.Value, link.Fields) })
	}
	return all
}

// FileReader is a view of a tree: a store.View, or what a user sees of one.
type FileReader interface {
	File(path string) (store.File, bool)
}

// ReadRecord returns the record of one path. The record has no files if there is no such instance.
func ReadRecord(v FileReader, path string) *Record {
	r := &Record{Path: path}
	for _, top := range RecordDirs() {
		if f, ok := v.File(top + path); ok {
			link, _ := v.File(ctl.Links + f.Path)
			*r.fileIn(top) = LinkedFile{
				Path: f.Path, Value: f.Value, Fields: f.Fields, Rev: f.Rev,
				Link: string(link.Value), LinkRev: link.Rev, LinkFields: link.Fields,
			}
		}
	}
	return r
}
