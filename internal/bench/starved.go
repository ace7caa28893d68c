package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// The table "starved" counts the locks that programs lose while all nodes lack CPU time.
// starved_holders.go has the programs, and cpu_quota.go limits the nodes.
const (
	starvedSection = "starved"
	starvedTitle   = "16 programs that each hold a lock, behind HAProxy"
)

// Its rows.
const (
	demandRow        = "CPU of a node without a quota, % of a core"
	quotaRow         = "its quota for 30 s, % of a core"
	starvedLostRow   = "most lost locks"
	starvedFailedRow = "most failed calls"
	starvedCallsRow  = "successful calls"
	starvedMedianRow = "a call, median, ms"
	smallerQuotaRow  = "then a smaller quota for 30 s, % of a core"
)

// withSmallerQuota ends the names of the second phase's rows.
const withSmallerQuota = ", with the smaller quota"

const (
	starvedHolders = 16
	starvedSpan    = 30 * time.Second
	usualQuota     = 3.0 // per cent of a core: about half of the demand on slow cores
)

// measureStarved gives each round new clusters. Both systems run at the same time, since their quotas
// leave the cores idle.
func (b *bench) measureStarved(ctx context.Context, t *table) error {
	dir, err := os.MkdirTemp(b.temp, "doozer-bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	scripts, err := scriptCommands(ctx, b.clients, dir, holderInPython, holderInTypeScript)
	if err != nil {
		return err
	}

	t.counted = true
	for round := range b.rounds {
		b.printProgress("%s: round %d of %d", starvedSection, round+1, b.rounds)
		if err := b.measureStarvedRound(ctx, t, scripts); err != nil {
			return err
		}
	}
	return nil
}

func (b *bench) measureStarvedRound(ctx context.Context, t *table, scripts map[string][]string) error {
	all, err := startSystems(ctx, b.disk, b.shipped(), rival(b, startSecureEtcd, b.old.shipped()))
	if err != nil {
		return err
	}
	runs := []*starvedRun{{system: all[0], bench: b, scripts: scripts}, {system: all[1], bench: b, scripts: scripts}}
	defer func() {
		all.kill()
		for _, r := range runs {
			r.removeQuotas()
		}
	}()

	running, ready := newGroup(ctx), newBarrier(len(runs))
	for _, r := range runs {
		running.start(func(ctx context.Context) error { return r.starve(ctx, ready) })
	}
	if err := running.wait(); err != nil {
		return err
	}
	t.columns = t.columns[:1]
	for i, r := range runs {
		t.columns = append(t.columns, r.name)
		r.addFigures(t.column(1 + i))
	}
	return nil
}

// starvedRun is a round of one system.
type starvedRun struct {
	*system
	bench   *bench
	scripts map[string][]string // the holders' commands by language
	quotas  []cpuQuota
	holders []fmt.Stringer // the output of each program
	demand  float64        // per cent of a core
	phases  []starvedPhase
}

// starvedPhase is the time under one quota.
type starvedPhase struct {
	quotaRow, suffix string // the latter ends the names of its other rows
	percent          float64
	events           string // of all programs, from the start of the quota until a lease after its end
	calls            string // the same until its end
}

// starvedPhases returns the phases of a round. They run in turn, because further clusters at the same
// time would saturate two cores.
func (b *bench) starvedPhases() []starvedPhase {
	return []starvedPhase{
		{quotaRow: quotaRow, percent: b.quota},
		{quotaRow: smallerQuotaRow, suffix: withSmallerQuota, percent: max(1, b.quota*2/3)}, // Linux allows no less
	}
}

// starve starts the programs, measures the demand of the nodes, and limits them.
func (r *starvedRun) starve(ctx context.Context, ready barrier) error {
	for _, p := range r.procs {
		q, err := newCPUQuota(p.Cmd.Process.Pid)
		if r.quotas = append(r.quotas, q); err != nil {
			return err
		}
	}
	programs := newGroup(ctx)
	defer programs.wait()
	defer programs.cancel(context.Canceled)
	ctx = programs.ctx
	if err := errors.Join(r.startHolders(programs), ready(ctx), pauseFor(ctx, holderLease/2)); err != nil {
		return err
	}

	used := r.cpuTime()
	if err := pauseFor(ctx, holderLease); err != nil {
		return err
	}
	r.demand = 100 * (r.cpuTime() - used).Seconds() / holderLease.Seconds() / float64(len(r.procs))

	for _, phase := range r.bench.starvedPhases() {
		if err := r.awaitLocks(ctx); err != nil {
			return err
		}
		readEvents := r.eventsFromNow()
		err := errors.Join(r.setQuotas(phase.percent), pauseFor(ctx, starvedSpan), r.setQuotas(0))
		phase.calls = readEvents()
		if err := errors.Join(err, pauseFor(ctx, holderLease)); err != nil {
			return err
		}
		phase.events = readEvents()
		r.phases = append(r.phases, phase)
	}
	return nil
}

func (r *starvedRun) setQuotas(percent float64) (err error) {
	for _, q := range r.quotas {
		err = errors.Join(err, q.setLimit(percent))
	}
	return err
}

// removeQuotas waits for the children of the killed nodes to end.
func (r *starvedRun) removeQuotas() {
	for _, q := range r.quotas {
		for end := time.Now().Add(startTime); errors.Is(q.Close(), syscall.EBUSY) && time.Now().Before(end); {
			time.Sleep(50 * time.Millisecond)
		}
	}
}

// eventsFromNow returns a function that returns the lines which the programs have printed since.
func (r *starvedRun) eventsFromNow() func() string {
	var known []int
	for _, h := range r.holders {
		known = append(known, len(h.String()))
	}
	return func() (lines string) {
		for i, h := range r.holders {
			lines += h.String()[known[i]:]
		}
		return lines
	}
}

// addFigures counts the events.
func (r *starvedRun) addFigures(add record) {
	add(demandRow, r.demand)
	for _, phase := range r.phases {
		add(phase.quotaRow, phase.percent)
		phase.addFigures(func(row string, value float64) { add(row+phase.suffix, value) })
	}
}

func (p starvedPhase) addFigures(add record) {
	var millis []float64
	for line := range strings.Lines(p.calls) {
		if took, err := strconv.ParseFloat(strings.TrimSpace(line), 64); err == nil {
			millis = append(millis, took)
		}
	}
	add(starvedLostRow, float64(strings.Count(p.events, lostEvent)))
	add(starvedFailedRow, float64(strings.Count(p.events, failedEvent)))
	add(starvedCallsRow, float64(len(millis)))
	if len(millis) > 0 {
		add(starvedMedianRow, median(millis))
	}
}

// startProgram runs a command until the group ends. It is an error if the command ends sooner.
func (r *starvedRun) startProgram(g *group, command ...string) (*testcluster.Process, error) {
	p, err := testcluster.Start(command[0], r.command(command[0], command[1:]...))
	if err != nil {
		return nil, err
	}
	g.start(func(ctx context.Context) error {
		defer p.Kill()
		select {
		case <-p.Ended():
			return fmt.Errorf("%s has ended: %s", p.Name, p.Stderr.Tail())
		case <-ctx.Done():
			return nil
		}
	})
	return p, nil
}

// startFront starts an HAProxy in TCP mode for some addresses, and returns its own.
func (r *starvedRun) startFront(g *group, addrs []string) (front string, err error) {
	if front, err = testcluster.FreeAddr(); err != nil {
		return "", err
	}
	config := filepath.Join(r.dir, "haproxy-"+front)
	if err := os.WriteFile(config, []byte(haproxyDefaults+haproxyListener("front", front, addrs)), 0o600); err != nil {
		return "", err
	}
	p, err := r.startProgram(g, "haproxy", "-db", "-f", config)
	if err != nil {
		return "", err
	}
	return front, await(g.ctx, p, "it listens", func() bool {
		nc, err := net.Dial("tcp", front)
		return err == nil && nc.Close() == nil
	})
}
