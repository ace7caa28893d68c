package conn

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/client/internal/reconnect"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/proto/verbs"
)

// maxWaiting is the number of bytes of requests that may wait to be written. Above it, senders
// wait.
const maxWaiting = 1 << 20

// maxAnswer is the longest answer that a client reads, in bytes. A change can have two values: the
// new one, and the one before it.
const maxAnswer = 2 * proto.MaxFrame

// sink receives the answers to a request. takeReply is called by the reader of the connection, or
// by the goroutine that ends it, and must not block. Only a stream with a dedicated connection may
// block its reader.
type sink interface {
	takeReply(r Reply)
}

// openRequest is a request that waits for its answer, or for more answers.
type openRequest struct {
	sink
	isStream bool // there are several answers; a flag marks the last one
	follows  bool // the request waits for changes; its sink is a changeFollower
	past     bool // the node may have to read its journal to answer
	noRepeat bool // the request must not be sent to another node
	// checkin marks a CHECKIN that renews a session. The node answers it only after half a lease, which
	// is too late to reveal a failure. So drain moves it to the next connection.
	checkin   bool
	stays     bool // a renewal, which stays open on a silent or replaced connection
	onlyNames bool // a page without values, whose many small answers can share their memory
	kind      callKind
	valueSize int            // total bytes of the request's values
	sent      reconnect.Time // send time by Conn.age; unset if kind is neverLate
}

// Conn is a connection to a node. Requests have tags, so answers can arrive in any order. One
// goroutine reads the answers and passes each one to the sink of its request.
type Conn struct {
	frames  *proto.Conn
	addr    string          // the address that was dialed
	id      string          // the node's id, once known
	isNode  bool            // the TLS handshake has shown that the server is a node
	Cluster *Cluster        // the node's cluster; changed with mu held
	ended   chan struct{}   // closed when err is set
	wake    chan<- struct{} // gets a token when err, heard, sick, late or crowded changes; may be nil
	opened  time.Time
	names   nameBuffer // used only by readAnswers
	wg      sync.WaitGroup

	readerMustFlush bool // a sink has queued a request; used only by readAnswers and its sinks

	secrets *secretSources // the files that the client's secret may come from, or nil
	repair  loginRepair
	login   atomic.Pointer[Login] // the latest login that the node has accepted, or nil

	WrongUpTo int64 // if not 0, a journal that ends at or before this revision is wrong: see Client.JournalWrongUpTo
	Discards  int64 // not 0 if the node has given up the journal's tree: see Client.JournalDiscards

	// listedRev is the revision of the client's list of nodes, if that is from this connection's handshake.
	// Otherwise, and once followNodes has taken it, it is 0.
	listedRev atomic.Int64

	hint        atomic.Int64 // the period in ms over which clients should spread reconnects, plus 1; 0 after takeHint
	spreadMs    atomic.Int32 // the period over which the node's clients should spread reconnects; takeHint keeps it
	late        atomic.Bool  // some calls are late
	crowded     atomic.Bool  // the node has asked the client to move, and the linkLoop does not know yet
	heard       atomic.Bool  // an answer has arrived since suspend
	sick        atomic.Bool  // the latest answer said that the node is sick
	cutOff      atomic.Bool  // the node did not reach a majority when it was asked last
	quorumAsked atomic.Bool  // a quorumCheck is open
	progressDue atomic.Bool  // send a progressQuery with the next session renewal
	renewed     atomic.Bool  // the node has renewed a session since the last tick
	isOld       atomic.Bool  // see IsOld
	isAgeLogged atomic.Bool  // the log says that a request waits because the node is old

	mu            sync.Mutex
	draining      bool                  // new requests are refused: see drain
	keepsReads    bool                  // while draining, open reads finish on this connection
	silence       error                 // why the connection is suspended, or nil: see suspend
	dedicated     []*Conn               // extra connections for slow streams, which end with this one
	requests      map[int32]openRequest // open requests by tag; the goroutine that removes one completes it
	streams       int                   // the number of open requests that are streams
	valueBytes    int                   // total bytes of the values in open requests
	largeWrites   int                   // the number of open requests with at least largeValues bytes
	lastTag       int32                 // the most recently assigned tag
	maxAnswered   int32                 // the highest tag that was answered since the tags began at 1; <= lastTag
	flushing      bool                  // a goroutine is about to flush the queued output
	room          chan struct{}         // closed when more output may be queued; nil if no sender waits for that
	progressAsked bool                  // a PROGRESS request is open, or the node has refused one
	err           error                 // why the connection ended; nil while it lives
	calls         lateCalls
	stamper       stamper
}

// newConn returns a conn that uses nc, a connection to addr.
func newConn(nc net.Conn, addr string, wake chan<- struct{}) *Conn {
	c := &Conn{
		addr:     addr,
		wake:     wake,
		opened:   time.Now(),
		Cluster:  new(Cluster),
		frames:   proto.NewConn(nc, proto.ConnConfig{Mark: maxWaiting, MaxFrame: maxAnswer}),
		ended:    make(chan struct{}),
		repair:   loginRepair{turn: make(chan struct{}, 1)},
		requests: make(map[int32]openRequest),
	}
	rand.Read(c.stamper.lastID[:])
	c.wg.Go(func() { c.end(lostError(c.readAnswers())) })
	return c
}

func lostError(err error) error {
	if errors.Is(err, io.EOF) {
		err = errors.New("the node closed the connection")
	}
	return fmt.Errorf("%w: %w", ErrLost, err)
}

// end closes the connection, and completes all open requests with the reason. The first reason
// stands.
func (c *Conn) end(why error) {
	c.mu.Lock()
	if c.err != nil {
		c.mu.Unlock()
		return
	}

	c.err = why
	open := c.requests
	c.requests = nil
	close(c.ended)
	c.mu.Unlock()
	notify(c.wake)
	c.frames.Close()
	for _, p := range open {
		p.takeReply(Reply{Err: why, sent: true})
	}
}

// close ends the connection, and waits for its goroutines.
func (c *Conn) close(why error) {
	c.end(why)
	c.wg.Wait()
}

// endReason returns why the connection ended, or nil.
func (c *Conn) endReason() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err
}

// Problem returns why calls cannot use the connection, or nil.
func (c *Conn) Problem() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.sendError()
}

// bytesInTransit returns the bytes of values that may be on their way to the node. The result is capped
// at the maximum size of one value, because the answer to that value already shows progress.
func (c *Conn) bytesInTransit() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.bytesInTransitLocked()
}

func (c *Conn) bytesInTransitLocked() int { return min(c.valueBytes, proto.MaxValue) }

// sendRequest gives the request a tag and sends it. The answers go to s. After an error nothing was
// sent, and s gets no answer.
func (c *Conn) sendRequest(ctx context.Context, q *Request, s sink, many bool) (tag int32, err error) {
	isHeld := q.heldOn == c
	q.heldOn = nil
	if err := ctx.Err(); err != nil {
		return 0, err
	}
	if c.IsOld() && !q.rewriteForOldNode() {
		return 0, cmp.Or(c.Problem(), c.OldNodeError())
	}
	needsID := q.prepareID()
	if !needsID { // prepareID has checked the size of a write that gets an id
		if err := q.checkSize(); err != nil {
			return 0, err
		}
	}

	c.mu.Lock()
	for {
		err := c.sendError()
		if err == nil && needsID {
			err = c.stampWrite(q)
		}
		if err != nil {
			c.mu.Unlock()
			return 0, err
		}

		q.tag = c.nextTag()
		// A renewal is small, and must not compete with large values for room.
		if c.frames.TryQueue(&q.Msg) || q.Idempotent && c.frames.Queue(&q.Msg) == nil {
			c.addRequest(q, s, many)
			if isHeld {
				c.mu.Unlock()
			} else {
				c.unlockAndFlush()
			}
			return q.tag, nil
		}

		room := c.awaitRoom()
		c.unlockAndFlush() // the output may be full of held requests
		select {
		case <-room:
		case <-ctx.Done():
			return 0, ctx.Err()
		}
		c.mu.Lock()
	}
}

// sendError returns why the connection refuses new requests, or nil. mu is held.
func (c *Conn) sendError() error {
	if c.err == nil && c.draining {
		return errMoved
	}
	return cmp.Or(c.err, c.silence)
}

// nextTag returns a tag that no open request uses. Tags start at 1.
func (c *Conn) nextTag() int32 {
	for {
		if c.lastTag == math.MaxInt32 {
			c.lastTag, c.maxAnswered = 0, 0
		}
		c.lastTag++
		if _, used := c.requests[c.lastTag]; !used {
			return c.lastTag
		}
	}
}

// awaitRoom returns a channel that is closed when more output may be queued, or when the connection
// ends. mu is held.
func (c *Conn) awaitRoom() <-chan struct{} {
	if c.room != nil {
		return c.room
	}
	room := make(chan struct{})
	c.room = room
	c.wg.Go(func() {
		if err := c.frames.Await(); err != nil {
			c.end(lostError(err))
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.room == room {
			c.wakeSenders()
		}
	})
	return room
}

// wakeSenders wakes the senders that wait for room. mu is held.
func (c *Conn) wakeSenders() {
	if c.room != nil {
		close(c.room)
		c.room = nil
	}
}

// addRequest adds q to the open requests. mu is held.
func (c *Conn) addRequest(q *Request, s sink, many bool) {
	p := openRequest{
		sink:      s,
		isStream:  many,
		follows:   q.info.Does == verbs.Follows,
		past:      q.readsJournal(),
		noRepeat:  !q.repeatable(),
		stays:     q.stays,
		checkin:   q.Verb == proto.Request_CHECKIN && q.Idempotent,
		valueSize: q.valueSize(),
		onlyNames: q.Msg.Page != nil && q.Msg.Page.GetParts()&int32(proto.Page_VALUES) == 0,
	}
	c.valueBytes += p.valueSize
	if p.valueSize >= largeValues {
		c.largeWrites++
	}
	if p.isStream {
		c.streams++
	}
	if kind := q.kind(c.Cluster.seen.Load()); kind != neverLate {
		q.sent = c.age()
		if c.calls.least > 0 {
			p.kind, p.sent = kind, q.sent
			c.beginTiming(kind, q.sent)
		}
	}
	c.requests[q.tag] = p
}

// removeRequest removes p from the open requests. mu is held.
func (c *Conn) removeRequest(tag int32, p openRequest) {
	delete(c.requests, tag)
	c.valueBytes -= p.valueSize
	if p.valueSize >= largeValues {
		c.largeWrites--
	}
	if p.isStream {
		c.streams--
	}
	if p.kind != neverLate {
		c.calls.backlogs[p.kind].Remove()
		c.reviseLateness()
	}
}

// Flush writes the requests that are only queued: see Manager.QueueCall and Manager.NewHeldStream.
func (c *Conn) Flush() {
	c.mu.Lock()
	c.unlockAndFlush()
}

// unlockAndFlush releases mu and writes the queued output. A single call is written at once. If
// there are many, the first writer lets other goroutines run before it writes, so a burst of calls
// takes few writes.
func (c *Conn) unlockAndFlush() {
	lead := !c.flushing
	c.flushing = true
	many := len(c.requests)-c.streams > 1
	c.mu.Unlock()
	if !lead {
		return
	}
	if many {
		runtime.Gosched()
	}

	c.mu.Lock()
	c.flushing = false
	c.mu.Unlock()
	c.frames.Flush()
}

// cancelRequest cancels the request of s with that tag. It returns false if the request was
// completed, or is about to be. The answer to the CANCEL is ignored.
func (c *Conn) cancelRequest(tag int32, s sink) bool {
	c.mu.Lock()
	p, ok := c.requests[tag]
	if !ok || p.sink != s {
		c.mu.Unlock()
		return false
	}

	c.removeRequest(tag, p)
	c.queueCancel(tag)
	drained := c.isDrained()
	c.unlockAndFlush()
	if drained {
		c.end(errMoved)
	}
	return true
}

// queueCancel queues a CANCEL for a request. mu is held.
func (c *Conn) queueCancel(tag int32) {
	own := c.nextTag()
	// An error means that the connection ended, which readAnswers handles.
	_ = c.frames.Queue(&proto.Request{
		Tag: &own, Verb: proto.Request_CANCEL.Enum(), OtherTag: &tag,
	})
}

// readAnswers passes answers to their requests until the connection fails.
func (c *Conn) readAnswers() error {
	var a, next proto.Answer
	for {
		if err := c.frames.Read(); err != nil {
			return err
		}
		now := c.age()
		ok, err := c.decodeAnswer(&a)
		for a, next := &a, &next; ok; a, next = next, a {
			ok, err = c.decodeAnswer(next)
			c.deliverAnswer(a, now, ok && next.Tag == a.Tag)
		}
		if err != nil {
			return err
		}
		if c.readerMustFlush {
			c.readerMustFlush = false
			c.Flush()
		}
		next = proto.Answer{} // it would keep a large input buffer in memory
	}
}

// decodeAnswer decodes the next buffered answer into a. ok is false if there is none, or it is malformed.
func (c *Conn) decodeAnswer(a *proto.Answer) (ok bool, _ error) {
	frame, ok := c.frames.Next()
	if !ok {
		return false, nil
	}
	if err := a.Decode(frame); err != nil {
		return false, fmt.Errorf("cannot decode the node's response: %w", err)
	}
	return true, nil
}

// hasAnsweredAfter reports whether the node has answered a request that was sent after the one with a tag.
func (c *Conn) hasAnsweredAfter(tag int32) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return tag < c.maxAnswered
}

// deliverAnswer passes an answer to its request. Answers to cancelled requests are dropped. For
// isFollowed, see Reply.isFollowed.
func (c *Conn) deliverAnswer(a *proto.Answer, now reconnect.Time, isFollowed bool) {
	c.mu.Lock()
	if a.Tag <= c.lastTag { // a higher tag is from before the tags wrapped around
		c.maxAnswered = max(c.maxAnswered, a.Tag)
	}
	cluster := c.Cluster
	p, ok := c.requests[a.Tag]
	// The first answer to a FOLLOW can name a revision in the future.
	if a.Flags != int32(proto.Response_VALID) || ok && !p.follows {
		cluster.noteRev(a.Rev)
	}
	if c.silence != nil {
		c.heard.Store(true)
		notify(c.wake)
	}
	if c.sick.Load() != a.Sick {
		c.sick.Store(a.Sick)
		notify(c.wake)
	}
	if a.Crowded {
		c.crowded.Store(true)
		notify(c.wake)
	}
	c.noteStamp(a)

	if ok && (!p.isStream || a.Failed || a.Flags&int32(proto.Response_DONE) != 0) {
		c.removeRequest(a.Tag, p)
	}
	if p.kind != neverLate {
		c.timeAnswer(a.Tag, &p, now)
	}

	drained := c.isDrained()
	c.mu.Unlock()
	if ok {
		var r Reply
		if p.onlyNames && len(a.Path) > 0 {
			r = c.names.newReply(a)
		} else {
			r = newReply(a)
		}
		if r.isFollowed = isFollowed; a.Failed {
			r.Err = decodeRefusal(a, c.login.Load().printableUser())
		}
		cluster.NoteFile(r.Path, r.Rev)
		p.takeReply(r)
	}
	if drained {
		c.end(errMoved)
	}
}

// takeRequests removes the open requests that match, except a Session's renewals, and returns their
// sinks. It cancels those that can keep the node busy. mu is held.
func (c *Conn) takeRequests(matches func(openRequest) bool) (taken []sink) {
	c.wakeSenders()
	for tag, p := range c.requests {
		if p.stays || !matches(p) {
			continue
		}
		c.removeRequest(tag, p)
		taken = append(taken, p.sink)
		if p.isStream || p.follows || p.past {
			c.queueCancel(tag)
		}
	}
	return taken
}

// isDrained reports whether a replaced connection has nothing left to do. mu is held.
func (c *Conn) isDrained() bool {
	return c.draining && len(c.requests) == 0 && (!c.keepsReads || len(c.dedicated) == 0)
}

// drain prepares to close a replaced connection. It refuses new requests. Watches and renewals by
// CHECKIN move to the next connection at once, and so do reads, unless keepReads is set. The other
// requests are still answered, and the connection ends after the last answer.
func (c *Conn) drain(keepReads bool) {
	c.mu.Lock()
	c.draining, c.keepsReads = true, keepReads
	c.mu.Unlock()
	c.moveRequests(func(p openRequest) bool { return p.follows || p.checkin || !p.noRepeat && !keepReads })
	c.checkLateness()
}

// moveRequests ends the matching requests of a replaced connection with errMoved, so that their callers
// resend them on the current one. It calls matches with mu held.
func (c *Conn) moveRequests(matches func(openRequest) bool) {
	c.mu.Lock()
	moved := c.takeRequests(matches)
	if !c.isDrained() {
		c.unlockAndFlush()
	} else {
		c.mu.Unlock()
		c.end(errMoved)
	}
	for _, s := range moved {
		s.takeReply(Reply{Err: errMoved})
	}
}

// suspend makes calls treat a silent connection as lost, until resume. So no further write goes to
// a node that may be dead. The socket and the renewals stay open, because the node may only be busy.
func (c *Conn) suspend(why error) {
	c.mu.Lock()
	c.silence = why
	c.heard.Store(false)
	lost, dedicated := c.takeRequests(func(openRequest) bool { return true }), slices.Clone(c.dedicated)
	c.unlockAndFlush()
	for _, s := range lost {
		s.takeReply(Reply{Err: why, sent: true})
	}
	for _, other := range dedicated {
		other.end(why)
	}
}

func (c *Conn) resume() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.silence = nil
}

// postRequest sends a request without waiting for room in the output, also on a connection that
// refuses calls. If s is nil, it drops the answer.
func (c *Conn) postRequest(q *Request, s sink) {
	c.mu.Lock()
	defer c.unlockAndFlush()
	c.queueRequest(q, s)
}

// queueRequest is postRequest without the flush. mu is held.
func (c *Conn) queueRequest(q *Request, s sink) {
	if c.err != nil {
		return
	}
	q.tag = c.nextTag()
	if s != nil {
		c.addRequest(q, s, false)
	}
	// An error means that the connection ended, which readAnswers handles.
	_ = c.frames.Queue(&q.Msg)
}

// notify puts a token into a channel of capacity 1, unless it has one.
func notify(ready chan<- struct{}) {
	select {
	case ready <- struct{}{}:
	default:
	}
}
