// Doozer-bench measures how fast doozerd answers, alone and beside etcd.
//
// It starts what it measures, on free ports of the loopback. The sections (plan.go) measure several
// systems or loads in turn, round after round, and check all answers. Each prints a table of
// medians and its goals, and with -o it replaces that table in a page's appendix. -against compares
// doozerd with an older build (against.go).
//
// Reading order: load.go keeps requests outstanding on a system, by frames (frames.go) or with a
// client library (library.go). doozer.go and etcd.go start systems, and doozer_secure.go
// and etcd_secure.go those with TLS and a user (login.go). compare.go measures them, and table.go
// writes the results. fleet.go kills and restarts nodes under many programs, and fleet_locks.go
// does so behind a load balancer. regions.go puts the
// nodes far apart, sick.go gives one an ailment, failover.go lets one fail, and starved.go limits
// the CPU time of all. rest.go measures a cluster in which nothing changes, and growth.go one that
// has grown and aged. script_clients.go and
// call_cost.go measure the clients for Python and TypeScript, and etcd_calls.go the calls of etcd's API.
// everyday.go times the jobs of programs and scripts, and rollout.go "doozer set -wait". published.go reads the appendix, from
// which summaries.go and chart.go derive the page and the README's table.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"time"

	"github.com/ha/doozer/internal/text/variables"
)

// opensslSettings is the variable that names OpenSSL's configuration file. Unless the caller sets it,
// the programs in Python and TypeScript get OpenSSL's defaults. A machine that prefers the curve P-384
// makes their handshakes several times as costly, and its figures would not compare with others.
const opensslSettings = "OPENSSL_CONF"

// bench is a run of the benchmark.
type bench struct {
	build           // that is measured
	old      build  // to compare it with; without a doozerd: none
	out      string // the page whose tables and appendix are replaced; empty: none
	readme   string // the page that gets the main figures; empty: none
	clients  string // the folder with the clients for Python and TypeScript
	only     only
	without  only
	faults   only           // the faults that a fleet goes through
	rows     *regexp.Regexp // selects rows of the tables growth, etcdcalls and those of everyday jobs; nil: all
	sick     sickOptions
	peers    bool
	alone    bool   // without etcd
	temp     string // a folder for data that need no disk
	disk     string // a folder for data that do
	round    time.Duration
	rounds   int     // 0: the default
	programs int     // the number of programs in a fleet
	watchers int     // the number of watchers over HTTP
	version  string  // the version of doozerd
	quota    float64 // the CPU quota of a starved node, in per cent of a core

	lockFleets lockFleetOptions

	oldClients string // the same folder as clients, of an older checkout; empty: none

	stdout, progress io.Writer
	fastest          map[use]int // the numbers of connections with which systems are fastest

	sustained, withSnapshots int // loads that should include snapshots, and those that did
}

func (b *bench) printProgress(format string, args ...any) {
	fmt.Fprintf(b.progress, format+"\n", args...)
}

func (b *bench) printResult(format string, args ...any) {
	fmt.Fprintf(b.stdout, format+"\n", args...)
}

// runHelperProcess runs this process as a server or a fleet if its arguments say so, and then exits.
func runHelperProcess() {
	if len(os.Args) == 3 {
		switch os.Args[1] {
		case carelessCommand:
			exitWith(runCareless(os.Args[2]))
		case etcdCommand:
			exitWith(runEtcd(os.Args[2]))
		case everydayCommand:
			exitWith(runWorker(os.Args[2]))
		case fleetCommand:
			exitWith(runFleet(os.Args[2]))
		case lockFleetCommand:
			exitWith(runLockFleet(os.Args[2]))
		case restCommand:
			exitWith(runResting(os.Args[2]))
		}
	}
}

func main() {
	runHelperProcess()
	b := &bench{build: build{name: doozerColumn}, stdout: os.Stdout, progress: os.Stderr, fastest: make(map[use]int)}
	if redraw := b.parseFlags(); redraw {
		exitWith(b.publishSummaries())
	}

	for _, name := range variables.Settings() {
		os.Unsetenv(name) // the clusters have their own addresses and secrets
	}
	if os.Getenv(opensslSettings) == "" {
		os.Setenv(opensslSettings, os.DevNull)
	}
	measure := b.runPlan
	if b.hasOld() {
		measure = b.runAgainst
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := measure(ctx)
	stop()
	exitWith(err)
}

// parseFlags reads the command line, and exits if that is invalid. redraw says to measure nothing.
func (b *bench) parseFlags() (redraw bool) {
	flag.StringVar(&b.doozerd, "doozerd", "bin/doozerd", "the `binary` to measure, next to the other programs of its build")
	flag.StringVar(&b.old.backup, "backup", "",
		"the `binary` of doozer-backup for -against, if that doozerd does not start its own")
	flag.StringVar(&b.out, "o", "", "the `page` whose tables to replace, doc/bench.md, with those of its appendix")
	flag.StringVar(&b.readme, "readme", "", "the `page` that gets the main figures of -o, README.md")
	flag.BoolVar(&redraw, "redraw", false, "measure nothing: derive -o, its chart and -readme from the appendix")
	flag.StringVar(&b.clients, "clients", "client", "the `folder` with the clients for Python and TypeScript")
	flag.StringVar(&b.oldClients, "old-clients", "", "compare these clients with those in the `folder` of an older checkout")
	flag.Func("only", "the `names` of the tables to measure (default all), or of their parts, as in set,get: "+
		strings.Join(allParts(), ", "), b.only.Set)
	flag.Func("without", "the `names` of tables to leave out, as in regions", b.without.Set)
	flag.Func("rows", "measure only the rows of the tables growth, etcdcalls, everyday, everydayscripts and commands that match a `regexp`", func(text string) (err error) {
		b.rows, err = regexp.Compile(text)
		return err
	})
	flag.BoolVar(&b.peers, "peers", false, "measure only the tables, or their parts, that have etcd")
	flag.StringVar(&b.old.doozerd, "against", "",
		"compare doozerd with an older `binary`, in the tables or parts of -only (default set,get)")
	flag.StringVar(&b.temp, "temp", "/dev/shm", "a `folder` in memory, for the data where disks must not count")
	flag.StringVar(&b.disk, "disk", "bin", "a `folder` on a disk, for the data of durable writes")
	flag.DurationVar(&b.round, "round", 0,
		"how long to count answers at least, for each figure of a round (default 2s; for the ratios of -against 400ms)")
	flag.IntVar(&b.rounds, "rounds", 0, "how many rounds to take medians of (default: 3 or 1, by table)")
	flag.IntVar(&b.programs, "programs", 0,
		fmt.Sprintf("how many programs a fleet has (default %d in Go, %d in Python and TypeScript, %d and %d in %s, %d in %s)",
			goPrograms, scriptPrograms, smallLockFleet, largeLockFleet, fleetLocksSection, rolloutMirrors, rolloutSection))
	flag.BoolVar(&b.alone, "alone", false, "measure the tables values, failover and sick without etcd")
	b.addFleetFlags(flag.CommandLine)
	b.lockFleets.addFlags(flag.CommandLine)
	b.sick.addFlags(flag.CommandLine)
	flag.IntVar(&b.watchers, "watchers", 10_000, "how many watchers there are over HTTP")
	flag.Float64Var(&b.quota, "quota", usualQuota, "the `percent` of a core that a node gets in the table starved, from 1 to 100; its last rows have two thirds of that")
	flag.Parse()
	b.doozerEtcd = filepath.Join(filepath.Dir(b.doozerd), "doozer-etcd")
	b.old.name, b.old.doozerEtcd = "old", filepath.Join(filepath.Dir(b.old.doozerd), "doozer-etcd")
	if flag.NArg() > 0 || b.round < 0 || b.rounds < 0 || (b.programs != 0 && b.programs < 10) || b.watchers < 10 {
		fmt.Fprintln(os.Stderr,
			"doozer-bench: takes no arguments, no negative -round or -rounds, and at least 10 -programs and -watchers")
		os.Exit(2)
	}
	if !(b.quota >= 1 && b.quota <= 100) { // Linux allows no less
		exitWith(errors.New("-quota is a percentage from 1 to 100"))
	}
	if b.out == "" && (redraw || b.readme != "") {
		exitWith(errors.New("-readme and -redraw need the page of -o"))
	}
	return redraw
}

func exitWith(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "doozer-bench:", err)
		os.Exit(1)
	}
	os.Exit(0)
}

// runPlan measures the selected sections. It continues after one that fails.
func (b *bench) runPlan(ctx context.Context) (err error) {
	b.round = cmp.Or(b.round, 2*time.Second)
	if b.version, err = b.readVersion(ctx); err != nil {
		return err
	}
	sections, err := b.selectSections()
	if err != nil {
		return err
	}

	var errs []error
	times := &table{columns: []string{"table", "minutes"}}
	for _, s := range sections {
		if ctx.Err() != nil {
			break
		}
		begun, outcome := time.Now(), s.name
		if err := s.run(ctx); err != nil {
			outcome += " (failed)"
			b.printProgress("%s has failed: %v", s.name, err)
			errs = append(errs, fmt.Errorf("%s: %w", s.name, err))
		}
		times.add(outcome, 1, time.Since(begun).Minutes())
		b.printProgress("%s took %.1f minutes", outcome, time.Since(begun).Minutes())
	}
	if len(sections) > 1 {
		b.printProgress("\n%s", times)
	}
	return errors.Join(append(errs, context.Cause(ctx))...)
}

// longestRound keeps a table that hangs from blocking the later ones.
// A round of "fleetlocks" takes about half of it.
const longestRound = 60 * time.Minute

// run measures a section, and publishes its table.
func (s selection) run(ctx context.Context) error {
	if s.bench.hasOld() {
		return s.compareBuilds(ctx)
	}
	if s.bench.out != "" {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Duration(s.bench.rounds)*longestRound)
		defer cancel()
	}
	t := &table{columns: []string{s.title}, goals: s.goals}
	if err := s.measure(ctx, t); err != nil {
		return err
	}
	err := s.bench.publishTable(s.name, t)
	if err == nil && s.bench.out != "" {
		err = s.bench.publishSummaries()
	}
	return err
}
