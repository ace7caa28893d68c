package main

import (
	"context"
	"fmt"
)

// The table "writers" shows how the rate of durable writes grows with the number of writers. Its loads are
// shorter than those of the table "secure", so they rarely include a snapshot.

const writersSection = "writers"

// writersLoad is a row of the table, with the goal for Doozer's rate relative to etcd's.
type writersLoad struct {
	kind        kind
	outstanding int
	lead        float64
}

func writersLoads() []writersLoad {
	return []writersLoad{{writes, 1, 2}, {writes, 16, 4}, {writes, some, 5}, {mixed, some, 10}}
}

func (l writersLoad) name() string {
	switch {
	case l.kind == mixed:
		return fmt.Sprintf("%d clients, 90 %% reads", l.outstanding)
	case l.outstanding == 1:
		return "one writer"
	}
	return fmt.Sprintf("%d writers", l.outstanding)
}

func (l writersLoad) rateRow() string { return l.name() + ": requests per second" }

// writersTable returns the table's section. With an older build, it has that build and etcd, so one run
// gives both ratios.
func (b *bench) writersTable() section {
	starters := []starter{afterSettling(b.shipped()), b.startEtcdAPI, startSecureEtcd}
	if b.hasOld() {
		starters = append(starters, afterSettling(b.old.shipped()), b.old.startEtcdAPI)
	}
	s := section{name: writersSection, peers: true, title: secureTitle, measure: b.compare([]string{writersSection}, starters...)}
	for _, l := range writersLoads() {
		s.goals = append(s.goals, goal{row: l.rateRow(), to: 3, least: l.lead})
		if l.kind == writes && l.outstanding == some {
			s.goals = append(s.goals, goal{row: l.rateRow(), column: 2, to: 3, least: 2})
		}
	}
	return s
}

// writersSteps returns the steps of a round.
func (b *bench) writersSteps(ctx context.Context, round int) (steps []step) {
	for _, l := range writersLoads() {
		steps = append(steps, func(s *system, add record) (err error) {
			at := lone
			if l.outstanding > 1 {
				if at, err = b.fastestLevel(ctx, s, l.kind, l.outstanding, round); err != nil {
					return err
				}
			}
			got, err := load{on: s, kind: l.kind, level: at, round: round, warm: b.round / 8, time: b.round}.measure(ctx)
			add(l.rateRow(), got.rate)
			add(l.name()+": CPU of all servers for a request, µs", got.cpu)
			return err
		})
	}
	return steps
}
