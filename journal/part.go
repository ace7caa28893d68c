package journal

import (
	"cmp"
	"errors"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// Selection selects files of a tree.
type Selection struct {
	Match func(path string) bool // reports whether a file is selected; nil selects all
	// returns the size that a file adds to the total; nil disables the limit Selection.Most
	Weigh func(f *store.File) int64
	Most  int64 // the limit on the selected files' total size, in bytes

	// Narrow is called with the selected files when they exceed Most. It makes Match select fewer paths
	// from then on, and the other files are dropped. If Narrow is nil, exceeding Most causes ErrTooLarge.
	Narrow func(files map[string]store.File)
}

// ErrTooLarge is the error for files with more bytes than Selection.Most.
var ErrTooLarge = errors.New("the selected files exceed the size limit of the read")

// partOfTree is a tree with the selected files, to which changes are applied.
type partOfTree struct {
	Head  *Head
	Files map[string]store.File // keyed by path
	Selection
	size int64 // the total size of Files, as Weigh counts it

	isIndex bool                  // large values stay on the disk: see StreamAt
	places  map[string]valuePlace // where the large values are on disk, keyed by path
	from    *source               // the message from which the next files are borrowed
}

func (t *partOfTree) tree() *Tree { return &Tree{t.Head, t.Files} }

func (t *partOfTree) selects(path string) bool { return t.Match == nil || t.Match(path) }

func (t *partOfTree) setFile(f store.File) {
	if t.isIndex {
		f = t.indexFile(f)
	}
	var weight int64
	if t.Weigh != nil {
		t.deleteFile(f.Path)
		weight = t.Weigh(new(f))
	}
	t.Files[f.Path] = f
	if t.size += weight; weight > 0 && t.size > t.Most && t.Narrow != nil {
		t.Narrow(t.Files)
		for path := range t.Files {
			if !t.selects(path) {
				t.deleteFile(path)
			}
		}
	}
}

func (t *partOfTree) isTooLarge() bool { return t.size > t.Most && t.Narrow == nil }

func (t *partOfTree) deleteFile(path string) {
	if f, ok := t.Files[path]; ok && t.Weigh != nil {
		t.size -= t.Weigh(new(f))
	}
	delete(t.Files, path)
	delete(t.places, path)
}

// applyRecord applies the selected changes of a record.
func (t *partOfTree) applyRecord(r *Record) {
	if r.Id != "" { // a recovered cluster replaces all files below /ctl
		for path := range t.Files {
			if ctl.Contains(path) {
				t.deleteFile(path)
			}
		}
	}

	for _, c := range r.Changes {
		if !t.selects(c.Path) {
			continue
		}
		if c.Del {
			t.deleteFile(c.Path)
		} else {
			t.setFile(r.fileOf(c))
		}
		if c.needsFormats() {
			t.Head.Version = formatsVersion
		}
	}
	t.Head.Rev, t.Head.Time, t.Head.Id = r.Rev, r.Time, cmp.Or(r.Id, t.Head.Id)
	t.Head.Changed = r.changedAfter(t.Head.Changed)
}
