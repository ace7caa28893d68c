package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync/atomic"
	"syscall"
	"time"
)

// The section "failover" measures what programs notice from the moment at which a member fails, and
// whether they spread again after a rolling restart. Its clusters are those of "sick".
// failover_run.go has the load, failover_scripts.go the programs in Python and TypeScript,
// failover_balancer.go the load balancer, and failover_idle.go the programs that only wait.

// The parts that -only selects.
const (
	onsetPart     = "onset"
	startPart     = "commonstart" // the last rows of onsetPart
	balancerPart  = "balancer"
	idlePart      = "idle"
	rebalancePart = "rebalance"
)

func failoverParts() []string {
	return []string{onsetPart, startPart, balancerPart, idlePart, rebalancePart}
}

const (
	failoverMembers = 3

	frozenTime = 10 * time.Second
	cutTime    = 12 * time.Second // so etcd's keepalive has its effect
	onsetSpan  = 16 * time.Second // includes the writes that the member delivers when it returns

	// The programs of a script share a thread. On a slow core, the handshakes of a common start stall
	// it into the time of the failure. So only the rows of failureAfterCommonStart have such a start.
	onsetStagger = 200 * time.Millisecond

	rebalanceClients = 48
	rebalanceTime    = 5 * time.Minute
)

// The titles of the table's parts, of etcd's columns, and the row of the second part.
const (
	onsetTitle     = "18 programs"
	balancerTitle  = "behind HAProxy"
	rebalanceTitle = "five minutes after a rolling restart"
	failedFollower = "etcd, a non-leader"
	failedLeader   = "etcd, the leader"
	fewestRow      = "the fewest of 48 clients at a node"
)

// slowdownRow has the slowest call or lock in any failure, as a multiple of the same column's slowest
// write with all addresses.
const slowdownRow = "the slowest call or lock, times the slowest write with all addresses"

// The goals of that row.
const (
	mostSlowdownWithAllAddrs   = 3
	mostSlowdownBehindBalancer = 10
)

const killedMember = "killed"

// failures returns the ways in which a member fails. All but the first end within onsetSpan.
func failures() []ailment {
	cutOff := func(matches func(sickPacket) bool) cause {
		return losePackets(func(p sickPacket) bool { return p.sinceOnset < cutTime && matches(p) })
	}
	return []ailment{
		{killedMember, "is killed", nil, killMember},
		{"frozen", "is frozen for 10 s", nil, freezeMember},
		{"dropped", "drops off the network", nil, cutOff(func(sickPacket) bool { return true })},
		{"deaf", "receives nothing", nil, cutOff(func(p sickPacket) bool { return p.isInbound })},
		{"isolated", "is cut off from the other members only", nil,
			cutOff(func(p sickPacket) bool { return p.otherSite < failoverMembers })},
	}
}

// failureAfterCommonStart returns the failure that meets the scripts while they are busiest.
func failureAfterCommonStart() ailment {
	return ailment{"frozen, just after a common start", "", nil, freezeMember}
}

// freezeMember stops the member and its journal once.
func freezeMember(ctx context.Context, r *sickRun) error {
	r.nodes[r.sickSite].SignalGroup(syscall.SIGSTOP)
	defer r.nodes[r.sickSite].SignalGroup(syscall.SIGCONT)
	return pauseFor(ctx, frozenTime)
}

func (a ailment) slowestCallRow() string { return "the slowest call, ms: " + a.name }

func (a ailment) slowestWriteRow() string { return "the slowest write, ms: " + a.name }

func (a ailment) failedCallsRow() string { return "most failed calls: " + a.name }

func (a ailment) twiceRow() string { return "most writes that happened twice: " + a.name }

func (a ailment) slowestLockRow() string { return "the slowest lock with its release, ms: " + a.name }

func (a ailment) lostLocksRow() string { return "most failed or lost locks: " + a.name }

func languageColumn(system, language string) string { return system + ", " + language }

// measureFailover measures the onsets while the clusters of the other part are idle, after their
// rolling restarts.
func (b *bench) measureFailover(ctx context.Context, t *table) error {
	t.counted = true
	running, rolled := newGroup(ctx), newBarrier(1)
	if b.only.selects(rebalancePart) {
		part := &table{columns: []string{rebalanceTitle}}
		t.parts, rolled = []*table{part}, newBarrier(1+b.rounds*rival(b, 1, 2))
		running.start(func(ctx context.Context) error { return b.measureRebalance(ctx, part, rolled) })
	}
	var onsets, idle []*table
	if b.only.selects(onsetPart) || b.only.selects(startPart) {
		onsets = append(onsets, &table{columns: []string{onsetTitle}, goals: onsetGoals()})
	}
	if b.only.selects(balancerPart) {
		onsets = append(onsets, &table{columns: []string{balancerTitle}, goals: goalsWithin(1700, 1700, 1700)})
	}
	if b.only.selects(idlePart) {
		idle = []*table{b.newIdleTable(idleTitle, idleGoal), b.newIdleTable(idleBalancerTitle, idleBalancerGoal)}
	}
	t.parts = slices.Concat(onsets, idle, t.parts)
	running.start(func(ctx context.Context) error {
		err := rolled(ctx)
		for i := 0; i < len(onsets) && err == nil; i++ {
			err = b.measureOnsets(ctx, onsets[i])
		}
		for i := 0; i < len(idle) && err == nil; i++ {
			err = b.measureIdle(ctx, idle[i])
		}
		return err
	})
	if err := running.wait(); err != nil || !b.only.selects(onsetPart) {
		return err
	}
	onsets[0].addSlowdown(onsets[0], mostSlowdownWithAllAddrs)
	if b.only.selects(balancerPart) {
		onsets[1].addSlowdown(onsets[0], mostSlowdownBehindBalancer)
	}
	return nil
}

// addSlowdown adds slowdownRow with its goal, for the columns of clientLanguages.
func (t *table) addSlowdown(withAllAddrs *table, most float64) {
	slowest := func(of *table, column int, rowOf func(ailment) string) (millis float64) {
		for _, a := range failures() {
			if values := of.cells[cell{rowOf(a), column}]; len(values) > 0 {
				millis = max(millis, median(values))
			}
		}
		return millis
	}
	for column := 1; column <= len(clientLanguages()); column++ {
		call := max(slowest(t, column, ailment.slowestCallRow), slowest(t, column, ailment.slowestLockRow))
		t.add(slowdownRow, column, call/slowest(withAllAddrs, column, ailment.slowestWriteRow))
		t.goals = append(t.goals, goal{row: slowdownRow, column: column, most: most})
	}
}

// measureOnsets measures each failure on new clusters.
func (b *bench) measureOnsets(ctx context.Context, t *table) error {
	dir, err := os.MkdirTemp(b.temp, "doozer-bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	scripts, err := scriptCommands(ctx, b.clients, dir, callsInPython, callsInTypeScript)
	if err != nil {
		return err
	}

	staggered := failures()
	if t.columns[0] == onsetTitle && !b.only.selects(onsetPart) {
		staggered = nil
	}
	for round := range b.rounds {
		for _, a := range staggered {
			runs, running := b.planOnset(a, scripts), newGroup(ctx)
			if t.columns[0] == balancerTitle { // etcd's client is made for the addresses of all members
				runs = slices.DeleteFunc(runs, func(r *onsetRun) bool { return r.scripts == nil })
			}
			for _, r := range runs {
				r.balanced = t.columns[0] == balancerTitle
				running.start(func(ctx context.Context) error { return r.runOnCluster(ctx, r.measureOnset) })
				if r.scripts != nil { // next to other clusters, its programs would wait for the cores
					running.running.Wait()
				}
			}
			if err := running.wait(); err != nil {
				return err
			}
			for _, r := range runs {
				r.addCalls(t)
			}
		}
		if t.columns[0] == onsetTitle {
			if err := b.measureCommonStart(ctx, t, scripts); err != nil {
				return err
			}
		}
		b.printProgress("%s, after round %d of %d:\n\n%s", failoverSection, round+1, b.rounds, t)
	}
	return nil
}

// measureCommonStart adds the rows of failureAfterCommonStart. etcd has no scripts, and so no figures there.
func (b *bench) measureCommonStart(ctx context.Context, t *table, scripts map[string][]string) error {
	for _, r := range b.planOnset(failureAfterCommonStart(), scripts) {
		if r.scripts == nil {
			continue
		}
		r.stagger = 0
		if err := r.runOnCluster(ctx, r.measureOnset); err != nil {
			return err
		}
		r.addCalls(t)
	}
	return nil
}

// planOnset returns the runs of a failure, in the order of the columns. Doozer runs alone, and the
// two clusters of etcd together. Their members fail at once, so that no start disturbs an onset.
func (b *bench) planOnset(a ailment, scripts map[string][]string) (runs []*onsetRun) {
	columns := b.sickColumns(failoverMembers)
	ready := newBarrier(len(columns) - 1)
	for _, column := range columns {
		r := &onsetRun{sickRun: b.newSickRun(column.system, failoverMembers, column.sickSite), ready: ready}
		r.ailment, r.calls, r.locks, runs = a, make(map[string][]call), make(map[string][]call), append(runs, r)
		if _, isDoozer := r.system.(spreadDoozer); isDoozer {
			r.scripts, r.stagger, r.ready = scripts, onsetStagger, newBarrier(1)
		} else {
			r.etcdOptions = etcdKeepalive()
		}
	}
	return runs
}

// barrier waits until it has been called a number of times.
type barrier func(context.Context) error

func newBarrier(calls int) barrier {
	var arrived atomic.Int64
	open := make(chan struct{})
	return func(ctx context.Context) error {
		if arrived.Add(1) == int64(calls) {
			close(open)
		}
		select {
		case <-open:
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// onsetGoals returns the goals for programs that have all addresses.
func onsetGoals() []goal {
	goals := goalsWithin(400, 600, 600)
	for i := range clientLanguages() {
		goals = append(goals, goal{row: failureAfterCommonStart().lostLocksRow(), column: 1 + i})
	}
	return goals
}

// goalsWithin returns the goals for the first columns, which are those of clientLanguages. limits has
// the milliseconds of each one's slowest call.
func goalsWithin(limits ...float64) (goals []goal) {
	for _, a := range failures() {
		for i, millis := range limits {
			goals = append(goals, goal{row: a.slowestCallRow(), column: 1 + i, most: millis},
				goal{row: a.slowestLockRow(), column: 1 + i, most: millis}, goal{row: a.lostLocksRow(), column: 1 + i},
				goal{row: a.failedCallsRow(), column: 1 + i}, goal{row: a.twiceRow(), column: 1 + i})
		}
	}
	return goals
}

// measureRebalance runs all rounds at the same time. etcd has no column, because its client
// connects to all members.
func (b *bench) measureRebalance(ctx context.Context, t *table, rolled barrier) error {
	builds := rival(b, []build{b.build}, []build{b.build, b.old})
	fewest, running := make([]int, b.rounds*len(builds)), newGroup(ctx)
	for i := range fewest {
		r := b.newSickRun(spreadDoozer{builds[i%len(builds)]}, failoverMembers, 0)
		r.ailment.name = rebalancePart
		running.start(func(ctx context.Context) error {
			return r.runOnCluster(ctx, func(ctx context.Context) (err error) {
				fewest[i], err = r.countFewestAfterRoll(ctx, rolled)
				return err
			})
		})
	}
	if err := running.wait(); err != nil {
		return err
	}

	for _, build := range builds {
		t.columns = append(t.columns, build.name)
	}
	for i, count := range fewest {
		t.add(fewestRow, 1+i%len(builds), float64(count))
	}
	t.goals = []goal{{row: fewestRow, least: 8}}
	return nil
}

// countFewestAfterRoll restarts each member under programs that only keep a session. It returns the
// fewest programs at a member, rebalanceTime later.
func (r *sickRun) countFewestAfterRoll(ctx context.Context, rolled barrier) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, rebalanceTime+3*triesTime)
	defer cancel()
	var programs []libraryClient
	for range rebalanceClients {
		c, _, err := r.dialProgram(ctx)
		if err != nil {
			return 0, err
		}
		defer c.Close()
		programs = append(programs, c)
	}
	countAll := func() (counts []int) {
		for site := range r.members {
			counts = append(counts, countAtSite(programs, site))
		}
		return counts
	}

	for site, m := range r.cluster.Machines {
		err := r.cluster.Restart(ctx, site)
		if r.nodes[site] = m.Process; err != nil {
			return 0, fmt.Errorf("restart the member at site %d: %w", site, err)
		}
	}
	r.cluster.HTTPClient().CloseIdleConnections()
	before := countAll()
	rested := time.Now().Add(rebalanceTime)
	err := errors.Join(rolled(ctx), pauseFor(ctx, time.Until(rested)))
	after := countAll()
	r.bench.printProgress("%s, %v: the members had %v programs, and have %v", rebalancePart, r.system, before, after)
	return slices.Min(after), err
}
