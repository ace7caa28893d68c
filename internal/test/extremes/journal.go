package extremes

import (
	"context"
	"io"
	"log/slog"
	"net"
	"time"

	"github.com/ha/doozer/internal/journaling/child"
	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/internal/journaling/writer"
	"github.com/ha/doozer/internal/sys/fsenv"
	"github.com/ha/doozer/internal/sys/netenv"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/test/kit/memcluster"
	"github.com/ha/doozer/internal/test/kit/memdisk"
	"github.com/ha/doozer/internal/test/kit/memnet"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/peer"
)

const journalDir = "/data"

// startWithJournal starts a single node as doozerd -data-dir does, on a disk in memory.
func (c *Cluster) startWithJournal(cfg peer.Config) *memcluster.Node {
	disk := memdisk.New(c.seed)
	c.disk = disk.Start()
	ctx := fsenv.With(virtual.Context(c.t), c.disk)
	program := child.Program{
		Find:    func() (string, error) { return child.ProgramName, nil },
		StandIn: backupProgram{disk, virtual.Network(c.t).AddHost("10.0.0.1").Start(), c.journalTime},
	}
	monitor := status.NewMonitor(journalDir)
	go monitor.Follow(ctx)
	supervisor := child.Start(child.Config{
		Program: program, Dir: journalDir, Log: slog.New(slog.DiscardHandler), Monitor: monitor, Waits: func(string) {},
	})
	c.t.Cleanup(supervisor.Stop)
	supervisor.Await(ctx)

	cfg.Recover, cfg.OwnJournal, cfg.Private = journalDir, monitor.State, supervisor.Listener()
	cfg.OldFiles = child.NewPastReader(journalDir, program)
	n := memcluster.StartNodeOn(c.t, c.disk, cfg)
	poll.Until(c.t, "the node is a member", n.Writable)
	return n
}

// backupProgram is doozer-backup as the child of a node. It implements child.StandIn.
type backupProgram struct {
	disk     *memdisk.Disk
	net      *memnet.Process
	readTime time.Duration // stands for the start of a process, and for its work
}

// start returns the context of a new process, and a function that releases its files.
func (b backupProgram) start(ctx context.Context) (_ context.Context, exit func()) {
	disk := b.disk.Start()
	return fsenv.With(netenv.With(ctx, b.net), disk), disk.Kill
}

// Write implements child.StandIn.
func (b backupProgram) Write(node child.Parent) error {
	life, exit := b.start(node.Life)
	defer exit()
	writer.RunChild(journalLink{node, b.net, life}, writer.Config{
		Dir: journalDir, Member: true, Log: slog.New(slog.DiscardHandler),
		SegmentBytes: journal.DefaultSegmentBytes, SnapshotBytes: 16 << 20, SnapshotAge: 24 * time.Hour,
		Keep: journal.Retention{Age: 24 * time.Hour},
	})
	return nil
}

// Answer implements child.StandIn.
func (b backupProgram) Answer(ctx context.Context, in io.Reader, out io.Writer) error {
	if !wait.Sleep(ctx, b.readTime) {
		return ctx.Err()
	}
	ctx, exit := b.start(ctx)
	defer exit()
	return child.Answer(ctx, in, out)
}

// journalLink is the private link between the node and its writer. It implements writer.Link.
type journalLink struct {
	node child.Parent
	net  *memnet.Process
	life context.Context
}

// Life implements writer.Link.
func (l journalLink) Life() context.Context { return l.life }

// Tell implements writer.Link.
func (l journalLink) Tell(state child.State, why string) { l.node.Hear(state, why) }

// Dial implements writer.Link.
func (l journalLink) Dial() (net.Conn, error) {
	mine, theirs, err := l.net.Pipe(l.net)
	if err != nil || l.life.Err() != nil {
		return nil, child.ErrNodeGone
	}
	l.node.Offer(theirs)
	return mine, nil
}
