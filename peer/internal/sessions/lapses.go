package sessions

import "github.com/ha/doozer/proto"

// A lapse is a time in which a member has no quorum, so clients may have no way to renew. A lossy link
// causes one every few seconds. These rules keep a dead client's lock from lasting as long as the link
// is lossy:
//
//  1. A lapse stops the clock of the expirer.
//  2. Only a long lapse is an outage. After a short one, clients still have their connections.
//  3. An outage restores the full lease if it is the first since a renewal, or within a lease of that
//     renewal. A member cannot tell its own outage from the cluster's, which may still come.
//  4. The limit of the grace period counts from the renewal.
//
// An expirer that was paused or blocked may have missed an outage, and assumes one for sessions.
//
// So by the expirer's clock, silence <= 2*lease + graceLimit(lease) at the member that acts.

// isOutage reports whether lapse, a time without quorum, is long enough to be an outage, which can
// restart the sessions' leases. A cluster-wide lease above the default does not raise the threshold,
// since sessions can have shorter ones of their own.
func isOutage(lapse, lease int64) bool { return lapse > min(lease, int64(proto.DefaultLease))/4 }

// silence is the time since a session or a file was renewed, by the clock of an expirer.
type silence struct {
	seen     int64 // when this node saw the renewal
	restored int64 // when an outage last restarted the lease; 0: not since the renewal
}

// noteOutage restarts the lease after an outage that has just ended, if that is the first one since the
// renewal, or within a lease of the renewal (rule 3 above). The clock stood still during the outage, so
// a renewal with seen == now is treated as coming after it.
func (s *silence) noteOutage(now, lease int64) {
	if (s.restored == 0 || now-s.seen < lease) && s.seen < now {
		s.restored = now
	}
}

// timeLeft returns the time until the session or file expires. It returns a duration, because a deadline
// could overflow.
func (s silence) timeLeft(now, lease, grace int64) int64 {
	return lease - min(now-s.seen-grace, now-s.restored)
}
