// Doozer-bench measures how fast doozerd answers, alone and beside etcd.
//
// It starts what it measures, on free ports of the loopback. The sections (plan.go) measure several
// systems or loads in turn, round after round, and check all answers. Each prints a table of
// medians, and with -o it replaces that table in a page. With -peers there are other sections,
// which compare Doozer with etcd. -against compares doozerd with an older build (against.go), and
// -profile writes a profile for the compiler (profile.go).
//
// Reading order: load.go keeps requests outstanding on a system, by frames (frames.go) or with a
// client library (library.go). doozer.go, etcd.go and echo.go start systems. compare.go measures
// them, and table.go writes the results. fleet.go kills and restarts nodes under many programs.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/ha/doozer/proto/access"
)

// bench is a run of the benchmark.
type bench struct {
	build             // that is measured
	old        build  // to compare it with; without a doozerd: none
	doozerEtcd string // the program
	out        string // the page whose tables are replaced; empty: none
	profile    string // the file for a profile of the nodes; empty: none
	only       only
	peers      bool
	temp       string // a folder for data that need no disk
	disk       string // a folder for data that do
	round      time.Duration
	rounds     int
	programs   int // of a fleet, and watchers over HTTP

	stdout, progress io.Writer
	fastest          map[use]int // the numbers of connections with which systems are fastest
}

func (b *bench) printProgress(format string, args ...any) {
	fmt.Fprintf(b.progress, format+"\n", args...)
}

func main() {
	if len(os.Args) == 3 { // as a server or a fleet, in a process of its own
		switch os.Args[1] {
		case echoCommand:
			exitWith(runEcho(os.Args[2]))
		case etcdCommand:
			exitWith(runEtcd(os.Args[2]))
		case fleetCommand:
			exitWith(runFleet(os.Args[2]))
		}
	}

	b := &bench{build: build{name: "Doozer"}, stdout: os.Stdout, progress: os.Stderr, fastest: make(map[use]int)}
	flag.StringVar(&b.doozerd, "doozerd", "bin/doozerd", "the `binary` to measure")
	flag.StringVar(&b.old.backup, "backup", "",
		"the `binary` of doozer-backup for -against, if that doozerd does not start its own")
	flag.StringVar(&b.doozerEtcd, "doozer-etcd", "bin/doozer-etcd", "the `binary` of doozer-etcd")
	flag.StringVar(&b.out, "o", "", "the `page` whose tables to replace, doc/bench.md")
	flag.Func("only", "the `parts` to measure, as in set,get (default all): "+strings.Join(allParts(), ", "),
		b.only.Set)
	flag.BoolVar(&b.peers, "peers", false, "measure Doozer beside etcd")
	flag.StringVar(&b.old.doozerd, "against", "",
		"compare doozerd with an older `binary`; -only knows set and get, and adds slow, durable and sessions")
	flag.StringVar(&b.profile, "profile", "", "write a `file` with a CPU profile of the nodes, for the Go compiler")
	flag.StringVar(&b.temp, "temp", "/dev/shm", "a `folder` for the data of etcd, best in memory")
	flag.StringVar(&b.disk, "disk", "bin", "a `folder` on a disk, for the data of durable writes")
	flag.DurationVar(&b.round, "round", 400*time.Millisecond, "how long to count answers, for each figure of a round")
	flag.IntVar(&b.rounds, "rounds", 5, "how many rounds to take medians of")
	flag.IntVar(&b.programs, "programs", 10_000, "how many watchers there are over HTTP, and programs in a fleet")
	flag.Parse()
	if flag.NArg() > 0 || b.round <= 0 || b.rounds <= 0 || b.programs < 10 {
		fmt.Fprintln(os.Stderr,
			"doozer-bench: takes no arguments, a positive -round and -rounds, and at least 10 -programs")
		os.Exit(2)
	}

	for _, secret := range []string{access.RWVariable, access.ROVariable, access.UserVariable} {
		os.Unsetenv(secret) // the clusters have none
	}
	measure := b.runPlan
	switch {
	case b.old.doozerd != "":
		measure = b.runAgainst
	case b.profile != "":
		measure = b.writeProfile
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := measure(ctx)
	stop()
	exitWith(err)
}

func exitWith(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "doozer-bench:", err)
		os.Exit(1)
	}
	os.Exit(0)
}

// runPlan measures the selected sections. It continues after one that fails.
func (b *bench) runPlan(ctx context.Context) error {
	sections, err := b.selectSections()
	if err != nil {
		return err
	}

	var errs []error
	for _, s := range sections {
		if ctx.Err() != nil {
			break
		}
		begun, t := time.Now(), &table{columns: []string{s.title}, goals: s.goals}
		err := s.measure(ctx, t)
		if err == nil {
			b.printProgress("%s done, in %v", s.name, time.Since(begun).Round(time.Second))
			err = b.publishTable(s.name, t)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", s.name, err))
		}
	}
	return errors.Join(append(errs, context.Cause(ctx))...)
}
