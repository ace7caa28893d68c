package lockqueue

import (
	"slices"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// A Revocation is the end of a session by another client than its own. The session's program may still
// work under a lock: it learns of the end only when it hears from the cluster, and then needs its
// lock-delay to stop. So the transaction that deletes the session also replaces the links of its places
// by a TTL of one lease. The places keep their revisions, and so block their queues as if the session had
// still to expire. A program that has stopped may delete its place earlier.
type Revocation struct {
	Session string
	Files   []string // the files that belong to the session
	// Lease is how long the session lives after a renewal, including its lock-delay.
	Lease time.Duration
	// LeaseRev is the revision of the session's ctl.SessionLease, or store.Missing.
	LeaseRev int64
}

// Places returns the session's places in the queues of locks and elections.
func (r Revocation) Places() []string {
	return slices.DeleteFunc(slices.Clone(r.Files), func(file string) bool { return ctl.LockOf(file, r.Session) == "" })
}

// TTL returns how long the places outlast the session.
func (r Revocation) TTL() time.Duration { return min(max(r.Lease, ctl.MinLifetime), ctl.MaxLifetime) }

// Steps returns the Check and Set steps to commit together with the deletion of the session. They fail if
// the session has set a lock-delay meanwhile. A session without places needs no steps.
func (r Revocation) Steps() []store.Step {
	places := r.Places()
	if len(places) == 0 {
		return nil
	}
	steps := []store.Step{{Kind: store.Check, Path: ctl.SessionLease(r.Session), Rev: r.LeaseRev}}
	for _, place := range places {
		steps = append(steps,
			store.Step{Kind: store.Set, Path: ctl.Links + place, Value: ctl.FormatLifetime(r.TTL()), Rev: store.Clobber})
	}
	return steps
}
