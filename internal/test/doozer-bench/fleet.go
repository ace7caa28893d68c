package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/proto"
)

// The fleet drill kills a node under many programs, and then restarts all nodes in turn. Each
// program has a mirror of the configuration, and a session with a file. The programs run in
// processes of their own (fleet_programs.go), because one process may not open enough files.

// The files of the drill. The number in versionFile rises with each step.
const (
	configGlob  = "/config/**"
	configFiles = 20 // with versionFile
	versionFile = "/config/version"
	programsDir = "/programs"
)

const (
	fleetProcesses  = 4
	startsPerSecond = 1000            // of all processes together
	fleetRest       = 5 * time.Second // before the first step
	fleetStepTime   = time.Minute     // limits the start of the programs, and each step
)

// The rows that have goals.
const (
	killedRow    = "from a kill until all are up to date, s"
	restartedRow = "longest time from the end of a stopped node until all are up to date, s"
	rereadsRow   = "mirrors that read their files again"
	endedRow     = "sessions that ended"
)

// The parts of the drill, which are its columns.
const (
	fleetOverTCP  = "fleettcp"
	fleetOverHTTP = "fleethttp"
)

// fleetGoals returns the goals of all columns.
func fleetGoals() (goals []goal) {
	for column := 1; column <= 2; column++ {
		goals = append(goals,
			goal{row: killedRow, column: column, most: 10}, goal{row: restartedRow, column: column, most: 10},
			goal{row: rereadsRow, column: column}, goal{row: endedRow, column: column})
	}
	return goals
}

// measureFleet runs the drill once for each kind of client.
func (b *bench) measureFleet(ctx context.Context, t *table) error {
	t.columns, t.once = append(t.columns, "Go client", "HTTP"), true
	// Over HTTP a program has two connections, and one node can get most of the programs.
	if err := checkOpenFiles(2 * b.programs); err != nil {
		return err
	}
	for i, part := range []string{fleetOverTCP, fleetOverHTTP} {
		if !b.only.selects(part) {
			continue
		}
		if err := b.runDrill(ctx, part == fleetOverHTTP, t.column(1+i)); err != nil {
			return fmt.Errorf("%s: %w", t.columns[1+i], err)
		}
	}
	return nil
}

// drill is a cluster and its fleet.
type drill struct {
	*bench
	nodes   *system
	fleet   *system        // the processes of the programs
	admin   *client.Client // changes the configuration
	version int            // the latest one
}

// runDrill starts a cluster and a fleet, and takes them through all steps.
func (b *bench) runDrill(ctx context.Context, overHTTP bool, add record) error {
	all, err := startSystems(ctx, b.disk, withHTTP(b.journaled(true)))
	if err != nil {
		return err
	}
	d := &drill{bench: b, nodes: all[0], fleet: new(system)}
	defer func() { systems{d.fleet, d.nodes}.kill() }()
	if d.admin, err = client.Dial(ctx, uriOf(d.nodes.addrs)); err != nil {
		return err
	}
	defer d.admin.Close()

	if err := d.startFleet(ctx, overHTTP); err != nil {
		return err
	}
	nodesBefore, fleetBefore, begun := d.nodes.cpuTime(), d.fleet.cpuTime(), time.Now()
	if err := pauseFor(ctx, fleetRest); err != nil {
		return err
	}
	rest := float64(time.Since(begun))
	ofNodes, ofFleet := float64(d.nodes.cpuTime()-nodesBefore)/rest, float64(d.fleet.cpuTime()-fleetBefore)/rest
	add("cores that the nodes use before the kill", ofNodes)
	add("cores that the programs use", ofFleet)
	b.printProgress("%d programs run: the nodes use %.2f cores, the programs %.2f; %+v",
		b.programs, ofNodes, ofFleet, d.report())

	for _, step := range []struct {
		row    string
		node   int
		signal syscall.Signal
	}{
		{killedRow, 0, syscall.SIGKILL},
		{restartedRow, 1, syscall.SIGTERM},
		{restartedRow, 2, syscall.SIGTERM},
		{restartedRow, 0, syscall.SIGTERM},
	} {
		toEnd, took, err := d.restartNode(ctx, step.node, step.signal)
		if err != nil {
			return fmt.Errorf("node %d, %v: %w", step.node, step.signal, err)
		}
		if step.signal == syscall.SIGTERM {
			add("longest time for which a stopped node hands over its clients, s", toEnd.Seconds())
		}
		add(step.row, took.Seconds())
	}
	return d.addLosses(ctx, add)
}

// uriOf returns the URI of a cluster.
func uriOf(addrs []string) string { return "doozer:?ca=" + strings.Join(addrs, "&ca=") }

// startFleet writes the configuration, and returns when all programs have it.
func (d *drill) startFleet(ctx context.Context, overHTTP bool) error {
	pace := time.Duration(d.programs) * time.Second / startsPerSecond
	ctx, cancel := context.WithTimeout(ctx, fleetStepTime+pace)
	defer cancel()
	config := new(client.Txn).Set(versionFile, client.Clobber, []byte("0"))
	for i := range configFiles - 1 {
		config.Set(fmt.Sprint("/config/setting", i), client.Clobber, changeValue(i))
	}
	if _, err := d.admin.Commit(ctx, config); err != nil {
		return err
	}

	part := fleetPart{Addrs: d.nodes.addrs, OverHTTP: overHTTP, StartTime: pace}
	if overHTTP {
		part.Addrs = d.nodes.httpAddrs
	}
	for i := range fleetProcesses {
		part.First += part.Count
		part.Count = (i+1)*d.programs/fleetProcesses - part.First
		arg, err := json.Marshal(part)
		if err == nil {
			err = d.fleet.startSelf(fleetCommand, string(arg))
		}
		if err != nil {
			return err
		}
	}
	return d.awaitFleet(ctx)
}

// restartNode ends a node, changes the configuration, and starts the node again. It returns the
// time until the node has ended, and from then until all programs have the change. A node that was
// killed stays down for that time. One that was stopped starts at once, as in a rolling restart.
func (d *drill) restartNode(
	ctx context.Context, node int, signal syscall.Signal,
) (toEnd, toUpToDate time.Duration, err error) {
	ctx, cancel := context.WithTimeout(ctx, fleetStepTime)
	defer cancel()
	begun := time.Now()
	if err := endNodes(ctx, d.nodes.procs[node:node+1], signal); err != nil {
		return 0, 0, err
	}
	toEnd = time.Since(begun)

	upToDate := func() error {
		err := errors.Join(d.raiseVersion(ctx), d.awaitFleet(ctx))
		toUpToDate = time.Since(begun) - toEnd
		return err
	}
	steps := []func() error{func() error { return d.nodes.startAgain(node) }, upToDate}
	if signal == syscall.SIGKILL {
		slices.Reverse(steps)
	}
	for _, step := range steps {
		if err := step(); err != nil {
			return 0, 0, fmt.Errorf("%+v: %w", d.report(), err)
		}
	}

	err = awaitRestarted(ctx, d.nodes.procs[node])
	d.printProgress("node %d, %v: ended after %.1f s, all were up to date %.1f s later; %+v",
		node, signal, toEnd.Seconds(), toUpToDate.Seconds(), d.report())
	return toEnd, toUpToDate, err
}

// raiseVersion changes the configuration.
func (d *drill) raiseVersion(ctx context.Context) error {
	d.version++
	for {
		_, err := d.admin.Set(ctx, versionFile, client.Clobber, []byte(strconv.Itoa(d.version)))
		if !errors.Is(err, client.ErrOutcomeUnknown) || ctx.Err() != nil {
			return err
		}
	}
}

// awaitFleet waits until all programs have the latest version.
func (d *drill) awaitFleet(ctx context.Context) error {
	for _, p := range d.fleet.procs {
		has := func() bool { return lastReport(p.Stdout.String()).Version >= d.version }
		if err := p.Await(ctx, fmt.Sprint("its programs have version ", d.version), has); err != nil {
			return err
		}
	}
	return nil
}

// report returns the latest report of the whole fleet.
func (d *drill) report() fleetReport {
	sum := fleetReport{Version: math.MaxInt}
	for _, p := range d.fleet.procs {
		r := lastReport(p.Stdout.String())
		sum.Version = min(sum.Version, r.Version)
		sum.Rereads += r.Rereads
		sum.Ended += r.Ended
		sum.Dials += r.Dials
		sum.MostDials += r.MostDials
	}
	return sum
}

// addLosses waits until a session that is no longer renewed has ended, and adds what the steps have
// cost the fleet. A session counts as ended if its program or the cluster says so.
func (d *drill) addLosses(ctx context.Context, add record) error {
	ctx, cancel := context.WithTimeout(ctx, fleetStepTime)
	defer cancel()
	if err := pauseFor(ctx, proto.DefaultLease+time.Second); err != nil {
		return err
	}
	if err := errors.Join(d.raiseVersion(ctx), d.awaitFleet(ctx)); err != nil {
		return err
	}
	living, _, err := d.admin.Stat(ctx, programsDir)
	if err != nil {
		return err
	}

	r := d.report()
	add(rereadsRow, float64(r.Rereads))
	add(endedRow, float64(max(r.Ended, d.programs-int(living))))
	add("attempts to connect, in all steps", float64(r.Dials))
	add("the most of them in 0.1 s", float64(r.MostDials))
	return nil
}
