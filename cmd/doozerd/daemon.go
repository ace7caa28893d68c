package main

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/ha/doozer/cmd/internal/notify"
	"github.com/ha/doozer/internal/health"
	"github.com/ha/doozer/internal/journaling/child"
	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/internal/sys/heap"
	"github.com/ha/doozer/internal/sys/memlimit"
	"github.com/ha/doozer/internal/text/hostport"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/peer"
	"github.com/ha/doozer/proto"
)

// daemon has the parts that run next to a node, and keeps them informed of its state.
type daemon struct {
	cfg     *peer.Config
	room    []any // log attributes with the tree's size limits
	health  *healthChecks
	journal *status.Monitor // nil if the node has no journal
	page    *pageServer
	dns     *dnsPart
	etcd    *etcdPart // nil if etcd's API is not served
	service *serviceManager
	names   *nameService // nil without a name service (-b)

	endsWhenSaved bool // the node exits once it has written a restored journal

	waitsFor atomic.Pointer[proto.Wait] // waitsFor says what the node waits for while it serves no clients.

	phase phase
	end   context.CancelCauseFunc // ends the node
	tasks sync.WaitGroup
	paced sync.Once // starts GC pacing when the node first has a tree
}

// runNode runs the node, its web page, and everything that reports its state.
func runNode(ctx context.Context, opt *options, log *slog.Logger) error {
	liveness := openHealth(opt.peer.Addr, healthTimeout, log)
	defer liveness.close()
	awaitPorts(ctx, opt, log)
	begun, err := prepareNode(opt, log)
	if err != nil {
		return err
	}
	defer begun.close()
	if err := opt.permitNewCluster(); err != nil {
		return err
	}
	if err := begun.awaitSnapshotTime(ctx, opt, log); err != nil || begun.head != nil && ctx.Err() != nil {
		return err
	}
	if err := opt.checkNewVolume(); err != nil {
		log.Error("cannot begin the journal", "err", err)
		liveness.checkUntilStart(opt.checkNewVolume)
	}

	cfg := &begun.cfg
	memory := memlimit.NewReader(os.DirFS("/"))
	opt.reportMemory(cfg, memory)
	limits, etcdHeap := opt.reserveForEtcd(opt.shareMemory(memory.Read()))
	room, journalHeap := opt.fitMemory(cfg, limits)
	life, end := context.WithCancelCause(ctx)
	defer end(nil)
	d := &daemon{
		cfg:     cfg,
		room:    room,
		health:  liveness,
		etcd:    newEtcdPart(opt, cfg, etcdHeap),
		service: &serviceManager{log: log, watchdog: notify.Watchdog()},
		phase:   phase{life: life},
		end:     end,
	}
	d.endsWhenSaved = opt.restored != nil
	d.hookIntoNode(opt)
	backup := backupProgram(journalHeap)
	if cfg.Recover != "" {
		defer d.useJournal(life, backup)()
	}

	d.page = openPage(begun, opt, cfg, append(d.etcd.metrics(), droppedLinesMetric(opt.logQueue)))
	defer d.page.close()
	writer, err := d.startJournal(opt, backup)
	if err != nil {
		return err
	}
	cfg.Private = writer.listener
	d.dns = begun.startDNS(ctx)
	defer d.dns.close()
	d.tasks.Go(func() { d.service.reportStop(life, cfg.Drain+cfg.ExtraDrain) })
	if len(cfg.Attach) > 0 {
		d.nodeWaits(health.ForOthers(health.ForCluster + " at " + strings.Join(cfg.Attach, ", ")))
	}
	if d.endsWhenSaved {
		d.tasks.Go(func() { d.endIfUnsaved(life) })
	}

	writer.await(life)
	err = peer.Run(life, *cfg)
	d.tasks.Go(d.etcd.stop)
	writer.stop()
	if err == nil && ctx.Err() == nil {
		err = context.Cause(life) // a part has stopped the node, such as a failed web UI
	}
	end(nil)
	d.tasks.Wait()
	if err == nil {
		log.Info("doozerd ends", "why", context.Cause(ctx))
	}
	return err
}

// hookIntoNode sets the callbacks by which the node tells the daemon of state changes. It also starts
// watching the TLS files, and sets up the name service.
func (d *daemon) hookIntoNode(opt *options) {
	cfg := d.cfg
	cfg.Waiting, cfg.Ready, cfg.GivesUp = d.nodeWaits, d.nodeStarted, d.nodeGivesUp
	d.waitsFor.Store(new(health.ForOthers(health.ForCluster)))
	cfg.WhyWaiting = func() string { return d.wait().Clause }
	if cfg.Keys != nil {
		go cfg.Keys.Watch(d.phase.life, cfg.Log)
	}
	if opt.names != "" {
		d.names = &nameService{opt.names, opt.tls, cfg.Cluster, cfg.Log}
		cfg.Locate = d.names.locateCluster
	}
}

// useJournal lets the node see the state of its journal, and read the past from it. It postpones
// garbage collection until the node has its tree, or until resume is called.
func (d *daemon) useJournal(life context.Context, backup child.Program) (resume func()) {
	d.journal = status.NewMonitor(d.cfg.Recover)
	d.journal.IsLocked = journal.Locked
	go d.journal.Follow(life) // nothing waits for this goroutine, because the disk may hang
	d.cfg.OwnJournal = d.journal.State
	d.cfg.OldFiles = child.NewPastReader(d.cfg.Recover, backup)

	resume = postponeCollection()
	d.cfg.Ready = func(s peer.Started) {
		resume()
		d.nodeStarted(s)
	}
	return resume
}

// nodeWaits publishes why the node cannot serve yet, on the web page and to the service manager.
func (d *daemon) nodeWaits(why proto.Wait) {
	why.For = d.journal.ExplainWait(why.For)
	d.page.waitFor(why)
	d.waitsFor.Store(&why)
	d.service.reportWait(d.wait())
}

// wait returns the reason why the node does not serve yet, together with the node's address.
func (d *daemon) wait() health.Wait {
	return health.NewWait(waitingAddr(d.cfg), *d.waitsFor.Load())
}

// waitingAddr returns the address to show in messages for a node that has not joined its cluster yet. It
// tries to replace a wildcard host by this machine's IP address or name.
func waitingAddr(cfg *peer.Config) string {
	addr := cmp.Or(cfg.Advertise, cfg.Addr)
	if host, port, err := net.SplitHostPort(addr); err == nil && hostport.IsWildcard(host) {
		system := reachability{net.ResolveTCPAddr, net.InterfaceAddrs}
		// Look for this machine's address in -peers. Skip host names: they need a DNS lookup, which can
		// hang in an outage.
		for _, seed := range cfg.Attach {
			if ip, at, _ := net.SplitHostPort(seed); at == port && net.ParseIP(ip) != nil && system.isOwn(seed) {
				return seed
			}
		}
		if own, err := os.Hostname(); err == nil {
			return net.JoinHostPort(own, port)
		}
	}
	return addr
}

// nodeStarted is called when the node has its tree. It connects the web UI, health checks, DNS and the
// daemon's other parts to the node.
func (d *daemon) nodeStarted(s peer.Started) {
	ctx := d.phase.beginNext()
	d.journal.NoteStart()
	d.paced.Do(func() { go heap.Pace(d.phase.life) })
	if err := d.page.serveNode(s); err != nil {
		d.end(err)
		return
	}
	d.health.watchNode(s.Local)
	if d.endsWhenSaved {
		d.tasks.Go(func() { d.endWhenSaved(ctx, s.Local) })
	}

	d.tasks.Go(func() {
		if d.service.awaitJoin(ctx, s.Joined) {
			d.cfg.Log.Info("doozerd serves",
				slices.Concat([]any{"addr", s.Addr, "web", d.page.url(), "cluster", s.Cluster, "node", s.ID,
					"version", d.cfg.Version, "access", d.cfg.Secrets.String()}, d.room, roleAttrs(ctx, s.Local))...)
			d.service.reportStatus(ctx, s.Local, s.Store)
		}
	})
	if d.names != nil {
		d.tasks.Go(func() { d.names.keepRegistered(ctx, s) })
	}
	d.dns.follow(s)
	d.etcd.start(s.Addr)
}

// nodeGivesUp detaches the daemon's parts from a node that gives up its cluster and looks for it again.
func (d *daemon) nodeGivesUp(error) {
	ctx := d.phase.beginNext()
	d.dns.stopFollowing()
	d.health.forgetNode()
	d.page.stopNode()
	d.nodeWaits(health.ForOthers(health.ForCluster))
	d.tasks.Go(func() { d.service.keepAlive(ctx) })
}

// phase provides a context for each successive period of a node's life. In each period the node either
// serves, or looks for its cluster again after giving it up.
type phase struct {
	life context.Context // the parent context of all phases
	end  context.CancelFunc
}

// beginNext ends the present phase, and returns a context for the next one.
func (p *phase) beginNext() (next context.Context) {
	if p.end != nil {
		p.end()
	}
	next, p.end = context.WithCancel(p.life)
	return next
}
