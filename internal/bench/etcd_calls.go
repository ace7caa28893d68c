package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/prometheus/procfs"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// The table "etcdcalls" has the CPU time that the servers need for each kind of call at etcd's port.
// etcd_calls_rows.go has the calls.

const (
	etcdCallsSection = "etcdcalls"
	etcdCallsTitle   = "one node with TLS: CPU of the servers for a call, ms"
	etcdCallsKeys    = 100_000
	etcdCallsGoal    = 2                // Doozer's CPU time relative to etcd's, at most
	etcdCallsTime    = 10 * time.Minute // limits the calls of one role and round
	asUser           = ", a user with one prefix"

	// fillRest is the pause after a large change, so that its snapshots and its garbage do not count for
	// the following short calls.
	fillRest = 12 * time.Second
)

func (b *bench) etcdCallsSection() section {
	s := section{name: etcdCallsSection, peers: true, title: etcdCallsTitle, measure: b.compareEtcdCalls}
	for _, step := range etcdCallSteps() {
		if step.row != "" {
			s.goals = append(s.goals, goal{row: step.row, column: 1, to: 2, most: etcdCallsGoal},
				goal{row: step.row, column: 3, to: 4, most: etcdCallsGoal})
		}
	}
	return s
}

// compareEtcdCalls measures an administrator and then a user, each at new servers.
func (b *bench) compareEtcdCalls(ctx context.Context, t *table) error {
	steps := selectEtcdCallSteps(b.selectsRow)
	if len(steps) == 0 {
		return fmt.Errorf("-rows %s matches no row", b.rows)
	}
	other := rival(b, etcdColumn, b.old.name)
	t.columns, t.counted = append(t.columns, b.name, other, b.name+asUser, other+asUser), true
	starters := []starter{b.gateways(1), rival(b, secureEtcd(1), b.old.gateways(1))}
	for round := range b.rounds {
		for role, loginAt := range []func(*system) login{etcdRoot, func(s *system) login { return s.user }} {
			err := runEtcdCalls(ctx, b.temp, starters, loginAt, steps, func(row string, millis []float64) {
				if b.selectsRow(row) {
					b.printProgress("round %d, %s: %s: %.3f", round+1, t.columns[1+2*role], row, millis)
					t.add(row, 1+2*role, millis...)
				}
			})
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// etcdRoot returns the administrator's login at etcd's port. A gateway takes the cluster's secret as the
// password of the user root.
func etcdRoot(s *system) login {
	root := s.admin
	if root.Secret != "" {
		root.Secret = "root:" + root.Secret
	}
	return root
}

// runEtcdCalls starts systems, and lets them take each step in turn. add gets their figures for a row.
func runEtcdCalls(ctx context.Context, folder string, starters []starter, loginAt func(*system) login,
	steps []etcdCallStep, add func(row string, millis []float64),
) error {
	ctx, cancel := context.WithTimeout(ctx, etcdCallsTime)
	defer cancel()
	all, err := startSystems(ctx, folder, starters...)
	if err != nil {
		return err
	}
	defer all.kill()

	var callers []*etcdCaller
	for _, s := range all {
		var clients []*clientv3.Client
		for _, l := range []login{loginAt(s), etcdRoot(s)} {
			c, err := l.dialEtcd(ctx, s.addrs[0])
			if err != nil {
				return err
			}
			s.clients, clients = append(s.clients, c), append(clients, c.(etcdClient).Client)
		}
		callers = append(callers, &etcdCaller{Client: clients[0], root: clients[1], servers: s, keys: etcdCallsKeys})
	}
	for _, step := range steps {
		if err := awaitIdle(ctx, all.exactCPUTime); err != nil {
			return err
		}
		millis, err := step.measure(ctx, all, callers)
		if err != nil {
			return err
		}
		if step.row != "" {
			add(step.row, millis)
		}
		if step.calls == 0 {
			if err := pauseFor(ctx, fillRest); err != nil {
				return err
			}
		}
	}
	return nil
}

// etcdCallStep is a row of the table, or a preparation for later rows.
type etcdCallStep struct {
	row   string                                                // empty for a preparation
	calls int                                                   // 0: the step only lets the servers rest
	call  func(c *etcdCaller, ctx context.Context, n int) error // makes call number n, and checks its answer
}

// callTurns is how often the systems take turns within a row, since the speed of a machine varies.
const callTurns = 5

// measure returns the CPU time of each system for one call, in milliseconds.
func (step etcdCallStep) measure(ctx context.Context, all systems, callers []*etcdCaller) ([]float64, error) {
	millis, perTurn := make([]float64, len(all)), max(step.calls/callTurns, 1)
	for first := 0; first < step.calls; first += perTurn {
		for i, s := range all {
			before := s.exactCPUTime()
			for n := first; n < min(first+perTurn, step.calls); n++ {
				if err := step.call(callers[i], ctx, n); err != nil {
					return nil, fmt.Errorf("%s, %q, call %d: %w", s.name, step.row, n, err)
				}
			}
			millis[i] += inMicros(s.exactCPUTime()-before) / 1e3 / float64(step.calls)
		}
	}
	return millis, nil
}

const (
	idleWindow = time.Second / 4 // how long the servers have to be idle before a row
	idleCPU    = idleWindow / 20 // the most CPU time of idle servers in an idleWindow
	idleWithin = 20 * time.Second
)

// awaitIdle waits until the servers have finished their background work, or for idleWithin. A periodic task,
// such as the verification of a journal, would otherwise count for the calls of the rows that it overlaps.
func awaitIdle(ctx context.Context, cpuTime func() time.Duration) error {
	for range idleWithin / idleWindow {
		before := cpuTime()
		if err := pauseFor(ctx, idleWindow); err != nil || cpuTime()-before <= idleCPU {
			return err
		}
	}
	return nil
}

// exactCPUTime returns the sum for all systems.
func (all systems) exactCPUTime() (sum time.Duration) {
	for _, s := range all {
		sum += s.exactCPUTime()
	}
	return sum
}

// exactCPUTime is cpuTime by the scheduler's statistics, which count nanoseconds instead of ticks of 10 ms.
// It omits threads that have ended.
func (s *system) exactCPUTime() (sum time.Duration) {
	for _, p := range s.procs {
		pid := p.Cmd.Process.Pid
		for _, one := range slices.Concat(testcluster.Children(pid), []int{pid}) {
			threads, _ := procfs.AllThreads(one) // a process that has ended fails the next call
			for _, thread := range threads {
				stat, _ := thread.Schedstat()
				sum += time.Duration(stat.RunningNanoseconds)
			}
		}
	}
	return sum
}
