package api

import (
	"path"
	"strings"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// stoppedSessions returns the sessions that a write with Request_STOPPED deletes. It leaves out a chosen name,
// by which no entry can be recognized: see hasEntryName.
func (w *Write) stoppedSessions(steps []store.Step) (sessions []string) {
	if w.Holder != proto.Request_STOPPED || rights.IsDryRun(steps) {
		return nil
	}
	for i := range steps {
		if s := &steps[i]; s.Kind == store.Del && store.IsSession(s.Path) && hasEntryName(s.Path+"-1") {
			sessions = append(sessions, path.Base(s.Path))
		}
	}
	return sessions
}

// planStopped returns the steps that delete the locks which the write's stopped sessions have left at an earlier
// end. It skips the files that the sender may not write. No index leads from a session to an entry with a TTL,
// so it reads all links, but only if such a session has ended already.
func (w *Write) planStopped(v store.View, steps []store.Step) (added []store.Step) {
	free := func(file string) {
		if mayWrite, _ := w.Who.User().May(rights.Write, file); mayWrite {
			added = append(added, store.Step{Kind: store.Del, Path: file, Rev: store.Clobber})
		}
	}
	ended := make(map[string]bool)
	for _, session := range w.stoppedSessions(steps) {
		if _, isAlive := v.File(ctl.Sessions + "/" + session); isAlive {
			continue
		}
		ended[session] = true
		for lock := range v.Owned(store.OldLockDir, session) {
			if !hasEntryName(lock) {
				free(lock)
			}
		}
	}
	if len(ended) == 0 {
		return nil
	}

	var entries []string
	links, _ := store.CompileGlob(ctl.Links + "/**") // the pattern is valid
	v.Walk(links, func(link string, value []byte, _ int64) bool {
		session, _, _ := strings.Cut(path.Base(link), "-")
		if owner := ctl.SessionOfLink(string(value)); ended[session] && hasEntryName(link) && (owner == session || owner == "") {
			entries = append(entries, ctl.Linked(link))
		}
		return true
	})
	for _, entry := range entries {
		free(entry)
	}
	return added
}
