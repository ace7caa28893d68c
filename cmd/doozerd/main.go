// Doozerd runs a node of a Doozer cluster. Depending on -peers, -members and its data directory, the
// node bootstraps a new cluster, recovers a cluster from its journals, or joins a running cluster. A
// spare becomes a member when a file in /ctl/cal is empty. "doozerd -h" explains its flags and its
// environment, and how it stops.
//
// The subcommands (verbs) init, join, roll, rotate and cluster-file set up machines from a cluster file.
// In this code, "the package" is the system package with its systemd services, and a "page" is the HTTP
// server for the web UI, the HTTP API and the metrics. A seed is an address in -peers. A node "gives up
// its cluster" when it stops serving its tree and looks for the cluster again, as when other nodes have
// recovered the cluster. The process keeps running meanwhile.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"runtime/debug"
	"slices"
	"syscall"

	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/logqueue"
	"github.com/ha/doozer/cmd/internal/secrets"
	"github.com/ha/doozer/cmd/internal/version"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/sys/lookup"
	"github.com/ha/doozer/internal/sys/proc"
	"github.com/ha/doozer/internal/text/hostport"
	"github.com/ha/doozer/internal/text/secretenv"
	env "github.com/ha/doozer/internal/text/variables"
	"github.com/ha/doozer/peer"
	"github.com/ha/doozer/proto/secure"
)

func main() {
	children = proc.Reap() // also reaps orphans if doozerd is process 1 of a container
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	ctx, endLookups := lookup.Ensure(ctx)
	defer endLookups()
	context.AfterFunc(ctx, stop) // a second signal ends the process at once
	diesOfPanics()
	status := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	if readsPipedInput(os.Args[1:], os.Stdin) {
		drainInput(ctx, os.Stdin)
	}
	os.Exit(status)
}

// run runs the whole program, and returns its exit status.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	secure.CheckKeyFiles(secrets.CheckKeyFile)
	switch {
	case len(args) > 0 && findSetupVerb(args[0]) != nil:
		return runSetup(ctx, args, stdout, stderr)
	case len(args) > 1 && args[0] == "help" && findSetupVerb(args[1]) != nil:
		return runSetup(ctx, []string{args[1], "-h"}, stdout, stderr)
	case slices.Equal(args, []string{"version"}):
		args = []string{"-v"}
	}

	opt, err := parseSettings(args, stdout)
	var queue *logqueue.Queue
	// Write standard error through a non-blocking queue. A node with wrong settings has to exit even if
	// its log is blocked, or it would never be restarted.
	if err != nil || opt.mode == modeServe || opt.mode == modeIdle {
		queue = logqueue.New(stderr)
		defer queue.Flush()
		stderr = queue
	}
	switch {
	case errors.Is(err, flag.ErrHelp):
		return 0
	case errors.Is(err, peer.ErrNotDialable): // not a usage error, so the exit status is 1
		return reportFailure(stderr, err, 1)
	case err != nil:
		return reportFailure(stderr, err, 2)
	}

	opt.resolver = lookup.Of(ctx)
	opt.logQueue, opt.peer.OnCrash = queue, crashReporter(queue)
	return runMode(ctx, args, opt, stdout, stderr)
}

// runMode does what the options ask for, and returns the exit status. args is the command line from
// which opt was parsed.
func runMode(ctx context.Context, args []string, opt *options, stdout, stderr io.Writer) int {
	switch opt.mode {
	case modeManual:
		fmt.Fprint(stdout, opt.manual)
		return 0
	case modeVersion:
		fmt.Fprintln(stdout, "doozerd", version.Long())
		return 0
	case modeAlive:
		return reportCheck(stdout, stderr, askAlive(ctx, opt.peer.Addr, healthTimeout))
	case modeCheckSecrets:
		warn := func(text string) { cli.Warn(stderr, "doozerd", text) }
		return reportCheck(stdout, stderr, secrets.CheckUnitFile(opt.unitFile, warn))
	case modeMayBootstrap:
		return reportCheck(stdout, stderr, permitBootstrap(opt.peer.Recover))
	case modeIdle:
		stayIdle(ctx, stderr)
		return 0
	case modeSetAside:
		if err := setJournalAside(ctx, opt, stdout); err != nil {
			return reportFailure(stderr, fmt.Errorf("-set-aside: %w", err), 1)
		}
		return 0
	case modeRestoreJournal:
		if err := restoreJournal(ctx, opt, stdout, stderr); err != nil {
			return reportFailure(stderr, fmt.Errorf("-restore-journal: %w", opt.adviseSalvage(err)), 1)
		}
		return 0
	}
	if err := opt.readSecrets(); err != nil {
		return reportFailure(stderr, err, 1)
	}

	if opt.mode.decides() {
		if err := decide(ctx, opt, stdout, stderr); err != nil {
			return reportFailure(stderr, err, 1)
		}
		return 0
	}
	return runWithLog(ctx, args, opt, stdout, stderr)
}

// runWithLog sets up the log, runs the node or -check, and returns the exit status.
func runWithLog(ctx context.Context, args []string, opt *options, stdout, stderr io.Writer) int {
	level := new(slog.LevelVar)
	level.Set(opt.level)
	log := logqueue.NewLog(stderr, opt.logFormat, level)
	for _, s := range opt.empty {
		log.Warn("ignoring a setting without a value", "setting", s.Flag, "at", s.From)
	}
	for _, text := range opt.doubtSizes() {
		log.Warn(text)
	}
	if opt.mode == modeCheck {
		return reportCheck(stdout, stderr, checkStart(ctx, opt, log))
	}

	if opt.peer.Drill {
		log.Warn("this is a drill: the node talks only to nodes with -drill, and ignores -http, -dns and -etcd")
	}
	if opt.file != "" {
		opt.peer.Settings = newStoredSettings(args, opt, level).status
	}
	defer keepSettings(args, opt, level, log)()
	switch err := runNode(ctx, opt, log); {
	case err == nil:
		return 0
	case opt.logFormat == "json": // keep every line JSON, for programs that read the log
		log.Error("doozerd ends", "why", err)
		return 1
	default:
		return reportFailure(stderr, err, 1)
	}
}

// readSecrets reads the secrets of the cluster from the environment, and the file of -secrets.
func (opt *options) readSecrets() (err error) {
	if opt.secretsFile != "" {
		// A permission error can be harmless: the system package's secrets file is readable only by root,
		// and systemd passes its variables to the node.
		err := secrets.LoadFile(opt.secretsFile)
		isForRoot := errors.Is(err, os.ErrPermission) && opt.secretsFile == secrets.UnitFile &&
			(opt.mode == modeCheck || secrets.IsSet(secretenv.RWVariable))
		if err != nil && !isForRoot {
			return fmt.Errorf("-secrets: %w", err)
		}
	}
	if err := secrets.ForNode(); err != nil {
		return err
	}
	opt.peer.Secrets, err = access.FromEnv(os.Getenv)
	if err == nil && opt.openWrites {
		opt.peer.Secrets = opt.peer.Secrets.Optional()
	}
	if err == nil && opt.peer.OpenReads {
		opt.peer.Secrets = opt.peer.Secrets.WithOpenReads()
	}
	return cmp.Or(err, opt.checkEmptySecrets(), opt.checkUnknownSecrets())
}

// checkUnknownSecrets returns an error if the node would be open to other machines without a flag that asks
// for that, and the environment has an unknown variable of Doozer, which may be the misspelt secret.
func (opt *options) checkUnknownSecrets() error {
	isReachable := slices.ContainsFunc([]string{opt.peer.Addr, opt.web, opt.etcd.addr}, func(addr string) bool {
		return addr != "" && !hostport.IsLoopback(addr)
	})
	const format = "there is no variable %q, and without %s the node is open: rename or unset it, or add %s"
	switch name := env.Environ(os.Environ()).Unknown(); {
	case name == "", !isReachable, opt.openWrites:
	case !secrets.IsSet(secretenv.RWVariable):
		return fmt.Errorf(format, name, secretenv.RWVariable, "-open-writes")
	case !secrets.IsSet(secretenv.ROVariable) && !opt.peer.OpenReads:
		return fmt.Errorf(format, name, secretenv.ROVariable, "-open-reads")
	}
	return nil
}

// checkEmptySecrets returns an error if an empty variable would open the node without a flag that asks
// for that.
func (opt *options) checkEmptySecrets() error {
	if opt.openWrites {
		return nil
	}
	if err := secrets.CheckNotEmpty(secretenv.RWVariable, "-open-writes"); err != nil || opt.peer.OpenReads {
		return err
	}
	return secrets.CheckNotEmpty(secretenv.ROVariable, "-open-reads")
}

// reportCheck prints the result of a check, and returns the exit status.
func reportCheck(stdout, stderr io.Writer, err error) int {
	if err != nil {
		return reportFailure(stderr, err, 1)
	}
	fmt.Fprintln(stdout, "ok")
	return 0
}

// reportFailure prints an error, and returns the exit status.
func reportFailure(stderr io.Writer, err error, status int) int {
	cli.Report(stderr, "doozerd", err)
	return status
}

// diesOfPanics makes the program die of SIGABRT after a panic, and when it receives that signal. Go
// would exit with status 2 in both cases. That is also the status for wrong settings, after which
// a service manager may be set not to start the node again.
func diesOfPanics() {
	if os.Getenv("GOTRACEBACK") == "crash" {
		return // a core dump is wanted
	}
	debug.SetTraceback("crash")
	// Turn off core dumps, which would write the tree and the secrets to disk. A failure is ignored.
	_ = syscall.Setrlimit(syscall.RLIMIT_CORE, new(syscall.Rlimit))
}
