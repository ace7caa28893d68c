package main

import (
	"context"
	"fmt"
)

// measureMembers compares writes to three nodes with those to larger clusters, and with those while
// many sessions are renewed.
func measureMembers(ctx context.Context, b *bench) (*table, error) {
	base, err := b.startThree(ctx, "")
	if err != nil {
		return nil, err
	}
	defer base.stop()

	t := &table{columns: []string{"a cluster", "writes a second", "of 3 members"}}
	for _, members := range []int{5, 7} {
		if err == nil && b.only.selects("members") {
			err = b.compareLarger(ctx, t, base, members)
		}
	}
	if err == nil && b.only.selects("sessions") {
		err = b.compareSessions(ctx, t, base)
	}
	return t.withGoals(goal{row: "of 5 members", to: 2, least: 0.7}, goal{row: "of 7 members", to: 2, least: 0.5}), err
}

// compareLarger measures writes to a larger cluster and to the usual one in turn.
func (b *bench) compareLarger(ctx context.Context, t *table, base *system, members int) error {
	nodes, err := b.startDoozer(ctx, b.doozerd, members)
	if err != nil {
		return err
	}
	defer nodes.stop()

	for round := range b.rounds {
		for i, s := range []*system{nodes, base} {
			got, err := b.measureLevel(ctx, s, writes, level{256, 48}, round)
			if err != nil {
				return err
			}
			t.add(fmt.Sprintf("of %d members", members), i+1, got.rate)
		}
	}
	return nil
}

// compareSessions measures writes before a cluster has sessions, and afterwards. Turns are not
// possible: the renewals would slow the other cluster down, too.
func (b *bench) compareSessions(ctx context.Context, t *table, s *system) error {
	for _, column := range []int{2, 1} {
		if column == 1 {
			if err := s.startSessions(ctx); err != nil {
				return err
			}
		}
		for round := range b.rounds {
			got, err := b.measureLevel(ctx, s, writes, level{256, 48}, round)
			if err != nil {
				return err
			}
			t.add("with 10,000 sessions", column, got.rate)
		}
	}
	return s.checkSessions(ctx)
}
