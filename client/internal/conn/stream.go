package conn

import (
	"cmp"
	"context"
	"errors"
	"io"
	"iter"
	"runtime"
	"slices"
	"sync"
	"unsafe"

	"github.com/ha/doozer/proto"
)

// A stream holds this much for a slow reader, and at most one more answer. When its queue is full, a
// watch is cancelled and requested again later. A walk or directory listing continues on a
// dedicated connection, which is not read until the queue is empty.
const (
	maxQueue      = 1024    // maximum number of queued answers
	maxQueueBytes = 1 << 20 // maximum bytes of queued values
)

// maxUnannounced is how many answers that have arrived together are queued before the reader is woken. It divides
// maxQueue.
const maxUnannounced = 128

// maxJournalBytes replaces maxQueueBytes for the writer of a node's journal. A full queue would make
// that writer request large values again, and all durable writes would wait meanwhile.
const maxJournalBytes = 32 << 20

// maxRevisionBytes limits the memory of the queue while it ends within a revision. A request can
// only begin at the start of a revision, so a watch takes all of one before it is cancelled. This
// is enough for the deletion of about a million files.
const maxRevisionBytes = 256 << 20

// Cursor knows the position of a stream, so that a new request continues where the last one ended.
type Cursor interface {
	// FillRequest makes q request everything after the answers noted so far.
	FillRequest(q *Request)
	// NoteReply advances the position past an answer. It returns false if the reader must not get the
	// answer: for example, it was noted before, or only describes a page.
	NoteReply(r *Reply) bool
	// MayMove reports whether to try other nodes when this one no longer has the history.
	MayMove() bool
	// IsCostlyToResume reports whether the node must skip all earlier answers to continue the stream.
	IsCostlyToResume() bool
}

// NeedsHistory reports whether the cursor's next request needs a past revision, and may move to another
// node if this node no longer has it.
func NeedsHistory(cur Cursor) bool {
	var q Request
	cur.FillRequest(&q)
	return q.historyRev() > 0
}

// streamState is the state of a stream.
//
//	streamIdle    -> streamOpen     the reader sent the request
//	streamOpen    -> streamIdle     the queue was full, so the request was cancelled; or the connection was lost
//	streamOpen    -> streamRefused  the node is full, lacks the history or a quorum, or denies access
//	streamRefused -> streamIdle     the reader takes the refusal, and looks for another node or secret
//	any           -> streamEnded    final
type streamState int

const (
	streamIdle    streamState = iota // no request is open; the reader sends one once the queue is empty
	streamOpen                       // the node answers the latest request
	streamRefused                    // the request was refused with Stream.err, and needs another node or secret
	streamEnded                      // no further answers will be queued; err is the reason, io.EOF after the last one
)

// Stream is a request with many answers, in order. One slow reader must not delay the other
// requests on the connection. So answers go to a queue of limited size, and the stream repeats the
// request when the queue was full or the connection was lost.
//
// No answer is lost or repeated: the cursor notes each answer under mu when it is queued, and a new
// request starts after the last one noted. Answers to older requests are dropped (see
// subscription).
//
// The reader cannot wait without limit: only the reader sends requests, and it does so when it
// finds the queue empty and no request open. Every change of state or queue by another goroutine puts a
// token into ready afterwards, so the reader looks again. Answers that arrive together share a token.
type Stream struct {
	ctx    context.Context
	life   context.Context // ends with ctx, or when the stream is closed
	cancel context.CancelFunc
	conns  *Manager
	detach func() bool   // stops waiting for the end of ctx
	ready  chan struct{} // cap 1: the queue or the state has changed

	req Request // the latest request; used only by sendRequest and its helper sendOn

	mu        sync.Mutex
	state     streamState
	err       error         // set in streamRefused and streamEnded only
	refusals  int           // the number of consecutive refusals by nodes
	latest    *subscription // the latest request
	cursor    Cursor
	from      *Cluster  // the cluster that the cursor's latest revision is from
	accepted  bool      // a node has answered one of the requests
	slow      bool      // the queue was full since the latest request was sent
	dedicated *Conn     // a connection for this stream alone, or nil
	drained   sync.Cond // signalled when the queue is empty, or the state changes
	queue     []Reply
	head      int // the index of the first unread answer in queue
	bytes     int // total bytes of the values in queue[head:]
	memory    int // total queuedSize of the answers in queue[head:]
}

// subscription is one request of a stream. The stream drops the answers to all but its latest
// subscription.
type subscription struct {
	*Stream
	conn  *Conn
	login *Login // the login of conn before the request was sent
	tag   int32

	isAcknowledged bool // the request is a FOLLOW, whose first answer says where it begins
	beginsNow      bool // see Request.beginsNow
	needsQuorum    bool // a node without quorum refuses the request, but another node may accept it
}

// NewStream opens a stream that ends with ctx. from is the cluster that the cursor's revisions are
// from.
func (cm *Manager) NewStream(ctx context.Context, from *Cluster, cur Cursor) (*Stream, error) {
	return cm.NewHeldStream(ctx, from, cur, nil)
}

// NewHeldStream is NewStream for a caller that flushes the connection heldOn itself, if that is not nil.
func (cm *Manager) NewHeldStream(ctx context.Context, from *Cluster, cur Cursor, heldOn *Conn) (*Stream, error) {
	s := &Stream{ctx: ctx, conns: cm, from: from, cursor: cur, ready: make(chan struct{}, 1)}
	s.req.heldOn = heldOn
	s.drained.L = &s.mu
	s.life, s.cancel = context.WithCancel(ctx)
	if err := s.sendRequest(); err != nil {
		s.cancel()
		return nil, err
	}
	s.detach = context.AfterFunc(ctx, func() { s.stop(ctx.Err()) })
	return s, nil
}

// sendRequest sends the request for everything after the cursor, and waits for a connection if
// there is none. Only NewStream and the reader call it, never at the same time.
func (s *Stream) sendRequest() error {
	cn := s.conns.current.Load()
	if refused := s.takeRefusal(); refused != nil {
		var err error
		switch {
		case errors.Is(refused, errs.Permission):
			if !s.latest.conn.logInAgain(s.life, s.latest.login) {
				return s.latest.login.explainDenial(refused)
			}
		case IsAny(refused, errs.Full, errs.NoQuorum, errs.Readonly):
			cn, err = s.conns.moveAway(s.life, s.latest.conn, refused)
		default:
			cn, err = s.conns.moveForHistory(s.life, s.latest.conn, &s.req, true)
		}
		if err != nil {
			return err
		}
		if cn == nil {
			return refused
		}
	}

	if own := s.dialDedicated(cn); own != nil {
		cn = own
	}
	for {
		err := s.sendOn(cn)
		switch {
		case errors.Is(err, ErrLost):
			cn, err = s.conns.nextConn(s.life, cn, s.req.isUrgent())
		case errors.Is(err, errs.OldNodes):
			cn, err = s.leaveOldNode(cn)
		default:
			return err
		}
		if err != nil {
			return err
		}
	}
}

// takeRefusal returns the node's refusal of the latest request, and resets the state to streamIdle. It
// returns nil if there is no refusal.
func (s *Stream) takeRefusal() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.state != streamRefused {
		return nil
	}
	err := s.err
	s.state, s.err = streamIdle, nil
	return err
}

// sendOn sends the request on a connection.
func (s *Stream) sendOn(cn *Conn) error {
	sub := &subscription{Stream: s, conn: cn, login: cn.login.Load()}
	s.mu.Lock()
	s.cursor.FillRequest(&s.req)
	s.req.setSender(s.conns.cfg)
	// Only the first request may move to another node when it is late. Otherwise a read that is slow at
	// every node would never end.
	s.req.hedges = s.latest == nil
	sub.isAcknowledged, sub.beginsNow = s.req.Verb == proto.Request_FOLLOW, s.req.beginsNow()
	sub.needsQuorum = sub.beginsNow || s.req.Verb == proto.Request_WATCHERS
	s.latest = sub
	if s.state != streamEnded {
		s.state = streamOpen
	}
	from := s.from
	s.mu.Unlock()
	if err := s.req.checkCluster(from, cn.Cluster); err != nil {
		return err
	}

	watch := s.mirrorCursor()
	if watch != nil {
		watch.Reporter.beginWatch(sub, watch.Read)
	}
	tag, err := cn.sendRequest(s.life, &s.req, sub, true)
	if err != nil {
		return err
	}
	if watch != nil {
		watch.Reporter.noteSent(sub, tag)
	}

	s.mu.Lock()
	sub.tag = tag
	ended := s.state == streamEnded
	s.mu.Unlock()
	if ended {
		cn.cancelRequest(tag, sub) // stop may have run before the tag was known
	}
	return nil
}

// AwaitAccepted returns when a node has accepted the request of a watch. If none does, the stream ends with the
// error that it returns. Only the reader may call it.
//
// A node acknowledges a FOLLOW, but not a WATCH. It refuses a WATCH before it answers the next request of the
// connection.
func (s *Stream) AwaitAccepted() error {
	for answered := false; !s.isAccepted(); {
		hasAnswers, state, err := s.takeQueued(func() {})
		switch {
		case hasAnswers, err != nil, answered && state == streamOpen:
			return err
		case state != streamOpen:
			if answered, err = false, s.sendRequest(); err != nil {
				s.endAfterQueue(err)
			}
			continue
		case s.req.Verb == proto.Request_WATCH && s.latest.conn.hasAnsweredAfter(s.latest.tag):
			answered = true
		case s.req.Verb == proto.Request_WATCH:
			r := s.latest.conn.roundTrip(s.life, localCall(proto.Request_REV))
			answered = r.Err == nil || IsAnswer(r.Err)
		}
		if !answered {
			select {
			case <-s.ready: // for a WATCH, wait until the stream has noticed the lost connection too
			case <-s.life.Done():
			}
		}
	}
	return nil
}

func (s *Stream) isAccepted() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.accepted
}

// Next waits for the next answer. At the end of the stream the error is io.EOF.
func (s *Stream) Next() (r Reply, err error) {
	err = s.awaitReplies(func() { r = s.popReply() })
	return r, err
}

// NextBatch waits for the next answer, and calls take for it and for the others that have arrived, up to
// maxQueue. take must not block, use the stream, or keep the pointer.
func (s *Stream) NextBatch(take func(*Reply)) error {
	return s.awaitReplies(func() {
		for range min(len(s.queue)-s.head, maxQueue) {
			take(&s.queue[s.head])
			s.popReply()
		}
	})
}

// swapQueue waits for answers, and returns all of them. The queue continues in the memory of spare.
func (s *Stream) swapQueue(spare []Reply) (taken []Reply, err error) {
	clear(spare)
	err = s.awaitReplies(func() {
		taken = s.queue[s.head:]
		s.queue, s.head, s.bytes, s.memory = spare[:0], 0, 0, 0
		s.drained.Broadcast()
	})
	return taken, err
}

// awaitReplies waits until there are answers, and calls take, with mu held, to take at least one of
// them. It returns an error when the queue is empty and the stream has ended.
func (s *Stream) awaitReplies(take func()) error {
	for {
		took, state, err := s.takeQueued(take)
		switch {
		case took || err != nil:
			return err
		case state == streamIdle || state == streamRefused:
			if err := s.sendRequest(); err != nil {
				s.endAfterQueue(err)
			}
		default:
			<-s.ready // the end of ctx stops the stream, which wakes the reader too
		}
	}
}

// takeQueued calls take if there are answers. Otherwise it returns the state, and the reason if the
// stream has ended.
func (s *Stream) takeQueued(take func()) (took bool, state streamState, ended error) {
	if err := s.ctx.Err(); err != nil {
		return false, streamEnded, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.head < len(s.queue) {
		take()
		return true, s.state, nil
	}
	if s.state == streamEnded {
		return false, s.state, s.err
	}
	return false, s.state, nil
}

// popReply takes the first answer of the queue, which must not be empty. mu is held.
func (s *Stream) popReply() (r Reply) {
	r, s.queue[s.head] = s.queue[s.head], Reply{}
	s.head++
	s.bytes -= len(r.Value)
	s.memory -= queuedSize(&r)
	if s.head == len(s.queue) {
		s.queue, s.head = s.queue[:0], 0
		if cap(s.queue) > 4*maxQueue { // release the memory that a very large revision needed
			s.queue = nil
		}
		s.drained.Broadcast()
	}
	return r
}

// Replies opens a stream, and returns its answers as an iterator, which ends after the first error. An answer is
// never nil, and is valid until the next one. from is the cluster that the cursor's revisions are from.
//
// The iterator takes the whole queue at a time, so that it does not compete with the connection's reader for
// each answer. So it holds up to twice the limit of a queue.
func (cm *Manager) Replies(ctx context.Context, from *Cluster, cur Cursor) iter.Seq2[*Reply, error] {
	return func(yield func(*Reply, error) bool) {
		s, err := cm.NewStream(ctx, from, cur)
		if err == nil {
			defer s.Close()
		}
		for batch := []Reply(nil); err == nil; {
			batch, err = s.swapQueue(batch)
			for i := 0; i < len(batch) && ctx.Err() == nil; i++ {
				if !yield(&batch[i], nil) {
					return
				}
			}
		}
		if err != io.EOF {
			yield(new(Reply), err)
		}
	}
}

// LatestCluster returns the cluster that sent the latest answer.
func (s *Stream) LatestCluster() *Cluster {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.from
}

// HasPending reports whether next would return at once.
func (s *Stream) HasPending() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.head < len(s.queue) || s.state == streamEnded
}

// takeReply implements sink.
func (sub *subscription) takeReply(r Reply) {
	if r.Err == nil && r.Has(proto.Response_ASK) {
		sub.takeAsk(r)
		return
	}
	s := sub.Stream
	s.mu.Lock()
	if sub != s.latest {
		s.mu.Unlock()
		return
	}

	isFirst := !s.accepted
	switch {
	case s.state == streamEnded:
	case r.Err != nil:
		s.handleError(r.Err)
	default:
		s.pushReply(&r)
	}

	full, dedicated := s.isFull(), sub.conn == s.dedicated
	queued, isOpen := len(s.queue)-s.head, s.state == streamOpen
	s.mu.Unlock()
	if queued > 0 && (!r.isFollowed || queued%maxUnannounced == 0) || full || !isOpen || isFirst && sub.isAcknowledged {
		s.wakeReader()
	}
	switch {
	case full && dedicated:
		sub.awaitReader()
	case full:
		runtime.Gosched() // let the reader run: it may only be waiting for a CPU
		sub.cancelIfFull(r.tag)
	case queued > 0 && queued%maxQueue == 0:
		runtime.Gosched() // let the reader run: a large revision is faster with a short queue
	}
}

// isFull reports whether the queue of unread answers has reached its limit, so that the open request
// must stop. mu is held.
func (s *Stream) isFull() bool {
	queued := len(s.queue) - s.head
	switch {
	case s.state != streamOpen || queued == 0:
		return false
	case s.queue[len(s.queue)-1].Has(proto.Response_MORE):
		return s.memory+queued*int(unsafe.Sizeof(Reply{})) >= maxRevisionBytes
	case s.conns.cfg.Journal != "":
		return queued >= maxQueue || s.bytes >= maxJournalBytes
	}
	return queued >= maxQueue || s.bytes >= maxQueueBytes
}

// queuedSize returns the bytes that an answer refers to.
func queuedSize(r *Reply) int { return len(r.Path) + len(r.Value) + len(r.Origin) + len(r.Previous) }

// cancelIfFull cancels the request if the queue is still full.
func (sub *subscription) cancelIfFull(tag int32) {
	s := sub.Stream
	s.mu.Lock()
	full := sub == s.latest && s.isFull()
	if full {
		s.state, s.slow = streamIdle, true
	}
	s.mu.Unlock()
	if full {
		sub.conn.cancelRequest(tag, sub)
		s.wakeReader()
	}
}

// handleError ends the latest request, and the stream too if repeating the request cannot help. mu
// is held.
func (s *Stream) handleError(err error) {
	switch {
	case errors.Is(err, errs.Permission) && s.latest.conn.mayHeal(s.latest.login):
		s.state, s.err = streamRefused, err
	case s.conns.cfg.Pinned, IsAny(err, errs.Recovered, errs.RightsChanged):
		s.endLocked(err)
	case errors.Is(err, ErrLost):
		s.state = streamIdle
	case s.refusals == MaxRefusals-1:
		s.endLocked(err)
	case errors.Is(err, errs.Full), errors.Is(err, errs.TooLate) && s.cursor.MayMove(),
		s.latest.needsQuorum && IsAny(err, errs.NoQuorum, errs.Readonly):
		s.state, s.err = streamRefused, err
		s.refusals++
	default:
		s.endLocked(err)
	}
}

// pushReply queues an answer unless it is a repeated one. mu is held.
func (s *Stream) pushReply(r *Reply) {
	s.refusals, s.from, s.accepted = 0, s.latest.conn.Cluster, true
	if s.latest.beginsNow {
		s.from.noteRev(r.Rev)
	}
	if s.head >= max(maxQueue, len(s.queue)/2) {
		s.compactQueue()
	}
	// The cursor gets the copy in the queue, because a pointer to r would cost an allocation.
	last := len(s.queue)
	if s.queue = append(s.queue, *r); r.Has(proto.Response_VALID) && s.cursor.NoteReply(&s.queue[last]) {
		s.bytes += len(r.Value)
		s.memory += queuedSize(r)
	} else {
		s.queue = slices.Delete(s.queue, last, last+1)
	}
	if r.Has(proto.Response_DONE) {
		s.endLocked(io.EOF)
	}
}

// compactQueue moves the queue to the start of its memory. Without it the memory would grow while a
// reader keeps up but never empties the queue. mu is held.
func (s *Stream) compactQueue() {
	n := copy(s.queue, s.queue[s.head:])
	clear(s.queue[n:])
	s.queue, s.head = s.queue[:n], 0
}

// endLocked ends the stream. The first reason stands. mu is held.
func (s *Stream) endLocked(why error) {
	if s.state != streamEnded {
		s.state, s.err = streamEnded, why
	}
}

// endAfterQueue ends the stream. The reader still gets the queued answers.
func (s *Stream) endAfterQueue(why error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.endLocked(why)
}

// stop ends the stream and drops the queued answers. A waiting reader returns.
func (s *Stream) stop(why error) {
	s.mu.Lock()
	s.endLocked(why)
	s.queue, s.head, s.bytes, s.memory = nil, 0, 0, 0
	sub, tag := s.latest, s.latest.tag
	s.mu.Unlock()
	sub.conn.cancelRequest(tag, sub)
	if watch := s.mirrorCursor(); watch != nil {
		watch.Reporter.endWatch(sub)
	}
	s.cancel()
	s.wakeReader()
}

// wakeReader makes the reader look at the state again, and the reader of a dedicated connection
// too.
func (s *Stream) wakeReader() {
	s.drained.Broadcast()
	notify(s.ready)
}

// Close ends the stream because its reader wants no further answers.
func (s *Stream) Close() {
	s.detach()
	s.stop(ErrClosed)
}

// dialDedicated returns a new connection for this stream alone, if the reader was slow and the stream
// is a listing, which is costly to resume. Otherwise, or if the node accepts no further connection, it
// returns nil, and the stream uses the shared one.
//
// A dedicated connection is read only as fast as the stream. Answers that the reader has not taken
// wait in the network and at the node, which keeps the revision of the request however far its
// history moves on.
func (s *Stream) dialDedicated(cn *Conn) *Conn {
	s.mu.Lock()
	wanted := s.slow && s.cursor.IsCostlyToResume()
	s.slow, s.dedicated = false, nil
	s.mu.Unlock()
	if !wanted {
		return nil
	}
	own := s.conns.dialDedicated(s.life, cn)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dedicated = own
	return own
}

// awaitReader blocks the reader of a dedicated connection until the queue is empty or the request
// has ended.
func (sub *subscription) awaitReader() {
	s := sub.Stream
	s.mu.Lock()
	defer s.mu.Unlock()
	for sub == s.latest && s.state == streamOpen && s.head < len(s.queue) {
		s.drained.Wait()
	}
}

// dialDedicated makes one more connection to the node of cn, which ends with cn or ctx. It returns
// nil if that fails.
func (cm *Manager) dialDedicated(ctx context.Context, cn *Conn) *Conn {
	own, err := cm.dialer.dialOne(ctx, cn.addr)
	if err != nil {
		cm.cfg.Log.Debug("no connection for a slow reader", "addr", cn.addr, "err", err)
		return nil
	}
	if own.id != cn.id || own.joinCluster(cn.Cluster) || !cn.tieTo(ctx, own) {
		own.close(ErrClosed)
		return nil
	}
	return own
}

// tieTo arranges for the connection other to be closed when ctx ends or c is lost. It returns false if c
// is lost already.
func (c *Conn) tieTo(ctx context.Context, other *Conn) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err != nil || c.silence != nil {
		return false
	}

	c.dedicated = append(c.dedicated, other)
	c.wg.Go(func() {
		select {
		case <-c.ended:
		case <-other.ended:
		case <-ctx.Done():
		}
		other.close(cmp.Or(c.endReason(), ErrClosed))
		c.mu.Lock()
		defer c.mu.Unlock()
		c.dedicated = slices.DeleteFunc(c.dedicated, func(d *Conn) bool { return d == other })
	})
	return true
}
