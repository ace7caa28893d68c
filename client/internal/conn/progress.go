package conn

import (
	"encoding/binary"
	"time"

	"github.com/ha/doozer/client/internal/reconnect"
	"github.com/ha/doozer/proto"
)

// changeFollower is a sink that waits for changes, and continues at a revision when it loses its
// node.
type changeFollower interface {
	// skipTo notes that the sink has received all changes up to rev. The connection's mu is held.
	skipTo(rev int64)
}

// progressQuery asks a node up to which revision its watches have returned every change. A quiet
// watch then continues from there on another node, which may have joined only lately.
type progressQuery struct {
	conn *Conn
	tags []int32 // the tags of the watches and waits that the query covers
}

// askProgress asks the node up to which revision it has sent all changes to the open watches and waits,
// if there are any.
func (c *Conn) askProgress() {
	c.progressDue.Store(false)
	if p := c.newProgressQuery(); p != nil {
		c.postRequest(&NewCall(proto.Request_PROGRESS).askForStamp().Request, p)
	}
}

// queueDueProgress queues a progressQuery if one was postponed until the next session renewal.
func (c *Conn) queueDueProgress() {
	if !c.progressDue.Swap(false) {
		return
	}
	if p := c.newProgressQuery(); p != nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.queueRequest(&NewCall(proto.Request_PROGRESS).Request, p)
	}
}

// newProgressQuery returns a query for all open watches and waits, or nil if there are none, or if
// another query is open.
func (c *Conn) newProgressQuery() *progressQuery {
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

// takeReply implements sink. If the node refuses the request, it is not asked again.
func (p *progressQuery) takeReply(r Reply) {
	c := p.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.progressAsked = IsAnswer(r.Err); r.Err != nil {
		return
	}

	c.noteHint(r.Len)
	busy := make(map[int32]bool)
	for b := r.Value; len(b) > 0; {
		tag, n := binary.Uvarint(b)
		if n <= 0 {
			return
		}
		busy[int32(tag)] = true
		b = b[n:]
	}

	for _, tag := range p.tags {
		if f, ok := c.requests[tag].sink.(changeFollower); ok && !busy[tag] {
			f.skipTo(r.Rev)
		}
	}
}

// noteHint stores the node's reconnect hint: the period over which its clients should spread their
// reconnects. c.hint holds the value plus 1, so that 0 means no new hint.
func (c *Conn) noteHint(spreadMs int32) {
	c.spreadMs.Store(spreadMs)
	c.hint.Store(int64(spreadMs) + 1)
}

// AlignPause shortens a pause that begins now, so that it ends together with those of other clients, and
// the node wakes up less often. ok is false if the node has too many clients for that: see
// reconnect.AlignPause.
func (c *Conn) AlignPause(pause time.Duration) (aligned time.Duration, ok bool) {
	return reconnect.AlignPause(pause, time.Now(), time.Duration(c.spreadMs.Load())*time.Millisecond)
}

// takeHint returns the node's reconnect hint. ok is false if none has arrived since the last call.
func (c *Conn) takeHint() (hint reconnect.Hint, ok bool) {
	noted := c.hint.Swap(0)
	return reconnect.Hint{Spread: time.Duration(noted-1) * time.Millisecond}, noted != 0
}

func (cl *Call) skipTo(rev int64) { cl.SetRev(max(cl.rev, rev+1)) }

func (f *subscription) skipTo(rev int64) {
	f.mu.Lock()
	cur, ok := f.cursor.(*WatchCursor)
	moved := ok && f == f.Stream.latest && cur.skipTo(rev)
	if moved {
		f.refusals, f.from = 0, f.conn.Cluster
	}
	tell := moved && (cur.ForOthers || cur.Progress) && f.state == streamOpen && f.head == len(f.queue)
	if tell {
		f.queue = append(f.queue, Reply{Rev: rev})
	}
	f.mu.Unlock()
	if tell {
		f.wakeReader()
	}
}

// AskProgressRegularly makes the client ask for the progress of its watches once in each Config.Keepalive,
// however many clients the node has.
func (cm *Manager) AskProgressRegularly() { cm.needsProgress.Store(true) }
