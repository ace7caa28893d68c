package main

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/client"
)

// Many sessions are divided over some clients: a connection has at most 1,024 streams.
const (
	sessionCount   = 10_000
	sessionClients = 12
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
		{"of 3 members, with 10,000 sessions", "sessions", 3, sessionCount},
		{"of 5 members", "members", 5, 0},
		{"of 7 members", "members", 7, 0},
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
	name, part        string
	members, sessions int
}

// compareLarger measures writes to a cluster and to the usual one in turn.
func (b *bench) compareLarger(ctx context.Context, t *table, base *system, c largerCluster) error {
	nodes, err := b.startDoozer(ctx, b.doozerd, c.members)
	if err != nil {
		return err
	}
	defer nodes.stop()
	if err := nodes.startSessions(ctx, c.sessions); err != nil {
		return err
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
	return nodes.checkSessions()
}

// checkSessions returns an error if sessions were lost: without them a cluster has less to do.
func (s *system) checkSessions() error {
	if lost := s.lost.Load(); lost > 0 {
		return fmt.Errorf("%d sessions were lost", lost)
	}
	return nil
}

// startSessions starts sessions with a file each. Their clients renew them until the system stops.
func (s *system) startSessions(ctx context.Context, sessions int) error {
	s.lost = new(atomic.Int64)
	for i := range sessionClients {
		// So many sessions can keep this process from reading for seconds.
		c, err := client.Config{Keepalive: 10 * time.Second}.Dial(ctx, s.addrs[i%len(s.addrs)])
		if err != nil {
			return err
		}
		s.renewing = append(s.renewing, c)
	}

	const atOnce = 4 * sessionClients
	starting := newGroup(ctx)
	for i := range atOnce {
		starting.start(func(ctx context.Context) error {
			for n := i; n < sessions; n += atOnce {
				session, err := s.renewing[n%sessionClients].NewSession(ctx)
				if err != nil {
					return err
				}
				go func() {
					<-session.Done()
					s.lost.Add(1)
				}()
				if _, err := session.Set(ctx, fmt.Sprint("/services/", n), client.Missing, nil); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return starting.wait()
}
