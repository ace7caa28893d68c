package journal

import (
	"errors"
	"slices"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// Selection selects files of a tree.
type Selection struct {
	Match func(path string) bool
	Weigh func(f *store.File) int64 // how many bytes a file counts
	Most  int64                     // bytes of all selected files
}

// ErrTooLarge is the error for files with more bytes than Selection.Most.
var ErrTooLarge = errors.New("the files are larger than the limit")

// partOfTree limits a tree to a selection. nil selects all files.
type partOfTree struct {
	Selection
	size int64 // of the selected files that the tree has
}

func (p *partOfTree) selects(path string) bool { return p == nil || p.Match(path) }

func (p *partOfTree) isTooLarge() bool { return p != nil && p.size > p.Most }

func (p *partOfTree) reset() {
	if p != nil {
		p.size = 0
	}
}

func (p *partOfTree) add(f *store.File) {
	if p != nil {
		p.size += p.Weigh(f)
	}
}

// remove is called before the file at a path is replaced or deleted.
func (p *partOfTree) remove(t *Tree, path string) {
	if f, ok := t.Files[path]; ok {
		p.size -= p.Weigh(&f)
	}
}

// applyRecord applies the selected changes of a record to t. It may change the record.
func (p *partOfTree) applyRecord(t *Tree, r *Record) error {
	if p == nil {
		t.applyRecord(r)
		return nil
	}
	if r.Id != "" { // see Tree.applyRecord
		for path := range t.Files {
			if ctl.Contains(path) {
				p.remove(t, path)
			}
		}
	}

	r.Changes = slices.DeleteFunc(r.Changes, func(c *Change) bool { return !p.selects(c.Path) })
	for _, c := range r.Changes {
		if r.Id == "" || !ctl.Contains(c.Path) {
			p.remove(t, c.Path)
		}
		if f := r.fileOf(c); !c.Del {
			p.add(&f)
		}
	}

	if t.applyRecord(r); p.isTooLarge() {
		return ErrTooLarge
	}
	return nil
}
