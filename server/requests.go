package server

import (
	"context"
	"slices"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/rights/visible"
	"github.com/ha/doozer/proto"
)

// This file is how requests begin and end. Every response is queued here, under the connection's
// mutex, after a look at its request in the table.

// freeRequests returns how many more requests may be outstanding.
func (c *conn) freeRequests() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.memory.IsThrottled() {
		return min(throttledRequests, c.cfg.MaxOutstanding-c.requests.used)
	}
	return c.cfg.MaxOutstanding - c.requests.used
}

// roomReady reports whether the client may have one more request outstanding. If the connection has no
// poller, roomReady blocks until it may. With a poller, it returns false while the connection is at its
// limits, and the poller calls Input when there is room. Watches and other streams alone cannot keep a
// connection at its limits: there are fewer of them than MaxOutstanding, and they add no bytes toward
// MaxWriting.
func (c *conn) roomReady() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.chargeRequestsLocked()
	for !c.closed && c.isFullLocked() {
		if c.pc.Polled() {
			c.paused = true // signalRoomLocked resumes reading.
			return false
		}
		c.room.Wait()
	}
	return true
}

// While Config.Congested is true, the server stops reading a connection that has both congestedWriting
// bytes of unanswered writes and congestedRequests unanswered requests. The second condition keeps a
// single large write from delaying a session renewal behind it.
const (
	congestedWriting  = 64 << 10
	congestedRequests = 3
)

func (c *conn) isFullLocked() bool {
	uploads := c.requests.bytes >= congestedWriting && c.requests.used-c.streams >= congestedRequests
	if uploads && !c.isLocal && c.cfg.Congested != nil && c.cfg.Congested.Load() {
		return true
	}
	return c.isThrottledLocked() || c.requests.used >= c.cfg.MaxOutstanding || c.requests.bytes >= c.cfg.MaxWriting
}

// signalRoomLocked wakes the connection's reader, since the outstanding requests may be below the limits
// again.
func (c *conn) signalRoomLocked() {
	c.room.Signal()
	if c.paused && !c.isFullLocked() {
		c.paused = false
		c.pc.Kick()
	}
}

// begin adds the current request to the table, and returns its index. If the request's tag is in
// use, begin answers it and returns false.
func (c *conn) begin() (i int32, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	call := &c.call
	hasTag := call.All(proto.HasTag)
	if hasTag && c.requests.find(call.Tag) != none {
		second := request{tag: call.Tag, hasTag: true}
		r := failed(errTagInUse)
		c.pc.Queue(c.scratch.fill(&second, r))
		c.countLocked(r)
		return none, false
	}
	i = c.requests.acquire(call.Tag, hasTag, call.Verb)
	c.requests.all[i].hasRev = c.srv.verbs.find(call.Verb).Revision
	c.requests.all[i].who = c.who
	c.requests.setKept(i, c.frameBytes)
	c.requests.all[i].wantsStamp = call.All(proto.HasStamp) && (c.level >= access.Read || call.Verb == proto.Request_ACCESS)
	return i, true
}

// finish ends a request with its last response. A cancelled request gets none.
func (c *conn) finish(i int32, r *reply) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.finishLocked(i, r)
}

func (c *conn) finishLocked(i int32, r *reply) {
	if s := &c.requests.all[i]; !s.silent {
		c.pc.Queue(c.scratch.fill(s, r)) // The error can be ignored, since the reader gets it too.
		c.scratch.msg.Value = nil
		c.countLocked(r)
	}
	if r.err != nil {
		c.noteRefusal(&c.requests.all[i], r.err)
	}
	c.releaseLocked(i)
}

// tryFinish ends a request with its last response, which may be large. While the client leaves too much
// unread, it does nothing and returns false.
func (c *conn) tryFinish(i int32, r *reply) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.tryQueueLocked(i, r) {
		return false
	}
	if r.err != nil {
		c.noteRefusal(&c.requests.all[i], r.err)
	}
	c.releaseLocked(i)
	return true
}

// awaitFinish ends a request with its last response. It blocks while the client leaves too much unread.
func (c *conn) awaitFinish(i int32, r *reply) {
	for !c.tryFinish(i, r) {
		if c.awaitOutput(i) != nil {
			c.release(i)
			break
		}
	}
	c.pc.Flush()
}

// awaitSend sends one of several responses, after waiting until the client reads. It returns false
// if the request was cancelled or the connection has ended. Then the caller must send nothing more.
func (c *conn) awaitSend(i int32, r *reply) bool {
	for {
		c.mu.Lock()
		silent := c.requests.all[i].silent
		ok := !silent && c.tryQueueLocked(i, r)
		c.mu.Unlock()
		if silent || ok {
			return ok
		}
		if c.awaitOutput(i) != nil {
			return false
		}
	}
}

// awaitOutput blocks request i while the client leaves too much unread. It returns an error if the connection
// has ended.
func (c *conn) awaitOutput(i int32) error {
	if c.pc.Flush(); c.pc.Pending() == 0 {
		return c.pc.Err()
	}
	c.pauseTurn(i)
	c.blocked.Add(1)
	defer c.blocked.Add(-1)
	return c.pc.Await()
}

// trySendOne sends one of a request's responses without waiting. It returns false while the client
// leaves too much unread, and after the end of the connection.
func (c *conn) trySendOne(i int32, r *reply) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.tryQueueLocked(i, r)
}

// tryQueueLocked queues a response, or nothing for a cancelled request. It returns false while the
// client leaves too much unread.
func (c *conn) tryQueueLocked(i int32, r *reply) bool {
	s := &c.requests.all[i]
	if s.silent {
		return true
	}
	ok := c.pc.TryQueue(c.scratch.fill(s, r))
	c.scratch.msg.Value = nil
	if ok {
		c.countLocked(r)
	}
	return ok
}

// release ends a request without a response.
func (c *conn) release(i int32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.releaseLocked(i)
}

func (c *conn) releaseLocked(i int32) {
	c.removeStreamLocked(i)
	c.memory.Release(int(c.requests.all[i].reserved))
	c.requests.all[i].turn.End()
	c.requests.release(i)
	c.signalRoomLocked()
}

// none is the index that stands for no request, as at the end of a hash chain.
const none = -1

// request is outstanding from its arrival until it has been served, even if it was cancelled.
type request struct {
	tag     int32
	linked  bool // the request is in a hash chain: it has a tag, and was not cancelled
	silent  bool // cancelled: it gets no further responses
	hasTag  bool
	hasRev  bool // its responses carry a revision
	used    bool
	stream  bool // The request may last long, like a watch, and counts toward the limits on watches.
	delayed bool // a CHECKIN whose response is delayed
	verb    proto.Request_Verb
	next    int32              // the index of the next request in the hash chain or the free list
	stop    context.CancelFunc // stop ends the request's search, or the delay of its response. It may be nil.
	running *stream            // the stream that serves the request; may be nil
	watch   *visible.Changes   // the changes that a WATCH or WAIT follows; may be nil
	turn    *api.Turn          // the permission for an expensive read; may be nil

	// The client has asked for a store.Stamp, the cluster and recent revision that its retryable writes
	// have to name.
	wantsStamp bool
	// recorded is true if the response has the stored outcome of a write with an id, which holds for all
	// its retries.
	recorded bool

	kept     int32 // bytes that the request keeps, other than its mutation and what is reserved
	reserved int32 // bytes that are reserved for the request's stream

	write api.OpenWrite

	countsDeleted bool  // the answer to a successful write says how many files it has deleted
	deleted       int32 // the number of deleted files, if countsDeleted is true

	reasonKept bool          // the write's reason was stored: see origin.KeptReason
	lockWait   time.Duration // see api.Outcome.LockWait

	// The audit log needs these fields if the request is refused.
	who      *rights.Login // the client that sent the request
	mutation []byte        // the proposed mutation, kept until it is applied
}

// requestTable has the outstanding requests of a connection: an array, and a hash table from tags
// to its indexes. The hash chains run through the requests themselves. Clients count their tags up,
// so the low bits of a tag are a good hash.
type requestTable struct {
	all   []request
	free  int32 // the first free index
	used  int   // indexes that are not free
	bytes int   // size of all proposed mutations
	kept  int   // the sum of request.kept
	// chains has the first index of each hash chain, by the low bits of a tag. len(chains) == len(all),
	// which is a power of two.
	chains []int32
}

// find returns the index of the request whose tag is outstanding, or none.
func (s *requestTable) find(tag int32) int32 {
	if len(s.chains) == 0 {
		return none
	}
	i := s.chains[s.hash(tag)]
	for i != none && s.all[i].tag != tag {
		i = s.all[i].next
	}
	return i
}

func (s *requestTable) hash(tag int32) int { return int(uint32(tag)) & (len(s.chains) - 1) }

// acquire adds a request, and returns its index. Its tag, if it has one, must not be outstanding.
func (s *requestTable) acquire(tag int32, hasTag bool, verb proto.Request_Verb) int32 {
	if s.used == len(s.all) {
		s.grow()
	}
	i := s.free
	s.free = s.all[i].next
	s.used++
	s.all[i] = request{tag: tag, linked: hasTag, hasTag: hasTag, used: true, verb: verb, next: none}
	if hasTag {
		s.link(i)
	}
	return i
}

// setMutation sets the mutation of request i, and updates s.bytes, the total that Config.MaxWriting
// limits.
func (s *requestTable) setMutation(i int32, mutation []byte) {
	s.bytes += len(mutation) - len(s.all[i].mutation)
	s.all[i].mutation = mutation
	s.setKept(i, 0)
}

// setKept sets the bytes that request i keeps.
func (s *requestTable) setKept(i int32, bytes int) {
	s.kept += bytes - int(s.all[i].kept)
	s.all[i].kept = int32(bytes)
}

// silence cancels a request: it gets no further responses, and its tag can be used again.
func (s *requestTable) silence(i int32) {
	s.unlink(i)
	s.all[i].silent = true
}

// release ends a request. It must be outstanding.
func (s *requestTable) release(i int32) {
	if !s.all[i].used {
		panic("server: a request was ended twice")
	}
	s.unlink(i)
	s.bytes -= len(s.all[i].mutation)
	s.kept -= int(s.all[i].kept)
	s.all[i] = request{next: s.free}
	s.free = i
	s.used--
}

func (s *requestTable) link(i int32) {
	head := &s.chains[s.hash(s.all[i].tag)]
	s.all[i].next = *head
	*head = i
}

// unlink removes a request from its tag's chain, if it is in one.
func (s *requestTable) unlink(i int32) {
	if !s.all[i].linked {
		return
	}
	at := &s.chains[s.hash(s.all[i].tag)]
	for *at != i {
		at = &s.all[*at].next
	}
	*at = s.all[i].next
	s.all[i].linked = false
}

// minRequests is the size of the first array of requests.
const minRequests = 8

// grow doubles the array, which is full.
func (s *requestTable) grow() { s.resize(max(minRequests, 2*len(s.all))) }

// shrink halves the array as often as possible. Outstanding requests keep their indexes.
func (s *requestTable) shrink() {
	size := len(s.all)
	for size > minRequests && !slices.ContainsFunc(s.all[size/2:size], func(r request) bool { return r.used }) {
		size /= 2
	}
	if size < len(s.all) {
		s.resize(size)
	}
}

// resize replaces the array, and rebuilds the chains and the free list.
func (s *requestTable) resize(size int) {
	old := s.all
	s.all, s.chains, s.free = make([]request, size), slices.Repeat([]int32{none}, size), none
	copy(s.all, old)
	for i := int32(size) - 1; i >= 0; i-- {
		switch r := &s.all[i]; {
		case r.linked:
			s.link(i)
		case !r.used:
			r.next, s.free = s.free, i
		}
	}
}
