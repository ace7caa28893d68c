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
	// Timeouts of links. ConnectLimit and AttemptLimit apply to each round trip, not to their sum.
	ConnectLimit = 5 * time.Second  // TCP timeout; also for handshakes at a load balancer or in Dial
	AttemptLimit = 30 * time.Second // timeout for other handshakes, and those of a Patient Dial
	DrainLimit   = 10 * time.Second // how long a replaced link waits for answers; nodes take up to 5 s

	// Searches.
	LossJitter   = 25 * time.Millisecond  // the longest pause before a search, after a loss
	LeaveJitter  = 100 * time.Millisecond // the longest pause before leaving a node that stops
	Stagger      = 250 * time.Millisecond // how long a node may be silent before the next is also tried
	FallbackWait = time.Second            // search time before a fallback is accepted
	FirstBackoff = 50 * time.Millisecond  // the pause after the first failed round
	AvoidFor     = 10 * time.Second       // a node that has failed comes last for this time
	StableAfter  = 5 * time.Second        // a connection that has lasted this long resets the backoff

	// Moves from a node that works.
	MoveWait  = 2 * time.Second  // how long a refused call waits for a better node
	FirstStay = time.Second      // the first pause between moves from working nodes
	MaxStay   = 30 * time.Second // the maximum to which FirstStay doubles
	CalmAfter = 10 * time.Second // quiet time after a pause that resets the doubling

	// Moves from a sick node: see spreadOfSickness.
	secondSickSpread = time.Minute
	// maxSickDelay caps the spread of moves from a sick node, and the pause between failed searches for a
	// healthy node.
	maxSickDelay = 8 * time.Minute
	sickMemory   = 20 * time.Minute // time without a move that resets the count of moves

	// Moves from a crowded node. Both pauses double.
	pauseAfterMove  = 20 * time.Second // the first pause after a move
	pauseAfterStay  = time.Minute      // the first pause after a search that found no node
	maxCrowdedPause = time.Hour

	// quickRedials is the number of redials of a shared address without a pause. If each connection
	// reaches a random one of three nodes, and one node has failed, one search in 6,561 needs more.
	// Clients in a crowd pause after every redial.
	quickRedials = 8
	// maxRedialPause caps the pause between redials outside a crowd. It is below ConnectLimit, so that a
	// silent address always has an open attempt.
	maxRedialPause = 4 * time.Second
	// redialSpreads extends maxRedialPause in a crowd by this multiple of the node's hint, so that the
	// crowd's redials take 5 % of a node's time.
	redialSpreads = 20

	// Late calls.
	lateFactor    = 4                       // a call is late after this many times the recent latency
	minLateSpread = 2400 * time.Millisecond // the minimum spread of a crowd's searches for late calls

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
	MaxSpread   = 6 * time.Second
	maxPatience = 8 * time.Second
	// maxExtraPause plus the default MaxBackoff is still below the default session lease.
	maxExtraPause = 3500 * time.Millisecond
	maxHeadStart  = 500 * time.Millisecond
)

// The times of a connection's checks, in ticks. A stopped process gets no ticks, so it does not
// blame its node afterwards.
const (
	TicksPerKeepalive = 2

	pingTicks = 2 // silent ticks until the node is pinged
	// suspectTicks is the number of whole silent ticks until the connection is suspect. A partial tick
	// precedes them.
	suspectTicks = 5
	checkTicks   = 10 // ticks between two checks of the node's quorum
	provenTicks  = 4  // ticks for which an answered renewal replaces a quorum check
	maxStretch   = 3  // caps pace.stretch; at the cap, renewals of the default lease replace all pings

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

// At a node with few clients, renewals and ticks are aligned to multiples of grid on the wall clock, so
// that they wake the node together. If the node's hint is at least largeCrowd, they are not aligned: the
// node is awake anyway, and would get large bursts.
const (
	grid       = 100 * time.Millisecond
	largeCrowd = time.Second

	// LeastAlignedLease is the shortest lease whose renewals are aligned to grid. With a shorter lease,
	// alignment would add many renewals.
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

// pauseWithinLease returns the pause after an urgent redial. left is the time from the start of that
// redial to the session's deadline. The pauses shrink, because each redial leaves fewer clients at the
// failed node. About twelve fit into the default lease on a LAN. If one of three nodes has failed, all
// twelve reach it once in 500,000 times.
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

// Backoff returns the longest pause after a number of consecutive failures: 0 for none, first for one,
// and twice as much for each further failure, up to limit. The caller waits for a random 50 to 100 % of
// it.
func Backoff(failures int, first, limit time.Duration) time.Duration {
	if failures <= 0 {
		return 0
	}
	if limit>>(failures-1) < first {
		return limit
	}
	return first << (failures - 1)
}

// pace holds the extra delays that apply when the client's node has many clients. It is zero for few
// clients.
type pace struct {
	spread     time.Duration // the crowd begins its searches over this time
	patience   time.Duration // extends the waits for a node that has accepted an attempt
	extraPause time.Duration // extends the pause between rounds, over which a fleet returns after an outage
	// headStart is how long a survey's first probe runs alone, since a busy client notices its answer
	// late.
	headStart time.Duration
	stretch   int // extra ticks of silence allowed before a ping, and again after it
}

// paceFor interprets the hint of a node, which is 1 to 3 ms for each of its clients. When that
// node fails, its crowd queues for handshakes at the others. Their silence then means that they are
// busy, and further attempts would lengthen the queues.
func paceFor(hint time.Duration) pace {
	spread := min(max(hint, 0), MaxSpread)
	return pace{
		spread:     spread,
		patience:   min(8*spread, maxPatience),
		extraPause: min(4*spread, maxExtraPause),
		headStart:  min(spread/2, maxHeadStart),
		stretch:    min(int(4*spread/time.Second), maxStretch),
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
		spread = min(spread, cfg.GiveUp/4) // this pause alone must not make watches give up
	}
	return min(spread, cfg.MaxBackoff)
}

// spreadOfLeaving is the time over which clients leave a node that is about to stop.
func (p pace) spreadOfLeaving() time.Duration { return LeaveJitter + p.spread }

// spreadOfSickness is the time over which clients leave a sick node. moves counts this client's recent
// moves from other sick nodes. If sickness follows a client, the load of its crowd may be the cause, and
// would make the next node sick too. So such a crowd leaves slowly, and the rest stays once the node has
// recovered.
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

// pauseAfterTrouble returns how long late calls or renewals may not start another search, given the
// number of searches in a row.
func (p pace) pauseAfterTrouble(searches int) time.Duration {
	return Backoff(searches, Stagger+p.patience, MaxStay)
}

// pauseAfterRound is the longest time from the start of a failed round to that of the next one.
func (p pace) pauseAfterRound(rounds int, maxBackoff time.Duration) time.Duration {
	pause := Backoff(rounds, FirstBackoff+p.spread, maxBackoff)
	return pause + 2*min(pause, p.extraPause/2)
}

// pauseAfterRedial returns the longest pause before the next redial, given the number of redials in a
// row.
func (p pace) pauseAfterRedial(redials int) time.Duration {
	if !p.isCrowded() {
		redials -= quickRedials - 1
	}
	return Backoff(redials, Stagger+p.patience, maxRedialPause+redialSpreads*p.spread)
}

// waitOfRefusedCall is how long a refused call waits for a better node.
func (p pace) waitOfRefusedCall() time.Duration { return MoveWait + p.spread/2 }

// waitBeforeFallback is how long a client looks for a better node before it accepts a fallback.
func (p pace) waitBeforeFallback() time.Duration { return FallbackWait + p.patience }

// limitAtBalancer returns the timeout of a handshake through a load balancer. It starts at first plus
// the crowd's patience, and doubles with each earlier timeout, up to AttemptLimit.
func (p pace) limitAtBalancer(timeouts int, first time.Duration) time.Duration {
	return Backoff(timeouts+1, first+p.patience, AttemptLimit)
}
