package rights

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/store"
)

// This file decides who may change a session. Its own user may do everything with it.
//
// Another user may end it to take a lock, because only the end of a session gives the lock's holder time to
// stop: see lockqueue.Revocation. That end deletes all files of the session. So the user must be allowed to write
// each of them, and could have deleted them one by one.
//
// A file that the session gets between this check and the write ends with it, as if the session had expired. No check
// in the transaction can exclude that: a new file leaves the session's own file unchanged, and a check of all links
// would fail whenever any client takes a lock.

// maxEndedFiles limits the files of a session that another user ends. The node compares each one with the rules,
// in the goroutine that reads the requests of many clients.
const maxEndedFiles = 1000

var errOtherFiles = fmt.Errorf("%w: the session also has files that this user may not write, or more than %d files: "+
	"an administrator can end it", ErrDenied, maxEndedFiles)

// MayEndSession reports whether the user may end a session that exists in v.
func (u *User) MayEndSession(v store.View, session string) bool {
	s := &store.Step{Kind: store.Del, Path: ctl.Sessions + "/" + session}
	return u.mayStep(s) && (u.ownsSessionOf(v, s) || u.reachInSession(v, session) == Everywhere)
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

// reachOfStep returns reachInSession if s is one of the steps by which a transaction ends a session, and
// otherwise Nowhere.
func (u *User) reachOfStep(v store.View, steps []store.Step, s *store.Step) Extent {
	file := strings.TrimPrefix(s.Path, ctl.Links)
	ends := func(other store.Step) bool { return other.Kind == store.Del && other.Path == file }
	if !store.IsSession(file) || !u.mayStep(s) || !slices.ContainsFunc(steps, ends) {
		return Nowhere
	}
	return u.reachInSession(v, path.Base(file))
}

// reachInSession reports whether the user may write some or all files of a session. It returns Nowhere unless
// one of those files is an entry in the queue of a lock.
func (u *User) reachInSession(v store.View, session string) Extent {
	owner := writerOf(v, ctl.Sessions+"/"+session)
	hasEntry, hasOthers, files := false, false, 0
	for _, dir := range []string{ctl.Links, store.OldLockDir} {
		for owned := range v.Owned(dir, session) {
			if files++; files > maxEndedFiles {
				return extentOf(hasEntry, true)
			}
			file := ctl.Linked(owned)
			mayWrite, _ := u.May(Write, file)
			// Any user can tie a file to a session, so only an entry that the session's own user has written counts.
			hasEntry = hasEntry || mayWrite && ctl.LockOf(file, session) != "" && writerOf(v, file) == owner
			hasOthers = hasOthers || !mayWrite
		}
	}
	return extentOf(hasEntry, hasOthers)
}

// writerOf returns the user who has last written a file, or "" if that was no user.
func writerOf(v store.View, path string) string {
	f, _ := v.File(path)
	return UserOfAuthor(origin.Of(f.Fields).Author)
}

// UserOfAuthor returns the user in an author such as "user@10.0.0.7", or "" if it is only an address.
func UserOfAuthor(author string) string { return author[:max(strings.IndexByte(author, '@'), 0)] }
