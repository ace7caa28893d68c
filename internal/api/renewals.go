package api

import (
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

const (
	// gatherFrom is the number of sessions from which renewals are batched. With fewer sessions, renewals
	// would rarely coincide.
	gatherFrom = 100
	// maxRenewalWait equals the libraries' grid of renewals. They take any longer delay for load.
	maxRenewalWait = 100 * time.Millisecond
)

// renewalWait returns how long a session's renewal may be delayed to batch it with other renewals. since
// is the time since the session's previous renewal. Only a renewal on the usual schedule is delayed: a
// late client has no time to lose, and a delay would throttle a client that renews more often.
func renewalWait(v store.View, session string, since time.Duration) time.Duration {
	sessions, _ := v.Stat(ctl.Sessions)
	lease := LeaseOf(v, session)
	if sessions < gatherFrom || since < lease/6 || since > lease/2 {
		return 0
	}
	return min(lease/60, maxRenewalWait)
}

// RenewedAt estimates when a session was last renewed, from the deadline in its file. The result depends
// on another node's clock, so it must not be used to expire a session.
func RenewedAt(v store.View, session string) time.Time {
	text, _ := v.Get(ctl.Sessions + "/" + session)
	return ctl.ParseSession(string(text)).Deadline.Add(-LeaseOf(v, session))
}
