package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"
	"syscall"
	"time"

	"github.com/ha/doozer/internal/test/kit/testcluster"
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
	fleetLease      = proto.DefaultLease // at all systems
	fleetProcesses  = 4
	startsPerSecond = 1000            // of all processes together
	fleetStepTime   = 2 * time.Minute // limits the start of the programs, and each fault
)

// fleetFault is a step of a drill, as the rows name it.
type fleetFault string

const (
	killFault  fleetFault = "a kill"
	rollFault  fleetFault = "a rolling restart"
	pauseFault fleetFault = "a pause of 10 s"
	downFault  fleetFault = "an outage of 30 s"
)

// drill is a cluster and its fleet.
type drill struct {
	kind     string
	programs int
	nodes    *system
	cluster  fleetCluster
	fleet    *system // the processes of the programs
	version  int     // the latest one

	returned time.Time     // the end of the latest trouble
	longest  time.Duration // from such an end until all mirrors were current, in this fault
}

// runDrill starts a cluster and a fleet, and takes them through the faults. It ends early when most
// services are gone, since the rest would measure a smaller fleet.
func (b *bench) runDrill(ctx context.Context, p fleetPlan, kind string, column record) (err error) {
	d := &drill{kind: kind, programs: p.programs, fleet: new(system)}
	if d.nodes, d.cluster, err = b.startFleetCluster(ctx, kind); err != nil {
		return err
	}
	defer func() { systems{d.fleet, d.nodes}.kill() }()
	add := func(row string, value float64) {
		b.printProgress("%d %s: %s: %s", p.programs, kind, row, formatFigure(value))
		column(row, value)
	}

	begun := time.Now()
	missing, err := d.runStep(ctx, d.startFleet)
	if err != nil {
		return fmt.Errorf("%s: %w", startStep, err)
	}
	add(startRow, d.returned.Sub(begun).Seconds())
	add(missingRow(startStep), float64(missing))
	if p.compares {
		if err := d.measureRest(ctx, add); err != nil {
			return err
		}
	}

	for _, f := range p.faults {
		if missing > p.programs/2 {
			break
		}
		dials := d.report().Dials
		missing, err = d.runStep(ctx, func(ctx context.Context) error { return d.causeFault(ctx, f) })
		if err != nil {
			return fmt.Errorf("%s: %+v: %w", f, d.report(), err)
		}
		add(missingRow(string(f)), float64(missing))
		add(currentRow(string(f)), d.longest.Seconds())
		add(dialsRow(string(f)), float64(d.report().Dials-dials))
	}
	if isAtDoozer(kind) {
		add(rereadsRow, float64(d.report().Rereads))
	}
	return nil
}

// runStep runs a step, and waits until each session has been renewed or has ended. It returns how
// many services have been missing at some time since the start.
func (d *drill) runStep(ctx context.Context, step func(context.Context) error) (missing int, err error) {
	ctx, cancel := context.WithTimeout(ctx, fleetStepTime)
	defer cancel()
	d.longest = 0
	if err := step(ctx); err != nil {
		return 0, err
	}
	if err := pauseFor(ctx, fleetLease-time.Since(d.returned)); err != nil {
		return 0, err
	}
	if err := d.awaitFleet(ctx, "no session is in doubt", func(r fleetReport) bool { return r.InDoubt == 0 }); err != nil {
		return 0, err
	}
	err = untilDone(ctx, func(ctx context.Context) (err error) {
		missing, err = d.cluster.countMissing(ctx, d.programs)
		return err
	})
	return max(missing, d.report().Ended), err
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
	err := d.setFile(ctx, versionFile, "0")
	for i := 1; i < configFiles && err == nil; i++ {
		err = d.setFile(ctx, fmt.Sprint(configDir, "/setting", i), string(changeValue(i)))
	}
	if err != nil {
		return err
	}

	part := fleetPart{Kind: d.kind, Addrs: d.nodes.addrs}
	part.StartTime = time.Duration(d.programs) * time.Second / startsPerSecond
	if d.kind == fleetOverHTTP {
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
	err = d.awaitVersion(ctx)
	d.returned = time.Now()
	return err
}

func (d *drill) setFile(ctx context.Context, path, value string) error {
	return untilDone(ctx, func(ctx context.Context) error { return d.cluster.set(ctx, path, []byte(value)) })
}

// measureRest measures the processor time for a lease, once Java has compiled its busy code.
func (d *drill) measureRest(ctx context.Context, add record) error {
	if d.kind == fleetAtZooKeeper {
		_ = pauseFor(ctx, 3*fleetLease) // the next pause reports the error
	}
	nodes, fleet, begun := d.nodes.cpuTime(), d.fleet.cpuTime(), time.Now()
	if err := pauseFor(ctx, fleetLease); err != nil {
		return err
	}
	rest := float64(time.Since(begun))
	add(restRow, float64(d.nodes.cpuTime()-nodes)/rest)
	add("cores that the programs use at rest", float64(d.fleet.cpuTime()-fleet)/rest)
	return nil
}

// causeFault returns when all nodes serve again, and all mirrors are current.
func (d *drill) causeFault(ctx context.Context, f fleetFault) (err error) {
	switch f {
	case killFault:
		return d.killLeader(ctx)
	case rollFault:
		for node := 0; node < len(d.nodes.procs) && err == nil; node++ {
			err = d.restartNodes(ctx, node, node+1, syscall.SIGTERM, 0)
		}
		return err
	case pauseFault:
		d.signalAll(syscall.SIGSTOP)
		err = pauseFor(ctx, 10*time.Second)
		d.signalAll(syscall.SIGCONT)
		return errors.Join(err, d.measureUpdate(ctx))
	default:
		return d.restartNodes(ctx, 0, len(d.nodes.procs), syscall.SIGKILL, 30*time.Second)
	}
}

// killLeader kills the leader, or any node of Doozer. It stays down until all mirrors are current.
func (d *drill) killLeader(ctx context.Context) error {
	node, err := d.nodes.findLeader(ctx)
	if err != nil {
		return err
	}
	if err := errors.Join(endNodes(ctx, d.nodes.procs[node:node+1], syscall.SIGKILL), d.measureUpdate(ctx)); err != nil {
		return err
	}
	return errors.Join(d.nodes.startAgain(node), d.awaitNode(ctx, node))
}

// restartNodes ends the nodes from first to before end, and starts them after some time.
func (d *drill) restartNodes(ctx context.Context, first, end int, signal syscall.Signal, down time.Duration) error {
	err := errors.Join(endNodes(ctx, d.nodes.procs[first:end], signal), pauseFor(ctx, down))
	for node := first; node < end && err == nil; node++ {
		err = d.nodes.startAgain(node)
	}
	if err == nil {
		err = d.measureUpdate(ctx)
	}
	for node := first; node < end && err == nil; node++ {
		err = d.awaitNode(ctx, node)
	}
	return err
}

func (d *drill) awaitNode(ctx context.Context, node int) error {
	return untilDone(ctx, func(ctx context.Context) error { return d.cluster.checkNode(ctx, node) })
}

// signalAll sends a signal to the nodes and their journals.
func (d *drill) signalAll(signal syscall.Signal) {
	for _, p := range d.nodes.procs {
		for _, pid := range testcluster.Children(p.Cmd.Process.Pid) {
			_ = syscall.Kill(pid, signal) // it may have ended
		}
		p.Signal(signal)
	}
}

// measureUpdate changes the configuration, and waits until all programs have the change. The time
// includes that until the cluster takes the write.
func (d *drill) measureUpdate(ctx context.Context) error {
	begun := time.Now()
	d.version++
	if err := d.setFile(ctx, versionFile, strconv.Itoa(d.version)); err != nil {
		return err
	}
	d.returned = time.Now()
	err := d.awaitVersion(ctx)
	d.longest = max(d.longest, time.Since(begun))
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
		sum.Ended += r.Ended
		sum.InDoubt += r.InDoubt
		sum.Dials += r.Dials
	}
	return sum
}
