package rights

import (
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// May reports whether the user may read or write the file at a path, if there is one. rule is the
// rule that decides, or nil if none does: for administrators, for paths without a matching rule,
// and below ctl.Dir.
func (u *User) May(need Right, path string) (ok bool, rule *Rule) {
	switch {
	case u.IsAdmin():
		return true, nil
	case u == reader:
		return need <= Read && !isUserFile(path), nil
	case u == nobody:
		return false, nil
	case ctl.Contains(path):
		return u.rightInCtl(path) >= need, nil
	}
	rule = u.ruleFor(path)
	return rule != nil && rule.Right >= need, rule
}

// IsAdmin reports whether the user may do everything.
func (u *User) IsAdmin() bool { return u == nil || u.Admin }

// Lists reports whether a listing, a walk, or a watch of a glob with wildcards shows the file at a path.
// That is the case if the user may read it, except that users with rules cannot list the files in
// ctl.Dir that are named after sessions.
func (u *User) Lists(path string) bool {
	if u.IsAdmin() {
		return true
	}
	ok, _ := u.May(Read, path)
	return ok && (u == reader || !isSessionFile(path))
}

// Extent says whether something, such as a right, applies to none, some or all of a set of paths.
type Extent uint8

// The extents.
const (
	Nowhere Extent = iota
	Somewhere
	Everywhere
)

// Below reports whether listings show the user none, some or all paths below a directory. If it cannot
// tell, it returns Somewhere.
func (u *User) Below(dir string) Extent { return u.extentBelow(Read, dir) }

// In reports whether listings show the user none, some or all files of a range: see Below.
func (u *User) In(r store.Range) Extent { return u.extentIn(Read, r) }

func (u *User) extentBelow(need Right, dir string) Extent {
	return u.extentIn(need, store.Range{Dir: dir})
}

// extentIn reports whether the user has the right need for none, some or all files of a range.
func (u *User) extentIn(need Right, in store.Range) Extent {
	return u.extentBy(store.Glob.In, need, in)
}

// extentBy reports whether the user has the right need for none, some or all files of a range. The
// function covers says whether a rule's glob matches some or all of the range.
func (u *User) extentBy(covers func(store.Glob, store.Range) (some, all bool), need Right, in store.Range) Extent {
	dir := in.Dir
	switch {
	case u.IsAdmin():
		return Everywhere
	case u == reader:
		return readerBelow(need, dir)
	case u == nobody:
		return Nowhere
	case ctl.Contains(dir):
		return u.extentInCtl(need, dir)
	}

	// The root contains ctl.Dir, in which every user can read some files, but not all.
	possible, enough := u.outcomesIn(covers, in), outcomesWith(need)
	return extentOf(possible&enough != 0 || dir == "/" && need <= Read, possible&^enough != 0 || dir == "/")
}

func extentOf(allowed, denied bool) Extent {
	switch {
	case !allowed:
		return Nowhere
	case denied:
		return Somewhere
	}
	return Everywhere
}

func readerBelow(need Right, dir string) Extent {
	switch {
	case need > Read || dir == ctl.Users || isUserFile(dir):
		return Nowhere
	case dir == "/" || dir == ctl.Dir:
		return Somewhere
	}
	return Everywhere
}

// ListsAll reports whether the user sees all direct entries of a directory. Deeper files can still be
// hidden: a user with rules sees the entry ctl.Dir in the root, but only some files in it. ListsAll may
// report false although all entries are visible.
func (u *User) ListsAll(dir string) bool {
	if dir != "/" {
		return u.Below(dir) == Everywhere
	}
	if u.IsAdmin() || u == reader || u == nobody {
		return u != nobody
	}
	return u.outcomesIn(store.Glob.In, store.Range{Dir: dir})&^outcomesWith(Read) == 0
}

// MaySearch reports whether a walk or a watch of a glob can find anything. If not, the request is
// refused. A glob without wildcards is the path of a file or directory.
func (u *User) MaySearch(g store.Glob) bool {
	if u.IsAdmin() {
		return true
	}
	if root, ok := g.Root(); ok {
		g = root
	}
	if path, ok := g.Path(); ok {
		may, _ := u.May(Read, path)
		return may || u.Below(path) != Nowhere
	}
	return u.Below(g.Dir()) != Nowhere
}

// Writes reports whether a rule may allow the user to write something.
func (u *User) Writes() bool { return u.WritesBelow("/") }

// WritesBelow reports whether the user may write some path below a directory.
func (u *User) WritesBelow(dir string) bool { return u.extentBelow(Write, dir) != Nowhere }
