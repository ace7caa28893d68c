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
func requestLevels() []level {
	return []level{{1, 1}, {16, 16}, {64, 48}, {256, 48}, {1024, 48}, {1024, 12}, {256, 3}}
}

// measureLevel measures requests without a client library.
func (b *bench) measureLevel(ctx context.Context, s *system, k kind, at level, round int) (sample, error) {
	return load{
		on: s.byFrames(), kind: k, outstanding: at.outstanding, conns: at.conns,
		round: round, warm: b.round / 4, time: b.round,
	}.measure(ctx)
}

// measureRequests compares requests to three nodes with an echo.
func measureRequests(ctx context.Context, b *bench) (*table, error) {
	echo, err := startEcho(ctx)
	if err != nil {
		return nil, err
	}
	defer echo.stop()
	nodes, err := b.startThree(ctx, "")
	if err != nil {
		return nil, err
	}
	defer nodes.stop()

	t := &table{columns: []string{"outstanding requests", "echoes a second", "median, µs"}}
	columns := map[string]kind{"set": writes, "get": reads}
	parts := b.only.selected("set", "get")
	for _, part := range parts {
		t.columns = append(t.columns, fmt.Sprintf("%ss a second", columns[part]), "median, µs", "p99, µs")
	}
	for round := range b.rounds {
		for _, at := range requestLevels() {
			times := 1
			if at.outstanding == 1 {
				times = loneTimes
			}

			for range times {
				got, err := b.measureLevel(ctx, echo, writes, at, round)
				if err != nil {
					return nil, fmt.Errorf("echo: %w", err)
				}
				t.add(at.String(), 1, got.rate)
				t.add(at.String(), 2, got.p50)
				for i, part := range parts {
					got, err := b.measureLevel(ctx, nodes, columns[part], at, round)
					if err != nil {
						return nil, fmt.Errorf("%s: %w", part, err)
					}
					for j, value := range []float64{got.rate, got.p50, got.p99} {
						t.add(at.String(), 3+3*i+j, value)
					}
				}
			}
		}
		b.printProgress("requests: round %d of %d", round+1, b.rounds)
	}

	for part, least := range map[string]float64{"set": 0.5, "get": 0.8} {
		if i := slices.Index(parts, part); i >= 0 {
			t.goals = append(t.goals, goal{row: level{256, 48}.String(), column: 3 + 3*i, to: 1, least: least})
		}
	}
	return t, nil
}
