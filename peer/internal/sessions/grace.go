package sessions

import (
	"time"

	"github.com/ha/doozer/peer/internal/membership"
)

// maxGrace limits how long trouble in the cluster can delay the expiry of a session, and also for how
// long past trouble is taken into account.
const maxGrace = int64(45 * time.Second)

// fullCredit is the value of grace.credit that stands for one whole lease. Sessions have different
// leases, so the delay is kept as a fraction of a lease.
const fullCredit = 6000

// graceLimit returns maxGrace, or less for a short lease.
func graceLimit(lease int64) int64 { return min(8*min(lease, maxGrace), maxGrace) }

// grace decides whether the silence of a client can be the cluster's fault. It only delays the end
// of sessions, so the safety of locks does not depend on it. It knows two kinds of trouble:
//
//   - In an outage no client could renew here: the member has started, was paused, or had a long
//     lapse. No session ends until a lease has passed in which no overdue session returned.
//   - Under strain some clients are late: a member has left, joined, had a lapse or is overloaded.
//     That alone delays nothing, and each overdue session that returns delays the others by only
//     a sixth of a lease. So a failover takes its usual time, unless many clients return late. The
//     delays add up to at most a lease from the latest return, since the last of a crowd come
//     with long gaps.
//
// Neither kind delays a session by more than graceLimit. All times are by the clock of an expirer.
type grace struct {
	outage, strain moment
	// afterOutage is when the wait of one lease after an outage began. An overdue renewal during that
	// wait restarts it.
	afterOutage moment
	returned    moment // when an overdue session was last renewed
	// credit is how long expiry is delayed after the latest overdue renewal while the cluster is under
	// strain, such as overload. The value fullCredit stands for one whole lease.
	credit  int64
	healthy int // number of healthy members at the latest check
}

// moment is when something last happened. The zero moment means never.
type moment struct {
	at    int64
	isSet bool
}

func (m *moment) set(now int64) { *m = moment{now, true} }

func (m *moment) isWithin(span, now int64) bool { return m.isSet && now-m.at < span }

// noteOutage notes that clients may have had no way to renew until now.
func (g *grace) noteOutage(now int64) {
	g.outage.set(now)
	g.afterOutage.set(now)
	g.strain.set(now)
}

// noteCheck records how late this member's periodic check ran. A long delay is treated as an outage, in
// which no client could renew. A shorter one is treated as strain, in which some clients may be late.
func (g *grace) noteCheck(now, late, lease int64) {
	switch {
	case late > lease/4:
		g.noteOutage(now)
	case late > lease/60:
		g.strain.set(now)
	}
}

// noteMembers records strain (trouble that can make renewals late) if the number of healthy members has
// changed, or a member is slow. A standby member always assumes strain: it finds an expired session only
// if the members before it are overloaded, or are granting a grace period themselves.
func (g *grace) noteMembers(now int64, at membership.Turn) {
	if g.healthy != 0 && g.healthy != at.Healthy || at.HasSlow || at.Before > 0 {
		g.strain.set(now)
	}
	g.healthy = at.Healthy
}

// noteRenewal extends the grace period if a session's renewal was overdue. The argument before is the
// time of the previous renewal. A renewal is overdue after four fifths of the lease (the client is then
// in doubt), or if there was an outage in between.
func (g *grace) noteRenewal(now, before, lease int64) {
	isOverdue := now-before > lease-lease/5 || g.outage.isSet && before <= g.outage.at
	if !isOverdue {
		return
	}
	used := min(now-g.returned.at, lease) / max(lease/fullCredit, 1)
	g.credit = min(max(g.credit-used, 0)+fullCredit/6, fullCredit)
	g.returned.set(now)
	if g.afterOutage.isWithin(lease, now) {
		g.afterOutage.set(now)
	}
}

// extraTime returns how much longer than its lease a session may be silent now. It is finite, so
// sessions end even if the trouble never does.
func (g *grace) extraTime(now, lease int64) int64 {
	limit := graceLimit(lease)
	if g.outage.isWithin(limit, now) && g.afterOutage.isWithin(lease, now) ||
		g.strain.isWithin(limit, now) && g.returned.isWithin(lease/fullCredit*g.credit, now) {
		return limit
	}
	return 0
}
