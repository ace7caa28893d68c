package rights

import (
	"strings"

	"github.com/ha/doozer/internal/ctl"
)

// This file decides what users with rules may do below ctl.Dir.
//
// Sessions are for all users that may write something. Only the user that began a session may renew it.
// sessions.go says who may end it.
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
