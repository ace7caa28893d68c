package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// The section "rest" measures what a cluster and its programs cost while nothing changes.
// rest_programs.go has the programs, rest_usage.go reads the kernel's counters, and
// rest_first_calls.go measures the calls that end a rest.
const (
	restSection = "rest"
	restTitle   = "three nodes at rest, with TLS and a user"
)

const (
	restPrograms = 200
	restWarm     = 8 * time.Second // so that no work of the start counts
	restSpan     = 15 * time.Second
)

// The figures of each case.
const (
	serversCPUFigure  = "servers, millicores"
	programsCPUFigure = "programs, millicores"
	packetsFigure     = "packets/s"
	diskFigure        = "kB/s to disk"
	dirtiedFigure     = "kB/s of dirtied page cache"
	memoryFigure      = "servers, MB"
)

// restCase is what runs next to the three members.
type restCase struct {
	part     string // that -only selects
	label    string
	language string // of the programs; empty: none
	hasEtcd  bool
}

// The cases.
var (
	restAlone      = restCase{"restalone", "alone", "", true}
	restGo         = restCase{"restgo", "200 programs in Go", goKind, true}
	restTypeScript = restCase{"resttypescript", "200 programs in TypeScript", typeScriptKind, true}
	restPython     = restCase{"restpython", "200 programs in Python", threadsKind, false}
	restBackup     = restCase{"restbackup", "with a follower and a backup", "", false}
)

func restCases() []restCase {
	return []restCase{restAlone, restGo, restTypeScript, restPython, restBackup}
}

func (c restCase) row(figure string) string { return c.label + ": " + figure }

func restParts() (parts []string) {
	for _, c := range restCases() {
		parts = append(parts, c.part)
	}
	return append(parts, firstCallsPart)
}

// restGoals returns the goals. Python has no row for etcd, and compares with etcd's TypeScript.
func restGoals() []goal {
	const mostKilobytes = 6
	return []goal{
		{row: restAlone.row(serversCPUFigure), to: 2, most: 0.7},
		{row: restGo.row(serversCPUFigure), to: 2, most: 1},
		{row: restTypeScript.row(serversCPUFigure), to: 2, most: 1},
		{row: restPython.row(serversCPUFigure), to: 2, toRow: restTypeScript.row(serversCPUFigure), most: 1},
		{row: restTypeScript.row(programsCPUFigure), to: 2, most: 1.2},
		{row: restPython.row(programsCPUFigure), to: 2, toRow: restTypeScript.row(programsCPUFigure), most: 1.5},
		{row: restAlone.row(diskFigure), most: mostKilobytes},
		{row: restGo.row(diskFigure), most: mostKilobytes},
		{row: restTypeScript.row(diskFigure), most: mostKilobytes},
		{row: restPython.row(diskFigure), most: mostKilobytes},
	}
}

// measureRest measures the selected parts.
func (b *bench) measureRest(ctx context.Context, t *table) error {
	span := cmp.Or(b.sick.span, restSpan)
	if span < time.Second {
		return errors.New("-span has to be at least 1s")
	}
	t.counted, t.method = true, fmt.Sprint(" of ", span)
	if cases := slices.DeleteFunc(restCases(), func(c restCase) bool { return !b.only.selects(c.part) }); len(cases) > 0 {
		costs := &table{columns: []string{restTitle, b.name, rival(b, etcdColumn, b.old.name)}, goals: restGoals()}
		t.parts = append(t.parts, costs)
		if err := b.measureRestCosts(ctx, costs, cases, span); err != nil {
			return err
		}
	}
	if !b.only.selects(firstCallsPart) {
		return nil
	}
	calls := &table{columns: []string{firstCallsTitle}}
	t.parts = append(t.parts, calls)
	return b.measureFirstCalls(ctx, calls)
}

// measureRestCosts gives each cell a new cluster, which has the machine to itself: a wake-up costs
// less on a core that is awake anyway, and the loopback and the disk have one counter each.
func (b *bench) measureRestCosts(ctx context.Context, t *table, cases []restCase, span time.Duration) error {
	dir, err := os.MkdirTemp(b.temp, "doozer-bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	device, err := findDevice(b.disk)
	if err != nil {
		return err
	}
	programs, err := b.installRestPrograms(ctx, dir, cases)
	if err != nil {
		return err
	}

	for round := range b.rounds {
		for _, c := range cases {
			starters := []starter{b.resting(c)}
			if c.hasEtcd || b.hasOld() {
				starters = append(starters, rival(b, startSecureEtcd, b.old.resting(c)))
			}
			for turn := range starters {
				side := (turn + round) % len(starters)
				b.printProgress("%s: round %d of %d, %s, %s", restSection, round+1, b.rounds, t.columns[1+side], c.label)
				r := restRun{restCase: c, programs: programs, device: device, count: restPrograms, warm: restWarm, span: span}
				if err := r.measureOnNewCluster(ctx, b.disk, starters[side], t.column(1+side)); err != nil {
					return fmt.Errorf("%s, %s: %w", t.columns[1+side], c.label, err)
				}
			}
		}
	}
	return nil
}

// resting starts Doozer's servers for a case.
func (b build) resting(c restCase) starter {
	return func(ctx context.Context, s *system) error {
		if err := b.shipped()(ctx, s); err != nil || c != restBackup {
			return err
		}
		return errors.Join(b.addFollower(ctx, s), b.addBackup(ctx, s))
	}
}

// joinCluster installs a further machine of the shipped cluster in a folder.
func (b build) joinCluster(s *system, dir string, flags ...string) error {
	cmd := s.cluster.Machines[0].Command(b.doozerd, append([]string{"join", s.cluster.File, "-dir", dir}, flags...)...)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%v: %w: %s", cmd, err, out)
	}
	return nil
}

// addFollower starts a permanent follower, and waits until it serves.
func (b build) addFollower(ctx context.Context, s *system) error {
	dir := filepath.Join(s.dir, "follower")
	addrs, err := freeAddrs(2)
	if err != nil {
		return err
	}
	if err := b.joinCluster(s, dir, "-follower", "-advertise", addrs[0], "-http", addrs[1]); err != nil {
		return err
	}
	p, err := s.startProcess(b.doozerd, "-config", filepath.Join(dir, "doozerd.conf"))
	if err != nil {
		return err
	}
	return await(ctx, p, "it serves", func() bool { return p.Node() != nil })
}

// addBackup starts a backup, and waits for its first report to the cluster.
func (b build) addBackup(ctx context.Context, s *system) error {
	const report = "/ctl/backup/bench"
	dir := filepath.Join(s.dir, "backup")
	if err := b.joinCluster(s, dir, "-backup"); err != nil {
		return err
	}
	p, err := s.startProcess(filepath.Join(filepath.Dir(b.doozerd), "doozer-backup"),
		"run", "-client-file", filepath.Join(dir, "client"), "-d", filepath.Join(dir, "data"), "-report", report)
	if err != nil {
		return err
	}
	defer s.cluster.HTTPClient().CloseIdleConnections()
	return await(ctx, p, "it reports", func() bool {
		_, err := s.cluster.Get(ctx, 0, "/v1/files"+report)
		return err == nil
	})
}

// restRun measures a case for one system.
type restRun struct {
	restCase
	programs   restCommands
	device     string // as findDevice returns it
	count      int    // of the programs
	warm, span time.Duration
}

func (r restRun) measureOnNewCluster(ctx context.Context, folder string, start starter, add record) error {
	all, err := startSystems(ctx, folder, start)
	if err != nil {
		return err
	}
	defer all.kill()
	return r.measure(ctx, all[0], add)
}

// measure starts the programs, and records the figures of a span. Afterwards it checks that the
// programs still have their locks and watches.
func (r restRun) measure(ctx context.Context, s *system, add record) error {
	var programs []*testcluster.Process
	if r.language != "" {
		p, err := r.programs.start(ctx, s, r.language, r.count)
		if err != nil {
			return err
		}
		defer p.Kill()
		programs = append(programs, p)
	}
	if err := pauseFor(ctx, r.warm); err != nil {
		return err
	}

	before, err := takeRestSample(s.procs, programs, r.device)
	if err = errors.Join(err, pauseFor(ctx, r.span)); err != nil {
		return err
	}
	after, err := takeRestSample(s.procs, programs, r.device)
	if err != nil {
		return err
	}
	memory, err := s.residentMemory()
	if err != nil {
		return err
	}
	r.addFigures(add, before, after, memory)

	for _, p := range programs {
		err = errors.Join(err, checkRestPrograms(ctx, s, p, r.count))
	}
	return err
}

// addFigures records the rates between two samples, and the bytes of the servers' memory.
func (c restCase) addFigures(add record, before, after restSample, memory int64) {
	seconds := after.at.Sub(before.at).Seconds()
	add(c.row(serversCPUFigure), 1e3*(after.servers.cpu-before.servers.cpu).Seconds()/seconds)
	if c.language != "" {
		add(c.row(programsCPUFigure), 1e3*(after.programs.cpu-before.programs.cpu).Seconds()/seconds)
	}
	add(c.row(packetsFigure), float64(after.packets-before.packets)/seconds)
	add(c.row(diskFigure), float64(after.written-before.written)/1e3/seconds)
	add(c.row(dirtiedFigure), float64(after.servers.dirtied-before.servers.dirtied)/1e3/seconds)
	add(c.row(memoryFigure), float64(memory)/1e6)
}
