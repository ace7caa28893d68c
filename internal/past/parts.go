package past

import (
	"context"
	"iter"
	"maps"
	"slices"

	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/visible"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/store"
)

// Part is one portion of a past state that is read in portions. It has the requested files whose paths
// are in (after, last], in walk order. An empty after or last means no bound. Other files can be
// missing.
type Part struct {
	View        store.View
	after, last string
}

// IsLast reports whether no further part follows.
func (p Part) IsLast() bool { return p.last == "" }

// Parts is like View, but also works if the files do not fit into memory at once. It yields the parts in
// walk order. An error ends the sequence, for example if the journal drops the revision between two
// parts.
func (r *Reader) Parts(ctx context.Context, rev int64, path string) iter.Seq2[Part, error] {
	return func(yield func(Part, error) bool) {
		for w := (Wanted{Rev: rev, Area: AreaOf(path)}); ; {
			p, err := r.readPart(ctx, w, false)
			if w.After = p.last; !yield(p, err) || w.After == "" {
				return
			}
		}
	}
}

// Search calls fn for the files of the part that match a glob, and that a user may read, until fn
// returns false. If ctx has ended, it may have left some out.
func (p Part) Search(ctx context.Context, who *rights.User, g store.Glob, fn func(*store.File) bool) {
	visible.New(ctx, p.View, who).EndingWith(ctx).Search(store.Search{Glob: g, After: p.after}, func(f *store.File) bool {
		return isUpTo(f.Path, p.last) && fn(f)
	})
}

func isUpTo(path, last string) bool { return last == "" || journal.ComparePaths(path, last) <= 0 }

// Wanted selects the files that a Journal yields: the files of Area and their links, after the path
// After, up to Most bytes. All other files of ctl.Dir are always included, and do not count towards
// Most.
type Wanted struct {
	Rev   int64
	Area  Area
	After string // selects only the paths after this one, in walk order; "" selects all
	Most  int64  // the limit in bytes; one file is yielded even if it is larger
}

// weight returns how many bytes a file counts towards Wanted.Most. That is at most its size in
// store.Sizes, and excludes its directories.
func weight(f *store.File) int64 { return int64(len(f.Path)+len(f.Value)) + store.EntryWeight }

// Selection returns the filter that selects the wanted files in one pass through a journal. If they
// exceed w.Most, the filter drops the last paths in walk order. After the pass, *last is the last path
// that is still covered, or "" if none was dropped.
//
// The covered range only shrinks during the pass, so no change of a path in it was skipped.
func (w Wanted) Selection() (s journal.Selection, last *string, err error) {
	last = new(string)
	inArea, err := w.Area.matcher()
	s.Most = w.Most
	s.Match = func(path string) bool {
		return Area{path}.isCommon() || journal.ComparePaths(path, w.After) > 0 && isUpTo(path, *last) && inArea(path)
	}
	s.Weigh = func(f *store.File) int64 {
		if (Area{f.Path}).isCommon() {
			return 0
		}
		return weight(f)
	}
	s.Narrow = func(files map[string]store.File) {
		left, fits := w.Most-w.Most/8, "" // Leave an eighth free, or each further file would cause another sort.
		for _, path := range slices.SortedFunc(maps.Keys(files), journal.ComparePaths) {
			bytes := s.Weigh(new(files[path]))
			if bytes == 0 {
				continue
			}
			if left -= bytes; left < 0 && fits != "" {
				*last = fits
				return
			}
			fits = path
		}
	}
	return s, last, err
}
