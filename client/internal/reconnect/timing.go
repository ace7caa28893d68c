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
	lossJitter  = 25 * time.Millisecond  // the longest pause after a loss, apart from spread and backoff
	leaveJitter = 100 * time.Millisecond // the longest pause before leaving a node that stops
	Stagger     = 250 * time.Millisecond // how long a node may be silent before the next is also tried
	// fallbackWait is how long a client without a connection searches before it accepts a node that is
	// sick, lacks quorum, or belongs to another cluster.
	fallbackWait = time.Second
	FirstBackoff = 50 * time.Millisecond // the pause after the first failed round
	avoidFor     = 10 * time.Second      // a node that has failed comes last for this time
	StableAfter  = 5 * time.Second       // a connection that has lasted this long resets the backoff

	// maxStartWait replaces Stagger at a start whose steps are slow: see extendStart. It is below fallbackWait,
	// so that the client tries another node before it accepts one that has not shown its quorum.
	maxStartWait    = 3 * Stagger
	startRoundTrips = 4 // TCP, TLS, the login, and the questions about the cluster

	// Moves from a node that works.
	moveWait  = 2 * time.Second  // how long a refused call waits for a better node
	FirstStay = time.Second      // the first pause between moves from working nodes
	maxStay   = 30 * time.Second // the maximum to which FirstStay doubles
	// calmAfter is how long a client must go without a search, after a pause has ended, until its backoff
	// starts from the beginning.
	calmAfter = 10 * time.Second

	// secondSickSpread extends the period over which clients leave a sick node, if they have recently
	// left another sick node. It doubles with each further move: see spreadOfSickness.
	secondSickSpread = time.Minute
	// maxSickDelay caps the doubling of secondSickSpread, and the pause between failed searches for a
	// healthy node.
	maxSickDelay = 8 * time.Minute
	sickMemory   = 20 * time.Minute // time without a move that resets the count of moves

	// Pauses during which the client ignores a node's request to move away because it has too many
	// clients. Both double with each repetition, up to maxCrowdedPause.
	pauseAfterMove  = 20 * time.Second // the first pause after a move
	pauseAfterStay  = time.Minute      // the first pause after a search that found no node
	maxCrowdedPause = time.Hour

	// quickRedials is how often a load balancer's address is dialed again without a pause. If each
	// connection reaches a random one of three nodes, and one node has failed, one search in 6,561 needs
	// more. A client whose node has many clients pauses after every dial.
	quickRedials = 8
	// maxRedialPause caps the pause between repeated dials of a load balancer, unless the node has many
	// clients. It is below ConnectLimit, so that a silent address always has an open attempt.
	maxRedialPause = 4 * time.Second
	// redialSpreads times pace.spread is added to maxRedialPause if the node has many clients, so that
	// the redials of all these clients take 5 % of a node's time.
	redialSpreads = 20

	// Late calls.
	lateFactor = 4 // a call is late after this many times the recent latency
	// minLateSpread applies at a node with many clients. It is the shortest period over which they begin
	// to try other nodes for their late calls.
	minLateSpread = 2400 * time.Millisecond

	// ResendFor is how long a write without a deadline is sent again, unless Config.GiveUp is longer.
	ResendFor = 10 * time.Second

	// nearMargin is how much farther than the nearest node an equally near one may be. It is above
	// the round trip between zones, and below that between regions.
	nearMargin = 6 * time.Millisecond

	// lossSpreadDivisor shortens the period over which a node's clients reconnect, if their connection
	// has ended. The full period leaves the other nodes time for their own clients. That suits a node
	// that still serves, or that may answer again. But without a connection, watches fall behind.
	lossSpreadDivisor = 3

	// Upper limits of the extra delays that apply when a node has many clients: see paceFor.
	maxSpread   = 6 * time.Second
	maxPatience = 8 * time.Second
	// maxExtraPause plus the default MaxBackoff is still below the default session lease.
	maxExtraPause = 3500 * time.Millisecond
	maxHeadStart  = 500 * time.Millisecond
)

// The times of a connection's checks, counted in [Tick] events. A client process that is stopped gets no
// ticks, so it does not mistake its own pause for silence of the node.
const (
	TicksPerKeepalive = 2

	pingTicks = 2 // silent ticks until the node is pinged
	// suspectTicks is the number of whole ticks of silence after which calls treat the connection as
	// lost. The silence is up to one tick longer, because it begins between two ticks.
	suspectTicks = 5
	checkTicks   = 10 // ticks between two checks of the node's quorum
	provenTicks  = 4  // ticks for which an answered renewal replaces a quorum check
	// maxStretch caps the extra ticks of silence before a ping (pace.stretch). At the cap, a session with
	// the default lease renews often enough that no ping is needed.
	maxStretch = 3

	// slowestRate is the lowest accepted rate for values, in bytes per second. It extends the
	// allowed silence, because neither end shows progress while a request is in the network.
	slowestRate = 256 << 10
)

// TransferTime is the longest time that values may take to a node.
func TransferTime(bytes int) time.Duration { return time.Duration(bytes) * time.Second / slowestRate }

// LateAfter is the least time after which a call is late: 0.15 s, which is more than a cluster needs
// to go on without a member. A Keepalive above the default extends it.
func LateAfter(keepalive time.Duration) time.Duration { return max(keepalive, time.Second) / 20 * 3 }

// renewAfter is the time from the start of a session's last successful renewal until the next renewal.
func renewAfter(lease time.Duration) time.Duration { return lease / 3 }

// MaxRenewalDelay is the most by which a renewal may be postponed. At a node with very many clients, a
// session that survives outages (see client.Session) and holds no lock postpones each renewal by the
// latency of the previous one. Sessions that a node has answered in one batch then renew as one batch,
// so the nodes wake up about half as often.
func MaxRenewalDelay(lease time.Duration) time.Duration { return lease / 60 }

// At a node with few clients, renewals and ticks are aligned to multiples of grid on the wall clock, so
// that they wake the node together. A [Hint] of at least largeCrowd means that the node has very many
// clients. Then they are not aligned: the node is awake anyway, and would get large bursts.
const (
	grid       = 100 * time.Millisecond
	largeCrowd = time.Second

	// LeastAlignedLease is the shortest lease whose renewals are aligned to grid. With a shorter lease,
	// alignment would add many renewals.
	LeastAlignedLease = 10 * grid
)

// AlignPause shortens a pause that begins at date, so that it ends at a multiple of 100 ms (grid) on the
// wall clock. Clients then wake their node together. The result can be negative. ok is false, and the
// pause is unchanged, if hint (see [Hint]) shows that the node has very many clients.
func AlignPause(pause time.Duration, date time.Time, hint time.Duration) (aligned time.Duration, ok bool) {
	if hint >= largeCrowd {
		return pause, false
	}
	return pause - time.Duration(date.Add(pause).Nanosecond())%grid, true
}

// pauseWithinLease returns the pause between two dials of a load balancer while a renewal is overdue.
// left is the time from the start of the last dial to the session's deadline. The pauses shrink, because
// each dial leaves fewer clients at the failed node. About twelve dials fit into the default lease on a
// LAN. If one of three nodes has failed, all twelve reach it once in 500,000 times.
func pauseWithinLease(left, least time.Duration) time.Duration { return max(left/6, least) }

// HedgeAfter is the time after the start of the last successful renewal from which the next one counts
// as late, so that the client also tries another node.
func HedgeAfter(lease time.Duration) time.Duration { return lease * 11 / 20 }

// LostAfter is the time after the start of the last successful renewal at which a session gives up its
// locks. That is before a member can end the session, even if the local clock is 10 % slow and the
// member's 10 % fast: 0.8 < 0.9/1.1.
func LostAfter(lease time.Duration) time.Duration { return lease * 4 / 5 }

// hedgeGap is how long the newest renewal must be unanswered before another one is sent.
func hedgeGap(lease time.Duration) time.Duration { return lease / 6 }

// RetryWithin is the longest time that a session waits before it tries again, after a renewal has failed
// or is late.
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
	spread   time.Duration // the period over which the node's clients begin their searches
	patience time.Duration // extends the waits for a handshake, and the pauses before further dials
	// extraPause extends the pause between rounds of dials, so that many clients do not return all at
	// once after an outage.
	extraPause time.Duration
	// headStart is how long the client waits for its first TCP connection before it also dials other
	// nodes to compare their distances. A busy client may notice a quick answer late.
	headStart time.Duration
	stretch   int // extra ticks of silence allowed before a ping, and again after it
}

// paceFor derives the client's extra delays from hint, the period over which a node asks its clients to
// spread their reconnects: 1 to 3 ms for each client. When that node fails, its clients queue for
// handshakes at the other nodes. Silence from those nodes then means that they are busy, and further
// attempts would lengthen the queues.
func paceFor(hint time.Duration) pace {
	spread := min(max(hint, 0), maxSpread)
	return pace{
		spread:     spread,
		patience:   min(8*spread, maxPatience),
		extraPause: min(4*spread, maxExtraPause),
		headStart:  min(spread/2, maxHeadStart),
		stretch:    min(int(4*spread/time.Second), maxStretch),
	}
}

// isCrowded reports whether the node has so many clients that it asks them to spread their reconnects
// over time.
func (p pace) isCrowded() bool { return p.spread > 0 }

// ticksUntilPing returns the number of silent ticks after which the client pings the node.
func (p pace) ticksUntilPing() int { return pingTicks + p.stretch }

// ticksUntilSuspect returns the number of silent ticks after which calls treat the connection as lost.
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
func (p pace) spreadOfLeaving() time.Duration { return leaveJitter + p.spread }

// spreadOfSickness is the period over which clients leave a sick node. It grows with moves, the number
// of this client's recent moves from other sick nodes. If each node that the clients move to becomes
// sick, their own load may be the cause. So they leave slowly, and the remaining ones stay once the node
// has recovered.
func (p pace) spreadOfSickness(moves int) time.Duration {
	return p.spreadOfLeaving() + Backoff(moves, secondSickSpread, maxSickDelay)
}

// delaysOfLateCall returns how long to wait before trying another node for a late call: pause, plus a
// random part of spread. When a node with many clients is busy, all their calls are late together. The
// delays ensure that few of them dial before the node answers.
func (p pace) delaysOfLateCall() (pause, spread time.Duration) {
	if !p.isCrowded() {
		return 0, 0
	}
	return p.spread, max(8*p.spread, minLateSpread)
}

// delaysWhenLate returns how long to wait before looking for another node when a renewal is late: pause,
// plus a random part of spread. The client waits because a busy node may still answer. left is the
// remaining time of the lease.
func (p pace) delaysWhenLate(left time.Duration) (pause, spread time.Duration) {
	whole := p.spread
	if left > 0 {
		whole = min(whole, left*2/3)
	}
	return whole / 3, whole * 2 / 3
}

// pauseAfterTrouble returns the backoff between searches that late calls or renewals cause, given the
// number of such searches in a row.
func (p pace) pauseAfterTrouble(searches int) time.Duration {
	return Backoff(searches, Stagger+p.patience, maxStay)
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
func (p pace) waitOfRefusedCall() time.Duration { return moveWait + p.spread/2 }

// waitBeforeFallback is how long a client without a connection looks for a good node before it accepts
// one that is sick, lacks quorum, or belongs to another cluster.
func (p pace) waitBeforeFallback() time.Duration { return fallbackWait + p.patience }

// limitAtBalancer returns the timeout of a handshake through a load balancer. It starts at first +
// p.patience, and doubles with each earlier timeout, up to AttemptLimit.
func (p pace) limitAtBalancer(timeouts int, first time.Duration) time.Duration {
	return Backoff(timeouts+1, first+p.patience, AttemptLimit)
}
