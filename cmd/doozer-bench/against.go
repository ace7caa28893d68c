package main

import (
	"context"
	"errors"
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

// runAgainst compares the selected parts. Long parts run only when they are named.
func (b *bench) runAgainst(ctx context.Context) (err error) {
	c := comparison{b, &table{columns: []string{"new to old", "a second", "rate", "p50", "p99", "CPU"}, spread: true}}
	if slices.ContainsFunc([]string{"set", "get", "slow"}, b.only.selects) {
		err = c.compareInMemory(ctx)
	}
	if err == nil && slices.Contains(b.only, "durable") {
		err = c.compareDurable(ctx)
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

// compareInMemory compares clusters without journals.
func (c comparison) compareInMemory(ctx context.Context) (err error) {
	var sides [2]*system
	for build, program := range []string{oldBuild: c.against, newBuild: c.doozerd} {
		if sides[build], err = c.startDoozer(ctx, program, 3); err != nil {
			return fmt.Errorf("%s: %w", program, err)
		}
		defer sides[build].stop()
	}

	kinds := map[string]kind{"set": writes, "get": reads}
	for _, part := range c.only.selected("set", "get") {
		if err := c.compareLevels(ctx, sides, kinds[part], ""); err != nil {
			return err
		}
	}
	if !slices.Contains(c.only, "slow") {
		return nil
	}
	return c.byTurns(func(build, round int, add func(string, sample)) error {
		return sides[build].besideSlow(ctx, func(state string, healthy *system) error {
			return c.measureLevels(ctx, healthy, "%ss at one node, %v"+state, round, add)
		})
	})
}

// compareDurable compares clusters in the durable mode.
func (c comparison) compareDurable(ctx context.Context) error {
	dir, err := os.MkdirTemp(c.disk, "doozer-bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)

	var sides [2]*system
	for build := range sides {
		if sides[build], err = c.journaledBuild(build, true).start(ctx, dir); err != nil {
			return err
		}
		defer sides[build].stop()
	}

	const state = ", in the durable mode"
	return errors.Join(c.compareLevels(ctx, sides, writes, state), c.compareLevels(ctx, sides, reads, state))
}

// compareLevels compares a kind of requests to two running clusters, at each level.
func (c comparison) compareLevels(ctx context.Context, sides [2]*system, k kind, state string) error {
	for _, at := range requestLevels() {
		err := c.byTurns(func(build, round int, add func(string, sample)) error {
			got, err := c.measureLevel(ctx, sides[build], k, at, round)
			add(fmt.Sprintf("%ss, %v%s", k, at, state), got)
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// measureLevels measures writes and reads with few and with many requests outstanding. row is a
// format for the kind and the level.
func (b *bench) measureLevels(ctx context.Context, s *system, row string, round int, add func(string, sample)) error {
	for _, k := range []kind{writes, reads} {
		for _, at := range []level{{1, 1}, {64, 16}, {256, 48}} {
			got, err := b.measureLevel(ctx, s, k, at, round)
			if err != nil {
				return err
			}
			add(fmt.Sprintf(row, k, at), got)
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
	if err := c.measureLevels(ctx, s, "%ss, %v, with 10,000 sessions", round, add); err != nil {
		return err
	}
	return s.checkSessions(ctx)
}
