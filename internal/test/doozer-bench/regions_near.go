package main

import (
	"context"
	"slices"
	"time"
)

// The table "near" shows how soon new Go clients use the node at their site.
const (
	nearTrials   = 20 // clients at each site
	nearPeriod   = 10 * time.Millisecond
	nearShareRow = "clients at the node of their site 2 s after Dial, %"
)

// measureNearNodes adds a column for each topology of regions.
func (b *bench) measureNearNodes(ctx context.Context, t *table) error {
	t.counted = true
	for i, places := range []*topology{continent, world, world5} {
		t.columns = append(t.columns, places.title)
		t.goals = append(t.goals, goal{row: nearShareRow, column: 1 + i, least: 100})
		s := b.newSpread(spreadDoozer{b.build}, places)
		measure := func(ctx context.Context) error { return s.timeNearClients(ctx, t.column(1+i)) }
		if err := s.runPhases(ctx, slices.Repeat([]regionPhase{{"near nodes", measure}}, b.rounds)); err != nil {
			return err
		}
	}
	return nil
}

// timeNearClients starts clients at all sites. The time of each runs from the call of Dial to its
// last moment at a far node.
func (s *spread) timeNearClients(ctx context.Context, add record) error {
	ctx, cancel := context.WithTimeout(ctx, triesTime)
	defer cancel()
	count := nearTrials * s.sites()
	millis, isFar, clients := make([]float64, count), make([]bool, count), newGroup(ctx)
	for i := 0; i < count && pauseFor(ctx, nearPeriod) == nil; i++ {
		clients.start(func(ctx context.Context) error {
			site, begun := i%s.sites(), time.Now()
			c, err := configAt(s.wan, site).Dial(ctx, s.allAddrs("", doozerPort))
			if err != nil {
				return err
			}
			defer c.Close()
			arrived := time.Now()
			for end := arrived.Add(nearTime); time.Now().Before(end) && err == nil; err = pauseFor(ctx, nearPeriod) {
				if isFar[i] = c.Addr() != addrAt(site, doozerPort); isFar[i] {
					arrived = time.Now()
				}
			}
			millis[i] = arrived.Sub(begun).Seconds() * 1e3
			return err
		})
	}
	err := clients.wait()
	near := slices.DeleteFunc(isFar, func(far bool) bool { return far })
	add(nearShareRow, float64(100*len(near))/float64(count))
	add("time until a client is there, median, ms", median(millis))
	add("longest such time, ms", slices.Max(millis))
	return err
}
