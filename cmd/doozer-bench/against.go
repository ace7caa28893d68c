package main

import (
	"context"
	"fmt"
	"os"
	"slices"
)

// comparison compares doozerd with an older build, by turns. The speed of a machine changes from
// minute to minute, so figures of two runs say little about a change of the code.
type comparison struct {
	*bench
	table *table
}

// The builds of a comparison.
const (
	oldBuild = iota
	newBuild
)

// turn measures a build in a round, and passes each sample to add.
type turn func(build, round int, add func(row string, got sample)) error

// runAgainst compares the selected parts. Those that take long run only when they are named.
func (b *bench) runAgainst(ctx context.Context) (err error) {
	c := comparison{b, &table{columns: []string{"new to old", "a second", "rate", "p50", "p99", "CPU"}, spread: true}}
	if slices.ContainsFunc([]string{"set", "get", "slow"}, b.only.selects) {
		err = c.compareRunning(ctx, false)
	}
	if err == nil && slices.Contains(b.only, "durable") {
		err = c.compareRunning(ctx, true)
	}
	if err == nil && slices.Contains(b.only, "sessions") {
		err = c.byTurns(func(build, round int, add func(string, sample)) error {
			return c.measureWithSessions(ctx, build, round, add)
		})
	}
	fmt.Fprint(b.stdout, c.table)
	return err
}

// byTurns measures both builds in each round, and adds the ratios to the table. They take turns in
// being first.
func (c comparison) byTurns(measure turn) error {
	for round := range c.rounds {
		var rows []string
		got := make(map[string]*[2]sample)
		for _, build := range []int{round % 2, 1 - round%2} {
			err := measure(build, round, func(row string, s sample) {
				if got[row] == nil {
					rows, got[row] = append(rows, row), new([2]sample)
				}
				got[row][build] = s
			})
			if err != nil {
				return fmt.Errorf("the %s build: %w", c.journaledBuild(build, false).name, err)
			}
		}

		for _, row := range rows {
			old, now := got[row][oldBuild], got[row][newBuild]
			for i, value := range []float64{
				now.rate, now.rate / old.rate, now.p50 / old.p50, now.p99 / old.p99, now.cpu / old.cpu,
			} {
				c.table.add(row, i+1, value)
			}
		}
	}
	return nil
}

// journaledBuild describes a cluster of a build with journals.
func (c comparison) journaledBuild(build int, durable bool) journaled {
	if build == oldBuild {
		return journaled{name: "old", doozerd: c.against, backup: c.backup, durable: durable}
	}
	return journaled{name: "new", doozerd: c.doozerd, durable: durable}
}

// compareRunning compares two clusters that both keep running: in the durable mode, or without
// journals.
func (c comparison) compareRunning(ctx context.Context, durable bool) error {
	dir, err := os.MkdirTemp(c.disk, "doozer-bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)

	var sides [2]*system
	state := ""
	for build := range sides {
		if j := c.journaledBuild(build, true); durable {
			sides[build], err = j.start(ctx, dir)
			state = ", in the durable mode"
		} else {
			sides[build], err = c.startDoozer(ctx, j.doozerd, 3)
		}
		if err != nil {
			return err
		}
		defer sides[build].stop()
	}

	for _, k := range []kind{writes, reads} {
		for _, at := range requestLevels() {
			if err == nil && (durable || c.only.selects(map[kind]string{writes: "set", reads: "get"}[k])) {
				err = c.byTurns(func(build, round int, add func(string, sample)) error {
					got, err := c.measureLevel(ctx, sides[build], k, at, round)
					add(fmt.Sprintf("%ss, %v%s", k, at, state), got)
					return err
				})
			}
		}
	}
	if err != nil || durable || !slices.Contains(c.only, "slow") {
		return err
	}
	return c.byTurns(func(build, round int, add func(string, sample)) error {
		return sides[build].besideSlow(ctx, func(state string, healthy *system) error {
			return c.measureLevels(ctx, healthy, ", at one node"+state, round, add)
		})
	})
}

// measureLevels measures writes and reads with few and with many requests outstanding.
func (b *bench) measureLevels(ctx context.Context, s *system, state string, round int, add func(string, sample)) error {
	for _, k := range []kind{writes, reads} {
		for _, at := range []level{{1, 1}, {64, 16}, {256, 48}} {
			got, err := b.measureLevel(ctx, s, k, at, round)
			if err != nil {
				return err
			}
			add(fmt.Sprintf("%ss, %v%s", k, at, state), got)
		}
	}
	return nil
}

// measureWithSessions starts a cluster in the fast mode for one round: the renewals of a second one
// would take much of a small machine.
func (c comparison) measureWithSessions(ctx context.Context, build, round int, add func(string, sample)) error {
	dir, err := os.MkdirTemp(c.disk, "doozer-bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	s, err := c.journaledBuild(build, false).start(ctx, dir)
	if err != nil {
		return err
	}
	defer s.stop()

	if err := s.startSessions(ctx); err != nil {
		return err
	}
	if err := c.measureLevels(ctx, s, ", with 10,000 sessions", round, add); err != nil {
		return err
	}
	return s.checkSessions(ctx)
}
