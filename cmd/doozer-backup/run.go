package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/notify"
	"github.com/ha/doozer/cmd/internal/settings"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/journaling/child"
	"github.com/ha/doozer/internal/sys/ownhosts"
	"github.com/ha/doozer/internal/text/quantity"
	"github.com/ha/doozer/internal/text/redact"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/store"
)

// runConfig holds the flags of "doozer-backup run".
type runConfig struct {
	target
	dir, listen, report    string
	every                  fsyncFlag
	segment, snapshotBytes quantity.Size
	snapshotAge            time.Duration
	keep                   journal.Retention
	mode                   cli.FileMode
	keepRevs               quantity.Int
	member                 bool
	node                   string // the settings file of the node next to the journal; "": the flags say everything
	nodeCert               string // the file with the certificate of that node; "": it is verified for the host in -a
	socket                 string // of that node, for its journal alone; "": there is none
	newKeep                bool   // a new journal has the limits of newMemberKeep
	procs                  *processors
	// doozerd has started the tool, and logs with this level and format; "": it runs by itself
	childLog string
	parent   *parent // the link to that doozerd; nil: there is none
}

// reportDir is what reports are below: they are no users' files, of which there would be one more
// report.
const reportDir = ctl.Backups + "/"

func runVerb() verb {
	return verb{
		name: "run", args: "-d DIR", brief: "follow a cluster, and save every change",
		help: `Writes a snapshot of the cluster to the journal in DIR, and then every change.
It runs until it is interrupted.

    $ doozer-backup run -d /var/lib/doozer -report /ctl/backup/a

- If its node is lost, it continues at another one. It writes a new snapshot
  when no node has the next changes.
- Two can follow one cluster, each with a folder of its own.
- "doozerd -recover DIR" runs this with -member, to recover its tree from DIR.
  Run your own for other flags: it takes over. Such a journal has snapshots more
  often (-snapshot-size 16MB). It keeps a day (-keep-age), at most 2 GB and a
  quarter of its disk (-keep-size), and less if the disk is nearly full.
- "doozer-backup help disk" says what is kept, and what faults of the disk cost.
- If /etc/fstab has a disk for DIR that is not mounted, a new journal waits.
`,
		setup: func(fs *flag.FlagSet) action {
			cfg := runConfig{segment: journal.DefaultSegmentBytes, snapshotBytes: 1 << 30, snapshotAge: 24 * time.Hour}
			cfg.keep.Age = 30 * 24 * time.Hour
			fs.StringVar(&cfg.dir, "d", "", "the journal is in the folder `DIR`")
			cfg.target.addFlags(fs)
			fs.BoolVar(&cfg.member, "member", false, "write the journal from which the node at -a recovers")
			fs.Var(&cfg.every, "fsync", "`when` to sync: after each batch, or once in a time, as in 100ms")
			fs.Var(&cfg.segment, "segment", "begin a new segment after this `size`")
			fs.Var(&cfg.snapshotBytes, "snapshot-size", "write a snapshot after changes of this `size`")
			fs.Var((*duration)(&cfg.snapshotAge), "snapshot-age", "write a snapshot after this `time`")
			fs.Var((*duration)(&cfg.keep.Age), "keep-age", "keep what is needed to go back this `time`; 0: everything")
			fs.Var(&cfg.keepRevs, "keep-revs", "keep what is needed to go back `N` revisions; 0: everything")
			fs.Var((*quantity.Size)(&cfg.keep.Bytes), "keep-size",
				"keep files of this `size` at most, as in 10GB; 0: everything")
			fs.Var(&cfg.mode, "mode",
				"the `mode` of new files in DIR, as in 640 (default: 600, since values can be secret)")
			fs.StringVar(&cfg.listen, "listen", "", "serve /metrics and /status at this `address`")
			fs.StringVar(&cfg.report, "report", "",
				"write the revision that is on disk to this `path`, below "+reportDir)
			fs.StringVar(&cfg.node, "node", "", "as -member; -d, -a and TLS are as in this settings `file` of doozerd")
			fs.StringVar(&cfg.childLog, "child", "", "only doozerd sets this, to the level and the `format` of its log")
			return func(ctx context.Context, e *env, args []string) error {
				if cfg.node != "" {
					if recovers, err := cfg.followNodeOf(cfg.node, settings.Given(fs)); err != nil {
						return err
					} else if !recovers {
						fmt.Fprintf(e.errs, "doozer-backup: %s does not set recover, so its node needs no journal\n",
							cfg.node)
						return nil
					}
				}
				if cfg.member {
					cfg.setMemberDefaults(fs)
				}

				if err := cfg.validate(); err != nil {
					return err
				}
				if cfg.member {
					cfg.procs = newProcessors()
					defer cfg.procs.restore()
				}
				if cfg.childLog != "" {
					return runChild(&cfg, e.errs)
				}
				return runFollower(ctx, &cfg, redact.NewLog(e.errs, "text", slog.LevelInfo))
			}
		},
	}
}

// validate returns an error if the flags are wrong.
func (cfg *runConfig) validate() error {
	switch {
	case cfg.dir == "":
		return usageError("run: which folder? (-d)")
	case cfg.snapshotAge <= 0 || cfg.snapshotBytes <= 0 || cfg.segment <= 0:
		return usageError("run: -segment, -snapshot-age and -snapshot-size have to be above zero")
	case cfg.childLog != "" && !cfg.member:
		return usageError("run: -child goes together with -member")
	case cfg.keep.Age < 0 || cfg.keepRevs < 0:
		return usageError("run: -keep-age and -keep-revs cannot be negative")
	}

	if cfg.report != "" && (store.CheckPath(cfg.report) != nil || !strings.HasPrefix(cfg.report, reportDir)) {
		return cli.Usagef("run: -report: %q is not the path of a file below %s", cfg.report, reportDir)
	}

	uri, err := client.ParseURI(cfg.addr)
	switch {
	case err != nil:
		return usageError("run: -a: " + err.Error())
	case cfg.member && len(uri.Addrs) != 1:
		return cli.Usagef("run: -member follows one node, which has this folder as -recover: -a has %d addresses",
			len(uri.Addrs))
	case cfg.member && cfg.report != "":
		return usageError("run: -member reports by itself, so it does not go together with -report")
	}
	cfg.keep.Revs = int64(cfg.keepRevs)
	return nil
}

// newMemberKeep is what a new journal of a member keeps, unless flags say otherwise. Journals of
// earlier releases continue to keep 30 days and 10 GiB, while there is room.
var newMemberKeep = journal.Retention{Age: 24 * time.Hour, Bytes: 2e9}

// limitKeep returns the limits of a new journal on a disk of this size.
func limitKeep(keep journal.Retention, size int64) journal.Retention {
	if size > 0 {
		keep.Bytes = min(keep.Bytes, size/4)
	}
	return keep
}

// setMemberDefaults changes the defaults of flags that were not given. A node has to load the
// journal quickly, so there are at most about as many bytes of changes after a snapshot as in it.
// Such a journal is a part of each installation, so its size has a limit.
func (cfg *runConfig) setMemberDefaults(fs *flag.FlagSet) {
	given := settings.Given(fs)
	if !given["snapshot-size"] {
		cfg.snapshotBytes = 16 << 20
	}
	if !given["keep-size"] {
		cfg.keep.Bytes = 10 << 30
	}
	cfg.newKeep = !given["keep-size"] && !given["keep-age"] && !given["keep-revs"]
}

// runFollower runs the verb run.
func runFollower(ctx context.Context, cfg *runConfig, log *slog.Logger) (err error) {
	if err := awaitDisk(ctx, cfg.dir, log, cfg.tellWaiting); err != nil {
		return err
	}
	var id string
	if cfg.member { // first of all, because the node waits for it
		if id, err = journal.CreateID(cfg.dir, cfg.mode.Asked); err != nil {
			return err
		}
		release, err := cfg.reserveJournal(ctx)
		if err != nil {
			return err
		}
		defer release()
	}

	j, err := journal.Open(cfg.dir, journal.Config{
		SegmentBytes: int64(cfg.segment),
		Mode:         cfg.mode.Asked,
		Log:          log,
		Quick:        cfg.member,
		Ahead:        cfg.parent != nil,
	})
	if err != nil {
		return err
	}
	defer func() {
		if err := j.Close(); err != nil { // all that is durable is
			log.Warn("cannot close the journal as it should be", "err", err)
		}
	}()

	f, err := newFollower(cfg, j, log)
	if err != nil {
		return err
	}
	if cfg.member {
		return newMember(f, cfg, id).run(ctx, cfg)
	}

	if err := f.dial(ctx, cfg); err != nil {
		return err
	}
	defer f.c.Close()

	return f.runWith(ctx, ctx, cfg, func(ctx context.Context) error {
		log.Info("follows", "node", f.c.Addr(), "dir", cfg.dir, "after", j.Rev())
		if seesPart(ctx, f.c) {
			log.Warn(sawPart)
		}
		return f.run(ctx)
	})
}

// tellWaiting tells the program that has started this one why there is no journal yet.
func (cfg *runConfig) tellWaiting(why string) {
	if cfg.parent != nil {
		cfg.parent.link.Tell(child.Fails, why)
		return
	}
	_ = notify.Tell(notify.Status(why))
}

// reserveJournal returns when this tool may write the journal of a node, until it calls release.
func (cfg *runConfig) reserveJournal(ctx context.Context) (release func() error, err error) {
	if cfg.parent != nil {
		return cfg.parent.takeTurn(ctx, cfg.dir)
	}
	return journal.Reserve(ctx, cfg.dir)
}

// runWith calls follow with ctx. Meanwhile it saves snapshots, and publishes the state, at most
// until the context beside ends.
func (f *follower) runWith(ctx, beside context.Context, cfg *runConfig, follow func(context.Context) error) error {
	beside, cancel := context.WithCancel(beside)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()

	if cfg.listen != "" {
		serve, err := ownhosts.ListenForMetrics(cfg.listen, metricsHandler(f.state), f.log)
		if err != nil {
			return fmt.Errorf("-listen: %w", err)
		}
		running.Go(func() { serve(beside) })
	}
	if cfg.report != "" {
		running.Go(func() { f.sendReports(beside) })
	}

	begun := time.Now()
	k := newCompactor(f, cfg, func() time.Duration { return time.Since(begun) }) // of the monotonic clock
	running.Go(func() { k.run(beside) })
	running.Go(func() { f.publishStatus(beside) })
	err := follow(ctx)
	f.log.Info("ends", "durable", f.j.Rev())
	return err
}

// newFollower returns a follower without a client.
func newFollower(cfg *runConfig, j *journal.Journal, log *slog.Logger) (*follower, error) {
	a, err := journal.Read(cfg.dir)
	if err != nil && !errors.Is(err, journal.ErrNotJournal) { // that is an empty one
		return nil, err
	}

	f := &follower{
		dir:   cfg.dir,
		mode:  cfg.mode,
		j:     j,
		who:   newClusterIdentity(j, a),
		state: newState(cfg.report),
		log:   log,
		every: cfg.every.commitPause(),
		procs: cfg.procs,
		fresh: make(chan struct{}, 1),
	}
	f.state.setCluster(f.who.name, f.who.id, j.Rev())
	f.state.readArchive(a)
	return f, nil
}

// dial dials the cluster that the journal is of.
func (f *follower) dial(ctx context.Context, cfg *runConfig) (err error) {
	dialing := cfg.clientConfig()
	dialing.Log, dialing.Admit = f.log, f.who.admitNode
	if f.c, err = dialing.Dial(ctx, cfg.addr); errors.Is(err, errOtherCluster) {
		err = fmt.Errorf("the journal in %s is of another cluster; give this one a folder of its own (-d): %w",
			cfg.dir, err)
	}
	if err != nil {
		return err
	}
	if err = mayRead(ctx, f.c); err != nil {
		f.c.Close()
	}
	return err
}

// mayRead returns an error at once if a secret is needed to read. The follower retries after other
// errors.
func mayRead(ctx context.Context, c *client.Client) error {
	if _, _, err := c.Get(ctx, ctl.Name, client.Local()); errors.Is(err, client.ErrPermission) {
		return err
	}
	return nil
}

// fsyncFlag is the value of -fsync: the time between two commits, or 0 to commit after each batch.
type fsyncFlag time.Duration

// batchPause is the time from one batch to the next. Without it a busy cluster causes a thousand
// commits a second. They take a third of the tool's CPU time, and the durable revision is not
// reported that often.
const batchPause = 5 * time.Millisecond

func (f fsyncFlag) commitPause() time.Duration { return max(time.Duration(f), batchPause) }

func (f *fsyncFlag) String() string {
	if *f == 0 {
		return "batch"
	}
	return time.Duration(*f).String()
}

// Set parses one.
func (f *fsyncFlag) Set(text string) error {
	if text == "batch" {
		*f = 0
		return nil
	}
	d, err := quantity.ParseDuration(text)
	if err != nil || d <= 0 || d > time.Minute {
		return fmt.Errorf("%.40q is neither batch nor a time up to 1m, as in 100ms", text)
	}
	*f = fsyncFlag(d)
	return nil
}

// duration is a flag with a time, such as 24h.
type duration time.Duration

func (d *duration) String() string { return time.Duration(*d).String() }

// Set parses one.
func (d *duration) Set(text string) error {
	value, err := quantity.ParseDuration(text)
	if err == nil {
		*d = duration(value)
	}
	return err
}
