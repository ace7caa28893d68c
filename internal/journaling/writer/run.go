package writer

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/journaling/child"
	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/internal/sys/netenv"
	"github.com/ha/doozer/internal/sys/ownhosts"
	"github.com/ha/doozer/journal"
)

// Run writes a journal until ctx ends, or until an error occurs that a retry cannot fix. After
// the end of ctx, the writer of a member still writes and reports the changes that have arrived.
func Run(ctx context.Context, cfg Config) error { return runTailer(ctx, &cfg) }

// runTailer opens the journal, and follows the cluster.
func runTailer(ctx context.Context, cfg *Config) (err error) {
	log := cfg.Log
	cfg.Client.Unlisted = true
	cfg.storage, cfg.wall = journal.DiskOf(ctx), netenv.WallClock(ctx)
	if err := awaitDisk(ctx, cfg); err != nil {
		return err
	}
	var id string
	if cfg.Member { // Create the journal's id first, because the node waits for it.
		if id, err = cfg.storage.CreateID(cfg.Dir, cfg.Mode); err != nil {
			return err
		}
		release, err := cfg.reserveJournal(ctx)
		if err != nil {
			return err
		}
		defer release()
	}

	j, err := journal.Open(cfg.Dir, journal.Config{
		SegmentBytes: cfg.SegmentBytes,
		Mode:         cfg.Mode,
		Log:          log,
		Quick:        cfg.Member,
		Ahead:        cfg.parent != nil,
		Disk:         cfg.storage,
	})
	if err != nil {
		return err
	}
	defer func() {
		if err := j.Close(); err != nil { // No durable change is lost by this error.
			log.Warn("cannot close the journal cleanly", "err", err)
		}
	}()

	f, err := newTailer(cfg, j)
	if err != nil {
		return err
	}
	if cfg.Member {
		return newMember(f, cfg, id).run(ctx, cfg)
	}
	return (&backup{f, cfg}).run(ctx)
}

// tellWaiting tells the program that has started this one why there is no journal yet.
func (cfg *Config) tellWaiting(why string) {
	if cfg.parent != nil {
		cfg.parent.link.Tell(child.Fails, why)
		return
	}
	if cfg.Service != nil {
		_ = cfg.Service.Status(why)
	}
}

// reserveJournal waits until this writer may write a member's journal. That right lasts until the caller
// calls release.
func (cfg *Config) reserveJournal(ctx context.Context) (release func() error, err error) {
	if cfg.parent != nil {
		return cfg.parent.takeTurn(ctx, cfg.storage, cfg.Dir)
	}
	return cfg.storage.Reserve(ctx, cfg.Dir)
}

// runWith calls follow with ctx. Meanwhile it saves snapshots, and publishes the state, at most
// until the context beside ends.
func (f *tailer) runWith(ctx, beside context.Context, cfg *Config, follow func(context.Context) error) error {
	beside, cancel := context.WithCancel(beside)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()

	if cfg.Listen != "" {
		serve, err := ownhosts.ListenForMetrics(cfg.Listen, metricsHandler(f.state), f.log)
		if err != nil {
			return fmt.Errorf("-listen: %w", err)
		}
		running.Go(func() { serve(beside) })
	}

	begun := time.Now()
	k := newCompactor(f, cfg, func() time.Duration { return time.Since(begun) }) // time.Since uses the monotonic clock.
	running.Go(func() { k.run(beside) })
	running.Go(func() { (&scrubber{tailer: f}).run(beside) })
	running.Go(func() { f.publishStatus(beside, cfg.Service) })
	err := follow(ctx)
	if err != nil { // Without the error, the final status would show a working journal.
		f.state.markFailing(status.Watch, err)
	}
	f.log.Info("stopped saving changes", "durable", f.j.Rev())
	return err
}

// newTailer returns a tailer without a client.
func newTailer(cfg *Config, j *journal.Journal) (*tailer, error) {
	a, err := cfg.storage.Read(cfg.Dir)
	if err != nil && !errors.Is(err, journal.ErrNotJournal) { // ErrNotJournal means that the journal is empty.
		return nil, err
	}

	f := &tailer{
		storage: cfg.storage,
		wall:    cfg.wall,
		dir:     cfg.Dir,
		mode:    cfg.Mode,
		j:       j,
		who:     newClusterIdentity(j, a),
		state:   newState(cfg.Report, cfg.Version),
		log:     cfg.Log,
		every:   cfg.commitPause(),
		long:    cfg.RunLong,
		fresh:   make(chan struct{}, 1),
	}
	f.state.droppedLogLines = cfg.DroppedLogLines
	f.state.setCluster(f.who.name, f.who.place.ID, j.Rev())
	f.state.readArchive(a)
	if !cfg.Member {
		f.state.contact = lastContact(cfg)
	}
	if cfg.failure != nil {
		f.state.markFailing(status.Watch, cfg.failure)
	}

	onDisk := &treeOnDisk{storage: cfg.storage, dir: cfg.Dir, backup: !cfg.Member}
	f.who.load, f.who.member = onDisk.load, cfg.Member
	// Load the tree now, since that could outlast the timeout of a dial. After an error, admitNode loads
	// it again.
	if !cfg.Member {
		f.who.addRoot(f.who.load().cluster.Root)
	}
	return f, nil
}

// dial connects f.c to the journal's cluster.
func (f *tailer) dial(ctx context.Context, cfg *Config) (err error) {
	dialing := cfg.Client
	dialing.Log, dialing.Admit = f.log, f.who.admitNode
	f.c, err = dialing.Dial(ctx, cfg.Addr)
	if errors.Is(err, errOtherCluster) && !errors.Is(err, errLacksData) {
		err = fmt.Errorf("the journal in %s belongs to another cluster; use -d to give this cluster a directory of its own: %w",
			cfg.Dir, err)
	}
	if err != nil {
		return err
	}
	if err = mayRead(ctx, f.c); err != nil {
		f.c.Close()
		f.c = nil
	}
	return err
}

// mayRead returns an error only if the client lacks permission to read. It ignores other errors, after
// which the tailer retries anyway.
func mayRead(ctx context.Context, c *client.Client) error {
	if _, _, err := c.Get(ctx, ctl.Name, client.Local()); errors.Is(err, client.ErrPermission) {
		return err
	}
	return nil
}
