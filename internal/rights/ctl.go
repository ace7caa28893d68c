package rights

import (
	"strings"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/origin"
	"github.com/ha/doozer/store"
)

// This file decides what users with rules may do below ctl.Dir.
//
// Sessions are for all users that may write something. Only the user that began a session may renew
// and end it. The end of a session deletes all of its files, also those that other users may not
// write. Users cannot list all sessions. They see the names of those that own files which they may
// read.

// The beginnings of the links of files below ctl.Dir.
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
	case top == ctl.Ended: // tells the client that files of its earlier session are left
		return Read
	case strings.HasPrefix(path, sessionLeases):
		if u.Writes() {
			return Write
		}
	// the session of a service that is unhealthy, and the TTL of its mark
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

// isLineageFile reports whether a file says which clusters came before this one. It has only their
// ids and revisions, which the backup of any user needs to follow recoveries, and a lock for
// ctl.TokenFloor.
func isLineageFile(path string) bool {
	return path == ctl.Begun || path == ctl.Lost || path == ctl.Line || path == ctl.Restored || path == ctl.Inherited ||
		path == ctl.Above
}

// extentInCtl is extentBelow for ctl.Dir and the directories below it.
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
	case dir == ctl.Links+ctl.Dir: // it has the links of ctl.Unhealthy and ctl.Drained
		return extentOf(u.extentBelow(need, "/") != Nowhere, true)
	case strings.HasPrefix(dir+"/", unhealthyLinks), strings.HasPrefix(dir+"/", drainedLinks):
		return u.extentInCtl(need, "/"+rest)
	case ctl.Contains("/" + rest): // the leases of sessions
		return Nowhere
	case mirrorsTree(top):
		return u.extentBelow(need, "/"+rest)
	}
	return Nowhere
}

// isUserFile reports whether a path lies below ctl.Users.
func isUserFile(path string) bool { return strings.HasPrefix(path, ctl.Users+"/") }

// isSessionFile reports whether the path of a file has the name of a session.
func isSessionFile(path string) bool {
	if !ctl.Contains(path) {
		return false
	}
	top, _ := ctl.CutTop(path)
	return top == ctl.Sessions || top == ctl.Ended || strings.HasPrefix(path, sessionLeases)
}

// ownsSessionOf reports whether the user may take a step that changes a session: it is new, or the
// user has written its file last. Other steps are allowed. A session has no author until its first
// renewal after the tree has got format 1.
func (u *User) ownsSessionOf(v store.View, s *store.Step) bool {
	if u.IsAdmin() || s.Kind.IsCheck() {
		return true
	}
	path := strings.TrimPrefix(s.Path, ctl.Links) // of the session's lease
	if !strings.HasPrefix(path, ctl.Sessions+"/") {
		return true
	}
	f, _ := v.File(path)
	author := origin.Of(f.Fields).Author
	name, _, _ := strings.Cut(author, "@") // see Login.Author
	return author == "" || name == u.Name
}
