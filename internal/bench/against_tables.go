package main

import (
	"context"
	"fmt"
	"slices"
)

// With -against, the older build takes etcd's column in the tables of the page. Tables without etcd
// are measured whole for each build, one round at a time.

// hasOld reports whether the run compares two builds.
func (b *bench) hasOld() bool { return b.old.doozerd != "" }

// rival chooses what stands next to the measured build in a table: etcd, or the older build.
func rival[T any](b *bench, etcd, old T) T {
	if b.hasOld() {
		return old
	}
	return etcd
}

// unpublishedSections returns the tables that only compare two builds.
func (b *bench) unpublishedSections() []section {
	return []section{
		{"durable", nil, true, "three nodes, on disk",
			b.compare([]string{"set", "get", "kill"}, b.settled(3), b.old.settled(3)), nil},
		{"etcdapi", nil, true, secureTitle,
			b.compare([]string{"set", "get", "watch"}, b.startEtcdAPI, b.old.startEtcdAPI), nil},
	}
}

// compareBuilds prints a section's figures for both builds, with the spread of the rounds.
func (s selection) compareBuilds(ctx context.Context) error {
	t, measure := &table{columns: []string{s.title}}, s.measure
	if !s.peers {
		measure = s.measureByTurns
	}
	err := measure(ctx, t)
	for _, part := range append([]*table{t}, t.parts...) {
		part.spread = true
	}
	rounds := fmt.Sprint("Rounds: ", s.bench.rounds)
	if err != nil {
		rounds = "Incomplete"
	}
	s.bench.printResult("%s\nTable `%s`. %s.\n", t, s.name, rounds)
	return err
}

// measureByTurns gives each build a column. They take turns in being first. The older one begins, so
// that a wrong path fails at once.
func (s selection) measureByTurns(ctx context.Context, t *table) error {
	builds := []build{s.bench.build, s.bench.old}
	t.columns = append(t.columns, builds[0].name, builds[1].name)
	for round := range s.bench.rounds {
		for _, side := range []int{1 - round%2, round % 2} {
			turn := *s.bench
			turn.build, turn.rounds = builds[side], 1
			turn.printProgress("%s: round %d of %d, %s", s.name, round+1, s.bench.rounds, turn.doozerd)
			plan, got := turn.plan(), &table{columns: []string{s.title}}
			same := plan[slices.IndexFunc(plan, func(other section) bool { return other.name == s.name })]
			if err := same.measure(ctx, got); err != nil {
				return fmt.Errorf("%s: %w", turn.doozerd, err)
			}
			got.recordCells(t.column(1 + side))
		}
	}
	return nil
}

// recordCells passes on each cell that has values, as a row of its own.
func (t *table) recordCells(add record) {
	for _, part := range t.parts {
		part.recordCells(func(row string, value float64) { add(part.columns[0]+": "+row, value) })
	}
	for _, row := range t.rows {
		for column := 1; column < len(t.columns); column++ {
			name := t.columns[column]
			if slices.Index(t.columns, name) < column {
				name += fmt.Sprintf(" (column %d)", column)
			}
			if values := t.cells[cell{row, column}]; len(values) > 0 {
				add(row+": "+name, summarize(row, values))
			}
		}
	}
}
