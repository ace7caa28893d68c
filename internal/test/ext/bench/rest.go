package main

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"time"

	"github.com/ha/doozer/journal"
)

// The table of an idle cluster.
const (
	restTable    = "rest"
	restTitle    = "three idle nodes, on disk"
	restSyncsRow = "syncs of a journal's changes in a minute"
)

// The times of a round.
const (
	calmTime = 10 * time.Second // until a new cluster is idle; journals of 1.3.0 take up to 7 s
	idleTime = 30 * time.Second // in which syncs are counted
	wakeTime = 2 * time.Second  // in which the journals save their reports of a write
	maxPause = 3 * time.Second  // after that, before a read and again before a write
)

// restsPerRound is how often a round times the first requests. A single one varies by half.
const restsPerRound = 9

// measureRest measures an idle cluster. With -against, one of the older build rests next to it.
func (b *bench) measureRest(ctx context.Context, t *table) error {
	starters := []starter{b.journaled(true)}
	t.columns, t.counted = append(t.columns, b.name), true
	if b.hasOld() {
		starters, t.columns = append(starters, b.old.journaled(true)), append(t.columns, b.old.name)
	}
	for range b.rounds { // with new nodes, since the syncs depend on how their pulses are spread
		if err := b.measureRestOnce(ctx, t, starters); err != nil {
			return err
		}
	}
	return nil
}

// compareRest prints the table for two builds.
func (b *bench) compareRest(ctx context.Context) error {
	t := &table{columns: []string{restTitle}, spread: true}
	err := b.measureRest(ctx, t)
	b.printResult("%s", t)
	return err
}

// measureRestOnce lets new clusters rest at the same time, and adds a column for each.
func (b *bench) measureRestOnce(ctx context.Context, t *table, starters []starter) error {
	all, err := startSystems(ctx, b.disk, starters...)
	if err != nil {
		return err
	}
	defer all.kill()

	got := make([]restSample, len(all))
	g := newGroup(ctx)
	for i, s := range all {
		g.start(func(ctx context.Context) error { return got[i].measure(ctx, s) })
	}
	if err := g.wait(); err != nil {
		return err
	}
	for i, r := range got {
		add, nodeTime := t.column(1+i), idleTime*time.Duration(len(all[i].journals))
		add(restSyncsRow, float64(r.syncs)/nodeTime.Minutes())
		add("the first read after a rest, µs", median(r.reads))
		add("the first write after a rest, µs", median(r.writes))
	}
	return nil
}

// restSample has the syncs of all nodes in idleTime, and the times of the next requests.
type restSample struct {
	syncs         int
	reads, writes []float64 // in µs
}

// measure lets a cluster rest, and then reads and writes a file.
func (r *restSample) measure(ctx context.Context, s *system) error {
	c, err := s.dial(ctx, s.addrs[0])
	if err != nil {
		return err
	}
	defer c.Close()
	if err := pauseFor(ctx, calmTime); err != nil {
		return err
	}

	begun := time.Now()
	if err := pauseFor(ctx, idleTime); err != nil {
		return err
	}

	for range restsPerRound {
		read, err := timeAfterPause(ctx, wakeTime, func() error { _, err := c.get(ctx, filePath(0)); return err })
		if err != nil {
			return err
		}
		write, err := timeAfterPause(ctx, 0, func() error { return c.set(ctx, filePath(0), fileValue(0)) })
		if err != nil {
			return err
		}
		r.reads, r.writes = append(r.reads, read), append(r.writes, write)
	}
	r.syncs, err = countCommits(s.journals, begun, begun.Add(idleTime))
	return err
}

// timeAfterPause times a request at a random moment, so that it meets each phase of the pulses.
func timeAfterPause(ctx context.Context, least time.Duration, request func() error) (micros float64, err error) {
	if err := pauseFor(ctx, least+rand.N(maxPause)); err != nil {
		return 0, err
	}
	begun := time.Now()
	err = request()
	return float64(time.Since(begun).Microseconds()), err
}

// countCommits counts the batches in some journals whose first record has arrived between two
// times. Each batch is one sync. Its first record is the one that follows the synced revision.
func countCommits(dirs []string, from, to time.Time) (commits int, err error) {
	for _, dir := range dirs {
		a, err := journal.Read(dir)
		if err != nil {
			return 0, err
		}
		for r, err := range a.Records(a.First()+1, math.MaxInt64) {
			if err != nil {
				return 0, fmt.Errorf("counting the syncs in %s: %w", dir, err)
			}
			if r.Time >= to.UnixNano() {
				break
			}
			if r.Time >= from.UnixNano() && r.Unsynced == r.Step {
				commits++
			}
		}
	}
	return commits, nil
}
