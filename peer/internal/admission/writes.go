package admission

import (
	"math"
	"time"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/durable"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/peer/internal/handles"
	"github.com/ha/doozer/store"
)

// Limits on the writes that are open in consensus at a time. Consensus answers in the order of the log,
// for all clients. Each turn of the loop takes longer the more writes there are, and reads wait for it
// as well. So consensus gets enough writes to keep the members busy for some milliseconds, and the
// others wait in the fair queue. With ten times minOpen, a lone read under overload takes ten times as
// long, while the rate of writes grows by an eighth at best. Writes that travel on the network keep no
// member busy, so openEvery adds some for a long round trip.
const (
	minOpen      = 384
	maxOpen      = 4096
	openEvery    = 4 * time.Microsecond // each openEvery of round-trip time allows one more open write
	maxOpenBytes = 32 << 20
)

// openLimitFor returns how many writes may be open, given the round trip to the farthest member.
func openLimitFor(roundTrip time.Duration) int {
	return min(minOpen+int(roundTrip/openEvery), maxOpen)
}

// Limits on the time of a write in the queue. After them it is refused, and the client may send it
// again. A burst waits while the node works it off, since a refusal would cost a second upload.
const (
	waitTimeout = consensus.DefaultTimeout // applies instead of maxWait if this node's writes make no progress
	maxWait     = 15 * time.Second
)

// Log is the part of consensus.Machine that takes writes. Each one ends with a call of Writes.Finish.
type Log interface {
	Propose(since int64, key uint64, mutation []byte)
	ProposeRepeatable(since int64, key uint64, mutation []byte)
}

// Clients receives one call for each write.
type Clients interface {
	// Complete ends a write that consensus has finished. took includes its time in the queue.
	Complete(to api.Completer, tag uint64, rev int64, err error, took time.Duration)
	// Fail ends a write that consensus has not finished: it was refused, or the node is stopping.
	Fail(to api.Completer, tag uint64, err error)
}

// Config has the parts of a node that Writes uses.
type Config struct {
	Log      Log
	Clients  Clients
	Store    *store.Store
	Disks    *durable.Tracker
	Wake     func() // asks for a turn of the loop; any goroutine may call it
	MaxBytes int    // limit on queued bytes; the default and maximum is MaxWaitingBytes

	Sessions Sessions
}

// Sessions says how much of the tree the sessions of each user take. Its methods must not block.
type Sessions interface {
	BytesOf(user string) int64 // an estimate
	HeaviestUser() string      // "" if unknown
}

// Writes holds the writes that the loop has taken, and not answered yet. It is not safe for
// concurrent use.
type Writes struct {
	log     Log
	clients Clients
	st      *store.Store

	queue      fairQueue
	large      largeWrites
	congestion congestion
	quotas     quotaGuard

	open      handles.Table[openProposal]
	openBytes int
	openLimit int // at most max(openLimit, minOpen) writes are in consensus at a time
	// exempt is the total size of the unfinished writes that have bypassed the in-flight limit. Session
	// renewals are not included.
	exempt    int
	appliedAt int64 // when a write of this node was last applied
	expensive bool  // the current Propose call has proposed a write that is slow to apply
}

// New returns the Writes of a node that has no links yet.
func New(cfg Config) *Writes {
	return &Writes{
		log:     cfg.Log,
		clients: cfg.Clients,
		st:      cfg.Store,
		queue:   fairQueue{maxBytes: min(cfg.MaxBytes, MaxWaitingBytes)},
		large:   largeWrites{inFlight: newInFlight(), disks: cfg.Disks, waiter: durable.Waiter{Wake: cfg.Wake}},
		quotas:  quotaGuard{st: cfg.Store, sessions: cfg.Sessions},
	}
}

// openProposal is a proposed write that has not finished, from a client or from the node itself.
type openProposal struct {
	to     api.Completer
	tag    uint64
	size   int
	large  *ticket // nil: the in-flight limit does not count the write
	exempt int     // the write's share of Writes.exempt, the bytes that have bypassed the in-flight limit
	since  int64   // when the node's loop received the write
	from   *flow   // its flow in the queue, if it waited there
	room   reservation
	id     openID

	guarded *rights.GuardedWrite // checks the client's permissions; nil allows the write
	author  string
}

// MaxQuickCost is the highest store.ExtraCost and store.RangeCost of a write that takes a few
// milliseconds at most.
const MaxQuickCost = 1 << 20

func (w *Writes) isFull() bool {
	return w.open.Len() >= max(w.openLimit, minOpen) || w.openBytes >= maxOpenBytes || w.holdsSmallWrites()
}

// holdsSmallWrites reports whether small writes have to wait. They normally bypass the in-flight limit,
// but wait once their allowance is used up and the in-flight limit admits no more.
func (w *Writes) holdsSmallWrites() bool { return !w.large.Exempts(w.exempt) && !w.large.admits() }

// hasBacklog reports whether writes wait for the in-flight limit.
func (w *Writes) hasBacklog() bool {
	return !w.queue.large.isEmpty() || w.queue.n > 0 && !w.large.Exempts(w.exempt)
}

// CanPropose reports whether there is room for a write that waits.
func (w *Writes) CanPropose() bool {
	return !w.isFull() && (w.queue.canPop(w.large.admits()) || w.quotas.readyWindow(w.large.admits()) != nil)
}

// Propose passes new writes, and those that wait, to consensus within the limits. It reports whether
// one of them costs more than MaxQuickCost.
func (w *Writes) Propose(now int64, ps []api.Proposal) (isExpensive bool) {
	w.expensive = false
	w.large.dropSaved(now)
	for i := range ps {
		p := &ps[i]
		if w.queue.n == 0 && !w.isFull() && w.large.admits() && w.proposeNow(now, now, p, nil) == nil {
			continue
		}
		if !w.queue.push(now, *p) {
			w.clients.Fail(p.To, p.Tag, api.ErrReadonly)
		}
	}
	for range maxOpen { // bounded, since refused writes never make isFull true
		if w.isFull() {
			break
		}
		next, from, ok := w.popWaiting()
		if !ok {
			break
		}
		if full := w.proposeNow(now, next.since, &next.p, from); full != nil {
			w.queue.hold(from, next)
			w.quotas.await(full, from)
		}
	}
	return w.expensive
}

// popWaiting takes the next write from the queue. A write that has waited for a window goes first.
func (w *Writes) popWaiting() (next waiting, from *flow, ok bool) {
	largeToo := w.large.admits()
	for ready := w.quotas.readyWindow(largeToo); ready != nil; ready = w.quotas.readyWindow(largeToo) {
		from = w.quotas.endWait(ready)
		if next, ok = w.queue.popHeld(from); ok {
			return next, from, true
		}
	}
	return w.queue.pop(largeToo)
}

// proposeNow passes a write to consensus, unless it is refused. since is when the write arrived. If the
// write has to wait, proposeNow only returns the window that is full.
func (w *Writes) proposeNow(now, since int64, p *api.Proposal, from *flow) (full *window) {
	var room reservation
	extra, err := w.st.RangeCost(p.Mutation) // first, since the check of quotas reads the ranges
	if err == nil {
		room, full, err = w.admitWrite(p, now > since)
	}
	if full != nil {
		return full
	}
	if err != nil {
		if from != nil {
			w.queue.finish(from)
		}
		w.clients.Fail(p.To, p.Tag, p.Guarded.Result(err))
		return nil
	}

	extra += w.st.ExtraCost(p.Mutation)
	w.expensive = w.expensive || extra > MaxQuickCost
	size := len(p.Mutation) + extra
	var large *ticket
	var exempt int
	if isLarge(p.Mutation) || !w.large.Exempts(w.exempt) {
		large = new(w.large.Admit(time.Duration(now), max(len(p.Mutation), 1)))
	} else if !p.Renews { // a full in-flight limit must not delay session renewals
		exempt = len(p.Mutation)
	}
	key := w.open.Put(openProposal{
		to:      p.To,
		tag:     p.Tag,
		size:    size,
		large:   large,
		exempt:  exempt,
		since:   since,
		from:    from,
		room:    room,
		id:      openID{WriteID: p.ID},
		guarded: p.Guarded,
		author:  p.Author,
	})
	w.openBytes += size
	w.exempt += exempt
	// Time in a queue that makes progress does not count against the timeout of consensus.
	since = max(since, min(now, w.appliedAt))
	if p.ID.IsZero() {
		w.log.Propose(since, key, p.Mutation)
	} else {
		w.log.ProposeRepeatable(since, key, store.Identify(p.Mutation, &p.ID))
	}
	return nil
}

// admitWrite checks the quotas. For a large write that has waited, it first checks the write's id: the
// client's retry at another node may have been applied meanwhile, and then the value need not cross the
// links again.
func (w *Writes) admitWrite(p *api.Proposal, hasWaited bool) (reservation, *window, error) {
	if hasWaited && isLarge(p.Mutation) && !p.ID.IsZero() {
		if err := w.st.CheckID(&p.ID); err != nil {
			return reservation{}, nil, err
		}
	}
	return w.quotas.admitWrite(p)
}

// Expire refuses the writes that have waited for too long.
func (w *Writes) Expire(now int64) {
	before := now - int64(waitTimeout)
	if w.appliedAt >= before {
		before = now - int64(maxWait)
	}
	if w.queue.n > 0 {
		w.queue.dropOld(before, func(p api.Proposal) { w.clients.Fail(p.To, p.Tag, api.ErrReadonly) })
	}
}

// Finish answers the client of a write that consensus has finished. If the write has failed because its
// user's permissions had changed, Finish may queue it again instead: see decideAgain.
func (w *Writes) Finish(now int64, d *consensus.Done) {
	p := w.open.Take(d.Key)
	w.openBytes -= p.size
	w.exempt -= p.exempt
	w.quotas.release(p.room)
	if p.from != nil {
		w.queue.finish(p.from)
	}
	rev, err := p.id.resultOf(w.st, d)
	w.noteProgress(now, p.large, d)
	if err != nil && p.guarded != nil {
		if err = w.decideAgain(now, &p, err); err == nil {
			return
		}
	}
	w.clients.Complete(p.to, p.tag, rev, err, time.Duration(now-p.since))
}

// noteProgress tells the queue and the in-flight limit that consensus has finished a write.
func (w *Writes) noteProgress(now int64, large *ticket, d *consensus.Done) {
	if d.Status == consensus.OK {
		w.appliedAt = now
	}
	switch {
	case large == nil:
	case d.Status == consensus.OK:
		w.large.addUnsaved(now, d.Seqn, *large)
	default:
		w.large.Abandon(*large)
	}
}

// decideAgain proposes a write again if it has failed because the rights of its user had changed.
// Otherwise it returns the error for the client.
func (w *Writes) decideAgain(now int64, p *openProposal, result error) error {
	mutation, err := p.guarded.Again(w.st.View(), result)
	switch {
	case err != nil:
		return err
	case mutation == nil:
		return p.guarded.Result(result)
	}

	again := api.Proposal{Mutation: mutation, Tag: p.tag, To: p.to, Guarded: p.guarded, ID: p.id.clientID()}
	again.Author, again.ID.FirstStep = p.author, p.guarded.Checks()
	if !w.queue.push(now, again) {
		return api.ErrReadonly
	}
	return nil
}

func errorOfDone(d *consensus.Done) error {
	switch d.Status {
	case consensus.OK:
		return store.ResultOf(d.Code)
	case consensus.Readonly:
		return api.ErrNotProposed
	}
	return api.ErrOutcomeUnknown
}

// End fails all writes because the node is stopping. rest are the writes not yet passed to Propose.
func (w *Writes) End(rest []api.Proposal) {
	for _, p := range rest {
		w.clients.Fail(p.To, p.Tag, api.ErrReadonly)
	}
	for next, _, ok := w.queue.pop(true); ok; next, _, ok = w.queue.pop(true) {
		w.clients.Fail(next.p.To, next.p.Tag, api.ErrReadonly)
	}
	w.queue.dropOld(math.MaxInt64, func(held api.Proposal) { w.clients.Fail(held.To, held.Tag, api.ErrReadonly) })
	for _, p := range w.open.Slots() {
		if p.to != nil {
			w.clients.Fail(p.to, p.tag, api.ErrOutcomeUnknown)
		}
	}
}

// WakeWhenSaved ensures a call of Config.Wake when the disks make room for writes that wait. It reads
// the clock only if there are such writes.
func (w *Writes) WakeWhenSaved(clock func() int64) {
	if w.hasBacklog() {
		w.large.wakeWhenSaved(clock())
	}
}

// NoteApplied counts the bytes of any node's write that has passed the log.
func (w *Writes) NoteApplied(size int) { w.large.NoteApplied(size) }

// Probe lets the in-flight limit shrink at intervals, to measure the delay of
// writes without a queue. now is the cluster's time, so that all nodes probe together.
func (w *Writes) Probe(now time.Time) { w.large.Probe(now) }

// NoteLinks adapts the limits on writes in flight to the links' round-trip times, and to the number of
// nodes that may admit writes. It reports whether the node should read writes only as quickly as it
// answers them.
func (w *Writes) NoteLinks(now int64, nodes int, trips RoundTrips) (slowsUploads bool) {
	w.openLimit = openLimitFor(trips.Distance)
	w.large.SetNodes(nodes)
	w.quotas.otherNodes = int64(min(nodes-1, maxOtherNodes))
	w.congestion.update(now, w.hasBacklog(), !w.large.IsEmpty(), trips)
	w.large.isPaused = w.congestion.pauses
	return w.congestion.slowsUploads
}

// HaveFilledLinks reports whether this node's recent writes explain a slow network.
func (w *Writes) HaveFilledLinks(now int64) bool { return w.congestion.wasRecent(now) }

// Proposed returns how many writes are proposed and not yet finished.
func (w *Writes) Proposed() int { return w.open.Len() }

// Waiting returns how many writes wait in the queue.
func (w *Writes) Waiting() int { return w.queue.n }

// WaitingByAuthor returns how many writes of each author wait in the queue.
func (w *Writes) WaitingByAuthor() map[string]int64 { return w.queue.countByAuthor() }
