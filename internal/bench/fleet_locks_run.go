package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/prometheus/procfs"
)

const (
	lockFleetProcesses = 4

	// With more programs in a Python process, their threads would mostly wait for the interpreter's lock.
	programsPerInterpreter = 60

	// After lockFaultTime, each program has either renewed its session at a healthy node, or lost its lock.
	lockFaultTime = holderLease + time.Second/2

	// rejoinTime covers the two health checks after which HAProxy uses a node again.
	rejoinTime = 4 * time.Second
)

// lockFault is a column of the table "fleetlocks".
type lockFault struct {
	name  string // -faults selects the fault by this name
	title string

	// cause returns when the fault is over. A fault of one node hits the site victim.
	cause func(r *lockRun, ctx context.Context, victim int) error
}

func (f lockFault) hitsAllNodes() bool { return f.title == rollFault || f.title == pauseFault }

// lockFaults returns the faults in the order of a round.
func lockFaults() []lockFault {
	return []lockFault{
		{"hang", "frozen", (*lockRun).freezeNode},
		{"drop", "dropped", (*lockRun).dropNode},
		{"kill", "killed", (*lockRun).killNode},
		rollingRestart(),
		{"pause", pauseFault, (*lockRun).pauseNodes},
	}
}

func rollingRestart() lockFault { return lockFault{"roll", rollFault, (*lockRun).restartNodes} }

// lockRun is a fleet with its own cluster and load balancer.
type lockRun struct {
	*sickRun
	*lockResult
	fleet   lockFleet
	faults  []lockFault
	scripts map[string][]string // see scriptCommands

	holders        system // has the processes of the programs
	counters       counters
	handshakeCount float64 // the sum over all nodes, as of the latest countHandshakes

	stopTimes []time.Duration // how long each node of the latest fault took to end
}

func (b *bench) newLockRun(fleet lockFleet, faults []lockFault, scripts map[string][]string, result *lockResult) *lockRun {
	var system spreadSystem = spreadDoozer{b.build}
	if fleet.kind == etcdKind {
		system = spreadEtcd{}
	}
	return &lockRun{
		sickRun: &sickRun{
			spread:  b.newSpread(system, lanOf(failoverMembers+2)), // see holdersSite
			members: failoverMembers, ailment: ailment{name: fleet.String()}, balanced: fleet.balancer != noBalancer,
		},
		fleet: fleet, faults: faults, scripts: scripts, counters: make(counters),
		lockResult: result,
	}
}

// holdersSite returns the site of the programs. Doozer's Go client learns the addresses of the nodes,
// so its programs get a site behind a firewall. The others save CPU time at the site of the balancer.
func (r *lockRun) holdersSite() int {
	if r.balanced && (r.fleet.kind == goKind || r.fleet.kind == commandKind) {
		return r.programsSite() + 1
	}
	return r.programsSite()
}

// measureSeries starts the balancer and the programs, and causes the faults in turn.
func (r *lockRun) measureSeries(ctx context.Context) error {
	defer r.killHolders()
	for _, step := range []func(context.Context) error{r.startFront, r.startHolders, r.measureRest} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	for _, fault := range r.faults {
		if err := r.measureFault(ctx, fault); err != nil {
			return fmt.Errorf("%s: %w", fault.title, err)
		}
	}
	return nil
}

// startFront starts the balancer, if the fleet has one, and the firewall.
func (r *lockRun) startFront(ctx context.Context) error {
	if !r.balanced {
		return nil
	}
	site := r.programsSite()
	r.fault.Store(new(linkFault(func(from, to, _ int) (time.Duration, bool) { return 0, from > site && to < site })))

	settings, check := " balance random(1)\n retries 0\n default-server weight 256\n", ""
	if r.fleet.balancer == checkingBalancer {
		settings, check = " option redispatch 1\n option httpchk GET /readyz\n", " check"
	}
	var clients, http []string
	for node := range r.members {
		if r.cluster == nil {
			clients = append(clients, addrAt(node, etcdPort)+check)
			continue
		}
		m := r.cluster.Machines[node]
		_, port, _ := strings.Cut(m.HTTP, ":")
		options := check + " check-ssl verify none port " + port
		clients, http = append(clients, m.Addr+options), append(http, m.HTTP+options)
	}
	return r.startBalancerWith(ctx, haproxyDefaults+settings+haproxyListeners(site, clients, http))
}

// startHolders starts the programs, and waits until each has its lock.
func (r *lockRun) startHolders(ctx context.Context) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	command, isScript := r.scripts[r.fleet.kind]
	if !isScript {
		command = []string{self, lockFleetCommand}
	}
	processes := lockFleetProcesses
	if r.fleet.kind == threadsKind {
		processes = max(processes, r.fleet.programs/programsPerInterpreter)
	}
	// The nodes, the balancer and the network would not share their cores with real programs.
	command = append([]string{"nice"}, command...)
	part := lockFleetPart{
		Kind: r.fleet.kind, Addrs: lanOf(r.members).allAddrs("", etcdPort),
		Doozer: filepath.Join(filepath.Dir(r.bench.doozerd), "doozer"),
	}
	if r.cluster != nil {
		part.Addrs, part.User, part.ClientFile = r.cluster.User.Addr, loginOf(r.cluster.User), r.cluster.User.File
	} else if r.balanced {
		part.Addrs = addrAt(r.programsSite(), balancerPort)
	}

	for i := range processes {
		part.UsesAsyncio, part.Paths = i%2 == 1, nil
		for number := i; number < r.fleet.programs; number += processes {
			part.Paths = append(part.Paths, fmt.Sprint(onsetLocksDir, "/", number))
		}
		arg, err := json.Marshal(part)
		if err != nil {
			return err
		}
		p, err := r.startAt(r.holdersSite(), slices.Concat(command, []string{string(arg)})...)
		if err != nil {
			return err
		}
		r.holders.procs = append(r.holders.procs, p)
	}
	return r.awaitLocks(ctx)
}

func (r *lockRun) killHolders() {
	for _, p := range r.holders.procs {
		p.SignalGroup(syscall.SIGKILL)
		<-p.Ended()
	}
}

func (r *lockRun) countEvents(event string) (count int) {
	for _, p := range r.holders.procs {
		count += strings.Count(p.Stdout.String(), event)
	}
	return count
}

// awaitLocks waits until each program holds its lock.
func (r *lockRun) awaitLocks(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, fleetStepTime)
	defer cancel()
	for look := 1; ; look++ {
		for _, p := range r.holders.procs {
			if !p.Alive() {
				return fmt.Errorf("%s has ended: %s", p.Name, p.Stderr.Tail())
			}
		}
		held := r.countEvents(heldEvent) - r.countEvents(lostEvent)
		if held == r.fleet.programs {
			return nil
		}
		if look%25 == 0 {
			r.bench.printProgress("%v: %d programs hold their locks", r.fleet, held)
		}
		if err := pauseFor(ctx, reportPeriod); err != nil {
			return fmt.Errorf("only %d programs hold their locks: %w", held, err)
		}
	}
}

// measureRest measures the CPU time at rest. Meanwhile the clients learn how many they are.
func (r *lockRun) measureRest(ctx context.Context) error {
	if err := pauseFor(ctx, holderLease/3); err != nil {
		return err
	}
	const span = holderLease * 2 / 3
	cluster := system{procs: r.nodes[:r.members]}
	programs, nodes := r.holders.cpuTime(), cluster.cpuTime()
	before, errBefore := machineCPUTime()
	err := pauseFor(ctx, span)
	after, errAfter := machineCPUTime()
	r.allCores = float64(after-before) / float64(span)
	r.nodeCores = float64(cluster.cpuTime()-nodes) / float64(span)
	r.programCores = float64(r.holders.cpuTime()-programs) / float64(span)
	r.lostBeforeFaults += float64(r.countEvents(lostEvent))
	r.bench.printProgress("%v, at rest: %.0f lost locks; the nodes use %.2f cores, the programs %.2f, and the machine %.2f",
		r.fleet, r.lostBeforeFaults, r.nodeCores, r.programCores, r.allCores)
	return errors.Join(err, errBefore, errAfter, r.countHandshakes(ctx))
}

// machineCPUTime returns the time for which all cores together have been busy.
func machineCPUTime() (time.Duration, error) {
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return 0, err
	}
	stat, err := proc.Stat()
	cpu := stat.CPUTotal
	return time.Duration((cpu.User + cpu.Nice + cpu.System + cpu.IRQ + cpu.SoftIRQ) * float64(time.Second)), err
}

// measureFault causes a fault, and counts its cost until the cluster and the fleet have recovered.
func (r *lockRun) measureFault(ctx context.Context, fault lockFault) error {
	ctx, cancel := context.WithTimeout(ctx, 2*fleetStepTime)
	defer cancel()
	files, err := r.countOpenFiles()
	if err != nil {
		return err
	}
	begun := time.Now()
	r.stopTimes = nil
	lost, handshakes := r.countEvents(lostEvent), r.handshakeCount
	if err := fault.cause(r, ctx, slices.Index(files, slices.Max(files))); err != nil {
		return err
	}
	if err := errors.Join(r.awaitNodes(ctx), r.awaitLocks(ctx), r.countHandshakes(ctx)); err != nil {
		return err
	}

	lost, handshakes = r.countEvents(lostEvent)-lost, r.handshakeCount-handshakes
	r.addFault(fault.title, float64(lost), handshakes)
	r.bench.printProgress("%v, %s: %d lost locks and %.0f handshakes in %v; the nodes had %v open files",
		r.fleet, fault.title, lost, handshakes, time.Since(begun).Round(time.Second), files)
	if fault.title == rollFault {
		r.bench.printProgress("%v: the nodes stopped in %v", r.fleet, r.stopTimes)
	}
	return nil
}

// countOpenFiles returns a measure of each node's connections that works for both systems.
func (r *lockRun) countOpenFiles() (counts []int, err error) {
	for _, p := range r.nodes[:r.members] {
		files, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", p.Cmd.Process.Pid))
		if err != nil {
			return nil, fmt.Errorf("%w: %s", err, p.Stderr.Tail())
		}
		counts = append(counts, len(files))
	}
	return counts, nil
}

// countHandshakes brings handshakeCount up to date. etcd runs without TLS.
func (r *lockRun) countHandshakes(ctx context.Context) error {
	if r.cluster == nil {
		return nil
	}
	nodes := system{cluster: r.cluster, procs: r.nodes[:r.members], addrs: r.cluster.Addrs()}
	values, err := nodes.readSeries(ctx, completedSeries, failedSeries)
	if err == nil {
		r.handshakeCount += r.counters.advance(nodes.procs, values)
	}
	return err
}

// awaitNodes waits until each node takes writes, and gets connections from the balancer.
func (r *lockRun) awaitNodes(ctx context.Context) error {
	for node, c := range r.clients[:r.members] {
		err := tryAgain(ctx, func(ctx context.Context) error {
			if r.cluster != nil { // its clients are pinned to processes that may have ended
				return r.cluster.AwaitReady(ctx, node)
			}
			return c.set(ctx, filePath(0), fileValue(0))
		})
		if err != nil {
			return err
		}
	}
	if r.fleet.balancer == checkingBalancer {
		return pauseFor(ctx, rejoinTime)
	}
	return pauseFor(ctx, rollGap)
}

func (r *lockRun) freezeNode(ctx context.Context, victim int) error {
	signalNodes(syscall.SIGSTOP, r.nodes[victim])
	defer signalNodes(syscall.SIGCONT, r.nodes[victim])
	return pauseFor(ctx, lockFaultTime)
}

func (r *lockRun) dropNode(ctx context.Context, victim int) error {
	r.cut[victim].Store(true)
	defer r.cut[victim].Store(false)
	return pauseFor(ctx, lockFaultTime)
}

func (r *lockRun) killNode(ctx context.Context, victim int) error {
	return r.restartNode(ctx, victim, syscall.SIGKILL, lockFaultTime)
}

func (r *lockRun) restartNodes(ctx context.Context, _ int) error {
	for node := range r.members {
		if node > 0 {
			if err := errors.Join(r.awaitNodes(ctx), r.countHandshakes(ctx)); err != nil {
				return err
			}
		}
		if err := r.restartNode(ctx, node, syscall.SIGTERM, 0); err != nil {
			return err
		}
	}
	return pauseFor(ctx, holderLease/2) // with awaitNodes, this outlasts a lock that is no longer renewed
}

func (r *lockRun) pauseNodes(ctx context.Context, _ int) error {
	signalNodes(syscall.SIGSTOP, r.nodes[:r.members]...)
	defer signalNodes(syscall.SIGCONT, r.nodes[:r.members]...)
	return pauseFor(ctx, pauseTime)
}

// restartNode ends a node with a signal, and starts it again after the downtime.
func (r *lockRun) restartNode(ctx context.Context, node int, signal syscall.Signal, downtime time.Duration) (err error) {
	if r.cluster != nil {
		r.clients[node].Close() // The node would wait for this pinned client, which cannot move.
	}
	begun := time.Now()
	err = endNodes(ctx, r.nodes[node:node+1], signal)
	r.stopTimes = append(r.stopTimes, time.Since(begun).Round(10*time.Millisecond))
	if err := errors.Join(err, r.nodes[node].Crashed(), pauseFor(ctx, downtime)); err != nil {
		return err
	}
	if r.cluster == nil {
		r.nodes[node], err = r.startAt(node, r.nodes[node].Cmd.Args...)
		return err
	}
	err = r.cluster.Start(node)
	r.nodes[node] = r.cluster.Machines[node].Process
	return err
}
