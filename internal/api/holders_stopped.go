package api

import (
	"path"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// stoppedSessions returns the sessions that a write with Request_STOPPED deletes. It leaves out a chosen name,
// by which no entry can be recognized: see ctl.HasEntryName.
func (w *Write) stoppedSessions(steps []store.Step) (sessions []string) {
	if w.Holder != proto.Request_STOPPED || rights.IsDryRun(steps) {
		return nil
	}
	for i := range steps {
		if s := &steps[i]; s.Kind == store.Del && store.IsSession(s.Path) && ctl.HasEntryName(s.Path+"-1") {
			sessions = append(sessions, path.Base(s.Path))
		}
	}
	return sessions
}

// planStopped returns the steps that delete the locks which the write's stopped sessions have left at an earlier
// end. It skips the files that the sender may not write, and those that the write changes itself. A lock for which
// the transaction has no room stays until its TTL ends, or until the write is repeated.
func (w *Write) planStopped(v store.View, steps []store.Step) (added []store.Step) {
	ended := make(map[string]bool)
	for _, session := range w.stoppedSessions(steps) {
		if _, isAlive := v.File(ctl.Sessions + "/" + session); !isAlive {
			ended[session] = true
		}
	}
	if len(ended) == 0 {
		return nil
	}

	room, names := store.MaxSteps, store.MaxTxnNames
	for i := range steps { // each step can get a guard
		room, names = room-2, names-2*strings.Count(steps[i].Path, "/")
	}
	for _, del := range leftLocks(v, ended) {
		changes := func(s store.Step) bool {
			return s.Kind == store.DelRange && s.Range().Contains(del.Path) || !s.Kind.IsCheck() && s.Path == del.Path
		}
		if mayWrite, _ := w.Who.User().May(rights.Write, del.Path); !mayWrite || slices.ContainsFunc(steps, changes) {
			continue
		}
		if names -= strings.Count(del.Path, "/"); names < 0 || len(added) >= room {
			break
		}
		added = append(added, del)
	}
	return added
}

// leftLocks returns a deletion for each lock of the ended sessions. No index leads from a session to an entry with
// a TTL, so it reads all links.
func leftLocks(v store.View, ended map[string]bool) (deletions []store.Step) {
	for session := range ended {
		for lock, rev := range v.Owned(store.OldLockDir, session) {
			if !ctl.HasEntryName(lock) { // another session can take this path before the write, so the step has a revision
				deletions = append(deletions, store.Step{Kind: store.Del, Path: lock, Rev: rev})
			}
		}
	}

	links, _ := store.CompileGlob(ctl.Links + "/**") // the pattern is valid
	v.Walk(links, func(link string, value []byte, _ int64) bool {
		session, _, _ := strings.Cut(path.Base(link), "-")
		if owner := ctl.SessionOfLink(string(value)); ended[session] && ctl.HasEntryName(link) && (owner == session || owner == "") {
			deletions = append(deletions, store.Step{Kind: store.Del, Path: ctl.Linked(link), Rev: store.Clobber})
		}
		return true
	})
	return deletions
}
