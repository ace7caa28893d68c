package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/ha/doozer/proto"
)

// The files of a drill. The number in versionFile rises with each step.
const (
	configDir   = "/config"
	configGlob  = configDir + "/**"
	configFiles = 20 // with versionFile
	versionFile = configDir + "/version"
	programsDir = "/programs"
)

const (
	fleetLease      = proto.DefaultLease
	fleetProcesses  = 4                // in Go
	startsPerSecond = 1000             // of those together
	fleetStepTime   = 90 * time.Second // limits the start of the programs, and each fault
)

// staleAfter is the time from an acknowledged change until a watch without it counts as stale.
const staleAfter = 15 * time.Second

// drill is a cluster and its fleet.
type drill struct {
	fleetPlan
	add record

	nodes      *system
	cluster    *operator
	fleet      *system // the processes of the programs
	handshakes counters

	step     string    // the title of the present one
	version  int       // the latest one
	returned time.Time // when the cluster acknowledged it
	missing  int       // services, at some time since the start
}

// run starts a cluster and a fleet, and takes them through the faults. It ends early when most
// services are gone, since the rest would measure a smaller fleet.
func (d *drill) run(ctx context.Context, folder string, start starter) error {
	all, err := startSystems(ctx, folder, start)
	if err != nil {
		return err
	}
	d.nodes, d.fleet = all[0], new(system)
	defer systems{d.fleet, d.nodes}.kill()
	faults := d.faults
	defer func() { d.add(unfinishedRow, float64(len(faults))) }()
	if d.cluster, err = dialOperator(ctx, d.nodes); err != nil {
		return err
	}
	defer d.cluster.Close()

	if err := d.runStep(ctx, startStep, (*drill).startFleet); err != nil {
		return err
	}
	if d.missing <= d.programs/2 {
		if err := d.measureRest(ctx); err != nil {
			return err
		}
	}
	for ; len(faults) > 0 && d.missing <= d.programs/2; faults = faults[1:] {
		if err := d.runStep(ctx, faults[0].title, faults[0].cause); err != nil {
			return err
		}
	}
	d.add(rereadsRow, float64(d.report().Rereads))
	return nil
}

// runStep runs a step, and adds its figures. It also counts the losses of a step that takes too long.
func (d *drill) runStep(ctx context.Context, title string, step func(*drill, context.Context) error) error {
	limited, cancel := context.WithTimeout(ctx, fleetStepTime)
	defer cancel()
	d.step = title
	dials := d.report().Dials
	err := step(d, limited)
	if err == nil {
		err = d.awaitCalm(limited)
	}
	if err == nil || limited.Err() != nil {
		err = errors.Join(err, d.addCounts(ctx, d.report().Dials-dials))
	}
	if err != nil {
		return fmt.Errorf("%s: %+v: %w", title, d.report(), err)
	}
	return nil
}

// awaitCalm waits until all nodes serve, and each session has been renewed or has ended.
func (d *drill) awaitCalm(ctx context.Context) error {
	for node := range d.nodes.procs {
		if err := d.awaitNode(ctx, node); err != nil {
			return err
		}
	}
	if err := pauseFor(ctx, fleetLease-time.Since(d.returned)); err != nil {
		return err
	}
	return d.awaitFleet(ctx, "no session is in doubt", func(r fleetReport) bool { return r.InDoubt == 0 })
}

// addCounts adds the missing services, and what a fault has cost.
func (d *drill) addCounts(ctx context.Context, dials int) error {
	ctx, cancel := context.WithTimeout(ctx, startTime)
	defer cancel()
	if err := untilDone(ctx, func(ctx context.Context) (err error) {
		d.missing, err = d.cluster.countMissing(ctx, d.programs)
		return err
	}); err != nil {
		return err
	}
	d.add(missingRow(d.step), float64(d.missing))
	if d.step != startStep {
		d.add(dialsRow(d.step), float64(dials))
	}

	values, err := d.nodes.readSeries(ctx, completedSeries, failedSeries)
	if err != nil {
		return err
	}
	// In a rolling restart, nodes end with counts that the drill has not read.
	if count := d.handshakes.advance(d.nodes.procs, values); d.step != startStep && d.step != rollFault {
		d.add(handshakesRow(d.step), count)
	}
	return nil
}

// untilDone repeats a request to a cluster that may be down or overloaded.
func untilDone(ctx context.Context, request func(context.Context) error) error {
	for {
		attempt, cancel := context.WithTimeout(ctx, 10*time.Second)
		err := request(attempt)
		cancel()
		if err == nil {
			return nil
		}
		if ended := pauseFor(ctx, 100*time.Millisecond); ended != nil {
			return errors.Join(err, ended)
		}
	}
}

// startFleet writes the configuration, and returns when all programs have it.
func (d *drill) startFleet(ctx context.Context) error {
	err := setFile(ctx, d.cluster, versionFile, "0")
	for i := 1; i < configFiles && err == nil; i++ {
		err = setFile(ctx, d.cluster, fmt.Sprint(configDir, "/setting", i), string(changeValue(i)))
	}
	if err != nil {
		return err
	}

	commands, err := d.prepareCommands(ctx)
	if err != nil {
		return err
	}

	begun, part := time.Now(), fleetPart{
		fleetTarget:  fleetTarget{d.nodes.addrs, d.nodes.user},
		AtOnce:       startingAtOnce / len(d.kinds),
		StartTime:    time.Duration(d.programs) * time.Second / startsPerSecond,
		ClientFile:   d.nodes.cluster.User.File,
		Files:        configFiles,
		ReportPeriod: reportPeriod,
	}
	for i, kind := range d.kinds {
		part.Kind, part.First = kind, part.First+part.Count
		part.Count = (i+1)*d.programs/len(d.kinds) - part.First
		arg, err := json.Marshal(part)
		if err == nil {
			_, err = d.fleet.startProcess(commands[kind][0], slices.Concat(commands[kind][1:], []string{string(arg)})...)
		}
		if err != nil {
			return err
		}
	}
	err = d.awaitVersion(ctx)
	d.returned = time.Now()
	d.add(startRow, time.Since(begun).Seconds())
	return err
}

// prepareCommands returns the command for each kind of program.
func (d *drill) prepareCommands(ctx context.Context) (map[string][]string, error) {
	if !d.isInGo() {
		return fleetScripts(ctx, d.clients, d.nodes.dir)
	}
	self, err := os.Executable()
	return map[string][]string{goKind: {self, fleetCommand}}, err
}

func setFile(ctx context.Context, c *operator, path, value string) error {
	return untilDone(ctx, func(ctx context.Context) error { return c.set(ctx, path, []byte(value)) })
}

// measureRest measures the processor time for a lease.
func (d *drill) measureRest(ctx context.Context) error {
	nodes, fleet, begun := d.nodes.cpuTime(), d.fleet.cpuTime(), time.Now()
	if err := pauseFor(ctx, fleetLease); err != nil {
		return err
	}
	rest := float64(time.Since(begun))
	d.add(restRow, float64(d.nodes.cpuTime()-nodes)/rest)
	d.add("cores that the programs use at rest", float64(d.fleet.cpuTime()-fleet)/rest)
	return nil
}

func (d *drill) awaitNode(ctx context.Context, node int) error {
	return untilDone(ctx, func(ctx context.Context) error { return d.nodes.awaitMember(ctx, node) })
}

// measureUpdate changes the configuration, and waits until all programs have the change. The time
// includes that until the cluster takes the write.
func (d *drill) measureUpdate(ctx context.Context, writer *operator) error {
	begun := time.Now()
	d.version++
	if err := setFile(ctx, writer, versionFile, strconv.Itoa(d.version)); err != nil {
		return err
	}
	d.returned = time.Now()

	soon, cancel := context.WithTimeout(ctx, staleAfter)
	defer cancel()
	_ = d.awaitVersion(soon) // the second call reports any error but this timeout
	stale := d.programs
	for _, p := range d.fleet.procs {
		stale -= lastReport(p.Stdout.String()).countCurrent(d.version)
	}
	d.add(staleRow(d.step), float64(stale))

	err := d.awaitVersion(ctx)
	d.add(currentRow(d.step), time.Since(begun).Seconds())
	return err
}

// awaitVersion waits until all programs have the latest version.
func (d *drill) awaitVersion(ctx context.Context) error {
	return d.awaitFleet(ctx, fmt.Sprint("its programs have version ", d.version),
		func(r fleetReport) bool { return r.Version >= d.version })
}

// awaitFleet waits until a condition holds for the report of each process.
func (d *drill) awaitFleet(ctx context.Context, condition string, holds func(fleetReport) bool) error {
	for _, p := range d.fleet.procs {
		if err := p.Await(ctx, condition, func() bool { return holds(lastReport(p.Stdout.String())) }); err != nil {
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
		sum.InDoubt += r.InDoubt
		sum.Dials += r.Dials
	}
	return sum
}
