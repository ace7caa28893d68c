package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"
)

// A fleet is many programs, each with a registration and a mirror of the configuration. This file
// has its tables. A drill (fleet_drill.go) takes a cluster through faults
// (fleet_faults.go). The programs run in processes of their own (fleet_programs.go,
// fleet_scripts.go), because one process may not open enough files.

// The kinds of a fleet's programs.
const (
	goKind         = "Go"
	threadsKind    = "Python"
	asyncioKind    = "asyncio"
	typeScriptKind = "TypeScript"
)

// The default sizes of the fleets.
const (
	goPrograms     = 3000
	scriptPrograms = 300
)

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
	kinds    []string // of each process
	clients  string   // the folder of the libraries
	faults   []fleetFault
}

func (p fleetPlan) isInGo() bool { return p.kinds[0] == goKind }

// fleetSections returns the table of Go programs, and that of programs in Python and TypeScript.
func (b *bench) fleetSections() []section {
	return []section{
		b.fleetSection("fleet", doozerColumn, goPrograms, slices.Repeat([]string{goKind}, fleetProcesses)),
		b.fleetSection("fleetscripts", "Python and TypeScript", scriptPrograms,
			slices.Repeat([]string{threadsKind, typeScriptKind, asyncioKind, typeScriptKind}, 2)),
	}
}

func (b *bench) fleetSection(name, column string, programs int, kinds []string) section {
	faults := slices.DeleteFunc(fleetFaults(), func(f fleetFault) bool { return !b.faults.selects(f.name) })
	programs = cmp.Or(b.programs, programs)
	p := fleetPlan{programs, kinds, b.clients, faults}
	measure := func(ctx context.Context, t *table) error {
		t.columns, t.counted = append(t.columns, column), true
		return b.measureFleet(ctx, p, t)
	}
	title := humanize.Comma(int64(p.programs)) + " programs, with TLS and a user"
	return section{name, nil, false, title, measure, p.goals()}
}

// addFleetFlags defines the flag that chooses a part of a fleet's table.
func (b *bench) addFleetFlags(flags *flag.FlagSet) {
	var faults []string
	for _, f := range fleetFaults() {
		faults = append(faults, f.name)
	}
	for _, f := range lockFaults() {
		if !slices.Contains(faults, f.name) {
			faults = append(faults, f.name)
		}
	}
	flags.Func("faults", "the `names` of a fleet's faults (default all): "+strings.Join(faults, ", "),
		func(list string) error { return b.faults.addNames(list, faults) })
}

func (p fleetPlan) goals() []goal {
	goals := []goal{{row: unfinishedRow}, {row: rereadsRow}, {row: missingRow(startStep)}, {row: startRow, most: 60}}
	for _, f := range p.faults {
		goals = append(goals, goal{row: missingRow(f.title)}, goal{row: staleRow(f.title)})
	}
	if !p.isInGo() {
		return goals
	}
	n := float64(p.programs) // a kill has to move a third of them, and a rolling restart all
	return append(goals,
		goal{row: dialsRow(killFault), most: n * 2 / 3},
		goal{row: dialsRow(rollFault), most: n * 2},
		goal{row: handshakesRow(pauseFault), most: n / 2})
}

// measureFleet runs a drill in each round.
func (b *bench) measureFleet(ctx context.Context, p fleetPlan, t *table) error {
	if err := checkOpenFiles(3 * p.programs); err != nil { // one node can get most of the connections
		return err
	}
	for round := range b.rounds {
		d := &drill{fleetPlan: p, handshakes: make(counters), add: func(row string, value float64) {
			b.printProgress("%d programs, round %d: %s: %s", p.programs, round+1, row, formatFigure(value))
			t.add(row, 1, value)
		}}
		err := d.run(ctx, b.disk, b.shipped())
		isOverloaded := d.nodes != nil && errors.Is(err, context.DeadlineExceeded) // unfinishedRow shows it
		if ctx.Err() == nil && isOverloaded {
			b.printProgress("this round gets no further figures: %v", err)
		} else if err != nil {
			b.printResult("Incomplete:\n\n%s", t)
			return err
		}
	}
	return nil
}
