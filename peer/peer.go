package peer

import (
	"cmp"
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/past"
	"github.com/ha/doozer/internal/sys/lookup"
	"github.com/ha/doozer/internal/sys/netenv"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/peer/internal/bootstrap"
	"github.com/ha/doozer/peer/internal/clock"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/sessions"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/server"
	"github.com/ha/doozer/store"
)

// drainTimeout is how long a node that shuts down waits for the connections of clients to finish.
const drainTimeout = 500 * time.Millisecond

// Run runs a node. It listens, starts a cluster or attaches to one, and serves until ctx ends. It
// returns nil when all of its goroutines have ended. An error says in one line why the node could
// not start, or could not continue.
func Run(ctx context.Context, cfg Config) error {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return err
	}

	ctx, endLookups := lookup.Ensure(ctx)
	defer endLookups()
	port, err := openPort(ctx, &cfg)
	if err != nil {
		return err
	}
	defer port.Close()

	if cfg.Private != nil {
		private := proto.NewHandoffListener(cfg.Private)
		defer private.Close()
		cfg.Private = private
	}

	return runInstances(ctx, cfg, port)
}

// runInstances runs one instance after the other at a port. It opens the next instance only if the
// previous one has given up its cluster.
func runInstances(ctx context.Context, cfg Config, port *proto.HandoffListener) error {
	claim := new(journal.Claim)
	defer claim.Release()
	var previous predecessor
	for pause := time.Duration(0); ; {
		began := time.Now()
		source := cfg.bootstrap()
		source.Claim, source.Wall = claim, netenv.WallClock(ctx)
		previous.passTo(source)
		in, err := openInstance(ctx, cfg, port, source)
		if errors.Is(err, context.Canceled) && ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return err
		}

		previous.tree, source.Memory = nil, nil // These references would keep a second tree in memory.
		why := in.serve(ctx)
		if !errors.Is(why, errGivenUp) {
			return why
		}
		previous.recordFindings(in, why)
		if !previous.planReturn(&cfg, in, why) {
			return why
		}

		cfg.Log.Warn("looking for the cluster again", "why", why)
		pause = nextPause(pause, time.Since(began))
		if !wait.Sleep(ctx, pause) {
			return nil
		}
	}
}

// predecessor holds what a node that has given up its cluster leaves to the next node in the same
// process. The first node gets the zero value.
type predecessor struct {
	tree     *store.Store       // the old node's tree, which the next node offers for a recovery
	rejoin   *recovery.State    // the cluster to join, if the next node can only attach
	findings bootstrap.Findings // what the old node has learned about its cluster
	decision *proto.Decision    // the operator's decision that ended the old node, or nil
}

// passTo adds the predecessor's state to the settings with which the next node looks for a tree.
func (p *predecessor) passTo(source *bootstrap.Config) {
	source.Memory, source.Rejoin = p.tree, p.rejoin
	source.Earlier, source.Decision = p.findings, p.decision
}

// recordFindings keeps what an instance knew when it gave up its cluster with the error why.
func (p *predecessor) recordFindings(in *instance, why error) {
	n := in.node
	p.findings = in.start.Findings
	p.findings.Unconfirmed = n.unconfirmed.Load()
	p.findings.Founded = p.findings.Founded && !n.isServing()

	decided, _ := errors.AsType[decidedError](why)
	p.decision = decided.decision
	if decided.supersededBy != nil {
		p.findings.SupersededBy = decided.supersededBy
	} else if own := n.ownReply().State.Line; n.isServing() && bootstrap.Outdates(own, p.findings.SupersededBy) {
		p.findings.SupersededBy = own
	}
}

// planReturn decides how the next node finds the cluster: it either offers the old tree to the other
// nodes, or attaches to the cluster that the error why names, which changes cfg. planReturn returns
// false if neither is possible. No further node may start then, since it could found an empty cluster.
func (p *predecessor) planReturn(cfg *Config, in *instance, why error) bool {
	if cfg.meetsOthers() {
		p.tree = in.node.memory()
		return true
	}
	next, isContinued := errors.AsType[continuedError](why)
	if !isContinued {
		return false
	}
	cfg.Attach = in.start.Attach // This list includes the addresses that Config.Locate has returned.
	cfg.attachOnlyTo(next.addr)
	p.rejoin = &next.state
	return true
}

// nextPause returns how long to wait before the next node looks for the cluster. It is 0 after a
// node that lived for long, and doubles while nodes give up at once, since each copies the tree.
func nextPause(before, lived time.Duration) time.Duration {
	if lived >= shortLife {
		return 0
	}
	return min(max(2*before, minPause), maxPause)
}

const (
	shortLife = 3 * time.Second
	minPause  = 20 * time.Millisecond
	maxPause  = 2 * time.Second
)

// instance is a node with its server and its listener. Run opens another one each time a node has
// given up its tree.
type instance struct {
	node     *node
	loop     *loop
	server   *server.Server
	port     *portLease
	past     *past.Reader     // reads old states of the tree for the server
	listener net.Listener     // wraps port, with TLS if that is configured
	start    bootstrap.Result // the tree and the findings with which the node began

	tlsErrors handshake.LimitedLog

	announcing sync.Mutex
	announced  bool // Config.Ready was called
	ending     bool // The node is ending, so Config.Ready must not be called.
}

// openInstance returns an instance that has its tree, from source. Its goroutines do not run yet.
// cfg has its defaults. After an error the port is closed.
func openInstance(
	ctx context.Context, cfg Config, port *proto.HandoffListener, source *bootstrap.Config,
) (in *instance, err error) {
	in = &instance{port: leasePort(ctx, port)}
	l := net.Listener(in.port)
	defer func() {
		if err != nil {
			l.Close()
		}
	}()

	var started atomic.Pointer[api.Limits]
	if cfg.Keys != nil {
		in.tlsErrors.To = cfg.Log
		l = listenTLS(l, &cfg, &started, &in.tlsErrors)
	}
	if source.AnswersWhileWaiting() {
		l = proto.NewHandoffListener(l)
	}

	in.listener = l
	me := cfg.newIdentity(dialableAddr(&cfg, l.Addr()))
	me.Clock = clock.New(me.ID, source.Wall)
	if in.start, err = bootstrap.FindTree(ctx, *source, me, l); err != nil {
		return nil, err
	}

	cfg.Attach = in.start.Attach
	if err = cfg.checkCertificate(me.Addr); err != nil { // the address may have become known only now
		return nil, err
	}
	if in.node, in.loop, err = newNode(ctx, &cfg, me, in.start.Tree); err != nil {
		return nil, err
	}

	n := in.node
	n.unconfirmed.Store(in.start.Unconfirmed)
	in.past = past.New(n.st, cfg.OldFiles)
	in.server, err = server.New(in.serverConfig(&cfg, me.Journal))
	in.loop.isolation.spread = n.Spread
	started.Store(n.limits)
	cfg.warnFewFiles()
	return in, err
}

// serverConfig returns the settings of the server for the instance's node. journal is the id of the
// node's journal.
func (in *instance) serverConfig(cfg *Config, journal string) server.Config {
	n := in.node
	return server.Config{
		Node:    n,
		Store:   n.st,
		Log:     cfg.Log,
		Warn:    n.remoteErrors.Warn,
		Peer:    n.acceptPeer,
		Pollers: n.pollers,

		Congested: &n.congested,
		Closed:    n.reasonClosed,
		Journal:   journal,
		Secrets:   cfg.Secrets,
		Counts:    &n.counts,
		Saved:     n.noteSaved,
		Feed:      &n.feed,
		Past:      in.past,

		JournalWrongUpTo: in.start.WrongUpTo,
		JournalDiscards:  in.start.Discards,
	}
}

// dialableAddr returns the address at which others reach a node: the advertised one, or the
// configured one. Port 0 stands for the port that the listener got.
func dialableAddr(cfg *Config, got net.Addr) string {
	asked := cmp.Or(cfg.Advertise, cfg.Addr)
	host, advertised, _ := net.SplitHostPort(asked) // Config.validate has checked the address.
	_, port, err := net.SplitHostPort(got.String())
	if err != nil || cfg.Advertise != "" && advertised != "0" {
		return asked
	}
	return net.JoinHostPort(host, port)
}

// serve runs all parts of a node until ctx ends, the listener fails, or the node gives up its cluster.
func (in *instance) serve(ctx context.Context) error {
	n := in.node
	var parts sync.WaitGroup
	if n.isFounding() || !n.isServing() {
		parts.Go(in.announceOnceServing)
	} else {
		in.announceReady()
	}

	for _, task := range in.tasks() {
		parts.Go(func() { task(n.life.ctx) })
	}
	for _, p := range n.pollers {
		parts.Go(p.Run)
	}
	served := make(chan error, 1)
	parts.Go(func() { served <- in.server.Serve(in.listener) })
	if private, ok := n.cfg.Private.(*proto.HandoffListener); ok {
		parts.Go(func() { in.servePrivate(private) })
	}

	var err error
	select {
	case <-ctx.Done():
		n.life.startLeaving()
		in.node.limits.HandOver.Expect()
		n.members.Leave(n.life.ctx, in.moveClients) // hands over the slot, and then the clients
	case err = <-served:
	case err = <-n.life.failed:
		in.prepareNext(err)
	}
	in.shutdown()
	parts.Wait()
	n.audit.Flush()
	return err
}

// tasks returns the node's background tasks. Each gets a goroutine, and a context that ends with
// the node.
func (in *instance) tasks() []func(context.Context) {
	n := in.node
	keeper := &sessions.Keeper{Node: n, Store: n.st, Log: n.cfg.Log, Now: n.now, Wall: n.wall}
	return []func(context.Context){
		// Consensus and membership.
		in.loop.run,
		func(ctx context.Context) { n.members.Run(ctx, n.life.serving) },
		n.members.RemoveDeadNodes,
		n.followSyncs,

		// Sessions, TTLs and clients.
		n.releaseGrants,
		n.onceServing(keeper.Expire),
		n.onceServing(keeper.ExpireFiles),
		n.onceServing(keeper.CleanUp),
		n.onceServing(keeper.TidyLeases),
		n.onceServing(in.balanceClients),
		n.followLeavingNodes,
		n.onceServing(n.recordUsers),
		n.onceServing(n.endMemberships),

		// Recovery, and contact with other clusters.
		n.reattachWhenLost,
		n.keepAnnouncing,
		n.giveUpWithoutCommit,
		n.meetOtherClusters,
		n.removePermit,
		n.onceServing(n.refreshSuperseder),

		// Detection of differing trees and lost writes.
		n.onceServing(n.compareTrees),
		n.onceServing(n.recordUnconfirmed),
		n.onceServing(n.recordBackupLosses),
		n.onceServing(in.recordGivenUp),

		// Status, metrics and warnings.
		n.checkMembers,
		n.recovery.Run,
		n.counts.TCP.Run,
		n.counts.HTTP.Run,
		n.members.LogSlowMembers,
		n.warnBadQuotas,
		keeper.WarnBadTime,
		n.remoteErrors.Run,
		in.tlsErrors.Run,
	}
}

// servePrivate serves the clients of Config.Private until the node ends.
func (in *instance) servePrivate(private *proto.HandoffListener) {
	err := in.server.ServePrivate(private.Until(in.node.life.ctx))
	if !errors.Is(err, server.ErrServerClosed) {
		in.node.cfg.Log.Error("the private socket failed", "err", err)
	}
}

// announceOnceServing calls announceReady when the members have agreed on a first change, and the
// node serves clients. The first change needs a quorum, but no client.
func (in *instance) announceOnceServing() {
	n := in.node
	agreed := func() bool { return !n.isFounding() }
	if n.awaitTree(n.life.ctx, "/**", agreed) && n.awaitServing(n.life.ctx, n.cfg.reportWait) {
		in.announceReady()
	}
}

// prepareNext prepares for the node that this process starts next, if the error why says that this node
// gives up its cluster. It keeps the port open, and calls Config.GivesUp if Config.Ready was called.
func (in *instance) prepareNext(why error) {
	if !errors.Is(why, errGivenUp) {
		return
	}
	in.port.keepOpen()
	in.announcing.Lock()
	defer in.announcing.Unlock()
	in.ending = true
	if in.announced && in.node.cfg.GivesUp != nil {
		in.node.cfg.GivesUp(why)
	}
}

// announceReady reports that the node serves.
func (in *instance) announceReady() {
	in.announcing.Lock()
	defer in.announcing.Unlock()
	if in.ending {
		return
	}

	in.announced = true
	n := in.node
	if n.cfg.Ready != nil {
		n.cfg.Ready(Started{
			ID:      n.me.ID,
			Cluster: n.me.Cluster,
			Addr:    n.me.Addr,
			Store:   n.st,
			Local:   n,
			Past:    in.past,
			Counts:  &n.counts,
			Warn:    n.remoteErrors.Warn,
			Joined:  n.members.Joined(),
		})
	}

	if tree := in.start.Tree; tree.From != "" {
		n.cfg.Log.Info("attached", "to", tree.From, "rev", tree.Consensus.Applied, "bytes", tree.Bytes)
	}
	if n.cfg.usesSeeds() {
		n.members.WarnFewSlots(n.cfg.Members)
	}
}

// shutdown closes the connections of clients, and then ends everything else.
func (in *instance) shutdown() {
	ctx, cancel := context.WithTimeout(context.Background(), drainTimeout)
	defer cancel()
	_ = in.server.Shutdown(ctx) // requests that are late end with their connections
	in.node.life.close()
	for _, p := range in.node.pollers {
		p.Close()
	}
}
