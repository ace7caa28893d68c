package peer

import (
	"sync"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/peer/internal/wire"
)

// maxUnread limits the bytes of frames, and of their decoded messages, that wait for the loop.
// Above the limit the node reads from no link. The queues of the other nodes then fill, and drop
// messages.
const maxUnread = 32 << 20

// inbox holds the work for the loop until its next turn takes it. Any goroutine may add some.
type inbox struct {
	exec *executor

	mu       sync.Mutex
	room     sync.Cond // signals that unread <= maxUnread, or that the inbox is closed
	closed   bool
	next     batch
	gathered gathered
	unread   int
	free     [][]consensus.Message // buffers to decode into
}

// batch is the work that one turn takes. The server limits the outstanding requests of each
// connection, and so the proposals and reads in it.
type batch struct {
	calls     []func(*loop)
	arrivals  []arrival
	proposals []api.Proposal
	reads     []api.Reader
	saved     int64 // the revision that this node's journal has newly saved, or 0
}

// arrival holds the messages that a link has read, or another event of the link. The arrivals of one
// link are in order.
type arrival struct {
	link  *link
	msgs  []consensus.Message
	event func(*loop, *link) // handles the event; nil for messages
}

func newInbox(exec *executor) *inbox {
	in := &inbox{exec: exec}
	in.room.L = &in.mu
	return in
}

// add changes the next batch, unless the inbox is closed. The caller ensures that a turn follows:
// see executor.
func (in *inbox) add(change func(*batch)) bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.closed {
		return false
	}
	change(&in.next)
	in.exec.pending.Store(true)
	return true
}

// addProposals adds writes to the next batch, unless the inbox is closed. It holds back writes with
// MayWait: see gatherLocked. The caller must schedule a turn, as after addReader, and can add more work
// first.
func (in *inbox) addProposals(ps []api.Proposal) bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.closed {
		return false
	}
	for i := range ps {
		p := &ps[i]
		if p.MayWait > 0 {
			in.gatherLocked(p)
			continue
		}
		if len(in.gathered.from) > 0 && in.gathered.from[p.To] {
			in.releaseLocked() // the writes of a connection keep their order
		}
		in.next.proposals = append(in.next.proposals, *p)
	}
	if len(in.next.proposals) > 0 {
		in.exec.pending.Store(true)
	}
	return true
}

func (in *inbox) addReader(r api.Reader) bool {
	return in.add(func(b *batch) { b.reads = append(b.reads, r) })
}

// addSaved notes that this node's journal has saved rev. The caller must schedule a turn.
func (in *inbox) addSaved(rev int64) bool {
	return in.add(func(b *batch) { b.saved = max(b.saved, rev) })
}

// call runs f during a turn, unless the loop has ended. f must not block.
func (in *inbox) call(f func(*loop)) bool {
	ok := in.add(func(b *batch) { b.calls = append(b.calls, f) })
	in.exec.wakeLoop()
	return ok
}

// addLinkEvent makes the loop call event for the link, in order with the link's messages.
func (in *inbox) addLinkEvent(k *link, event func(*loop, *link)) {
	in.add(func(b *batch) { b.arrivals = append(b.arrivals, arrival{link: k, event: event}) })
	in.exec.wakeLoop()
}

// addMessages adds messages that a link has read, from size bytes, and returns an empty buffer in
// exchange. The caller must schedule a turn.
func (in *inbox) addMessages(k *link, msgs []consensus.Message, size int) (empty []consensus.Message) {
	in.add(func(b *batch) {
		b.arrivals = append(b.arrivals, arrival{link: k, msgs: msgs})
		in.unread += size
		if n := len(in.free); n > 0 {
			empty, in.free = in.free[n-1], in.free[:n-1]
		}
	})
	return empty
}

// roomReady reports whether links may be read. It waits for that, unless the link is polled: a
// poller must not wait, because it runs the loop, which makes room.
func (in *inbox) roomReady(polled bool) bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	for in.unread > maxUnread && !in.closed {
		if polled {
			return false
		}
		in.room.Wait()
	}
	return true
}

// takeAll replaces b, which the loop has finished, by all work that waits. It keeps the buffers of
// b.
func (in *inbox) takeAll(b *batch) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.recycle(b)
	*b, in.next = in.next, *b
	in.exec.pending.Store(false)
	if in.unread > maxUnread {
		in.room.Broadcast()
	}
	in.unread = 0
}

// These constants limit the number and the capacity of the buffers that are kept for reuse.
const (
	keepBuffers = 16
	keepMsgs    = wire.MaxMessages
	keepClients = 1 << 14
)

// recycle empties a batch, and keeps its buffers.
func (in *inbox) recycle(b *batch) {
	for _, a := range b.arrivals {
		if cap(a.msgs) > 0 && cap(a.msgs) <= keepMsgs && len(in.free) < keepBuffers {
			clear(a.msgs)
			in.free = append(in.free, a.msgs[:0])
		}
	}
	b.calls = resetSlice(b.calls)
	b.arrivals = resetSlice(b.arrivals)
	b.proposals = resetSlice(b.proposals)
	b.reads = resetSlice(b.reads)
	b.saved = 0
}

// resetSlice returns s without elements. It clears them, so that the garbage collector can free
// what they refer to.
func resetSlice[T any](s []T) []T {
	if cap(s) > keepClients {
		return nil
	}
	clear(s)
	return s[:0]
}

// close refuses all further work, and ends every wait for room.
func (in *inbox) close() {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.releaseLocked()
	in.closed = true
	in.room.Broadcast()
}
