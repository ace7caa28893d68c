package peer

import (
	"time"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/peer/internal/window"
	"github.com/ha/doozer/server"
	"github.com/ha/doozer/server/tally"
	"github.com/ha/doozer/store"
)

// Limits on the writes that consensus has at a time. Consensus answers in the order of the log, for
// all clients. Each turn of the loop takes longer the more writes there are, and reads wait for it
// as well. So consensus gets enough writes to keep the members busy for some milliseconds, and the
// others wait in the fair queue. With ten times minOpen, a lone read under overload takes ten times
// as long, while the rate of writes grows by an eighth at best. Writes that travel on the network
// keep no member busy, so openEvery adds some for a long round trip.
const (
	minOpen      = 384
	maxOpen      = 4096
	openEvery    = 4 * time.Microsecond // one write more for each such part of the round trip
	maxOpenBytes = 32 << 20
)

// openLimitFor returns how many writes consensus has at a time if this is the round trip to the
// farthest member.
func openLimitFor(roundTrip time.Duration) int {
	return min(minOpen+int(roundTrip/openEvery), maxOpen)
}

// Limits on the time of a write in the queue. After them it is refused, and the client may send it
// again. A burst waits while the node works it off, since a refusal would cost a second upload.
const (
	waitTimeout = consensus.DefaultTimeout // while no write of this node is applied
	maxWait     = 15 * time.Second
)

// clients holds the requests that the loop has not answered yet.
type clients struct {
	queue     fairQueue
	open      handleTable[openProposal]
	openBytes int
	exempt    int // bytes of the open writes that the window does not count, except renewals
	large     largeWrites
	appliedAt int64 // when a write of this node was last applied
	openLimit int   // how many writes may be open, if that is more than minOpen
	expensive bool  // a write of this turn takes long to apply
	quotas    quotaGuard
	reads     handleTable[[]server.Reader]
	latency   latencyBatch      // of the writes that ended in this turn
	finished  time.Time         // when they ended
	spare     [][]server.Reader // empty buffers

	// Each connection that got an answer in this turn writes its output once, at the end of the
	// turn.
	last  flusher
	flush map[flusher]struct{}
}

// openProposal is a write that consensus has, from a client or from the node itself.
type openProposal struct {
	to     server.Completer
	tag    uint64
	size   int
	large  *window.Ticket // nil: the window does not count the write
	exempt int            // its part of clients.exempt
	since  int64          // the beginning of the turn that took it from the inbox
	from   *flow          // its flow in the queue, if it waited there
	adds   []store.Charge
	id     openID

	guarded *rights.GuardedWrite // see server.Proposal
	author  string
}

// flusher is a server.Completer or a server.Reader. A connection is both.
type flusher interface{ Flush() }

// maxQuickCost is the highest store.ExtraCost of a write that takes a few milliseconds at most.
const maxQuickCost = 1 << 20

func (c *clients) isFull() bool {
	return c.open.n >= max(c.openLimit, minOpen) || c.openBytes >= maxOpenBytes || c.holdsSmallWrites()
}

// holdsSmallWrites reports whether small writes have to wait for the window, too.
func (c *clients) holdsSmallWrites() bool { return !c.large.Exempts(c.exempt) && !c.large.admits() }

// hasBacklog reports whether writes wait for the window.
func (c *clients) hasBacklog() bool {
	return !c.queue.large.isEmpty() || c.queue.n > 0 && !c.large.Exempts(c.exempt)
}

// canPropose reports whether there is room for a write that waits.
func (c *clients) canPropose() bool { return c.queue.canPop(c.large.admits()) && !c.isFull() }

// propose passes new writes, and those that wait, to consensus within the limits.
func (c *clients) propose(now int64, ps []server.Proposal, m *consensus.Machine) {
	c.large.dropSaved(now)
	for i := range ps {
		switch p := &ps[i]; {
		case c.queue.n == 0 && !c.isFull() && c.large.admits():
			c.proposeNow(now, now, p, nil, m)
		case !c.queue.push(now, *p):
			c.complete(p.To, p.Tag, 0, api.ErrReadonly)
		}
	}
	for range maxOpen { // refused writes are not open, and many may wait
		if c.isFull() {
			return
		}
		w, from, ok := c.queue.pop(c.large.admits())
		if !ok {
			return
		}
		c.proposeNow(now, w.since, &w.p, from, m)
	}
}

// proposeNow passes a write to consensus, unless it is refused. It has waited from since.
func (c *clients) proposeNow(now, since int64, p *server.Proposal, from *flow, m *consensus.Machine) {
	adds, err := c.admitWrite(p, now > since)
	if err != nil {
		if from != nil {
			c.queue.finish(from)
		}
		c.complete(p.To, p.Tag, 0, p.Guarded.Result(err))
		return
	}

	extra := c.quotas.st.ExtraCost(p.Mutation)
	c.expensive = c.expensive || extra > maxQuickCost
	size := len(p.Mutation) + extra
	var large *window.Ticket
	var exempt int
	if isLarge(p.Mutation) || !c.large.Exempts(c.exempt) {
		large = new(c.large.Admit(time.Duration(now), max(len(p.Mutation), 1)))
	} else if !p.Renews { // a full window must not slow down the renewals of a fleet
		exempt = len(p.Mutation)
	}
	key := c.open.put(openProposal{
		to:      p.To,
		tag:     p.Tag,
		size:    size,
		large:   large,
		exempt:  exempt,
		since:   since,
		from:    from,
		adds:    adds,
		id:      openID{WriteID: p.ID},
		guarded: p.Guarded,
		author:  p.Author,
	})
	c.openBytes += size
	c.exempt += exempt
	since = max(since, min(now, c.appliedAt)) // a queue that moves uses none of the time for consensus
	if p.ID.IsZero() {
		m.Propose(since, key, p.Mutation)
	} else {
		m.ProposeRepeatable(since, key, store.Identify(p.Mutation, &p.ID))
	}
}

// admitWrite checks the quotas. While a large write has waited, another node may have applied an
// attempt of it. Its value then need not cross the links again.
func (c *clients) admitWrite(p *server.Proposal, hasWaited bool) ([]store.Charge, error) {
	if hasWaited && isLarge(p.Mutation) && !p.ID.IsZero() {
		if err := c.quotas.st.CheckID(&p.ID); err != nil {
			return nil, err
		}
	}
	return c.quotas.admitWrite(p.Mutation)
}

// read passes all reads of a turn to consensus as one.
func (c *clients) read(now int64, rs []server.Reader, m *consensus.Machine) {
	if len(rs) == 0 {
		return
	}
	var buf []server.Reader
	if n := len(c.spare); n > 0 {
		buf, c.spare = c.spare[n-1], c.spare[:n-1]
	}
	m.Read(now, c.reads.put(append(buf, rs...)))
}

// expire refuses the writes that have waited for too long.
func (c *clients) expire(now int64) {
	before := now - int64(waitTimeout)
	if c.appliedAt >= before {
		before = now - int64(maxWait)
	}
	if c.queue.n > 0 {
		c.queue.dropOld(before, func(p server.Proposal) { c.complete(p.To, p.Tag, 0, api.ErrReadonly) })
	}
}

// finish answers the client of a write or the clients of a read that consensus has finished.
func (c *clients) finish(now int64, d *consensus.Done) {
	if !d.Read {
		p := c.open.take(d.Key)
		c.openBytes -= p.size
		c.exempt -= p.exempt
		c.quotas.release(p.adds)
		if p.from != nil {
			c.queue.finish(p.from)
		}
		rev, err := p.id.resultOf(c.quotas.st, d)
		c.noteProgress(now, p.large, d)
		if err != nil && p.guarded != nil {
			if err = c.decideAgain(now, &p, err); err == nil {
				return
			}
		}
		c.completeTimed(&p, rev, err, now-p.since)
		return
	}

	var err error
	if d.Status != consensus.OK {
		err = api.ErrNoQuorum
	}
	c.answerReads(c.reads.take(d.Key), err)
}

// noteProgress tells the queue and the window that consensus has finished a write.
func (c *clients) noteProgress(now int64, large *window.Ticket, d *consensus.Done) {
	if d.Status == consensus.OK {
		c.appliedAt = now
	}
	switch {
	case large == nil:
	case d.Status == consensus.OK:
		c.large.addUnsaved(now, d.Seqn, *large)
	default:
		c.large.Abandon(*large)
	}
}

// decideAgain proposes a write again if it has failed because the rights of its user had changed.
// Otherwise it returns the error for the client.
func (c *clients) decideAgain(now int64, p *openProposal, result error) error {
	mutation, err := p.guarded.Again(c.quotas.st.View(), result)
	switch {
	case err != nil:
		return err
	case mutation == nil:
		return p.guarded.Result(result)
	}

	again := server.Proposal{Mutation: mutation, Tag: p.tag, To: p.to, Guarded: p.guarded, ID: p.id.clientID()}
	again.Author, again.ID.FirstStep = p.author, p.guarded.Checks()
	if !c.queue.push(now, again) {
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

func (c *clients) complete(to server.Completer, tag uint64, seqn int64, err error) {
	to.Complete(tag, seqn, err)
	c.markForFlush(to)
}

// completeTimed is complete for a write that consensus has finished. It counts the latency, unless
// the client has to wait longer.
func (c *clients) completeTimed(p *openProposal, seqn int64, err error, took int64) {
	counted := false
	if to, ok := p.to.(server.TimedCompleter); ok {
		counted = to.CompleteTimed(p.tag, seqn, err, c.finished, time.Duration(took))
	} else {
		p.to.Complete(p.tag, seqn, err)
	}
	if !counted {
		c.latency.add(took)
	}
	c.markForFlush(p.to)
}

func (c *clients) answerReads(rs []server.Reader, err error) {
	for _, r := range rs {
		r.ReadReady(err)
		c.markForFlush(r)
	}
	if cap(rs) <= keepClients && len(c.spare) < keepBuffers {
		c.spare = append(c.spare, resetSlice(rs))
	}
}

func (c *clients) markForFlush(f flusher) {
	if f == c.last {
		return
	}
	c.last = f
	if c.flush == nil {
		c.flush = make(map[flusher]struct{})
	}
	c.flush[f] = struct{}{}
}

// flushAll writes the answers of this turn.
func (c *clients) flushAll() {
	if c.last == nil {
		return
	}
	for f := range c.flush {
		f.Flush()
	}
	clear(c.flush)
	c.last = nil
}

// end answers all requests because the node ends.
func (c *clients) end(rest *batch) {
	for _, p := range rest.proposals {
		c.complete(p.To, p.Tag, 0, api.ErrReadonly)
	}
	for w, _, ok := c.queue.pop(true); ok; w, _, ok = c.queue.pop(true) {
		c.complete(w.p.To, w.p.Tag, 0, api.ErrReadonly)
	}

	for _, p := range c.open.items {
		if p.to != nil {
			c.complete(p.to, p.tag, 0, api.ErrOutcomeUnknown)
		}
	}

	for _, rs := range c.reads.items {
		c.answerReads(rs, api.ErrNoQuorum)
	}
	c.answerReads(rest.reads, api.ErrNoQuorum)
	c.flushAll()
}

// handleTable keeps values under numeric keys. It uses a key again after its value was taken.
type handleTable[T any] struct {
	items []T
	free  []uint32
	n     int // values
}

func (s *handleTable[T]) put(v T) (key uint64) {
	s.n++
	if k := len(s.free); k > 0 {
		i := s.free[k-1]
		s.free = s.free[:k-1]
		s.items[i] = v
		return uint64(i)
	}
	s.items = append(s.items, v)
	return uint64(len(s.items) - 1)
}

// take removes the value that put returned the key for. It may be called once for each.
func (s *handleTable[T]) take(key uint64) T {
	var zero T
	v := s.items[key]
	s.items[key] = zero
	s.free = append(s.free, uint32(key))
	s.n--
	return v
}

// latencyBatch counts the latency of writes that end in one turn. Writes that came together took
// the same time, and are counted together.
type latencyBatch struct {
	times *tally.Histogram
	d     int64 // the latency of the last n writes, which are not counted yet
	n     int
}

func (t *latencyBatch) add(d int64) {
	if d != t.d {
		t.record()
	}
	t.d = d
	t.n++
}

// record counts the writes that were added.
func (t *latencyBatch) record() {
	if t.n > 0 {
		t.times.Add(time.Duration(t.d), t.n)
		t.n = 0
	}
}

// readsSampled is how many batches of reads there are for each one whose latency is measured.
// Reading the clock takes a tenth of a microsecond.
const readsSampled = 8

// timedReader measures how long a batch of reads waits for its read point and its answers.
type timedReader struct {
	server.Reader
	since int64
	now   func() int64
	times *tally.Histogram
}

// ReadReady answers the reads.
func (r *timedReader) ReadReady(err error) {
	r.Reader.ReadReady(err)
	r.times.Add(time.Duration(r.now()-r.since), 1)
}

// ReadCurrent answers the reads that need no read point.
func (r *timedReader) ReadCurrent(files server.CurrentFiles) (done bool) {
	reader, ok := r.Reader.(server.FileReader)
	if !ok || !reader.ReadCurrent(files) {
		return false
	}
	r.times.Add(time.Duration(r.now()-r.since), 1)
	return true
}
