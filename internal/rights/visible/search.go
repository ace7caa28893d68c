package visible

import (
	"github.com/ha/doozer/internal/meta/lockqueue"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/store"
)

// shows returns a function that reports whether the user sees a file that matches g. It returns nil if
// the user sees all matches.
func shows(who *rights.User, g store.Glob) func(path string) bool {
	if who.IsAdmin() {
		return nil
	}
	if _, exact := g.Path(); exact {
		return func(path string) bool {
			ok, _ := who.May(rights.Read, path)
			return ok
		}
	}
	if who.Below(g.Dir()) == rights.Everywhere {
		return nil
	}
	if root, ok := g.Root(); ok {
		showsRoot, _ := who.May(rights.Read, root.String())
		return func(path string) bool {
			if path == root.String() {
				return showsRoot
			}
			return who.Lists(path)
		}
	}
	return who.Lists
}

// Resolve returns the glob for a search of a path and all files below it: the files below g if g is the path
// of a directory in this view, and otherwise g.
func (v View) Resolve(g store.Glob) store.Glob {
	if path, isPlain := g.Path(); isPlain {
		if _, rev := v.Get(path); rev == store.Dir {
			return g.OnlyBelow()
		}
	}
	return g
}

// visible restricts the search s to the files that the user sees. The search skips directories in which
// the rules hide everything.
func (v View) visible(s store.Search) store.Search {
	if shown := shows(v.who, s.Glob); shown != nil && !v.seesRange(&s) {
		s.Enter = func(dir string) bool { return v.who.Below(dir) != rights.Nowhere }
		s.Filter = &store.Filter{Key: v.who, Shows: shown, Ended: v.pacer.ended}
		s.Pass = v.pacer.pass
	}
	return s
}

// seesRange reports whether the user may read all files between the bounds of s. Such a search needs no
// filter, and so counts as quickly as an administrator's.
func (v View) seesRange(s *store.Search) bool {
	_, isFile := s.Glob.Path()
	return !isFile && s.From != "" && v.extentOf(s) == rights.Everywhere
}

// Search calls fn for each visible file that s selects, as store.View.Search does.
func (v View) Search(s store.Search, fn func(*store.File) bool) {
	defer v.pacer.begin().end()
	v.all.Search(v.visible(s), fn)
}

// Place reads a part of a lock's queue: the visible files that match the glob "<dir>/*", ordered by
// revision. It calls fn for the file with revision rev, and for up to as many files ahead of it as the
// lock allows holders. If rev is 0, it calls fn only for the head of the queue.
func (v View) Place(g store.Glob, rev int64, fn func(*store.File) bool) {
	dir, shown := g.Dir(), shows(v.who, g)
	most, paths := 2, make([]string, 0, 2)
	take := func(path string, _ int64) bool {
		if shown == nil || shown(path) {
			paths = append(paths, path)
		}
		return len(paths) < most
	}
	if rev > 0 {
		v.all.LatestUpTo(rev, dir, take)
		if len(paths) == most {
			most = 1 + lockqueue.PlaceAt(v.all, paths[0]).Limit
		}
		// A semaphore needs a second pass. Its limit is in a file's value, and the callback of the first
		// pass must not read from the view.
		if most > 2 {
			paths = paths[:0]
			v.all.LatestUpTo(rev, dir, take)
		}
	} else {
		most = 1
		v.all.Oldest(dir, take)
	}

	for _, path := range paths {
		if f, ok := v.all.File(path); ok && !fn(&f) {
			return
		}
	}
}

// Count returns how many visible files s selects. If the glob can match hidden files, this takes as
// long as a Search, but is remembered for the next call.
func (v View) Count(s store.Search) (n int) {
	defer v.pacer.begin().end()
	return v.all.Count(v.visible(s))
}

// CountsQuickly reports whether Count(s) takes a time that does not grow with the data. It is false if s
// can match hidden files, whether there are any or not.
func (v View) CountsQuickly(s store.Search) bool { return v.all.CountsQuickly(v.visible(s)) }

// Walk calls fn for each visible file that matches g, in the order of store.View.Walk, until fn
// returns false.
func (v View) Walk(g store.Glob, fn func(path string, value []byte, rev int64) bool) {
	v.Search(store.Search{Glob: g}, func(f *store.File) bool { return fn(f.Path, f.Value, f.Rev) })
}

// WalkFileAt returns the visible match number offset, from 0, in the order of Walk. Reading all
// matches one by one costs little more than one Walk.
func (v View) WalkFileAt(g store.Glob, offset int) (f store.File, ok bool) {
	defer v.pacer.begin().end()
	return v.all.FileAt(v.visible(store.Search{Glob: g}), offset)
}

// Log returns visible changes as store.View.Log does: see SearchLog.
func (v View) Log(g, but store.Glob, before int64, limit, look int) store.Log {
	return v.SearchLog(store.LogSearch{Glob: g, But: but, Before: before, Limit: limit, Look: look})
}

// SearchLog returns visible changes as store.View.SearchLog does. If changes may be hidden, s.Look limits
// how many revisions it examines, so that a restricted user causes no more work than other clients.
func (v View) SearchLog(s store.LogSearch) store.Log {
	shown, keeps := shows(v.who, s.Glob), s.Keeps
	if shown == nil {
		return v.all.SearchLog(s)
	}
	s.Keeps = func(path string) bool { return shown(path) && (keeps == nil || keeps(path)) }

	var events []store.Event
	for {
		part := v.all.SearchLog(s)
		events = append(events, part.Events...)
		s.Limit -= len(part.Events)
		s.Look -= int(min(s.Before-part.Next, int64(s.Look)))
		if part.Next == 0 || s.Limit <= 0 || s.Look == 0 {
			markRevisions(events, -1)
			part.Events = events
			return part
		}
		s.Before, s.Skip = part.Next, 0
	}
}

// markRevisions sets More for all changes but the last one of each revision. next is 1 if the
// events are in the order of the log, and -1 if the newest comes first.
func markRevisions(events []store.Event, next int) {
	for i := range events {
		k := i + next
		events[i].More = k >= 0 && k < len(events) && events[k].Seqn == events[i].Seqn
	}
}
