package main

import (
	"context"
	"fmt"
	"os"
	"slices"
)

// step measures something of a system, and adds the values to its column.
type step func(ctx context.Context, s *system, round int, add func(row string, value float64)) error

// Numbers of outstanding requests. A lone one is measured more often: its time depends on where the
// kernel puts both ends.
const (
	some      = 64
	many      = 256
	loneTimes = 5
)

// stepsOf returns the steps of a round for a part.
func (b *bench) stepsOf(part string) []step {
	switch part {
	case "set":
		return b.requestSteps(writes)
	case "get":
		return b.requestSteps(reads)
	case "watch":
		return []step{func(ctx context.Context, s *system, _ int, add func(string, float64)) error {
			rate, err := b.measureWatchers(ctx, s)
			add(fmt.Sprintf("changes a second to %s watchers", formatFigure(watchers)), rate)
			return err
		}}
	case "kill":
		return []step{func(ctx context.Context, s *system, _ int, add func(string, float64)) error {
			p, err := s.killNode(ctx)
			add("longest pause in writes after a kill, ms", p.writes)
			add("longest pause in reads after a kill, ms", p.reads)
			add("longest pause in writes before it, ms", p.before)
			return err
		}}
	case "slow":
		return []step{func(ctx context.Context, s *system, round int, add func(string, float64)) error {
			return s.besideSlow(ctx, func(state string, healthy *system) error {
				got, err := b.measureLoad(ctx, healthy, writes, some, round)
				add("writes a second at one node"+state, got.rate)
				return err
			})
		}}
	}
	panic("there is no part " + part)
}

func (b *bench) requestSteps(k kind) (steps []step) {
	for _, outstanding := range append([]int{some, many}, slices.Repeat([]int{1}, loneTimes)...) {
		steps = append(steps, func(ctx context.Context, s *system, round int, add func(string, float64)) error {
			got, err := b.measureLoad(ctx, s, k, outstanding, round)
			if outstanding == 1 {
				add(fmt.Sprintf("a lone %s, median, µs", k), got.p50)
				add(fmt.Sprintf("a lone %s, p99, µs", k), got.p99)
				return err
			}
			add(fmt.Sprintf("%ss a second, %d outstanding", k, outstanding), got.rate)
			add(fmt.Sprintf("CPU of all servers for a %s, %d outstanding, µs", k, outstanding), got.cpu)
			return err
		})
	}
	return steps
}

// use is a number of requests outstanding on a system.
type use struct {
	on          string
	kind        kind
	outstanding int
}

// measureLoad measures requests with a client library, over the number of connections that is
// fastest for it.
func (b *bench) measureLoad(ctx context.Context, s *system, k kind, outstanding, round int) (sample, error) {
	l := load{on: s, kind: k, outstanding: outstanding, conns: 1, round: round, warm: b.round / 4, time: b.round}
	if outstanding == 1 {
		return l.measure(ctx)
	}

	u := use{s.name, k, outstanding}
	if b.fastest[u] == 0 {
		best := 0.0
		for _, l.conns = range []int{3, 6, 12, 24, 48} {
			got, err := l.measure(ctx)
			if err != nil {
				return got, err
			}
			if got.rate > best {
				best, b.fastest[u] = got.rate, l.conns
			}
		}
		b.printProgress("%s: %d connections are fastest for %d %ss", s.name, b.fastest[u], outstanding, k)
	}
	l.conns = b.fastest[u]
	return l.measure(ctx)
}

// starter starts a system, which may keep data below a folder.
type starter func(ctx context.Context, dir string) (*system, error)

// compare starts systems, and measures parts of them in turn. The table has a column for each
// system.
func (b *bench) compare(ctx context.Context, what, folder string, starters []starter, parts ...string) (*table, error) {
	dir, err := os.MkdirTemp(folder, "doozer-bench-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	b.fastest = make(map[use]int)
	t := &table{columns: []string{what}}
	var systems []*system
	for _, start := range starters {
		s, err := start(ctx, dir)
		if err != nil {
			return nil, err
		}
		defer s.stop()
		systems, t.columns = append(systems, s), append(t.columns, s.name)
	}

	for _, part := range parts {
		for round := range b.rounds {
			for _, measure := range b.stepsOf(part) {
				for column, s := range systems {
					err := measure(ctx, s, round, func(row string, value float64) { t.add(row, column+1, value) })
					if err != nil {
						return nil, fmt.Errorf("%s, %s: %w", part, s.name, err)
					}
				}
			}
			b.printProgress("%s: round %d of %d", part, round+1, b.rounds)
		}
	}
	return t, nil
}

func (b *bench) startThree(ctx context.Context, _ string) (*system, error) {
	return b.startDoozer(ctx, b.doozerd, 3)
}

// measureCluster shows what clients notice of a node that fails, and how many watchers they can be.
func measureCluster(ctx context.Context, b *bench) (*table, error) {
	t, err := b.compare(ctx, "three nodes", "", []starter{b.startThree},
		b.only.selected("watch", "kill", "slow")...)
	return t.withGoals(
		goal{row: "longest pause in writes after a kill, ms", most: 150},
		goal{row: "longest pause in reads after a kill, ms", most: 150},
	), err
}

// measurePeers compares Doozer with etcd. Neither waits for a disk.
func measurePeers(ctx context.Context, b *bench) (*table, error) {
	etcd := func(ctx context.Context, dir string) (*system, error) { return startEtcd(ctx, dir, true) }
	t, err := b.compare(ctx, "three nodes, in memory", b.temp, []starter{b.startThree, etcd},
		b.only.selected("set", "get", "watch", "kill", "slow")...)
	return t.withGoals(
		goal{row: "writes a second, 64 outstanding", to: 2, least: 10},
		goal{row: "reads a second, 64 outstanding", to: 2, least: 15},
		goal{row: "a lone write, median, µs", to: 2, most: 0.25},
		goal{row: "changes a second to 1,000 watchers", to: 2, least: 3},
		goal{row: "longest pause in writes after a kill, ms", most: 150},
	), err
}

// measureDurable compares writes that are on disk at a majority of the nodes.
func measureDurable(ctx context.Context, b *bench) (*table, error) {
	etcd := func(ctx context.Context, dir string) (*system, error) { return startEtcd(ctx, dir, false) }
	doozer := journaled{name: "Doozer", doozerd: b.doozerd, durable: true}
	t, err := b.compare(ctx, "three nodes, on disk", b.disk, []starter{doozer.start, etcd, startBareLoop}, "set")
	return t.withGoals(
		goal{row: "writes a second, 64 outstanding", to: 2, least: 5},
		goal{row: "writes a second, 256 outstanding", to: 2, least: 5},
		goal{row: "a lone write, median, µs", to: 2, most: 0.4},
		goal{row: "writes a second, 64 outstanding", to: 3, least: 0.8},
		goal{row: "writes a second, 256 outstanding", to: 3, least: 0.8},
		goal{row: "a lone write, median, µs", to: 3, most: 1 / 0.8},
	), err
}

// measureEtcdAPI compares Doozer, with a doozer-etcd next to each node, with etcd. Both are used by
// etcd's Go client.
func measureEtcdAPI(ctx context.Context, b *bench) (*table, error) {
	etcd := func(ctx context.Context, dir string) (*system, error) { return startEtcd(ctx, dir, true) }
	t, err := b.compare(ctx, "three nodes, by etcd's client", b.temp, []starter{b.startEtcdAPI, etcd},
		"set", "get", "watch")
	return t.withGoals(
		goal{row: "writes a second, 256 outstanding", to: 2, least: 2},
		goal{row: "reads a second, 256 outstanding", to: 2, least: 1.3},
		goal{row: "a lone write, median, µs", to: 2, most: 1},
		goal{row: "a lone read, median, µs", to: 2, most: 1},
		goal{row: "changes a second to 1,000 watchers", to: 2, least: 2},
	), err
}
