package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
)

// runAgainst compares doozerd with an older build, by turns. The speed of a machine changes from
// minute to minute, so figures of two runs say little about a change of the code.
func (b *bench) runAgainst(ctx context.Context) error {
	for _, part := range []string{"durable", "sessions"} {
		if !slices.Contains(b.only, part) {
			continue
		}
		if err := b.compareJournaled(ctx, part == "durable"); err != nil {
			return fmt.Errorf("%s: %w", part, err)
		}
	}

	if slices.ContainsFunc([]string{"set", "get", "slow"}, b.only.selects) {
		return b.compareInMemory(ctx)
	}
	return nil
}

// compareJournaled compares clusters with journals: in the durable mode, or in the fast mode while
// many sessions are renewed.
func (b *bench) compareJournaled(ctx context.Context, durable bool) error {
	t := &table{columns: []string{"in the durable mode", "new", "old"}}
	starters := []starter{
		journaled{name: "new", doozerd: b.doozerd, durable: durable}.start,
		journaled{name: "old", doozerd: b.against, backup: b.backup, durable: durable}.start,
	}
	if !durable {
		t.columns[0] = "in the fast mode, with 10,000 sessions"
		starters = []starter{withSessions(starters[0]), withSessions(starters[1])}
	}

	b.fastest = make(map[use]int)
	for round := range b.rounds {
		for i, start := range starters {
			add := func(row string, value float64) { t.add(row, i+1, value) }
			if err := b.measureAlone(ctx, start, round, add); err != nil {
				return err
			}
		}
	}

	for _, r := range t.rows {
		switch {
		case strings.Contains(r.name, "a second"):
			t.goals = append(t.goals, goal{row: r.name, to: 2, least: asFast})
		case strings.Contains(r.name, "median"):
			t.goals = append(t.goals, goal{row: r.name, to: 2, most: 1 / asFast})
		}
	}
	_, err := fmt.Fprintf(b.stdout, "%s\n%s\n", t, t.checkGoals())
	return err
}

// measureAlone starts a cluster for one round of writes and reads. The renewals of another cluster
// would take much of a small machine.
func (b *bench) measureAlone(ctx context.Context, start starter, round int, add func(string, float64)) error {
	dir, err := os.MkdirTemp(b.disk, "doozer-bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	s, err := start(ctx, dir)
	if err != nil {
		return err
	}
	defer s.stop()

	for _, measure := range slices.Concat(b.stepsOf("set"), b.stepsOf("get")) {
		if err := measure(ctx, s, round, add); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
	}
	return nil
}

// asFast is the share of the old build's rate from which the new one counts as equally fast.
const asFast = 0.97

// compareInMemory compares clusters without journals.
func (b *bench) compareInMemory(ctx context.Context) error {
	var sides [2]*system
	for i, program := range []string{b.against, b.doozerd} {
		s, err := b.startDoozer(ctx, program, 3)
		if err != nil {
			return fmt.Errorf("%s: %w", program, err)
		}
		defer s.stop()
		sides[i] = s
	}

	t := &table{columns: []string{"new to old", "a second", "rate", "p50", "p99", "CPU"}, spread: true}
	compare := func(name string, old, new sample) {
		t.add(name, 1, new.rate)
		t.add(name, 2, new.rate/old.rate)
		t.add(name, 3, new.p50/old.p50)
		t.add(name, 4, new.p99/old.p99)
		t.add(name, 5, new.cpu/old.cpu)
	}
	for _, k := range []struct {
		part string
		kind kind
	}{{"set", writes}, {"get", reads}} {
		if !b.only.selects(k.part) {
			continue
		}
		for _, at := range requestLevels() {
			for round := range b.rounds {
				var got [2]sample
				for i, s := range sides {
					var err error
					if got[i], err = b.measureLevel(ctx, s, k.kind, at, round); err != nil {
						return err
					}
				}
				compare(fmt.Sprintf("%ss, %v", k.kind, at), got[0], got[1])
			}
		}
	}
	if slices.Contains(b.only, "slow") { // only when it is named, because it takes longer than all else
		if err := b.compareSlow(ctx, sides, compare); err != nil {
			return err
		}
	}
	_, err := fmt.Fprint(b.stdout, t)
	return err
}

// compareSlow compares requests to a healthy node while another one is slow.
func (b *bench) compareSlow(ctx context.Context, sides [2]*system, compare func(name string, old, new sample)) error {
	for round := range b.rounds {
		var old map[string]sample
		for i, s := range sides {
			got := make(map[string]sample)
			err := s.besideSlow(ctx, func(state string, healthy *system) error {
				for _, at := range []level{{64, 16}, {1, 1}} {
					for _, k := range []kind{writes, reads} {
						one, err := b.measureLevel(ctx, healthy, k, at, round)
						if err != nil {
							return err
						}
						name := fmt.Sprintf("%ss at one node, %v%s", k, at, state)
						if got[name] = one; i == 1 {
							compare(name, old[name], one)
						}
					}
				}
				return nil
			})
			if err != nil {
				return err
			}
			old = got
		}
	}
	return nil
}
