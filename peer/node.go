package peer

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/durable"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/testnet"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/membership"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/recoveryreport"
	"github.com/ha/doozer/peer/internal/snapshot"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/server"
	"github.com/ha/doozer/server/tally"
	"github.com/ha/doozer/store"
)

// node connects the server, the links and the upkeep to the loop. It is a server.Node.
type node struct {
	cfg          *Config
	me           *handshake.Identity
	firstCommit  int64 // the lowest revision that the members can agree on; 0: they have agreed on a change already
	st           *store.Store
	durable      *durable.Tracker
	feed         server.JournalFeed // of the journal next to this node
	members      *membership.Keeper
	recovery     *recoveryreport.Reporter
	inbox        *inbox
	exec         *executor
	now          func() int64 // nanoseconds by the monotonic clock
	pollers      []*proto.Poller
	life         lifecycle
	copies       *snapshot.Copies
	counts       tally.Counters
	awaitedAt    atomic.Int64         // see awaitNews
	lease        atomic.Int64         // consensus.Machine.ReadUntil after the latest turn
	hasRead      atomic.Bool          // reads were answered with a read lease since the last tick
	remoteErrors handshake.LimitedLog // logs errors that other programs cause, up to a rate
	links        handshake.LimitedLog // logs links that begin and end
	serving      atomic.Bool          // clients are served: see isServing
	isAlone      atomic.Bool          // no other member has a link to this node
	granting     atomic.Bool          // new ephemeral files may be created: see awaitGrants
	grants       parkedWrites
	numbered     parkedWrites // that need a higher format: see awaitFormat
	lost         recovery.Lost
	users        rights.Users
}

// newNode makes a node and its loop, which begin with a tree. Each part is complete before another
// one gets it. Only the loop is allocated first, because the executor runs it and it uses all other
// parts. No part works before daemon.serve starts its goroutine.
func newNode(ctx context.Context, cfg *Config, me *handshake.Identity, start *snapshot.State) (*node, *loop, error) {
	machine, err := newMachine(cfg, me, start.Consensus)
	if err != nil {
		return nil, nil, fmt.Errorf("cannot begin: %w", err)
	}

	l := new(loop)
	exec := newExecutor(l.runOnce)
	ticks := time.NewTimer(0) // the first tick
	var pollers []*proto.Poller
	var setTick func(time.Duration)
	if testnet.IsReal(ctx) {
		pollers, setTick = newPollers(exec, cfg)
	}
	if setTick == nil {
		setTick = func(d time.Duration) { ticks.Reset(d) }
	}

	now := testnet.Clock(ctx, monotonicNow)
	n := &node{
		cfg:          cfg,
		me:           me,
		now:          now,
		firstCommit:  start.FirstCommit,
		st:           start.Store,
		inbox:        newInbox(exec),
		exec:         exec,
		pollers:      pollers,
		remoteErrors: handshake.LimitedLog{To: cfg.Log},
		links:        handshake.LimitedLog{To: cfg.Log},
		copies:       snapshot.NewCopies(now),
	}

	n.durable = durable.New(n.st, recovery.DurableNow)
	n.durable.Awaited = n.awaitNews
	n.life.init(ctx)
	n.recovery = &recoveryreport.Reporter{Store: n.st, Journal: me.Journal, Own: cfg.OwnJournal, Log: cfg.Log, Now: now}
	n.lost = recovery.LostIn(n.st.View()) // it changes only between two clusters
	me.Offer = n.offerTree
	changed := make(chan struct{}, 1)
	n.members = n.newMembership(changed)

	*l = loop{
		cfg:     cfg,
		me:      me,
		node:    n,
		inbox:   n.inbox,
		exec:    exec,
		st:      n.st,
		machine: machine,
		ticks:   ticks,
		setTick: setTick,
		applier: applier{st: n.st, changed: changed, durable: n.durable, users: &n.users, log: cfg.Log},
		clients: newClients(cfg, n.st, &n.counts),
		remotes: make(map[consensus.ID]*remote),
	}
	l.applier.readMembers()
	l.applier.changeUsers(nil, func() {})
	return n, l, nil
}

// newMembership returns the part of the node that keeps its slot. changed has an element when the
// members may have changed.
func (n *node) newMembership(changed <-chan struct{}) *membership.Keeper {
	cfg := n.cfg
	return membership.New(membership.Config{
		Node:         n,
		Me:           n.me,
		Store:        n.st,
		Log:          cfg.Log,
		Now:          n.now,
		Changed:      changed,
		Copies:       n.copies,
		Version:      cfg.Version,
		Timeout:      cfg.Timeout,
		Pulse:        cfg.Pulse,
		Drain:        cfg.Drain,
		MaxBytes:     cfg.MaxBytes,
		MaxBytesFits: cfg.MaxBytesFits,
		FastWrites:   cfg.FastWrites,
		Returns:      cfg.usesSeeds(),
	})
}

// newPollers makes as many pollers as keep the machine busy beside the loop and the streams, or
// none if connections cannot be polled. setTick sets the timer of the first one, which runs a turn;
// it is nil if there is none.
func newPollers(exec *executor, cfg *Config) (ps []*proto.Poller, setTick func(time.Duration)) {
	for range max(1, runtime.GOMAXPROCS(0)/2) {
		p, err := proto.NewPoller(exec.pollDone)
		if err != nil {
			if !errors.Is(err, proto.ErrNotPolled) {
				cfg.Log.Warn("cannot poll connections, reading each in a goroutine", "err", err)
			}
			break
		}
		ps = append(ps, p)
	}

	if len(ps) == 0 {
		return nil, nil
	}
	if err := ps[0].Ring(exec.tick); err != nil {
		cfg.Log.Warn("no alarm, ticks are the runtime's", "err", err)
		return ps, nil
	}
	return ps, ps[0].Alarm
}

// ID is the node's id.
func (n *node) ID() string { return n.me.ID }

// Propose adds the writes that pass all gates to the inbox. Hurry has to follow.
func (n *node) Propose(ps []server.Proposal) { n.passGates(gateRights, ps) }

// Read answers r at once if there is a read lease. Otherwise it asks the loop for a read point, and
// Hurry has to follow. It takes the time after the read has arrived, and the store is read after
// the lease was checked.
func (n *node) Read(r server.Reader) {
	now := n.now()
	sampled := now%readsSampled == 0 // the last digits of the nanoseconds are random enough
	if now < n.lease.Load() {
		if !n.hasRead.Load() { // a store would cost the other processors' caches more than a load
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
		r.ReadReady(server.ErrNoQuorum)
		r.Flush()
	}
}

// Hurry runs the loop for the requests that were added.
func (n *node) Hurry() { n.exec.runPending() }

// linkPoller returns the poller for links, or nil.
func (n *node) linkPoller() *proto.Poller {
	if len(n.pollers) == 0 {
		return nil
	}
	return n.pollers[0]
}

// acceptPeer takes a connection over from the server after a PEER request: see server.Config.Peer.
func (n *node) acceptPeer(conn *proto.Conn, req *proto.Request, known func()) {
	defer conn.Close()
	if !n.life.addRoutine() {
		return
	}
	defer n.life.routines.Done()

	stop := context.AfterFunc(n.life.ctx, func() { conn.Close() })
	defer stop()
	hello, err := handshake.Answer(conn, req, n.me)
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
	conn.SetMaxFrame(proto.MaxFrame) // until now it had the limit for unknown connections
	conn.SetTraffic(&n.counts.Nodes)
	switch {
	case hello.Want != "" && hello.Want != n.me.ID:
		// It wants the node that was here before. The answer shows that this is another one.
	case hello.Snapshot:
		n.sendSnapshot(conn, hello)
	default:
		n.readLink(&link{id: hello.Id, addr: hello.Addr, version: handshake.Version(hello), conn: conn})
	}
}

// dialNode opens a link to a node in a new goroutine, which then reads the link.
func (n *node) dialNode(id consensus.ID, addr string) {
	n.life.spawn(func() {
		mine := n.me.Hello()
		mine.Want = id
		conn, hello, err := handshake.Dial(n.life.ctx, addr, n.me, mine)
		if err == nil && hello.Id != id {
			conn.Close()
			err = errors.New("another node answers there")
			n.inbox.call(func(l *loop) { l.noteReplaced(id, hello) })
			n.giveUpIfContinued(addr)
		}
		if errors.Is(err, handshake.ErrOtherCluster) { // the node never votes in this one
			n.inbox.call(func(l *loop) {
				l.noteReplaced(id, &proto.Hello{Id: id, Journal: recovery.JournalOf(l.st.View(), id)})
			})
			n.giveUpIfContinued(addr)
		}

		if err != nil {
			if errors.Is(err, handshake.ErrRefused) {
				n.remoteErrors.Warn("cannot link", "node", id, "addr", addr, "err", err)
			} else {
				n.cfg.Log.Debug("cannot link", "node", id, "addr", addr, "err", err)
			}
			n.inbox.call(func(l *loop) { l.dialEnded(id) })
			return
		}
		defer conn.Close()

		stop := context.AfterFunc(n.life.ctx, func() { conn.Close() })
		defer stop()
		conn.SetTraffic(&n.counts.Nodes)
		k := &link{id: hello.Id, addr: addr, version: handshake.Version(hello), conn: conn, dialed: true}
		n.inbox.call(func(l *loop) { l.dialEnded(id) })
		n.readLink(k)
	})
}

// readLink reads a link until it ends.
func (n *node) readLink(k *link) {
	k.roundTrip = k.conn.RoundTrip()
	n.inbox.addLinkEvent(k, linkUp)
	k.ended = k.readMessages(n)
	if errors.Is(k.ended, errMalformed) || errors.Is(k.ended, proto.ErrFrameTooBig) {
		n.remoteErrors.Warn("ended a link", "node", k.id, "from", k.conn.RemoteAddr(), "err", k.ended)
	}
	k.conn.Close()
	n.inbox.addLinkEvent(k, linkEnd)
}
