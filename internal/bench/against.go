package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// comparison compares doozerd with an older build, by turns. The speed of a machine changes from
// minute to minute, so figures of two runs say little about a change of the code.
type comparison struct {
	*bench
	table *table
}

// runAgainst compares the selected parts and tables. Long ones run only when they are named.
func (b *bench) runAgainst(ctx context.Context) error {
	tables := *b
	tables.out, tables.readme = "", "" // the pages have no place for an older build
	if b.peers {
		return tables.runPlan(ctx)
	}
	tables.only = slices.DeleteFunc(slices.Clone(b.only), func(name string) bool {
		return slices.Contains([]string{"set", "get", "durable", "sessions"}, name)
	})
	if err := b.compareLoads(ctx); err != nil || len(tables.only) == 0 {
		return err
	}
	return tables.runPlan(ctx)
}

// compareLoads compares the parts that have loads of their own for two builds. against_tables.go
// has all others.
func (b *bench) compareLoads(ctx context.Context) (err error) {
	b.round, b.rounds = cmp.Or(b.round, 400*time.Millisecond), cmp.Or(b.rounds, 5)
	c := comparison{b, &table{columns: []string{"new to old", "per second", "rate", "p50", "p99", "CPU"}, spread: true}}
	if len(b.only.selected("set", "get")) > 0 {
		err = c.compareInMemory(ctx)
	}
	if err == nil && slices.Contains(b.only, "durable") {
		err = c.compareDurable(ctx)
	}
	if err == nil && slices.Contains(b.only, "sessions") {
		err = c.compareSessions(ctx)
	}
	if len(c.table.rows) == 0 {
		return err
	}
	for _, at := range []level{busy, {many, 3}} {
		c.table.goals = append(c.table.goals, goal{row: fmt.Sprintf("%ss, %v", writes, at), column: 2, least: 1})
	}
	fmt.Fprint(b.stdout, c.table, c.table.checkGoals())
	return err
}

// byTurns measures both builds in each round, and adds the ratios to the table. They take turns in
// being first. Side 0 is the old build.
func (c comparison) byTurns(measure func(side, round int, add func(row string, got sample)) error) error {
	for round := range c.rounds {
		var rows []string
		var got [2][]sample
		for _, side := range []int{round % 2, 1 - round%2} {
			rows = nil // both sides have the same
			err := measure(side, round, func(row string, s sample) {
				rows, got[side] = append(rows, row), append(got[side], s)
			})
			if err != nil {
				return fmt.Errorf("the %s build: %w", []string{"old", "new"}[side], err)
			}
		}

		for i, row := range rows {
			old, now := got[0][i], got[1][i]
			c.table.add(row, 1, now.rate, now.rate/old.rate, now.p50/old.p50, now.p99/old.p99, now.cpu/old.cpu)
		}
	}
	return nil
}

// compareInMemory compares clusters without journals.
func (c comparison) compareInMemory(ctx context.Context) error {
	sides, err := startSystems(ctx, "", c.old.inMemory(3), c.inMemory(3))
	if err != nil {
		return err
	}
	defer sides.stop()

	for _, part := range c.only.selected("set", "get") {
		if err := c.compareLevels(ctx, sides, kindOfPart[part], ""); err != nil {
			return err
		}
	}
	return nil
}

// compareDurable compares clusters in the durable mode.
func (c comparison) compareDurable(ctx context.Context) error {
	sides, err := startSystems(ctx, c.disk, c.old.journaled(true), c.journaled(true))
	if err != nil {
		return err
	}
	defer sides.stop()

	const state = ", in the durable mode"
	return errors.Join(c.compareLevels(ctx, sides, writes, state), c.compareLevels(ctx, sides, reads, state))
}

// compareSessions compares clusters in the fast mode. Each runs for one round: the renewals of a
// second one would take much of a small machine.
func (c comparison) compareSessions(ctx context.Context) error {
	return c.byTurns(func(side, round int, add func(string, sample)) error {
		one, err := startSystems(ctx, c.disk, []build{c.old, c.build}[side].journaled(false))
		if err != nil {
			return err
		}
		defer one.stop()

		return one[0].withSessions(ctx, func() error {
			return c.measureLevels(ctx, one[0], "%ss, %v, with 10,000 sessions", round, add)
		})
	})
}

// compareLevels compares a kind of requests to two running clusters, at each level.
func (c comparison) compareLevels(ctx context.Context, sides systems, k kind, state string) error {
	for _, at := range requestLevels {
		err := c.byTurns(func(side, round int, add func(string, sample)) error {
			got, err := c.measureLevel(ctx, sides[side], k, at, round)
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
	for _, k := range []kind{reads, writes} {
		for _, at := range []level{lone, {64, 16}, busy} {
			got, err := b.measureLevel(ctx, s, k, at, round)
			if err != nil {
				return err
			}
			add(fmt.Sprintf(row, k, at), got)
		}
	}
	return nil
}
