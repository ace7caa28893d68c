package main

import (
	"context"
	"fmt"
)

// measureMembers compares writes to three nodes with those to larger clusters, and to one that has
// many sessions.
func measureMembers(ctx context.Context, b *bench) (*table, error) {
	base, err := b.startThree(ctx, "")
	if err != nil {
		return nil, err
	}
	defer base.stop()

	t := &table{columns: []string{"a cluster", "writes a second", "of 3 members", "CPU of all nodes for a write, µs"}}
	for _, c := range []largerCluster{
		{"of 3 members, with 10,000 sessions", "sessions", 3},
		{"of 5 members", "members", 5},
		{"of 7 members", "members", 7},
	} {
		if !b.only.selects(c.part) {
			continue
		}
		if err := b.compareLarger(ctx, t, base, c); err != nil {
			return nil, fmt.Errorf("%s: %w", c.name, err)
		}
		b.printProgress("%s: done", c.name)
	}
	return t.withGoals(goal{row: "of 5 members", to: 2, least: 0.7}, goal{row: "of 7 members", to: 2, least: 0.5}), nil
}

// largerCluster is a row of the table.
type largerCluster struct {
	name, part string
	members    int
}

// compareLarger measures writes to a cluster and to the usual one in turn.
func (b *bench) compareLarger(ctx context.Context, t *table, base *system, c largerCluster) error {
	nodes, err := b.startDoozer(ctx, b.doozerd, c.members)
	if err != nil {
		return err
	}
	defer nodes.stop()
	if c.part == "sessions" {
		if err := nodes.startSessions(ctx); err != nil {
			return err
		}
	}

	for round := range b.rounds {
		got, err := b.measureLevel(ctx, nodes, writes, level{256, 48}, round)
		if err != nil {
			return err
		}
		usual, err := b.measureLevel(ctx, base, writes, level{256, 48}, round)
		if err != nil {
			return err
		}
		t.add(c.name, 1, got.rate)
		t.add(c.name, 2, usual.rate)
		t.add(c.name, 3, got.cpu)
	}
	if c.part == "sessions" {
		return nodes.checkSessions(ctx)
	}
	return nil
}
