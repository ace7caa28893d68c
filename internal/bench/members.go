package main

import (
	"context"
	"fmt"
)

// measureMembers compares writes to three nodes with those to larger clusters, and with those while
// many sessions are renewed.
func (b *bench) measureMembers(ctx context.Context, t *table) error {
	t.columns = append(t.columns, "writes per second", "of 3 members")
	usual, err := startSystems(ctx, b.disk, b.settled(3))
	if err != nil {
		return err
	}
	defer usual.kill()

	// inTurn measures writes to clusters in turn. Their columns begin at first.
	inTurn := func(row string, first int, all ...*system) error {
		for round := range b.rounds {
			for i, s := range all {
				got, err := b.measureSustained(ctx, s.byFrames(), writes, busy, round)
				if err != nil {
					return err
				}
				t.add(row, first+i, got.rate)
			}
		}
		return nil
	}

	for members := 5; members <= 7 && b.only.selects("sizes"); members += 2 {
		larger, err := startSystems(ctx, b.disk, b.settled(members))
		if err == nil {
			err = inTurn(fmt.Sprintf("of %d members", members), 1, larger[0], usual[0])
			larger.kill()
		}
		if err != nil {
			return err
		}
	}
	if !b.only.selects("sessions") {
		return nil
	}

	// Turns are not possible here: the renewals would slow the other cluster down, too.
	const row = "with 10,000 sessions"
	if err := inTurn(row, 2, usual...); err != nil {
		return err
	}
	return usual[0].withSessions(ctx, func() error { return inTurn(row, 1, usual...) })
}
