package main

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/dustin/go-humanize"
)

// A fleet is many programs, each with a registration and a mirror of the configuration. This file
// has its tables. A drill (fleet_drill.go) takes a cluster (fleet_clusters.go) through faults. The
// programs run in processes of their own (fleet_programs.go), because one process may not open
// enough files.

// The kinds of programs, which are the columns.
const (
	fleetOverTCP     = "fleettcp"
	fleetOverHTTP    = "fleethttp"
	fleetAtEtcd      = "fleetetcd"
	fleetAtZooKeeper = "fleetzookeeper"
)

// The rows that have goals, apart from those of each fault.
const (
	restRow    = "cores that the nodes use at rest"
	rereadsRow = "most mirrors that read their files again"
	startRow   = "longest time until all have started, s"
	startStep  = "the start"
)

func missingRow(step string) string { return "most services missing by the end of " + step }
func currentRow(step string) string {
	return "longest time until all are current after " + step + ", s"
}
func dialsRow(step string) string { return "dials in " + step }

// fleetPlan describes a table.
type fleetPlan struct {
	programs int
	kinds    []string
	faults   []fleetFault
	within   float64 // the goal for the seconds until all mirrors are current
	compares bool    // it has the goals for costs, so the other systems run in each round
}

// fleetSections returns a table for the cost of a fleet, and two for its outages.
func (b *bench) fleetSections() []section {
	all := []string{fleetOverTCP, fleetOverHTTP, fleetAtEtcd, fleetAtZooKeeper}
	native := []string{fleetOverTCP, fleetAtEtcd, fleetAtZooKeeper}
	faults := []fleetFault{killFault, rollFault, pauseFault, downFault}
	return []section{
		b.fleetSection("fleet", fleetPlan{b.programs, native, []fleetFault{rollFault}, 10, true}),
		b.fleetSection("fleet5000", fleetPlan{5000, all, faults, 10, false}),
		b.fleetSection("fleet10000", fleetPlan{10_000, native, faults, 60, false}),
	}
}

func (b *bench) fleetSection(name string, p fleetPlan) section {
	measure := func(ctx context.Context, t *table) error { return b.measureFleet(ctx, p, t) }
	return section{name, p.kinds, true, 3, humanize.Comma(int64(p.programs)) + " programs", measure, p.goals()}
}

func isAtDoozer(kind string) bool { return kind == fleetOverTCP || kind == fleetOverHTTP }

func (p fleetPlan) goals() (goals []goal) {
	for i, kind := range p.kinds {
		if !isAtDoozer(kind) {
			continue
		}
		goals = append(goals, goal{row: missingRow(startStep), column: 1 + i}, goal{row: rereadsRow, column: 1 + i})
		goals = append(goals, goal{row: startRow, column: 1 + i, most: 60})
		for _, f := range p.faults {
			goals = append(goals, goal{row: missingRow(string(f)), column: 1 + i},
				goal{row: currentRow(string(f)), column: 1 + i, most: p.within})
		}
	}
	if p.compares {
		goals = append(goals,
			goal{row: dialsRow(string(rollFault)), most: float64(p.programs) * 7 / 3},
			goal{row: restRow, to: 1 + slices.Index(p.kinds, fleetAtEtcd), most: 0.6},
			goal{row: restRow, to: 1 + slices.Index(p.kinds, fleetAtZooKeeper), most: 1})
	}
	return goals
}

// measureFleet runs a drill for each kind of program, round after round.
func (b *bench) measureFleet(ctx context.Context, p fleetPlan, t *table) error {
	titles := map[string]string{
		fleetOverTCP: "Doozer", fleetOverHTTP: "Doozer by HTTP", fleetAtEtcd: "etcd", fleetAtZooKeeper: "ZooKeeper",
	}
	for _, kind := range p.kinds {
		t.columns = append(t.columns, titles[kind])
	}
	t.counted = true
	if err := checkOpenFiles(2 * p.programs); err != nil { // one node can get most of the connections
		return err
	}

	for round := range b.rounds {
		for i, kind := range p.kinds {
			if !b.only.selects(kind) || round > 0 && !p.compares && !isAtDoozer(kind) {
				continue
			}
			err := b.runDrill(ctx, p, kind, t.column(1+i))
			isOverloaded := !isAtDoozer(kind) && errors.Is(err, context.DeadlineExceeded)
			if isOverloaded || errors.Is(err, errNoZooKeeper) {
				b.printProgress("%s gets no further figures: %v", titles[kind], err)
			} else if err != nil {
				return fmt.Errorf("%s: %w", titles[kind], err)
			}
		}
	}
	return nil
}
