package conn

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/ha/doozer/client/internal/reconnect"
	"github.com/ha/doozer/internal/clientlog"
	"github.com/ha/doozer/internal/sys/lookup"
	"github.com/ha/doozer/internal/sys/socket"
	"github.com/ha/doozer/proto"
)

// linkLoop is the I/O around a client's state machine (reconnect.Machine). It reports what happens to
// the links, and carries out the resulting actions. One goroutine at a time runs it: first Dial's, and
// then a background goroutine. Blocking work runs in further goroutines, which deliver their results
// through Manager.post.
type linkLoop struct {
	*Manager
	machine reconnect.Machine
	epoch   time.Time // the time that the state machine counts from
	timer   *time.Timer
	due     <-chan time.Time // the timer's channel; nil without a deadline, which makes each tick cheaper

	ticks     <-chan time.Time
	hasTicked bool // the first tick has fired, and started the periodic ticker

	dialing  context.Context  // parent context of new links: first Dial's, then the client's
	links    []*link          // dropLink replaces the slice, so a loop over it may drop links
	failures map[string]error // the latest error of each address in the current search
	startErr error            // why Dial fails
	move     *move            // the latest request to move that was passed to the state machine

	prefetched reconnect.Addresses
	rotation   lookup.Rotation // cycles through the IP addresses of a host name that nodes share
}

// link is an attempt to connect, and the connection that it becomes.
type link struct {
	id     reconnect.LinkID
	addr   string
	ctx    context.Context // ends when the link becomes current or is dropped
	cancel context.CancelFunc

	nc    net.Conn // the TCP connection, until beginHandshake takes it over
	conn  *Conn    // nil while a handshake owns it
	about clusterFacts
	sick  bool // the value of Conn.sick last reported to the state machine
	late  bool // the value of Conn.late last reported to the state machine

	socket atomic.Pointer[syscall.RawConn] // the latest socket of a dial at the client's start, or nil
}

func newLinkLoop(cm *Manager, startWithin time.Duration) *linkLoop {
	cfg := reconnect.Config{
		Keepalive: cm.cfg.Keepalive, MaxBackoff: cm.cfg.MaxBackoff, GiveUp: cm.cfg.GiveUp,
		Pinned: cm.cfg.Pinned, Patient: cm.cfg.Patient, AnyDistance: cm.cfg.Journal != "", StartWithin: startWithin,
	}
	timer := time.NewTimer(0)
	return &linkLoop{
		Manager:  cm,
		machine:  *reconnect.New(cfg, rand.New(rand.NewPCG(rand.Uint64(), rand.Uint64()))),
		epoch:    time.Now(),
		timer:    timer,
		due:      timer.C,
		failures: make(map[string]error),
		move:     new(move),
	}
}

// start makes the first connection, and then keeps the client connected in the background.
func (lp *linkLoop) start(ctx context.Context) error {
	lp.dialing = ctx
	for !lp.HasConnected() {
		if lp.startErr == nil && !lp.handleNext(ctx) {
			lp.startErr = lp.interruptedStart(ctx.Err())
		}
		if lp.startErr != nil {
			lp.dropAll()
			close(lp.loopEnded)
			return lp.startErr
		}
	}

	lp.dialing = lp.ctx
	lp.step(reconnect.Timer{}) // passes the addresses from the handshake to the state machine
	if lp.cfg.Keepalive > 0 {
		first, _ := lp.current.Load().AlignPause(lp.tickPeriod())
		lp.ticks = time.After(first)
	}
	lp.running.Go(func() {
		defer close(lp.loopEnded)
		for lp.machine.State() != reconnect.Closed && lp.handleNext(lp.ctx) {
		}
		lp.dropAll()
	})
	return nil
}

func (lp *linkLoop) tickPeriod() time.Duration {
	return max(lp.cfg.Keepalive/reconnect.TicksPerKeepalive, 1)
}

// interruptedStart returns the error of a Dial whose context has ended.
func (lp *linkLoop) interruptedStart(why error) error {
	var lookups failures
	for _, l := range lp.links {
		if err := lp.dialer.names.Failure(l.addr); err != nil {
			lookups = append(lookups, err)
		}
	}
	if lp.cfg.Patient && len(lookups) == 0 {
		return fmt.Errorf("%w: %w", lp.LatestFailure(), why)
	}
	return unreachableError(slices.Concat(sortFailures(lp.failures).notAdmitted(), lookups, failures{why}))
}

// handleNext waits for something to happen, and handles it. It returns false when ctx has ended.
func (lp *linkLoop) handleNext(ctx context.Context) bool {
	select {
	case <-ctx.Done():
		return false
	case <-lp.due:
		lp.step(reconnect.Timer{})
	case <-lp.ticks:
		if !lp.hasTicked {
			lp.ticks, lp.hasTicked = time.Tick(lp.tickPeriod()), true
		}
		lp.sampleLinks()
	case <-lp.wake:
		lp.readSignals()
	case handle := <-lp.inbox:
		handle(lp)
	}
	return true
}

// step passes an event to the state machine, and sets the timer to the machine's next deadline. Before
// the event, it passes on changed addresses and the node's latest reconnect hint (the period over which
// its clients should spread their reconnects).
func (lp *linkLoop) step(e reconnect.Event) {
	if lp.machine.State() == reconnect.Starting && time.Since(lp.epoch) >= lp.machine.Deadline() {
		lp.reportActivity()
	}
	if addrs, changed := lp.nodes.takeAddresses(); changed {
		known := slices.AppendSeq(slices.Clone(addrs.Given), maps.Values(addrs.Found))
		maps.DeleteFunc(lp.failures, func(addr string, _ error) bool { return !slices.Contains(known, addr) })
		lp.prefetchNames(addrs)
		lp.apply(addrs)
	}
	if cn := lp.current.Load(); cn != nil {
		if hint, ok := cn.takeHint(); ok {
			lp.apply(hint)
		}
	}
	lp.apply(e)
	lp.due = nil
	if at := lp.machine.Deadline(); at != reconnect.Never {
		lp.timer.Reset(at - time.Since(lp.epoch))
		lp.due = lp.timer.C
	}
}

// reportActivity asks the kernel about the attempts of a starting client, and tells the state machine about the
// one that was active last. A program is often busy while it starts, and must not take its own delay for the
// silence of a node.
func (lp *linkLoop) reportActivity() {
	latest := reconnect.Active{Ago: reconnect.Never}
	for _, l := range lp.links {
		if rc := l.socket.Load(); rc != nil {
			if quiet, ok := socket.QuietFor(*rc); ok && quiet < latest.Ago {
				latest = reconnect.Active{Link: l.id, Ago: quiet}
			}
		}
	}
	if latest.Link != 0 {
		lp.apply(latest)
	}
}

// maxPrefetches limits the lookups for one change of the addresses. Further names wait for a dial.
const maxPrefetches = 32

// prefetchNames looks up the names of new nodes, so that a failover needs no name server. A node
// that has restarted counts as new, since it may have moved.
func (lp *linkLoop) prefetchNames(now reconnect.Addresses) {
	var added []string
	if !slices.Equal(now.Given, lp.prefetched.Given) {
		added = slices.Clone(now.Given)
	}
	for id, addr := range now.Found {
		if lp.prefetched.Found[id] != addr {
			added = append(added, addr)
		}
	}
	for _, addr := range added[:min(len(added), maxPrefetches)] {
		lp.dialer.names.Prefetch(addr)
	}
	lp.prefetched = now
}

// apply gives the state machine one event, and carries out its actions.
func (lp *linkLoop) apply(e reconnect.Event) {
	for _, action := range lp.machine.Step(time.Since(lp.epoch), e) {
		switch a := action.(type) {
		case reconnect.Connect:
			lp.connectLink(a)
		case reconnect.Handshake:
			lp.beginHandshake(lp.findLink(a.Link), a.Limit)
		case reconnect.Repeat:
			lp.repeatLateCalls(lp.findLink(a.Link))
		case reconnect.Use:
			lp.useLink(a)
		case reconnect.Drop:
			lp.dropLink(lp.findLink(a.Link), errMoved)
		case reconnect.Suspend:
			lp.suspendConn(lp.findLink(a.Link).conn, a.Silence)
		case reconnect.Resume:
			lp.resumeCurrent()
		case reconnect.Ping:
			lp.findLink(a.Link).conn.postRequest(&localCall(proto.Request_REV).askForStamp().Request, nil)
		case reconnect.CheckQuorum:
			lp.checkQuorum(lp.current.Load(), a.Timed)
		case reconnect.AskProgress:
			if cn := lp.current.Load(); a.WithRenewal {
				cn.progressDue.Store(true)
			} else {
				cn.askProgress()
			}
		case reconnect.Measure:
			lp.measureDistance(lp.current.Load())
		case reconnect.Stay:
			lp.endMove(lp.move, a.Pause)
		case reconnect.RoundFailed:
			lp.failRound(a.Silent)
		case reconnect.Enter:
			lp.enterState(a.From, a.To)
		}
	}
}

// sampleLinks gives the state machine a tick for each connection.
func (lp *linkLoop) sampleLinks() {
	for _, l := range lp.links {
		if cn := l.conn; cn != nil {
			lp.step(reconnect.Tick{
				Link: l.id, Progress: cn.frames.Progress(), ValueBytes: cn.bytesInTransit(),
				Renewed: cn.renewed.Swap(false), NeedsProgress: lp.needsProgress.Load(),
			})
		}
	}
}

// readSignals turns the flags that calls and connection readers have set into events for the state
// machine. Those goroutines must not block, so they only set a flag and signal wake.
func (lp *linkLoop) readSignals() {
	// Read this flag first, so that the loop below sees the connection loss that made the call wait.
	callWaits := lp.callWaits.Swap(false)
	for _, l := range lp.links {
		switch {
		case l.conn == nil:
		case l.conn.endReason() != nil:
			lp.failLink(l, l.conn.wrapError(l.conn.endReason()))
		case l.conn.heard.Swap(false):
			lp.step(reconnect.Heard{Link: l.id})
		}
		lp.reportSickness(l)
	}
	if m := lp.requestedMove(); m != nil && m != lp.move {
		lp.move = m
		lp.step(reconnect.CallRefused{})
	}
	if callWaits {
		lp.step(reconnect.CallWaits{})
	}
	lp.reportLoad()
}

// reportLoad tells the state machine whether calls are late at the current node, and whether that node
// has asked the client to move.
func (lp *linkLoop) reportLoad() {
	l := lp.linkOf(lp.current.Load())
	if l == nil {
		return
	}
	if l.conn.late.Load() != l.late {
		l.late = !l.late
		lp.step(reconnect.Lateness{Link: l.id, Late: l.late})
	}
	if l.conn.crowded.Swap(false) {
		lp.step(reconnect.NodeCrowded{})
	}
}

// repeatLateCalls sends the late calls to the node of l too, so that the client can move there if that
// node answers first. If the calls cannot be repeated there, it reports the node as the faster one
// anyway, because the node has just answered a quorum check.
func (lp *linkLoop) repeatLateCalls(l *link) {
	if cur := lp.current.Load(); !cur.Cluster.isOther(l.conn.Cluster) && l.conn.knowsSecret(*lp.dialer.secret.Load()) {
		lp.setSecond(l.conn)
		if onlyStreams := cur.wakeLateCalls(); !onlyStreams {
			return
		}
	}
	lp.running.Go(func() { lp.postResult(l, func() { lp.noteOvertaking(l.conn) }) })
}

// noteOvertaking tells the state machine that cn has answered a late call before the current connection.
func (lp *linkLoop) noteOvertaking(cn *Conn) {
	if l := lp.linkOf(cn); l != nil {
		lp.step(reconnect.Overtook{Link: l.id})
	}
}

// linkOf returns the link of a connection, or nil.
func (lp *linkLoop) linkOf(cn *Conn) *link {
	if i := slices.IndexFunc(lp.links, func(l *link) bool { return l.conn == cn }); cn != nil && i >= 0 {
		return lp.links[i]
	}
	return nil
}

// reportSickness tells the state machine if the node of a link has become sick, or has recovered.
func (lp *linkLoop) reportSickness(l *link) {
	if l.conn != nil && l.conn.sick.Load() != l.sick {
		l.sick = !l.sick
		lp.step(reconnect.Sickness{Link: l.id, Sick: l.sick})
	}
}

// postResult runs handle in the loop's goroutine, to deliver a result of the connection attempt l. It
// returns false if the attempt was dropped. The caller must then close any connection that it holds.
func (lp *linkLoop) postResult(l *link, handle func()) bool {
	handled := make(chan bool, 1)
	return lp.post(l.ctx, func(*linkLoop) {
		isOpen := l.ctx.Err() == nil
		if isOpen {
			handle()
		}
		handled <- isOpen
	}) && <-handled
}

// connectLink adds a link, and dials its address in the background.
func (lp *linkLoop) connectLink(to reconnect.Connect) {
	id, addr := to.Link, to.Addr
	l := &link{id: id, addr: addr}
	l.ctx, l.cancel = context.WithCancel(lp.dialing)
	if to.Shared {
		l.ctx = lookup.WithRotation(l.ctx, &lp.rotation)
	}
	if !lp.HasConnected() {
		l.ctx = lookup.WithSockets(l.ctx, func(rc syscall.RawConn) { l.socket.Store(&rc) })
	}
	lp.links = append(lp.links, l)
	lp.running.Go(func() {
		nc, distance, err := lp.dialer.connect(l.ctx, addr)
		if err != nil {
			lp.postResult(l, func() { lp.failLink(l, err) })
		} else if !lp.postResult(l, func() { l.nc = nc; lp.step(reconnect.Connected{Link: id, Distance: distance}) }) {
			nc.Close()
		}
	})
}

// beginHandshake makes the handshake of a link in the background.
func (lp *linkLoop) beginHandshake(l *link, limit time.Duration) {
	nc, cn, wanted := l.nc, l.conn, lp.move
	l.nc, l.conn = nil, nil
	lp.running.Go(func() {
		ctx, cancel := withAnswerTimeout(l.ctx, l.addr, limit)
		defer cancel()
		if cn == nil {
			var err error
			if cn, err = lp.dialer.openConn(ctx, nc, l.addr); err != nil {
				lp.postResult(l, func() { lp.failLink(l, err) })
				return
			}
		}

		identified := func() { lp.postResult(l, func() { lp.step(reconnect.Identified{Link: l.id, Node: cn.id}) }) }
		about, proof, err := lp.dialer.handshake(ctx, cn, identified)
		if !lp.postResult(l, func() { lp.endHandshake(l, cn, about, err) }) {
			cn.close(ErrClosed)
		} else if err == nil {
			quorum := proof.await(ctx)
			lp.probeHistory(ctx, cn, wanted)
			lp.postResult(l, func() { lp.endProof(l, quorum) })
		}
	})
}

// endHandshake reports the result of a link's handshake to the state machine.
func (lp *linkLoop) endHandshake(l *link, cn *Conn, about clusterFacts, err error) {
	l.conn, l.about = cn, about
	notify(lp.wake) // the connection may have ended meanwhile
	switch {
	case err == nil:
		if lp.cfg.Keepalive > 0 && !lp.cfg.Pinned && lp.cfg.Journal == "" {
			cn.timeCalls(reconnect.LateAfter(lp.cfg.Keepalive), about.latency)
		}
		lp.step(reconnect.Admitted{Link: l.id, Node: cn.id, Foreign: !lp.isOurs(cn)})
	case errors.Is(err, errs.Readonly):
		lp.failures[l.addr] = err
		lp.step(reconnect.NotReady{Link: l.id})
	default:
		lp.failLink(l, err)
	}
}

// endProof tells the state machine whether the node of l has quorum, whether it lacks the revision or
// the verb that a call needs, and whether the current connection is busy with a long read.
func (lp *linkLoop) endProof(l *link, quorum bool) {
	if err := l.conn.endReason(); err != nil {
		lp.failLink(l, l.conn.wrapError(err))
		return
	}
	lp.reportSickness(l)
	cur := lp.current.Load()
	lp.step(reconnect.Proved{
		Link: l.id, Quorum: quorum,
		CannotServe: lp.nodes.hasForgotten(l.conn.id, lp.move.rev) || lp.move.needsNew && l.conn.IsOld(),
		InLongRead:  cur != nil && cur.isInLongRead(),
	})
}

func (lp *linkLoop) failLink(l *link, why error) {
	if l.ctx.Err() == nil { // the link failed before it became the current connection
		lp.failures[l.addr] = why
	}
	lp.step(reconnect.Ended{Link: l.id, Broken: isBroken(why)})
}

// useLink makes a link the current connection, and drains the one before.
func (lp *linkLoop) useLink(use reconnect.Use) {
	l := lp.findLink(use.Link)
	l.cancel()
	clear(lp.failures)
	lp.move = new(move)
	lp.dialer.noteCluster(l.conn, l.about)
	old := lp.current.Load()
	if old != nil && old.Problem() == nil {
		lp.cfg.Log.Info("leaving", "addr", old.addr, "why", use.Why.String())
	}
	if lp.setCurrent(l.conn) && old != nil {
		lp.cfg.Log.Info(clientlog.Connected, "addr", l.addr, "node", l.conn.id)
		old.drain(use.KeepReads)
	}
	lp.second.Store(nil)
	notify(lp.wake) // handle flags that the connection set before it became current
}

// findLink returns a link that has not been dropped.
func (lp *linkLoop) findLink(id reconnect.LinkID) *link {
	return lp.links[slices.IndexFunc(lp.links, func(l *link) bool { return l.id == id })]
}

func (lp *linkLoop) dropLink(l *link, why error) {
	lp.links = slices.DeleteFunc(slices.Clone(lp.links), func(other *link) bool { return other == l })
	l.cancel()
	if nc := l.nc; nc != nil {
		lp.running.Go(func() { nc.Close() })
	}
	switch cn := l.conn; {
	case cn == nil:
	case lp.second.CompareAndSwap(cn, nil) && why == errMoved:
		lp.running.Go(func() { lp.drainSecond(cn) })
	default:
		cn.end(why)
		lp.running.Go(cn.wg.Wait)
	}
}

// drainSecond closes a connection on which late calls were repeated, but first waits up to
// reconnect.DrainLimit for the answers to its open writes. If the first node has refused such a write,
// only the answer on cn can tell whether the write happened.
func (cm *Manager) drainSecond(cn *Conn) {
	cn.drain(false)
	select {
	case <-cn.ended:
	case <-time.After(reconnect.DrainLimit):
	case <-cm.ctx.Done():
	}
	cn.close(errMoved)
}

func (lp *linkLoop) dropAll() {
	for _, l := range lp.links {
		lp.dropLink(l, ErrClosed)
	}
}

func (lp *linkLoop) suspendConn(cn *Conn, silence time.Duration) {
	why := lostError(fmt.Errorf("nothing was heard from the node for %v", silence))
	if lp.cfg.Pinned {
		cn.end(why)
	} else {
		cn.suspend(why)
	}
}

// failRound notes why no node was reached, and asks the client file and the name service again.
func (lp *linkLoop) failRound(silent []string) {
	for _, addr := range silent {
		lp.failures[addr] = cmp.Or(lp.failures[addr], lp.dialer.names.Failure(addr),
			noAnswerError(addr, reconnect.ConnectLimit))
	}
	err := sortFailures(lp.failures).roundError()
	denied, isDenied := errors.AsType[deniedError](err)
	switch {
	case lp.current.Load() == nil && (isDenied || !lp.cfg.Patient):
		lp.startErr = err
		return
	case isDenied:
		lp.failForSecret(denied)
	}
	if len(lp.failures) > 0 { // without addresses, the name service's error says more
		lp.noteFailure(err)
	}
	lp.dialer.file.updateAddrs(lp.nodes)
	lp.findByNameInBackground()
}

// enterState tells the log and the calls about a new state.
func (lp *linkLoop) enterState(from, to reconnect.State) {
	cn := lp.current.Load()
	if from.Serves() && !to.Serves() && lp.ctx.Err() == nil {
		lp.cfg.Log.Warn(clientlog.ConnectionLost, "addr", cn.addr, "err", cn.Problem())
	}
	switch {
	case to == reconnect.Ready:
		clear(lp.failures)
	case to == reconnect.Failing:
		lp.giveUp()
	case to == reconnect.Closed && cn != nil:
		lp.endCalls(cn.endReason())
	}
}
