package lockqueue

import (
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// A Revocation is the end of a session by another client than its own. The session's program may still
// work under a lock: it learns of the end only when it hears from the cluster, and then needs its
// lock-delay to stop. So the transaction that deletes the session also writes its ctl.SessionLease, which an
// ordinary end deletes. The members then give each of the session's locks a TTL of that lease, instead of
// deleting it. They see all locks, also one that the session has taken just before its end.
//
// The locks keep their revisions, and so block their queues as if the session had still to expire. A program
// that has stopped may delete its lock earlier.
type Revocation struct {
	Session string
	// Lease is how long the session lives after a renewal, including its lock-delay.
	Lease time.Duration
	// LeaseRev is the revision of the session's ctl.SessionLease, or store.Missing.
	LeaseRev int64
}

// TTL returns how long the locks outlast the session.
func (r Revocation) TTL() time.Duration { return min(max(r.Lease, ctl.MinLifetime), ctl.MaxLifetime) }

// Step returns the Set step to commit together with the deletion of the session. It fails if the session has
// set a lock-delay meanwhile.
func (r Revocation) Step() store.Step {
	return store.Step{Kind: store.Set, Path: ctl.SessionLease(r.Session), Value: ctl.FormatLifetime(r.TTL()), Rev: r.LeaseRev}
}

// RevokedTTL returns the TTL for the locks of a session that ended at the revision end. It returns "" if the
// session was not revoked, or if that time has passed already.
func RevokedTTL(v store.View, session string, end int64) string {
	text, rev := v.Get(ctl.SessionLease(session))
	if _, isTTL := ctl.ParseLifetime(string(text)); !isTTL || rev != end {
		return ""
	}
	return string(text)
}

// OnlyEntries returns the files of a session if all of them are entries in the queues of locks. It returns
// nil if the session has no file, or another one.
func OnlyEntries(v store.View, session string) (entries []string) {
	for range v.Owned(store.OldLockDir, session) {
		return nil
	}
	for link := range v.Owned(ctl.Links, session) {
		if ctl.LockOf(link, session) == "" {
			return nil
		}
		entries = append(entries, ctl.Linked(link))
	}
	return entries
}

// HasEntry reports whether a session has an entry in the queue of a lock.
func HasEntry(v store.View, session string) bool {
	for link := range v.Owned(ctl.Links, session) {
		if ctl.LockOf(link, session) != "" {
			return true
		}
	}
	return false
}
