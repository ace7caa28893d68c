package rights

import (
	"path"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/lockqueue"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/store"
)

// This file decides what users with rules may do below ctl.Dir.
//
// Sessions are for all users that may write something. Only the user that began a session may renew it.
// The end of a session deletes all of its files, also those that other users may not write. So another user
// may end it only if it has nothing but queue entries of locks that this user may write.
// Users cannot list all sessions. A user sees a session's name only if the session owns a file that the
// user may read.

// Path prefixes in ctl.Links for files that are themselves below ctl.Dir: sessions, health reports and
// drain marks.
const (
	sessionLeases  = ctl.Links + ctl.Sessions + "/"
	unhealthyLinks = ctl.Links + ctl.Unhealthy + "/"
	drainedLinks   = ctl.Links + ctl.Drained + "/"
)

// rightInCtl returns the right for a path below ctl.Dir.
func (u *User) rightInCtl(path string) Right {
	top, rest := ctl.CutTop(path)
	switch {
	case isPublic(top), isLineageFile(path), path == ctl.Planned:
		return Read
	case rest == "":
	case top == ctl.Sessions:
		if u.Writes() {
			return Write
		}
		return Read
	case top == ctl.Ended: // a client needs to see whether files of its earlier session are left
		return Read
	case strings.HasPrefix(path, sessionLeases):
		if u.Writes() {
			return Write
		}
	// Links, health reports and drain marks have the right of the file that they describe. So do the
	// links of those reports and marks.
	case strings.HasPrefix(path, unhealthyLinks), strings.HasPrefix(path, drainedLinks),
		mirrorsTree(top) && !ctl.Contains("/"+rest):
		return u.rightFor("/" + rest)
	}
	return None
}

// mirrorsTree reports whether top/<path> is about the file /<path>, and so has that file's rights.
func mirrorsTree(top string) bool {
	return top == ctl.Links || top == ctl.Unhealthy || top == ctl.Drained
}

// rightFor returns the highest right that the user has for a path.
func (u *User) rightFor(path string) Right {
	for need := Write; need > None; need-- {
		if ok, _ := u.May(need, path); ok {
			return need
		}
	}
	return None
}

// isPublic reports whether all users may read everything at and below a path: what clients need to
// find and compare nodes, and to learn what backups have on disk.
func isPublic(top string) bool {
	switch top {
	case ctl.Name, ctl.ID, ctl.Origin, ctl.Continues, ctl.Lease, ctl.Format, ctl.Slots, ctl.Nodes, ctl.Services,
		ctl.Backups:
		return true
	}
	return false
}

// isLineageFile reports whether a file says which clusters came before this one. Such files have only
// ids and revisions, and all users may read them: backups need them to follow recoveries, and locks need
// them for ctl.TokenFloor.
func isLineageFile(path string) bool {
	return path == ctl.Begun || path == ctl.Lost || path == ctl.Line || path == ctl.Restored || path == ctl.Inherited ||
		path == ctl.Above || path == ctl.LastingID
}

// extentInCtl reports whether the user has the right need for none, some or all paths below dir, which
// is ctl.Dir or a directory below it.
func (u *User) extentInCtl(need Right, dir string) Extent {
	if dir == ctl.Dir {
		return extentOf(need <= Read, true)
	}
	top, rest := ctl.CutTop(dir)
	switch {
	case isPublic(top):
		return extentOf(need <= Read, false)
	case dir == ctl.Recovery:
		return extentOf(need <= Read, true)
	case dir == ctl.Links+ctl.Dir: // this directory has the links of ctl.Unhealthy and ctl.Drained
		return extentOf(u.extentBelow(need, "/") != Nowhere, true)
	case strings.HasPrefix(dir+"/", unhealthyLinks), strings.HasPrefix(dir+"/", drainedLinks):
		return u.extentInCtl(need, "/"+rest)
	case ctl.Contains("/" + rest): // the leases of sessions, for example, are never listed
		return Nowhere
	case mirrorsTree(top):
		return u.extentBelow(need, "/"+rest)
	}
	return Nowhere
}

// isUserFile reports whether a path lies below ctl.Users.
func isUserFile(path string) bool { return strings.HasPrefix(path, ctl.Users+"/") }

// isSessionFile reports whether path is one of the files in ctl.Dir that are named after a session: the
// file of a live or an ended session, or of a session's lease.
func isSessionFile(path string) bool {
	if !ctl.Contains(path) {
		return false
	}
	top, _ := ctl.CutTop(path)
	return top == ctl.Sessions || top == ctl.Ended || strings.HasPrefix(path, sessionLeases)
}

// ownsSessionOf reports whether the user owns the session that step s changes: the session is new, or
// the user was the last to write its file. It is true for steps that change no session. It is also true
// for a session without a recorded author, which lasts until the session's first renewal in mutation
// format 1 or later.
func (u *User) ownsSessionOf(v store.View, s *store.Step) bool {
	if u.IsAdmin() || s.Kind.IsCheck() {
		return true
	}
	path := strings.TrimPrefix(s.Path, ctl.Links) // maps the file of a session's lease to the session's file
	if !strings.HasPrefix(path, ctl.Sessions+"/") {
		return true
	}
	f, _ := v.File(path)
	author := origin.Of(f.Fields).Author
	name, _, _ := strings.Cut(author, "@") // an author is name@address: see Login.Author
	return author == "" || name == u.Name
}

// mayEndHolder reports whether s is one of the steps by which a transaction ends another user's session that
// has only queue entries which u may write. u could delete these entries, so it may also take them in the
// safe way, which gives their holder time to stop: see lockqueue.Revocation.
func (u *User) mayEndHolder(v store.View, steps []store.Step, s *store.Step) bool {
	file := strings.TrimPrefix(s.Path, ctl.Links)
	ends := func(other store.Step) bool { return other.Kind == store.Del && other.Path == file }
	if !store.IsSession(file) || !u.mayStep(s) || !slices.ContainsFunc(steps, ends) {
		return false
	}
	entries := lockqueue.OnlyEntries(v, path.Base(file))
	// Any user can tie a file to a session, so only the entries that the session's own user has written count.
	isOutOfReach := func(entry string) bool { return u.rightFor(entry) < Write || writerOf(v, entry) != writerOf(v, file) }
	return entries != nil && !slices.ContainsFunc(entries, isOutOfReach)
}

// writerOf returns the user who has last written a file, or "" if that was no user.
func writerOf(v store.View, path string) string {
	f, _ := v.File(path)
	return UserOfAuthor(origin.Of(f.Fields).Author)
}

// UserOfAuthor returns the user in an author such as "user@10.0.0.7", or "" if it is only an address.
func UserOfAuthor(author string) string { return author[:max(strings.IndexByte(author, '@'), 0)] }
