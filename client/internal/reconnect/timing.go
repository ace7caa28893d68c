package reconnect

import (
	"math"
	"time"
)

// Time is the time since any fixed moment, by a monotonic clock.
type Time = time.Duration

// Never is the time of a timer that is not set.
const Never Time = math.MaxInt64

// The times of the client's connections. [Config] has the three that a program can set.
const (
	// Attempts. The first two limit each round trip, and not their sum.
	ConnectLimit = 5 * time.Second  // for TCP; for the handshake of an impatient Dial, or with a load balancer
	AttemptLimit = 30 * time.Second // for any other handshake
	DrainLimit   = 10 * time.Second // for the answers on a replaced connection; nodes take up to 5 s

	// Searches.
	LossJitter   = 25 * time.Millisecond  // the longest pause before a search, after a loss
	LeaveJitter  = 100 * time.Millisecond // the same, when the node is about to stop
	Stagger      = 250 * time.Millisecond // of silence, until the next node is tried too
	SpareWait    = time.Second            // for a better node than one without quorum
	FirstBackoff = 50 * time.Millisecond  // after the first failed round
	AvoidFor     = 10 * time.Second       // a node that has failed comes last for this time
	StableAfter  = 5 * time.Second        // a connection that has lasted this long resets the backoff

	// Moves from a node that works.
	MoveWait  = 2 * time.Second  // of a refused call, for a better node
	FirstStay = time.Second      // the pause between such moves
	MaxStay   = 30 * time.Second // that pause doubles up to this
	CalmAfter = 10 * time.Second // without a move after the pause, until the doubling starts again

	// Moves from a sick node: see spreadOfSickness.
	secondSickSpread = time.Minute
	maxSickDelay     = 8 * time.Minute  // limits that spread, and the pause between searches that fail
	sickMemory       = 20 * time.Minute // without a move, until the next one counts as the first

	// Moves from a crowded node. Both pauses double.
	crowdedRest     = 20 * time.Second // after a move
	crowdedStay     = time.Minute      // after a search that has found no node
	maxCrowdedPause = time.Hour

	// Redials of a shared address. If each connection reaches the failed one of three nodes by chance,
	// one search in 6,561 needs more than the quick ones.
	quickRedials   = 8
	maxRedialPause = 4 * time.Second // below ConnectLimit, so a silent address always has an open attempt
	redialSpreads  = 20              // extend that pause, so a crowd's redials take 5 % of a node's time

	// Late calls.
	lateFactor    = 4                       // times the recent latency, until a call is late: see Backlog
	minLateSpread = 2400 * time.Millisecond // of the searches of a crowd

	// ResendFor is how long a write without a deadline is sent again.
	ResendFor = 10 * time.Second

	// NearMargin is how much farther than the nearest node an equally near one may be. It is above
	// the round trip between zones, and below that between regions.
	NearMargin = 6 * time.Millisecond

	// lossSpreadDivisor divides a node's hint when the connection has ended. The whole hint leaves the
	// other nodes time for their own clients. That suits a node that still serves, or that may answer
	// again. But without a connection, watches fall behind.
	lossSpreadDivisor = 3

	// The limits of what a node's hint adds: see paceFor.
	MaxSpread    = 6 * time.Second
	maxPatience  = 8 * time.Second
	maxRest      = 3500 * time.Millisecond // with the default MaxBackoff still below the default lease
	maxHeadStart = 500 * time.Millisecond
)

// The times of a connection's checks, in ticks. A stopped process gets no ticks, so it does not
// blame its node afterwards.
const (
	TicksPerKeepalive = 2

	pingTicks    = 2  // of silence, until the node is asked for an answer
	suspectTicks = 5  // of silence, until the connection is suspect; a partial tick comes before them
	checkTicks   = 10 // between two checks of the node's quorum
	provenTicks  = 4  // for which an answered renewal replaces that check
	maxStretch   = 3  // see pace.stretch; then the renewals of the default lease replace all pings

	// SlowestRate is the lowest accepted rate for values, in bytes per second. It extends the
	// allowed silence, because neither end shows progress while a request is in the network.
	SlowestRate = 256 << 10
)

// TransferTime is the longest time that values may take to a node.
func TransferTime(bytes int) time.Duration { return time.Duration(bytes) * time.Second / SlowestRate }

// LateAfter is the least time after which a call is late: 0.15 s, which is more than a cluster needs
// to go on without a member. A Keepalive above the default extends it.
func LateAfter(keepalive time.Duration) time.Duration { return max(keepalive, time.Second) / 20 * 3 }

// RenewAfter is the age at which a session is renewed.
func RenewAfter(lease time.Duration) time.Duration { return lease / 3 }

// MaxRenewalDelay limits the postponement of a renewal. In a large crowd, a persistent session without
// locks postpones each one by the latency of the last one. Sessions that a node has answered in one
// batch then renew as one batch, so the nodes of a fleet wake up about half as often.
func MaxRenewalDelay(lease time.Duration) time.Duration { return lease / 60 }

// Among few clients, renewals and ticks fall on multiples of grid in the time of day, so that they
// wake a node together. A crowd whose hint is at least largeCrowd keeps its node awake, and would
// come in large bursts.
const (
	grid       = 100 * time.Millisecond
	largeCrowd = time.Second

	// LeastAlignedLease is the shortest lease for the grid, which would add many renewals to shorter ones.
	LeastAlignedLease = 10 * grid
)

// AlignPause shortens a pause that begins at date, so that it ends on the grid. The result can be
// negative. ok is false, and the pause is unchanged, if the node's hint shows a large crowd.
func AlignPause(pause time.Duration, date time.Time, hint time.Duration) (aligned time.Duration, ok bool) {
	if hint >= largeCrowd {
		return pause, false
	}
	return pause - time.Duration(date.Add(pause).Nanosecond())%grid, true
}

// pauseWithinLease is the pause after a redial that began with some time left. The pauses shrink, because
// each redial leaves fewer clients at the failed node. About twelve fit into the default lease on a
// LAN. If one of three nodes has failed, all twelve reach it once in 500,000 times.
func pauseWithinLease(left, least time.Duration) time.Duration { return max(left/6, least) }

// HedgeAfter is the age from which a session's renewal is late.
func HedgeAfter(lease time.Duration) time.Duration { return lease * 11 / 20 }

// LostAfter is the age at which a session gives up its locks. That is before a member can end the
// session, even if the local clock is 10 % slow and the member's 10 % fast: 0.8 < 0.9/1.1.
func LostAfter(lease time.Duration) time.Duration { return lease * 4 / 5 }

// hedgeGap is how long a renewal is open before it prompts another one.
func hedgeGap(lease time.Duration) time.Duration { return lease / 6 }

// RetryWithin is the longest pause of a session whose renewal has failed, or is late.
func RetryWithin(lease time.Duration) time.Duration { return lease / 12 }

// Backoff returns the longest pause after so many failures in a row: none after none, then first,
// and twice as much each time, up to limit. The caller waits for a random 50 to 100 % of it.
func Backoff(failures int, first, limit time.Duration) time.Duration {
	if failures <= 0 {
		return 0
	}
	if limit>>(failures-1) < first {
		return limit
	}
	return first << (failures - 1)
}

// pace is what a crowd at the client's node adds to the times above. It is zero for few clients.
type pace struct {
	spread    time.Duration // the crowd begins its searches over this time
	patience  time.Duration // extends the waits for a node that has accepted an attempt
	rest      time.Duration // extends the pause between rounds, over which a fleet returns after an outage
	headStart time.Duration // of a survey's first probe, whose end a busy client notices late
	stretch   int           // ticks that extend the silence before a ping, and the one after it
}

// paceFor interprets the hint of a node, which is 1 to 3 ms for each of its clients. When that
// node fails, its crowd queues for handshakes at the others. Their silence then means that they are
// busy, and further attempts would lengthen the queues.
func paceFor(hint time.Duration) pace {
	spread := min(max(hint, 0), MaxSpread)
	return pace{
		spread:    spread,
		patience:  min(8*spread, maxPatience),
		rest:      min(4*spread, maxRest),
		headStart: min(spread/2, maxHeadStart),
		stretch:   min(int(4*spread/time.Second), maxStretch),
	}
}

// isCrowded reports whether the node has enough clients to send a hint.
func (p pace) isCrowded() bool { return p.spread > 0 }

// ticksUntilPing is the silence after which a node is asked for an answer.
func (p pace) ticksUntilPing() int { return pingTicks + p.stretch }

// ticksUntilSuspect is the silence after which a connection is suspect.
func (p pace) ticksUntilSuspect() int { return suspectTicks + 2*p.stretch }

// spreadAfterLoss is the time over which clients begin a search for the reason Lost or Silent.
func (p pace) spreadAfterLoss(why Reason, cfg Config) time.Duration {
	spread := p.spread
	if why == Lost {
		spread /= lossSpreadDivisor
	}
	if cfg.GiveUp > 0 {
		spread = min(spread, cfg.GiveUp/4) // watches must not give up for this pause
	}
	return min(spread, cfg.MaxBackoff)
}

// spreadOfLeaving is the time over which clients leave a node that is about to stop.
func (p pace) spreadOfLeaving() time.Duration { return LeaveJitter + p.spread }

// spreadOfSickness is the time over which clients leave a sick node, after so many recent moves from
// others. If sickness follows a client, the load of its crowd may be the cause, and would make the next
// node sick too. So such a crowd leaves slowly, and the rest stays once the node has recovered.
func (p pace) spreadOfSickness(moves int) time.Duration {
	return p.spreadOfLeaving() + Backoff(moves, secondSickSpread, maxSickDelay)
}

// delaysOfLateCall returns the fixed and the random delay of a search for a late call. A crowd is
// late together when its node is busy, so only a small part of it may search before the answer.
func (p pace) delaysOfLateCall() (pause, spread time.Duration) {
	if !p.isCrowded() {
		return 0, 0
	}
	return p.spread, max(8*p.spread, minLateSpread)
}

// delaysWhenLate returns the fixed and the random delay of a search for a late renewal, since a busy
// node may still answer. left is the rest of the lease.
func (p pace) delaysWhenLate(left time.Duration) (pause, spread time.Duration) {
	whole := p.spread
	if left > 0 {
		whole = min(whole, left*2/3)
	}
	return whole / 3, whole * 2 / 3
}

// pauseAfterTrouble is how long lateness begins no search, after so many searches in a row.
func (p pace) pauseAfterTrouble(searches int) time.Duration {
	return Backoff(searches, Stagger+p.patience, MaxStay)
}

// pauseAfterRound is the longest time from the begin of a failed round to that of the next one.
func (p pace) pauseAfterRound(rounds int, maxBackoff time.Duration) time.Duration {
	pause := Backoff(rounds, FirstBackoff+p.spread, maxBackoff)
	return pause + 2*min(pause, p.rest/2)
}

// pauseAfterRedial is the longest pause after so many redials in a row.
func (p pace) pauseAfterRedial(redials int) time.Duration {
	if !p.isCrowded() {
		redials -= quickRedials - 1
	}
	return Backoff(redials, Stagger+p.patience, maxRedialPause+redialSpreads*p.spread)
}

// waitOfRefusedCall is how long a refused call waits for a better node.
func (p pace) waitOfRefusedCall() time.Duration { return MoveWait + p.spread/2 }

// waitBeforeSpare is how long a client looks for a better node than its second choice.
func (p pace) waitBeforeSpare() time.Duration { return SpareWait + p.patience }

// limitAtBalancer limits a handshake at a load balancer, after so many have timed out. first is the
// first limit without a crowd.
func (p pace) limitAtBalancer(timeouts int, first time.Duration) time.Duration {
	return Backoff(timeouts+1, first+p.patience, AttemptLimit)
}
