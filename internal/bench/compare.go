package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
)

// record adds a value to a row, in the column that is being measured.
type record func(row string, value float64)

// step measures something of a system.
type step func(s *system, add record) error

// Numbers of outstanding requests. The round of a lone one has several parts, each with a new
// connection: its time depends on where the kernel puts both ends.
const (
	some      = 64
	many      = 256
	loneTimes = 5
)

// stepsOf returns the steps of a round for a part.
func (b *bench) stepsOf(ctx context.Context, part string, round int) (steps []step) {
	switch part {
	case "watch":
		return []step{func(s *system, add record) error { return b.measureWatchers(ctx, s, add) }}
	case writersSection:
		return b.writersSteps(ctx, round)
	case "kill":
		return []step{func(s *system, add record) error { return s.killNode(ctx, add) }}
	}

	k, concurrent := kindOfPart[part], rival(b, []int{some}, []int{some, many})
	for _, outstanding := range append(concurrent, slices.Repeat([]int{1}, loneTimes)...) {
		steps = append(steps, func(s *system, add record) error {
			got, err := b.measureFastest(ctx, s, k, outstanding, round)
			if outstanding == 1 {
				add(fmt.Sprintf("a sequential %s, median, µs", k), got.p50)
				add(fmt.Sprintf("a sequential %s, p99, µs", k), got.p99)
				return err
			}
			add(fmt.Sprintf("%ss per second, %d concurrent", k, outstanding), got.rate)
			add(fmt.Sprintf("CPU of all servers for a %s, %d concurrent, µs", k, outstanding), got.cpu)
			return err
		})
	}
	return steps
}

// use is a number of requests outstanding on a system.
type use struct {
	on          string // its folder
	kind        kind
	outstanding int
}

// measureFastest measures requests with a client library, over the number of connections that is
// fastest for it.
func (b *bench) measureFastest(ctx context.Context, s *system, k kind, outstanding, round int) (sample, error) {
	if outstanding == 1 {
		return b.measureBriefly(ctx, s, k, lone, round)
	}
	at, err := b.fastestLevel(ctx, s, k, outstanding, round)
	if err != nil {
		return sample{}, err
	}
	return b.measureSustained(ctx, s, k, at, round)
}

// fastestLevel returns the level with the number of connections that is fastest for a system. The first
// call tries them.
func (b *bench) fastestLevel(ctx context.Context, s *system, k kind, outstanding, round int) (level, error) {
	u := use{s.dir, k, outstanding}
	if b.hasOld() && s.name != etcdColumn {
		// Both builds get one number, because the trials are noisier than their difference.
		u.on = strings.TrimPrefix(strings.TrimPrefix(s.name, b.name), b.old.name)
	}
	if b.fastest[u] == 0 {
		best := 0.0
		for _, conns := range []int{3, 6, 12, 24, 48} {
			if conns > outstanding {
				break
			}
			got, err := b.measureBriefly(ctx, s, k, level{outstanding, conns}, round)
			if err != nil {
				return level{}, err
			}
			if got.rate > best {
				best, b.fastest[u] = got.rate, conns
			}
		}
		b.printProgress("%s: %d connections are fastest for %d %ss", s.name, b.fastest[u], outstanding, k)
	}
	return level{outstanding, max(b.fastest[u], 1)}, nil
}

// compare returns a measurement that starts systems, and measures parts of them in turn. The table
// gets a column for each system.
func (b *bench) compare(parts []string, starters ...starter) measurement {
	return func(ctx context.Context, t *table) error {
		all, err := startSystems(ctx, b.disk, starters...)
		if err != nil {
			return err
		}
		defer all.kill()
		for _, s := range all {
			t.columns = append(t.columns, s.name)
		}

		for _, part := range parts {
			for round := range b.rounds {
				for _, measure := range b.stepsOf(ctx, part, round) {
					for i, s := range all {
						if part == "kill" && s.replace == nil {
							continue
						}
						if err := measure(s, t.column(1+i)); err != nil {
							return fmt.Errorf("%s, %s: %w", part, s.name, err)
						}
					}
				}
				b.printProgress("%s: round %d of %d", part, round+1, b.rounds)
			}
		}
		return nil
	}
}
