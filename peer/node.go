package peer

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/audit"
	"github.com/ha/doozer/internal/api/durable"
	"github.com/ha/doozer/internal/api/tally"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/lineage"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/sys/lookup"
	"github.com/ha/doozer/internal/sys/netenv"
	"github.com/ha/doozer/peer/internal/admission"
	"github.com/ha/doozer/peer/internal/census"
	"github.com/ha/doozer/peer/internal/checkup"
	"github.com/ha/doozer/peer/internal/compare"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/membership"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/recoveryreport"
	"github.com/ha/doozer/peer/internal/snapshot"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/server"
	"github.com/ha/doozer/store"
)

// node connects the ports, the links and the upkeep to the loop. It is an api.Node.
type node struct {
	cfg *Config
	me  *handshake.Identity
	// firstCommit is the lowest revision that the first change of a new cluster can have. It is 0 if the
	// cluster had agreed on a change before this node started.
	firstCommit  int64
	st           *store.Store
	durable      *durable.Tracker
	feed         server.JournalFeed // sends changes to this node's journal
	members      *membership.Keeper
	recovery     *recoveryreport.Reporter
	contacts     *contacts
	inbox        *inbox
	exec         *executor
	now          func() int64 // nanoseconds by the monotonic clock
	wall         origin.Clock // the cluster's time
	pollers      []*proto.Poller
	life         lifecycle
	copies       *snapshot.Copies
	counts       tally.Counters
	requestedAt  atomic.Int64         // when requestSavedReports last sent a request
	savedAt      atomic.Int64         // about when the journal last reported a write
	lease        atomic.Int64         // when the read lease ends, as of the latest turn
	hasRead      atomic.Bool          // reads were answered with a read lease since the last tick
	left         leftNodes            // the nodes whose clients may be between two nodes
	reports      reportQueues         // the reports of mirrors on their way to other nodes
	sick         atomic.Bool          // Clients should prefer other nodes: see noteSickness.
	remoteErrors handshake.LimitedLog // logs errors that other programs cause, up to a rate
	linkLog      handshake.LimitedLog // logs links that begin and end
	serving      atomic.Bool          // clients are served: see isServing
	isAlone      atomic.Bool          // no other member has a link to this node
	granting     atomic.Bool          // new ephemeral files may be created: see awaitGrants
	lost         ctl.LostRevs
	restartedAt  time.Time // when this node has replaced an earlier one at its address; zero if there was none
	limits       *api.Limits
	users        rights.Users
	audit        audit.Log
	faults       atomic.Pointer[checkup.Faults] // the faults that checkMembers has found at other members
	statuses     otherStatuses
	trees        *compare.Comparer
	census       census.Census
	// congested says that the links are saturated. The server then stops reading a connection that has
	// many unanswered writes.
	congested atomic.Bool
	// unconfirmed says that the node has given up a differing tree that may have been the right one, and
	// has yet to record that: see recordUnconfirmed.
	unconfirmed atomic.Bool

	parkedForLocks parkedWrites // writes that wait until the cluster grants locks: see awaitGrants
}

// newMachine returns the consensus of a node.
func newMachine(cfg *Config, self consensus.ID, start consensus.State) (*consensus.Machine, error) {
	return consensus.New(consensus.Config{
		Self:        self,
		Alpha:       cfg.Alpha,
		Fill:        cfg.Fill,
		ReadLease:   readLeaseTime,
		PreferReads: cfg.Prefer == PreferReads,
		LogSeqns:    cfg.LogSeqns,
		LogBytes:    cfg.LogBytes,
		Seed:        rand.Uint64(),
	}, start)
}

// newNode makes a node and its loop, which begin with a tree. No part works before instance.serve
// starts its goroutine.
func newNode(ctx context.Context, cfg *Config, me *handshake.Identity, start *snapshot.State) (*node, *loop, error) {
	machine, err := newMachine(cfg, me.ID, start.Consensus)
	if err != nil {
		return nil, nil, fmt.Errorf("cannot start consensus: %w", err)
	}

	st, now := start.Store, netenv.Clock(ctx, monotonicNow)
	n := &node{
		cfg:         cfg,
		me:          me,
		now:         now,
		wall:        me.Clock.Time,
		users:       rights.Users{Now: me.Clock.Time},
		firstCommit: start.FirstCommit,
		st:          st,
		durable:     durable.New(st, recovery.DurableNow),
		contacts:    newContacts(),
		limits:      api.NewLimits(cfg.fittedLimits()),
		trees:       compare.New(me, st, cfg.Log),
		copies:      snapshot.NewCopies(now),
		lost:        lineage.LostIn(st.View()), // Lost revisions change only in a recovery, which starts a new node.
	}
	n.remoteErrors.To, n.linkLog.To = cfg.Log, cfg.Log
	n.audit.Warn, n.audit.Info = cfg.Log.Warn, cfg.Log.Info
	n.recovery = &recoveryreport.Reporter{
		Store: st, Node: me.ID, Journal: me.Journal, Own: cfg.OwnJournal, Log: cfg.Log, Now: now, Wall: n.wall,
	}
	n.census.Store = st
	if hasPredecessor(st.View(), me) {
		n.restartedAt = time.Now()
	}
	n.durable.Awaited = n.requestSavedReports
	n.life.init(ctx)
	me.Offer, me.Tree = n.offerTree, st.View

	changed := make(chan struct{}, 1)
	n.members = n.newKeeper(changed)
	return n, n.newLoop(ctx, machine, changed), nil
}

// newKeeper returns the keeper of the node's membership. The loop wakes it through changed.
func (n *node) newKeeper(changed chan struct{}) *membership.Keeper {
	cfg := n.cfg
	return membership.New(membership.Config{
		Node:         n,
		Me:           n.me,
		Store:        n.st,
		Log:          cfg.Log,
		Now:          n.now,
		Wall:         n.wall,
		Changed:      changed,
		Copies:       n.copies,
		GiveUp:       n.giveUp,
		Timeout:      cfg.Timeout,
		Fill:         cfg.Fill,
		Prefer:       string(cfg.Prefer),
		Pulse:        cfg.Pulse,
		Drain:        cfg.Drain,
		ExtraDrain:   cfg.ExtraDrain,
		MaxBytes:     cfg.MaxBytes,
		MaxBytesFits: cfg.MaxBytesFits,
		TreeRoom:     cfg.TreeRoom,
		FastWrites:   cfg.FastWrites,
		Keys:         cfg.Keys,
		OldSecrets:   cfg.Secrets.HasOld(),
		ExpectsDisk:  cfg.BootstrapOnce,
		Returns:      cfg.meetsOthers(),
	})
}

// newLoop returns the node's loop, and gives the node the executor and the inbox for it.
func (n *node) newLoop(ctx context.Context, machine *consensus.Machine, changed chan struct{}) *loop {
	cfg, st := n.cfg, n.st
	l := &loop{
		node:    n,
		machine: machine,
		ticks:   time.NewTimer(0), // The first tick is due at once.
		applier: applier{
			st: st, changed: changed, durable: n.durable, users: &n.users, log: cfg.Log, audit: &n.audit,
			onCrash: cfg.OnCrash,
		},
		answers: answers{latency: latencyBatch{times: &n.counts.Writes}},
		remotes: make(map[consensus.ID]*remote),
	}
	l.reads.answers = &l.answers
	l.writes = admission.New(admission.Config{
		Log:      machine,
		Clients:  &l.answers,
		Store:    st,
		Disks:    n.durable,
		Wake:     func() { n.inbox.call(func(*loop) {}) },
		MaxBytes: cfg.Limits.Buffers,

		Sessions: &n.census,
	})
	machine.SetMakeRepeatable(l.writes.AddNodeID)

	n.exec = newExecutor(l.runOnce)
	n.inbox = newInbox(n.exec)
	l.setTick = func(d time.Duration) { l.ticks.Reset(netenv.TimerFor(ctx, d)) }
	if netenv.IsReal(ctx) {
		l.openPollers()
	}

	l.applier.readMembers()
	l.applier.changeUsers(nil, func() {})
	return l
}

// openPollers creates one poller for every two processors, which leaves the others to the loop and the
// streams. It creates none if connections cannot be polled. The first poller reads the links, and has
// the timer for ticks.
func (l *loop) openPollers() {
	for range max(1, runtime.GOMAXPROCS(0)/2) {
		p, err := proto.NewPoller(l.exec.pollDone)
		if err != nil {
			if !errors.Is(err, proto.ErrNotPolled) {
				l.cfg.Log.Warn("cannot poll connections, reading each in a goroutine", "err", err)
			}
			break
		}
		l.pollers = append(l.pollers, p)
	}

	if len(l.pollers) == 0 {
		return
	}
	if err := l.pollers[0].Ring(l.exec.tick); err != nil {
		l.cfg.Log.Warn("no timerfd; using the runtime's timers", "err", err)
		return
	}
	l.setTick = l.pollers[0].Alarm
}

// ID is the node's id.
func (n *node) ID() string { return n.me.ID }

// Propose adds the writes that pass all gates to the inbox. The caller must call Hurry afterwards.
func (n *node) Propose(ps []api.Proposal) { n.passGates(gateID, ps) }

// Read answers r at once if there is a read lease. Otherwise it asks the loop for a read point, and the
// caller must call Hurry. For linearizability, the clock is read after the request has arrived, and the
// store after the lease was checked.
func (n *node) Read(r api.Reader) {
	now := n.now()
	sampled := now%readsSampled == 0 // the last digits of the nanoseconds are random enough
	if now < n.lease.Load() {
		if !n.hasRead.Load() { // Load first: a needless Store would invalidate other CPUs' caches.
			n.hasRead.Store(true)
		}
		r.ReadReady(nil)
		r.Flush()
		if sampled {
			n.counts.Reads.Add(time.Duration(n.now()-now), 1)
		}
		return
	}

	if sampled {
		r = &timedReader{r, now, n.now, &n.counts.Reads}
	}
	if !n.inbox.addReader(r) {
		r.ReadReady(api.ErrNoQuorum)
		r.Flush()
	}
}

// Hurry runs the loop for the requests that were added.
func (n *node) Hurry() { n.exec.runPending() }

// acceptPeer takes a connection over from the server after a PEER request: see server.Config.Peer.
func (n *node) acceptPeer(conn *proto.Conn, req *proto.Request, known func()) {
	defer conn.Close()
	if !n.life.addRoutine() {
		return
	}
	defer n.life.routines.Done()

	defer context.AfterFunc(n.life.ctx, func() { conn.Close() })()
	hello, err := handshake.Answer(conn, req, n.me)
	if err == nil || errors.Is(err, handshake.ErrOtherCluster) {
		n.noteCaller(hello)
	}
	switch {
	case n.me.IsExpected(hello, err):
		return
	case err != nil:
		if errors.Is(err, handshake.ErrOtherCluster) {
			n.inbox.call(func(l *loop) { l.noteFree(hello) })
		}
		if errors.Is(err, handshake.ErrSecrets) {
			n.counts.WrongSecrets.Add(1)
		}
		n.remoteErrors.Warn("refused a peer", "from", conn.RemoteAddr(), "err", err)
		return
	}

	known()
	conn.SetMaxFrame(proto.MaxFrame) // Lift the frame limit for unauthenticated connections.
	conn.SetTraffic(&n.counts.Nodes)
	switch {
	case hello.Clients:
		n.sendLoad(conn, req)
	case hello.Watchers:
		n.answerWatchers(conn, req)
	case hello.Want == handshake.NoLink:
		n.answerQuestion(conn)
	case hello.Want != "" && hello.Want != n.me.ID:
		// The caller wants an earlier node at this address. The handshake has told it that this is another
		// node.
	case hello.Snapshot:
		n.inbox.call(func(l *loop) { l.noteCopying(hello) })
		n.sendSnapshot(conn, hello)
	default:
		n.readLink(newLink(conn, hello, hello.Addr, false))
	}
}

// answerQuestion serves the request that can follow a hello which asks for no link (handshake.NoLink).
// Most callers have wanted only the hello, and close the connection.
func (n *node) answerQuestion(conn *proto.Conn) {
	limit := time.AfterFunc(handshake.Timeout, func() { conn.Close() })
	defer limit.Stop()
	var req proto.Request
	if handshake.ReadMessage(conn, &req) != nil {
		return
	}

	var err error
	switch verb := req.GetVerb(); {
	case verb == proto.Request_STATUS && n.cfg.OwnJournal != nil:
		err = n.sendBriefStatus(conn, &req)
	case verb == compare.Verb:
		limit.Stop()
		err = n.trees.Answer(n.life.ctx, conn, req.Value)
	}
	if err != nil {
		n.cfg.Log.Debug("cannot answer a node", "verb", req.GetVerb().String(), "to", conn.RemoteAddr(), "err", err)
	}
}

// dialNode opens a link to a node, and reads it until it ends.
func (n *node) dialNode(id consensus.ID, addr string) {
	mine := n.me.Hello()
	mine.Want = id
	isStale := lookup.Of(n.life.ctx).IsStale(addr)
	conn, hello, err := handshake.Dial(n.life.ctx, addr, n.me, mine)
	switch {
	case errors.Is(err, handshake.ErrOtherCluster): // A node of another cluster will never vote in this cluster.
		hello = &proto.Hello{Id: id, Journal: recovery.JournalOf(n.st.View(), id)}
	case err == nil && hello.Id != id:
		conn.Close()
		err = errors.New("a node with another id answers at this address")
	}
	// Another cluster or another id at the address proves that the wanted node has ended, unless the IP
	// address was stale, and the node may have moved.
	if err != nil && hello != nil && (!isStale || hello.Addr == addr) {
		n.inbox.call(func(l *loop) { l.noteReplaced(id, hello) })
		n.contacts.note(addr, false)
	}

	n.inbox.call(func(l *loop) { l.dialEnded(id) })
	switch {
	case errors.Is(err, handshake.ErrRefused):
		n.remoteErrors.Warn("cannot link", "node", id, "addr", addr, "err", err)
	case err != nil:
		n.cfg.Log.Debug("cannot link", "node", id, "addr", addr, "err", err)
	default:
		defer context.AfterFunc(n.life.ctx, func() { conn.Close() })()
		conn.SetTraffic(&n.counts.Nodes)
		n.readLink(newLink(conn, hello, addr, true))
	}
}

// readLink reads a link until it ends.
func (n *node) readLink(k *link) {
	k.roundTrip = k.conn.RoundTrip()
	n.inbox.addLinkEvent(k, (*loop).linkUp)
	k.ended = k.readMessages(n)
	if errors.Is(k.ended, errMalformed) || errors.Is(k.ended, proto.ErrFrameTooBig) {
		n.remoteErrors.Warn("ended a link", "node", k.id, "from", k.conn.RemoteAddr(), "err", k.ended)
	}
	k.conn.Close()
	n.inbox.addLinkEvent(k, (*loop).linkEnd)
}
