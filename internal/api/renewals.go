package api

import (
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

const (
	gatherFrom     = 100 // sessions; the renewals of fewer ones would rarely meet
	maxRenewalWait = 100 * time.Millisecond
)

// RenewalWait returns how long the renewal of a session may wait for others, if it arrives so long
// after the previous one. Only a renewal on the usual schedule waits. A client that is late has no
// time to lose, and a wait would limit the rate of one that renews more often.
func RenewalWait(v store.View, session string, since time.Duration) time.Duration {
	sessions, _ := v.Stat(ctl.Sessions)
	lease := LeaseOf(v, session)
	if sessions < gatherFrom || since < lease/6 || since > lease/2 {
		return 0
	}
	return min(lease/60, maxRenewalWait)
}

// SinceRenewal estimates how long ago a session was renewed, from the deadline in its file. That
// depends on the clock of another node, so no session may end by it.
func SinceRenewal(v store.View, session string) time.Duration {
	text, _ := v.Get(ctl.Sessions + "/" + session)
	return time.Since(ctl.ParseSession(string(text)).Deadline.Add(-LeaseOf(v, session)))
}
