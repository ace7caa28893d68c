package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"
	"unicode"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/logqueue"
	"github.com/ha/doozer/cmd/internal/settings"
	"github.com/ha/doozer/cmd/internal/version"
	"github.com/ha/doozer/internal/clientfile"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/journaling/child"
	"github.com/ha/doozer/internal/journaling/writer"
	"github.com/ha/doozer/internal/sys/heap"
	"github.com/ha/doozer/internal/text/quantity"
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
	keepSize               sizeFlag
	member, retry, partial bool
	// node is the flag -node: the settings file of the doozerd whose journal is written, or "".
	node string
	// nodeCert is the certificate file named in the node's settings. If it is "", the node's certificate
	// is verified against the host in -a.
	nodeCert string
	socket   string // the node's private socket for its journal writer, or ""
	// newKeep is set if the journal is a node's own, and no -keep-* flag was given. A newly created
	// journal then gets lower retention limits.
	newKeep bool
	// childLog is the log level and format of the doozerd that started this process, as in "INFO,json".
	// It is "" if this process is not a child of doozerd.
	childLog string
	// logFormat is the setting logformat in the file of -node. It is "" without that flag.
	logFormat string
}

// reportDir is the directory that must contain the path of -report. If a backup reported its saved
// revision in an ordinary file, that write would itself cause another report.
const reportDir = ctl.Backups + "/"

func runVerb() verb {
	return verb{
		name: "run", args: "-d DIR", brief: "back up a cluster continuously", overridable: "d",
		help: `Writes a snapshot of the cluster to DIR, and then every change, until
interrupted. "doozer-backup help disk" explains retention and disk faults.

    $ doozer-backup run -d /var/lib/doozer -report /ctl/backup/a

- run fails over to another node, and takes a new snapshot if no node has the
  next changes.
- A backup needs the read-write secret or an administrator. If its user loses
  that permission, run marks DIR as partial, and exits unless it has -partial.
  After any change of the user's permissions, a backup that continues records a
  gap, and takes a new snapshot. A complete backup needs a new directory after
  one with -partial.
- Each backup needs a separate directory. A new backup waits until the disk that
  /etc/fstab lists for DIR is mounted.
- doozerd starts "run -member" to write the data directory. For other flags,
  start that command yourself: your process takes over.
- -member has other defaults: a snapshot after 16MB, and a week of history. The
  history takes at most 2 GB or a quarter of the disk, and less on a full disk.
`,
		setup: func(fs *flag.FlagSet) action {
			cfg := runConfig{segment: journal.DefaultSegmentBytes, snapshotBytes: 1 << 30, snapshotAge: 24 * time.Hour}
			cfg.keep.Age = 30 * 24 * time.Hour
			cfg.addRunFlags(fs)
			check := fs.Bool("check", false, "only check the flags, and write nothing")
			return func(ctx context.Context, e *env, _ []string) error { return cfg.checkAndRun(ctx, e, fs, *check) }
		},
	}
}

// addRunFlags defines the flags. The values in cfg are their defaults.
func (cfg *runConfig) addRunFlags(fs *flag.FlagSet) {
	fs.StringVar(&cfg.dir, "d", "", "the journal's directory, `DIR`")
	cfg.target.addFlags(fs)
	fs.BoolVar(&cfg.member, "member", false, "write the data directory of the node at -a")
	fs.Var(&cfg.every, "fsync", "`when` to fsync: after each batch, or at an interval such as 100ms")
	fs.Var(&cfg.segment, "segment", "begin a new segment after this `size`")
	fs.Var(&cfg.snapshotBytes, "snapshot-size", "write a snapshot after changes of this `size`")
	fs.Var((*duration)(&cfg.snapshotAge), "snapshot-age", "write a snapshot after this `time`")
	fs.Var((*duration)(&cfg.keep.Age), "keep-age", "retain history for this `time`; 0: unlimited")
	fs.Var(&cfg.keepRevs, "keep-revs", "retain `N` revisions; 0: unlimited")
	fs.Var(&cfg.keepSize, "keep-size", "retain at most this `size`, with a unit, as in 10GB; 0: unlimited")
	fs.Var(&cfg.mode, "mode", "the `mode` of new files, as in 640 (default: 600)")
	fs.StringVar(&cfg.listen, "listen", "", "serve /metrics and /status at this `address`")
	fs.StringVar(&cfg.report, "report", "",
		"report the saved revision to this `path`, below "+reportDir)
	fs.StringVar(&cfg.node, "node", "", "like -member, with -d, -a and TLS from this doozerd settings `file`")
	fs.BoolVar(&cfg.retry, "retry", false, "keep trying if the first connection fails, and do not exit")
	fs.BoolVar(&cfg.partial, "partial", false, savePartialHelp)
	fs.StringVar(&cfg.childLog, "child", "", "internal: doozerd's log level and `format`")
}

// checkAndRun completes and checks the settings after fs has parsed them, and writes the journal.
func (cfg *runConfig) checkAndRun(ctx context.Context, e *env, fs *flag.FlagSet, onlyChecks bool) error {
	if cfg.node != "" {
		if recovers, err := cfg.followNodeOf(cfg.node, settings.Given(fs)); err != nil {
			return err
		} else if !recovers {
			fmt.Fprintf(e.errs, "doozer-backup: %s does not set data-dir, so its node needs no journal\n",
				cfg.node)
			return nil
		}
	}
	log, err := cfg.newLog(e.errs)
	if err != nil {
		return err
	}
	if cfg.logFormat == "json" && !onlyChecks {
		e.jsonLog = log
	}
	if cfg.member {
		cfg.setMemberDefaults(fs)
		cfg.addr, err = clientfile.Given{Addr: cfg.addr, Getenv: os.Getenv, Variables: os.Environ()}.ChooseWithoutFile()
	} else {
		err = cfg.chooseCluster(e)
	}
	if err != nil {
		return err
	}

	if err := settings.CheckNewFolder(cfg.dir); err != nil {
		return cli.Usagef("%v", err)
	}
	// If -d looks like a remote address, just warn. CheckNewFolder has refused to create such a
	// directory, but an existing one may hold a backup.
	remote := settings.CheckLocal(cfg.dir)
	if remote != nil && cfg.childLog == "" {
		e.warn("%v", remote)
	}
	if err := cfg.validate(); err != nil {
		return err
	}
	if err := cfg.keepSize.checkUnit(); err != nil {
		if !cfg.member { // a node needs its journal in any case
			return err
		}
		e.warn("%v", err)
	}
	if onlyChecks {
		return cfg.checkListen()
	}
	return cfg.runWriter(ctx, e.errs, log)
}

// checkListen returns an error if the address of -listen cannot be bound. A port in use is accepted
// while a writer is running on the same directory, since that writer may hold the port.
func (cfg *runConfig) checkListen() error {
	if cfg.listen == "" {
		return nil
	}
	l, err := net.Listen("tcp", cfg.listen)
	switch {
	case err == nil:
		return l.Close()
	case errors.Is(err, syscall.EADDRINUSE) && journal.Locked(cfg.dir):
		return nil
	}
	return fmt.Errorf("-listen: %w", err)
}

// runWriter writes the journal. errs is the destination of log.
func (cfg *runConfig) runWriter(ctx context.Context, errs io.Writer, log *slog.Logger) error {
	go heap.Pace(ctx)

	w := cfg.writerConfig()
	w.Log = log
	if queue, ok := errs.(*logqueue.Queue); ok {
		w.DroppedLogLines = queue.Dropped
	}
	if cfg.member {
		procs := newProcessors()
		defer procs.restore()
		w.RunLong = procs.runLong
	}
	if cfg.childLog != "" {
		return runChild(w)
	}
	return writer.Run(ctx, w)
}

// writerConfig returns the settings of the writer, without its log.
func (cfg *runConfig) writerConfig() writer.Config {
	return writer.Config{
		Dir:           cfg.dir,
		Mode:          cfg.mode.Asked,
		Addr:          cfg.addr,
		Client:        cfg.clientConfig(),
		Member:        cfg.member,
		Socket:        cfg.socket,
		NodeCert:      cfg.nodeCert,
		CommitEvery:   time.Duration(cfg.every),
		SegmentBytes:  int64(cfg.segment),
		SnapshotBytes: int64(cfg.snapshotBytes),
		SnapshotAge:   cfg.snapshotAge,
		Keep:          cfg.keep,
		KeepIsDefault: cfg.newKeep,
		Listen:        cfg.listen,
		Report:        cfg.report,
		Retry:         cfg.retry,
		Partial:       cfg.partial,
		Version:       version.Short(),
		Service:       findServiceManager(),
		Fstab:         "/etc/fstab",
	}
}

// newLog returns the writer's log. A child takes the level and format from -child, as in INFO,json.
func (cfg *runConfig) newLog(errs io.Writer) (*slog.Logger, error) {
	if cfg.childLog == "" {
		return logqueue.NewLog(errs, cfg.logFormat, slog.LevelInfo), nil
	}
	name, format, _ := strings.Cut(cfg.childLog, ",")
	var level slog.Level
	if err := level.UnmarshalText([]byte(name)); err != nil {
		return nil, usageError("run: -child: " + err.Error())
	}
	return logqueue.NewLog(errs, format, level, "program", "doozer-backup"), nil
}

// runChild writes the journal of the node that has started this process, until that node has ended.
func runChild(cfg writer.Config) error {
	// Ctrl-C and service managers send these signals to the node's children, too.
	signal.Ignore(syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	link, err := child.Inherit()
	if err != nil {
		return usageError("run: -child: only doozerd may use this flag: " + err.Error())
	}
	writer.RunChild(link, cfg)
	return nil
}

// validate returns an error if the flags are wrong. It also copies -keep-revs and -keep-size to cfg.keep.
func (cfg *runConfig) validate() error {
	switch {
	case cfg.dir == "":
		return usageError("run: missing -d DIR, the directory to write the backup to")
	case cfg.snapshotAge <= 0 || cfg.snapshotBytes <= 0 || cfg.segment <= 0:
		return usageError("run: -segment, -snapshot-age and -snapshot-size have to be above zero")
	case cfg.childLog != "" && !cfg.member:
		return usageError("run: -child requires -member")
	case cfg.member && cfg.file.Path != "":
		return usageError("run: -member follows one node, so it cannot be combined with -client-file")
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
		return cli.Usagef("run: -member follows one node, but -a has %d addresses: name only the node that owns the directory",
			len(uri.Addrs))
	case cfg.member && cfg.report != "":
		return usageError("run: -member already reports its saved revision, so it cannot be combined with -report")
	}
	cfg.keep.Revs, cfg.keep.Bytes = int64(cfg.keepRevs), int64(cfg.keepSize.Size)
	return nil
}

// setMemberDefaults sets the defaults for a node's own journal (-member), for flags that were not given.
// Snapshots are frequent, so that a restarting node has few changes to replay: at most about as many
// bytes as the snapshot has. The journal's size is limited, since every installation has such a journal.
func (cfg *runConfig) setMemberDefaults(fs *flag.FlagSet) {
	given := settings.Given(fs)
	if !given["snapshot-size"] {
		cfg.snapshotBytes = 16 << 20
	}
	if !given["keep-size"] {
		cfg.keepSize.Size = 10 << 30
	}
	cfg.newKeep = !given["keep-size"] && !given["keep-age"] && !given["keep-revs"]
}

// sizeFlag is the value of -keep-size, and records whether it has a unit.
type sizeFlag struct {
	quantity.Size
	lacksUnit bool
}

// Set implements flag.Value.
func (f *sizeFlag) Set(text string) error {
	f.lacksUnit = !strings.ContainsFunc(text, unicode.IsLetter)
	return f.Size.Set(text)
}

// checkUnit returns an error for a limit without a unit. A number that was meant as gigabytes would prune all history.
func (f *sizeFlag) checkUnit() error {
	if f.lacksUnit && f.Size > 0 {
		return cli.Usagef("run: -keep-size %d has no unit: write it as in 10GB, or as %[1]dB for bytes", int64(f.Size))
	}
	return nil
}

// fsyncFlag is the value of -fsync: the time between two commits, or 0 to commit after each batch.
type fsyncFlag time.Duration

func (f *fsyncFlag) String() string {
	if *f == 0 {
		return "batch"
	}
	return time.Duration(*f).String()
}

// Set implements flag.Value. It accepts "batch", or a positive duration up to one minute.
func (f *fsyncFlag) Set(text string) error {
	if text == "batch" {
		*f = 0
		return nil
	}
	d, err := quantity.ParseDuration(text)
	if err != nil || d <= 0 || d > time.Minute {
		return fmt.Errorf("%.40q is neither batch nor a duration up to 1m, as in 100ms", text)
	}
	*f = fsyncFlag(d)
	return nil
}

// duration is a flag.Value for a duration, such as 24h.
type duration time.Duration

func (d *duration) String() string { return time.Duration(*d).String() }

// Set implements flag.Value.
func (d *duration) Set(text string) error {
	value, err := quantity.ParseDuration(text)
	if err == nil {
		*d = duration(value)
	}
	return err
}
