package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"
)

// A fleet is many programs, each with a registration and a mirror of the configuration. This file
// has its tables. A drill (fleet_drill.go) takes a cluster (fleet_clusters.go) through faults
// (fleet_faults.go). The programs run in processes of their own (fleet_programs.go), because one
// process may not open enough files.

// fleetKind is a system and its programs: a column.
type fleetKind struct {
	name     string // that -systems selects
	title    string
	isDoozer bool
	start    starter
	dial     func(context.Context, *system) (fleetCluster, error)
}

// The names of the kinds.
const (
	fleetOverTCP     = "tcp"
	fleetOverHTTP    = "http"
	fleetAtZooKeeper = "zookeeper"
)

func (b *bench) fleetKinds() []fleetKind {
	return []fleetKind{
		{fleetOverTCP, "Doozer", true, b.shipped(), dialDoozerCluster},
		{fleetOverHTTP, "Doozer by HTTP", true, b.shipped(), dialDoozerCluster},
		{fleetAtZooKeeper, "ZooKeeper, without TLS or a user", false, startZooKeeper, dialZooKeeperCluster},
	}
}

// The rows that have goals, apart from those of each fault.
const (
	restRow       = "cores that the nodes use at rest"
	rereadsRow    = "most mirrors that read their files again"
	unfinishedRow = "most faults that a round did not complete"
	startRow      = "longest time until all have started, s"
	startStep     = "the start"
)

func missingRow(step string) string    { return "most services missing by the end of " + step }
func staleRow(step string) string      { return "most stale watches after " + step }
func dialsRow(step string) string      { return "dials in " + step }
func handshakesRow(step string) string { return "TLS handshakes in " + step }
func currentRow(step string) string {
	return "longest time until all are current after " + step + ", s"
}

// fleetPlan describes a table.
type fleetPlan struct {
	programs int
	kinds    []fleetKind
	faults   []fleetFault
}

// fleetSections returns the table of Go programs, and that of programs that use HTTP.
func (b *bench) fleetSections() []section {
	return []section{b.fleetSection("fleet", fleetOverTCP, fleetAtZooKeeper), b.fleetSection("fleethttp", fleetOverHTTP)}
}

// fleetSection returns a table of some kinds, unless -systems names others.
func (b *bench) fleetSection(name string, kinds ...string) section {
	if len(b.systems) > 0 {
		kinds = b.systems
	}
	isLeftOut := func(k fleetKind) bool { return !slices.Contains(kinds, k.name) || (b.hasOld() && !k.isDoozer) }
	p := fleetPlan{
		programs: b.programs,
		kinds:    slices.DeleteFunc(b.fleetKinds(), isLeftOut),
		faults:   slices.DeleteFunc(fleetFaults(), func(f fleetFault) bool { return !b.faults.selects(f.name) }),
	}
	measure := func(ctx context.Context, t *table) error { return b.measureFleet(ctx, p, t) }
	title := humanize.Comma(int64(p.programs)) + " programs, with TLS and a user"
	return section{name, nil, false, title, measure, p.goals()}
}

// addFleetFlags defines the flags that choose a part of a fleet's table.
func (b *bench) addFleetFlags(flags *flag.FlagSet) {
	var kinds, faults []string
	for _, k := range b.fleetKinds() {
		kinds = append(kinds, k.name)
	}
	for _, f := range fleetFaults() {
		faults = append(faults, f.name)
	}
	flags.Func("systems", "the `names` of a fleet's columns (default: the published ones): "+strings.Join(kinds, ", "),
		func(list string) error { return b.systems.addNames(list, kinds) })
	flags.Func("faults", "the `names` of a fleet's faults (default all): "+strings.Join(faults, ", "),
		func(list string) error { return b.faults.addNames(list, faults) })
}

func (p fleetPlan) goals() (goals []goal) {
	for i, kind := range p.kinds {
		if !kind.isDoozer {
			continue
		}
		atMost := func(row string, most float64) { goals = append(goals, goal{row: row, column: 1 + i, most: most}) }
		atMost(unfinishedRow, 0)
		atMost(rereadsRow, 0)
		atMost(missingRow(startStep), 0)
		atMost(startRow, 60)
		for _, f := range p.faults {
			atMost(missingRow(f.title), 0)
			atMost(staleRow(f.title), 0)
		}
		if kind.name == fleetOverTCP {
			goals = append(goals, p.costGoals()...)
		}
	}
	return goals
}

// costGoals returns the goals for the Go programs, which have the first column. A kill has to move
// a third of them, and a rolling restart all.
func (p fleetPlan) costGoals() []goal {
	n := float64(p.programs)
	goals := []goal{
		{row: dialsRow(killFault), most: n * 2 / 3},
		{row: dialsRow(rollFault), most: n * 2},
		{row: handshakesRow(pauseFault), most: n / 2},
	}
	for i, kind := range p.kinds {
		if !kind.isDoozer {
			goals = append(goals, goal{row: restRow, to: 1 + i, most: 1})
		}
	}
	return goals
}

// measureFleet runs a drill for each kind of program, round after round.
func (b *bench) measureFleet(ctx context.Context, p fleetPlan, t *table) error {
	for _, kind := range p.kinds {
		t.columns = append(t.columns, kind.title)
	}
	t.counted = true
	if err := checkOpenFiles(3 * p.programs); err != nil { // one node can get most of the connections
		return err
	}

	for round := range b.rounds {
		for i, kind := range p.kinds {
			d := &drill{kind: kind, programs: p.programs, add: func(row string, value float64) {
				b.printProgress("%d %s, round %d: %s: %s", p.programs, kind.name, round+1, row, formatFigure(value))
				t.add(row, 1+i, value)
			}}
			if kind.isDoozer && !b.hasOld() { // the nodes of 1.2.0 do not count handshakes
				d.handshakes = make(counters)
			}
			err := d.run(ctx, b.disk, p.faults)
			isOverloaded := d.nodes != nil && errors.Is(err, context.DeadlineExceeded) // unfinishedRow shows it
			if ctx.Err() == nil && (isOverloaded || err != nil && !kind.isDoozer) {
				b.printProgress("%s gets no further figures in this round: %v", kind.title, err)
			} else if err != nil {
				b.printResult("Incomplete:\n\n%s", t)
				return fmt.Errorf("%s: %w", kind.title, err)
			}
		}
	}
	for i, kind := range p.kinds {
		if !kind.isDoozer && b.rounds > 1 { // Doozer's losses stay, however rare
			t.dropSingleRounds(1 + i)
		}
	}
	return nil
}
