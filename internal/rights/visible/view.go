package visible

import (
	"context"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/proto"

	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/internal/meta/servingtime"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/store"
)

// View is a store.View as a user sees it. Its methods do the same as those of store.View, for
// visible files.
type View struct {
	all store.View
	who *rights.User // nil sees everything

	pacer *pacer
}

// New returns a view for a user. The rights of the user must be those of this view, or later ones:
// see rights.Users.Change. A long search among hidden files ends early if ctx does: see GaveUp.
func New(ctx context.Context, all store.View, who *rights.User) View {
	if who.IsAdmin() {
		who = nil
	}
	return View{all, who, newPacer(ctx, who)}
}

// GaveUp reports whether a search ended early, because the context had ended or the client had left
// (see EndingIf). Then the results mean nothing.
func (v View) GaveUp() bool { return v.pacer.ended() }

// ReasonOf returns the reason of the transaction that has made a visible change, or "". It does so even
// if the reason is stored with a hidden change of that transaction.
func (v View) ReasonOf(ev store.Event) string { return origin.ReasonAt(v.all, ev.Seqn) }

// CheckPath returns rights.ErrDenied if the rules allow the user to read neither the file at a path
// nor anything below it.
func (v View) CheckPath(path string) error {
	if v.who == nil || v.mayRead(path) || v.who.Below(path) != rights.Nowhere {
		return nil
	}
	return rights.ErrDenied
}

// CheckSearch returns rights.ErrDenied if the user may read too little of the search's range. The
// argument least says whether some or all of the range must be readable. With rights.Nowhere, only
// CheckGlob applies. A glob without wildcards is a range of one file.
func (v View) CheckSearch(s *store.Search, least rights.Extent) error {
	if v.who == nil || least == rights.Nowhere {
		return v.CheckGlob(s.Glob)
	}
	path, isFile := s.Glob.Path()
	if isFile && !v.mayRead(path) || !isFile && v.extentOf(s) < least {
		return rights.ErrDenied
	}
	return nil
}

// extentOf returns how much of a search's range the user may read. The glob must have a wildcard.
func (v View) extentOf(s *store.Search) rights.Extent {
	files := store.Range{Dir: s.Glob.Dir(), From: s.From, To: s.To}
	if s.Glob.String() == files.Dir+"/*" {
		return v.who.DirectlyIn(files)
	}
	return v.who.In(files)
}

// CheckAllReadable returns rights.ErrDenied unless the user may read the search's whole range. For the
// root it ignores ctl.Dir, which no user with rules may read completely.
func (v View) CheckAllReadable(s *store.Search) error {
	if s.Glob.Dir() == "/" && v.who.ListsAll("/") {
		return nil
	}
	return v.CheckSearch(s, rights.Everywhere)
}

// CheckGlob returns rights.ErrDenied if the rules allow the user to read no path that a glob
// matches.
func (v View) CheckGlob(g store.Glob) error {
	if !v.who.MaySearch(g) {
		return rights.ErrDenied
	}
	return nil
}

// Applied returns the revision of the view.
func (v View) Applied() int64 { return v.all.Applied() }

// Rev returns the revision of the latest change, even if that change is hidden.
func (v View) Rev() int64 { return v.all.Rev() }

// LastChange returns the revision of the latest change of a file directly in dir, even if that file is
// hidden. Files in subdirectories do not count.
func (v View) LastChange(dir string) int64 { return v.all.LastChange(dir) }

// Lifetimes returns the TTLs of all files. now is the cluster's current time. The result is not
// filtered, because TTLs depend on files below /ctl that the user may not read. So ask it only about
// files that this view shows.
func (v View) Lifetimes(now time.Time) *servingtime.Lifetimes {
	return servingtime.NewLifetimes(v.all, now)
}

// Get returns a file's value and revision. For a missing or hidden file it returns nil and
// store.Missing, for a directory nil and store.Dir.
func (v View) Get(path string) (value []byte, rev int64) {
	value, rev = v.all.Get(path)
	if v.who == nil || path == "/" {
		return value, rev
	}
	if rev == store.Dir && !v.showsBelow(path) || rev > 0 && !v.mayRead(path) {
		return nil, store.Missing
	}
	return value, rev
}

// File returns a file with its fields. It is not ok if the file is missing or hidden.
func (v View) File(path string) (f store.File, ok bool) {
	if !v.mayRead(path) {
		return store.File{}, false
	}
	return v.all.File(path)
}

// Stat returns a file's length and revision. For a missing or hidden file it returns 0 and
// store.Missing, for a directory the number of visible entries and store.Dir.
func (v View) Stat(path string) (size int, rev int64) {
	value, rev := v.Get(path)
	switch {
	case rev != store.Dir:
		return len(value), rev
	case v.who == nil || v.who.ListsAll(path):
		return v.all.Stat(path)
	}
	defer v.pacer.begin().end()
	return v.all.CountFiltered(path, v.listed()), rev
}

func (v View) mayRead(path string) bool {
	ok, _ := v.who.May(rights.Read, path)
	return ok
}

// showsBelow reports whether a directory has a visible file, at any depth.
func (v View) showsBelow(dir string) bool {
	if extent := v.who.Below(dir); extent != rights.Somewhere {
		return extent == rights.Everywhere
	}

	var names iter.Seq[string]
	if _, err := v.all.Entry(dir, fewEntries); err != nil || v.who.ListsAll(dir) {
		names = v.entriesAfter(dir, "")
	} else if names, err = v.rememberedEntries(dir, 0); err != nil {
		return false
	}
	for range names {
		return true
	}
	return false
}

// fewEntries is the size up to which showsBelow scans a directory on each call. A larger directory can
// begin with many hidden entries, so the store caches the position of the first visible one.
const fewEntries = 64

// Entry returns the name of the i-th visible entry of dir, counted from 0. Reading all entries one
// by one costs little more than one pass. Errors: store.ErrNoEnt, store.ErrNotDir, store.ErrRange.
func (v View) Entry(dir string, i int) (name string, err error) {
	if v.who == nil {
		return v.all.Entry(dir, i)
	}
	names, err := v.Entries(dir, i)
	if err != nil {
		return "", err
	}
	for name := range names {
		return name, nil
	}
	return "", store.ErrRange
}

// Entries yields the names of the visible entries of dir in byte order, starting with entry number
// offset. Errors: store.ErrNoEnt, store.ErrNotDir, and store.ErrRange for a negative offset.
func (v View) Entries(dir string, offset int) (iter.Seq[string], error) {
	switch _, err := v.EntriesAfter(dir, ""); {
	case err != nil:
		return nil, err
	case v.who == nil || v.who.ListsAll(dir):
		return v.all.Entries(dir, offset)
	}
	return v.rememberedEntries(dir, offset)
}

// rememberedEntries yields the visible entries of a directory that may have hidden ones, starting with
// entry number offset. The store caches positions in the filtered listing.
func (v View) rememberedEntries(dir string, offset int) (iter.Seq[string], error) {
	names, err := v.all.FilteredEntries(dir, v.listed(), offset)
	if err != nil {
		return nil, err
	}
	return func(yield func(string) bool) {
		defer v.pacer.begin().end()
		names(yield)
	}, nil
}

// listed selects the entries that the listing of a directory shows.
func (v View) listed() *store.Filter {
	shows := func(all store.View, path string) bool { return View{all, v.who, v.pacer}.lists(path) }
	return &store.Filter{Key: v.who, ShowsIn: shows, Ended: v.pacer.ended}
}

// EntriesAfter yields the names of the visible entries of dir that follow name in byte order.
// Errors: store.ErrNoEnt, store.ErrNotDir.
func (v View) EntriesAfter(dir, name string) (iter.Seq[string], error) {
	switch _, rev := v.Get(dir); rev {
	case store.Dir:
		return v.entriesAfter(dir, name), nil
	case store.Missing:
		return nil, store.ErrNoEnt
	}
	return nil, store.ErrNotDir
}

// entriesAfter yields the names of the visible entries of dir that follow name. It yields nothing if dir
// is not a directory.
func (v View) entriesAfter(dir, name string) iter.Seq[string] {
	names, err := v.all.EntriesAfter(dir, name)
	if err != nil {
		return func(func(string) bool) {}
	}
	if v.who == nil || v.who.ListsAll(dir) {
		return names
	}

	prefix := strings.TrimSuffix(dir, "/") + "/"
	return func(yield func(string) bool) {
		defer v.pacer.begin().end()
		for name := range names {
			shown := v.lists(prefix + name)
			if v.pacer.ended() || shown && !yield(name) {
				return
			}
		}
	}
}

// lists reports whether the listing of a directory shows an entry.
func (v View) lists(path string) bool {
	v.pacer.pass()
	if _, rev := v.all.Get(path); rev == store.Dir {
		return v.showsBelow(path)
	}
	return v.who.Lists(path)
}

// HideStatus removes from a node's status what would tell a user about hidden files: the memory use, the
// numbers of bytes, sessions, clients, watches, writes and refusals, and the quotas of directories that
// the user may not read as a whole. It removes none of these if who.SeesFigures().
func HideStatus(st *proto.Status, who *rights.User) {
	if st.SessionUse != nil && !who.IsMonitor() {
		st.SessionUse = &proto.SessionUse{Bytes: st.SessionUse.Bytes} // Only monitors learn the user.
	}
	if st.Rejections = hideRejections(st.Rejections, who); who.SeesFigures() {
		return
	}
	st.Bytes, st.MaxBytes, st.Sessions = 0, 0, 0
	st.Clients, st.Streams, st.Waiting, st.Proposed = 0, 0, 0, 0
	st.Refused, st.RefusedMS, st.Memory, st.SessionUse = 0, 0, nil, nil
	st.Quotas = slices.DeleteFunc(st.Quotas, func(q proto.QuotaStatus) bool {
		return who.Below(q.Dir) != rights.Everywhere
	})
}

// hideRejections keeps the globs in which a user may write something. If who.SeesFigures(), it sums up the others.
func hideRejections(list []proto.Rejection, who *rights.User) (shown []proto.Rejection) {
	var others proto.Rejection
	for _, r := range list {
		if g, err := store.CompileGlob(r.Glob); err == nil && writesAny(who, g) {
			shown = append(shown, r)
		} else {
			others.Mirrors += r.Mirrors
		}
	}
	if others.Mirrors > 0 && who.SeesFigures() {
		return append(shown, others)
	}
	return shown
}

// writesAny reports whether a user may write a path that a mirror of g can have.
func writesAny(who *rights.User, g store.Glob) bool {
	if path, ok := g.Path(); ok {
		may, _ := who.May(rights.Write, path)
		return may || who.WritesBelow(path)
	}
	return who.AmongMatches(rights.Write, g, "/") != rights.Nowhere
}
