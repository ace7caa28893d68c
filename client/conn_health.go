package client

import (
	"encoding/binary"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/proto"
)

const (
	maxSilent  = 3 // periods of Keepalive after which a silent connection is lost
	checkEvery = 5 // periods between checks that the node reaches a majority

	perPeriod = 2 // ticks per period
	// silent ticks until the node is asked for an answer; the first can be a partial one
	askAt  = perPeriod
	lostAt = maxSilent*perPeriod - 1 // silent ticks until the connection is lost; at most maxSilent periods

	// ticks for which a renewal replaces other checks: until the next one of the default lease is late
	provenFor = 2 * perPeriod
	maxExtra  = 3 // see extraTicks

	// slowest is the lowest accepted rate for values, in bytes per second. It matters when a
	// request is in the network and neither end shows progress.
	slowest = 256 << 10
)

// connHealth checks a connection on each tick of a timer. It counts ticks instead of time, because
// a stopped process gets no ticks.
type connHealth struct {
	conns *connManager
	conn  *conn

	ticks       int
	progress    uint64      // the connection's progress at the last tick
	silent      int         // ticks in a row without progress
	provenUntil int         // the last tick for which a renewal stands in
	quorumAsked atomic.Bool // a majority check is open
}

// tick checks whether bytes were sent or received since the last tick. It asks a silent node for an
// answer from its own store, which a node that works gives at once. After more silence the
// connection is lost.
//
// It also checks now and then that the node reaches a majority. Otherwise a watch could wait there
// without limit. In the other periods it asks how far the watches have come: see askProgress.
//
// For a node with many clients these questions are most of its work. So there the client asks for
// the progress only together with the majority, and in place of a sign of life. It also waits
// longer: see extraTicks.
//
// The renewal of a session proves that the node lives and reaches a majority. It replaces the check
// of the majority, and at a node with many clients also the sign of life. There it takes the
// question for the progress along, so the node wakes up once for both.
func (h *connHealth) tick() {
	h.ticks++
	h.silent++
	if progress := h.conn.frames.Progress(); progress != h.progress {
		h.progress, h.silent = progress, 0
	}

	if h.conn.renewed.Swap(false) {
		h.provenUntil = h.ticks + provenFor
	}
	proven := h.ticks <= h.provenUntil

	period := h.conns.cfg.Keepalive
	crowded := h.conn.spreadTime() > 0 && !h.conns.needsProgress.Load()
	extra := extraTicks(h.conn.spreadTime())
	if crowded && h.ticks-h.silent <= h.provenUntil { // constant during one silence
		extra = maxExtra
	}
	switch {
	case h.silent >= lostAt+2*extra+int(h.conn.transferTime()*perPeriod/period):
		silence := time.Duration(h.silent) * period / perPeriod
		h.conn.end(lostError(fmt.Errorf("nothing was heard for %v", silence)))
	case h.silent == askAt+extra && !(crowded && h.conn.askProgress()):
		h.conn.postRequest(&localCall(proto.Request_REV).request, nil) // any received byte is enough
	}
	if h.conns.cfg.Pinned {
		return
	}

	checks := h.ticks%(checkEvery*perPeriod) == 0 && !h.quorumAsked.Load()
	if checks && (!proven || h.conn.cutOff.Load()) {
		h.quorumAsked.Store(true)
		h.conn.postRequest(&newCall(proto.Request_REV).request, h)
	}
	switch {
	case crowded && checks && proven:
		h.conn.progressDue.Store(true)
	case crowded && checks || !crowded && !checks && h.ticks%perPeriod == 0:
		h.conn.askProgress()
	}
}

// extraTicks returns how much longer a client waits before it asks for a sign of life, and then for
// the answer: a tick for each 1,000 clients of the node, and at most 3. So a node that answers late
// because it is busy does not lose thousands of clients, whose reconnections would overload the
// other nodes.
func extraTicks(spread time.Duration) int { return int(min(spread/time.Second, maxExtra)) }

// transferTime returns how long the values of open requests may take on their way to the node.
// Later requests wait behind them. One value of the maximum size is enough to count, because its
// answer shows progress.
func (c *conn) transferTime() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Duration(min(c.valueBytes, proto.LargestValue)) * time.Second / slowest
}

// takeReply implements sink for the majority check.
func (h *connHealth) takeReply(r reply) {
	h.conn.cutOff.Store(isAny(r.err, ErrNoQuorum, ErrReadonly))
	h.quorumAsked.Store(false)
	if errors.Is(r.err, ErrNoQuorum) {
		h.conns.suggestMove(h.conn, r.err)
	}
}

// changeFollower is a sink that waits for changes, and continues at a revision when it loses its
// node.
type changeFollower interface {
	// skipTo notes that it has received all changes up to rev. The connection's mu is held.
	skipTo(rev int64)
}

// progressQuery asks a node up to which revision its watches have returned every change. A quiet
// watch then continues from there on another node, which may have joined only lately.
type progressQuery struct {
	conn *conn
	tags []int32 // of the watches in question
}

// askProgress sends a progressQuery for all open watches and waits, if there are any. It reports
// whether it has sent one.
func (c *conn) askProgress() bool {
	p := c.newProgressQuery()
	if p != nil {
		c.postRequest(&newCall(proto.Request_PROGRESS).request, p)
	}
	return p != nil
}

// queueDueProgress lets a progressQuery that is due leave with the next request.
func (c *conn) queueDueProgress() {
	if !c.progressDue.Swap(false) {
		return
	}
	if p := c.newProgressQuery(); p != nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.queueRequestLocked(&newCall(proto.Request_PROGRESS).request, p)
	}
}

// newProgressQuery returns a query for all open watches and waits, or nil if there are none, or if
// another query is open.
func (c *conn) newProgressQuery() *progressQuery {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := &progressQuery{conn: c}
	for tag, open := range c.requests {
		if open.follows && !c.progressAsked {
			p.tags = append(p.tags, tag)
		}
	}
	if len(p.tags) == 0 {
		return nil
	}
	c.progressAsked = true
	return p
}

// takeReply implements sink. If the node does not support the request, it is not asked again.
func (p *progressQuery) takeReply(r reply) {
	c := p.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	if r.err != nil {
		return
	}

	c.progressAsked = false
	c.noteSpread(r.len)
	busy := make(map[int32]bool)
	for b := r.value; len(b) > 0; {
		tag, n := binary.Uvarint(b)
		if n <= 0 {
			return
		}
		busy[int32(tag)] = true
		b = b[n:]
	}

	for _, tag := range p.tags {
		if f, ok := c.requests[tag].sink.(changeFollower); ok && !busy[tag] {
			f.skipTo(r.rev)
		}
	}
}

func (cl *call) skipTo(rev int64) { cl.setRev(max(cl.rev, rev+1)) }

func (f *subscription) skipTo(rev int64) {
	f.mu.Lock()
	cur, ok := f.cursor.(*watchCursor)
	moved := ok && f == f.stream.latest && cur.skipTo(rev)
	if moved {
		f.refusals, f.from = 0, f.conn.cluster
	}
	tell := moved && (cur.forOthers || cur.progress) && f.state == streamOpen && f.head == len(f.queue)
	if tell {
		f.queue = append(f.queue, reply{rev: rev})
	}
	f.mu.Unlock()
	if tell {
		f.wakeReader()
	}
}
