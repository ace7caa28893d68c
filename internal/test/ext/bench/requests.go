package main

import (
	"context"
	"fmt"
	"slices"
)

// level is a number of outstanding requests, and of connections that they are divided over.
type level struct{ outstanding, conns int }

func (l level) String() string {
	if l.conns == 1 {
		return fmt.Sprint(l.outstanding)
	}
	return fmt.Sprintf("%d over %d connections", l.outstanding, l.conns)
}

// requestLevels are many clients that each want little, with up to 16 connections to each of three
// nodes, and a few that want much.
var requestLevels = []level{lone, {16, 16}, {64, 48}, busy, {1024, 48}, {1024, 12}, {256, 3}}

// These levels are also measured in other tables.
var lone, busy = level{1, 1}, level{256, 48}

// kindOfPart has the kinds of requests by the names of their parts.
var kindOfPart = map[string]kind{"set": writes, "get": reads}

// measureLevel measures requests without a client library, for the time of a round.
func (b *bench) measureLevel(ctx context.Context, s *system, k kind, at level, round int) (sample, error) {
	return load{on: s.byFrames(), kind: k, level: at, round: round, warm: b.round / 4, time: b.round}.measure(ctx)
}

// measureRequests measures requests to three nodes at all levels. An echo shows what the machine
// allows.
func (b *bench) measureRequests(ctx context.Context, t *table) error {
	all, err := startSystems(ctx, b.disk, startEcho, b.settled(3))
	if err != nil {
		return err
	}
	defer all.kill()

	t.columns = append(t.columns, "echoes per second", "median, µs")
	parts := b.only.selected("set", "get")
	for _, part := range parts {
		if part == "get" { // writes wait for disks, and the echo does not
			t.goals = append(t.goals, goal{row: busy.String(), column: len(t.columns), to: 1, least: 0.8})
		}
		t.columns = append(t.columns, fmt.Sprintf("%ss per second", kindOfPart[part]), "median, µs", "p99, µs")
	}

	for round := range b.rounds {
		for _, at := range append(slices.Repeat([]level{lone}, loneTimes-1), requestLevels...) {
			got, err := b.measureBriefly(ctx, all[0], writes, at, round)
			if err != nil {
				return fmt.Errorf("echo: %w", err)
			}
			t.add(at.String(), 1, got.rate, got.p50)

			measure := b.measureSustained
			if at == lone {
				measure = b.measureBriefly
			}
			for i, part := range parts {
				if got, err = measure(ctx, all[1].byFrames(), kindOfPart[part], at, round); err != nil {
					return fmt.Errorf("%s: %w", part, err)
				}
				t.add(at.String(), 3+3*i, got.rate, got.p50, got.p99)
			}
		}
		b.printProgress("requests: round %d of %d", round+1, b.rounds)
	}
	return nil
}
