package main

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"
)

// The table "fleetlocks" counts the locks that a fleet behind one address loses when nodes fail.
// fleet_locks_run.go takes one fleet through the faults, and fleet_locks_programs.go has its programs.
const fleetLocksSection = "fleetlocks"

// Further kinds of programs. A fleet in Python has threads in half of its processes, and asyncio
// in the others.
const (
	etcdKind    = "etcd" // in Go, with etcd's client and etcd
	commandKind = "CLI"  // doozer lock
)

// The ways in which programs reach the nodes.
const (
	checkingBalancer = "HAProxy" // round robin, with HAProxy's default health checks
	randomBalancer   = "random"  // no health checks, and no second try
	noBalancer       = "direct"  // the programs have the addresses of all nodes
)

const (
	// smallLockFleet is just large enough for the nodes to ask their HTTP clients to spread out.
	smallLockFleet = 165
	largeLockFleet = 1000
)

// lockFleet is a row of the table.
type lockFleet struct {
	programs       int
	kind, balancer string
}

func (f lockFleet) String() string {
	return fmt.Sprintf("%s, %s, %s", humanize.Comma(int64(f.programs)), f.kind, f.balancer)
}

func (f lockFleet) runsScripts() bool {
	return f.kind != goKind && f.kind != etcdKind && f.kind != commandKind
}

// lockFleetOptions selects rows of the table. The zero value selects the published rows.
type lockFleetOptions struct {
	kinds, balancers only
	largeSizes       map[string]int // replaces largeLockFleet for some kinds
	sizes            []int          // the sizes among which measureLargestFleets chooses; nil: the usual table
}

func (o *lockFleetOptions) addFlags(flags *flag.FlagSet) {
	add := func(name string, to *only, known ...string) {
		usage := fmt.Sprintf("the `names` of the %s in %s (default those of the published table): %s",
			name, fleetLocksSection, strings.Join(known, ", "))
		flags.Func(name, usage, func(list string) error { return to.addNames(list, known) })
	}
	add("languages", &o.kinds, append(clientLanguages(), etcdKind, commandKind)...)
	add("balancers", &o.balancers, checkingBalancer, randomBalancer, noBalancer)
	flags.Func("large", "the `sizes` of the large fleets in "+fleetLocksSection+
		" on a slow machine, as in Python=500,TypeScript=600", o.setLargeSizes)
	flags.Func("sizes", "in "+fleetLocksSection+", only find the largest of these `numbers` of programs that loses no lock in "+
		"-rounds rolling restarts, as in 800,1000,1200", o.setSizes)
}

// setLargeSizes parses the flag -large.
func (o *lockFleetOptions) setLargeSizes(list string) error {
	o.largeSizes = make(map[string]int)
	for item := range strings.SplitSeq(list, ",") {
		kind, number, _ := strings.Cut(item, "=")
		size, err := strconv.Atoi(number)
		if err != nil || size <= smallLockFleet || !slices.Contains(clientLanguages(), kind) {
			return fmt.Errorf("%q is not one of %s with more than %d programs, as in Python=500",
				item, strings.Join(clientLanguages(), ", "), smallLockFleet)
		}
		o.largeSizes[kind] = size
	}
	return nil
}

// planFleets returns the selected fleets. If programs is 0, it plans both default sizes.
func (o lockFleetOptions) planFleets(programs int) (fleets []lockFleet) {
	if o.kinds == nil {
		o.kinds = append(clientLanguages(), etcdKind)
	}
	if o.balancers == nil {
		o.balancers = only{checkingBalancer, randomBalancer, noBalancer}
	}
	for _, kind := range o.kinds {
		sizes := []int{smallLockFleet, cmp.Or(o.largeSizes[kind], largeLockFleet)}
		if programs > 0 {
			sizes = []int{programs}
		}
		for _, size := range sizes {
			for _, balancer := range o.balancers {
				if kind != etcdKind || balancer != noBalancer {
					fleets = append(fleets, lockFleet{size, kind, balancer})
				}
			}
		}
	}
	return fleets
}

// planSeries returns the faults of all rounds. Each series of faults gets a new cluster and fleet.
//
// A fault leaves half of the fleet or more at one node. Two cores cannot compute the handshakes of so
// many programs in time. So a large fleet starts again for each fault but the pause.
// A fleet without a balancer is only the reference for the faults that hit all nodes.
// The pause ends all locks, and a fleet takes long to recover. So only the last round has the pause.
func planSeries(fleet lockFleet, faults []lockFault, rounds int) (series [][]lockFault) {
	for round := range rounds {
		for _, fault := range faults {
			if fault.title == pauseFault && round < rounds-1 || fleet.balancer == noBalancer && !fault.hitsAllNodes() {
				continue
			}
			if series == nil || fleet.programs > smallLockFleet && fault.title != pauseFault {
				series = append(series, nil)
			}
			series[len(series)-1] = append(series[len(series)-1], fault)
		}
	}
	return series
}

// measureFleetLocks takes each selected fleet through all rounds. Even small fleets run in turn:
// together they would saturate two cores, and lose locks for that reason.
func (b *bench) measureFleetLocks(ctx context.Context, t *table) error {
	faults := slices.DeleteFunc(lockFaults(), func(f lockFault) bool { return !b.faults.selects(f.name) })
	if len(faults) == 0 {
		return fmt.Errorf("this table has none of the faults %s", strings.Join(b.faults, ", "))
	}
	dir, err := os.MkdirTemp(b.temp, "doozer-bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	fleets := b.lockFleets.planFleets(b.programs)
	var scripts map[string][]string
	if slices.ContainsFunc(fleets, lockFleet.runsScripts) {
		if scripts, err = scriptCommands(ctx, b.clients, dir, lockFleetInPython, lockFleetInTypeScript); err != nil {
			return err
		}
	}
	if b.lockFleets.sizes != nil {
		return b.measureLargestFleets(ctx, t, scripts)
	}

	figures := newLockFigures(faults)
	t.counted, t.parts = true, []*table{figures.lost, figures.handshakes, figures.cores}
	t.method = "; the pause only once"
	results := make(map[lockFleet]lockResult)
	for _, fleet := range fleets {
		var result lockResult
		for _, series := range planSeries(fleet, faults, b.rounds) {
			r := b.newLockRun(fleet, series, scripts, &result)
			if err := r.runOnCluster(ctx, r.measureSeries); err != nil {
				b.printResult("Incomplete:\n\n%s", t)
				return err
			}
		}
		figures.addFleet(fleet, result)
		results[fleet] = result
	}
	for _, fleet := range fleets {
		figures.addGoals(fleet, faults, results[lockFleet{fleet.programs, fleet.kind, noBalancer}])
	}
	return nil
}

// lockFigures are the parts of the table. Each has a row for each fleet.
type lockFigures struct{ lost, handshakes, cores *table }

func newLockFigures(faults []lockFault) lockFigures {
	var titles []string
	for _, f := range faults {
		titles = append(titles, f.title)
	}
	return lockFigures{
		lost:       &table{columns: append([]string{"lost locks in the worst round"}, titles...)},
		handshakes: &table{columns: append([]string{"TLS handshakes"}, titles...)},
		cores: &table{columns: []string{
			"at rest", "cores of the nodes", "cores of the programs", "cores of the whole machine", "lost locks",
		}},
	}
}

// lockResult has the figures of a fleet.
type lockResult struct {
	nodeCores, programCores, allCores float64              // the CPU use at rest, in the latest series
	lostBeforeFaults                  float64              // the sum over all series
	lostLocks, handshakes             map[string][]float64 // the figures of the rounds, by the title of the fault
}

func (r *lockResult) addFault(title string, lostLocks, handshakes float64) {
	if r.lostLocks == nil {
		r.lostLocks, r.handshakes = make(map[string][]float64), make(map[string][]float64)
	}
	r.lostLocks[title] = append(r.lostLocks[title], lostLocks)
	r.handshakes[title] = append(r.handshakes[title], handshakes)
}

func (f lockFigures) addFleet(fleet lockFleet, r lockResult) {
	row := fleet.String()
	if fleet.balancer != noBalancer {
		f.cores.add(row, 1, r.nodeCores, r.programCores, r.allCores, r.lostBeforeFaults)
	}
	for i, title := range f.lost.columns[1:] {
		if len(r.lostLocks[title]) == 0 {
			continue
		}
		f.lost.add(row, 1+i, slices.Max(r.lostLocks[title]))
		if fleet.kind != etcdKind {
			f.handshakes.add(row, 1+i, median(r.handshakes[title]))
		}
	}
}

// addGoals lets a fleet behind a balancer lose no more locks than direct, the same fleet with all
// addresses. That is none for a fault that direct has not measured. No lease outlasts the pause.
func (f lockFigures) addGoals(fleet lockFleet, faults []lockFault, direct lockResult) {
	if fleet.kind == etcdKind || fleet.balancer == noBalancer {
		return
	}
	for i, fault := range faults {
		if fault.title == pauseFault {
			continue
		}
		most := slices.Max(append([]float64{0}, direct.lostLocks[fault.title]...))
		f.lost.goals = append(f.lost.goals, goal{row: fleet.String(), column: 1 + i, most: most})
	}
}
