package main

import (
	"context"
	"slices"

	"github.com/ha/doozer/journal"
)

// Snapshots of the journals and garbage collection take processor time and the disk from the nodes.
// So a figure for writes has to include both.
const (
	collectedWrites = 200_000 // make a node with a full history collect garbage
	longestRounds   = 20      // a load lasts so many times -round at most
)

// measureBriefly measures requests for a part of a round.
func (b *bench) measureBriefly(ctx context.Context, s *system, k kind, at level, round int) (sample, error) {
	part := b.round / loneTimes
	return load{on: s, kind: k, level: at, round: round, warm: part / 4, time: part}.measure(ctx)
}

// measureSustained measures requests for a round. Writes to nodes with journals go on until the
// nodes have collected garbage, and each journal has a new snapshot.
func (b *bench) measureSustained(ctx context.Context, s *system, k kind, at level, round int) (sample, error) {
	l := load{on: s, kind: k, level: at, round: round, warm: b.round / 8, time: b.round}
	if k != writes || len(s.journals) == 0 {
		return l.measure(ctx)
	}
	got, complete, err := l.sustain(ctx, s.newestSnapshots)
	if b.sustained++; complete {
		b.withSnapshots++
	}
	return got, err
}

// sustain repeats a load until it has made collectedWrites, and all snapshots are newer than before
// it. It returns the sample of all repetitions, and whether it has seen these snapshots.
func (l load) sustain(ctx context.Context, snapshots func() ([]int64, error)) (all sample, seen bool, err error) {
	before, err := snapshots()
	if err != nil {
		return all, false, err
	}
	for n := 0; n < longestRounds && (!seen || all.answers < collectedWrites); n++ {
		got, err := l.measure(ctx)
		if err != nil {
			return all, false, err
		}
		all, l.warm = all.followedBy(got), 0

		now, err := snapshots()
		if err != nil {
			return all, false, err
		}
		seen = slices.EqualFunc(before, now, func(old, now int64) bool { return now > old })
	}
	return all, seen, nil
}

// newestSnapshots returns the revision of the newest snapshot of each journal.
func (s *system) newestSnapshots() ([]int64, error) {
	revs := make([]int64, len(s.journals))
	for i, dir := range s.journals {
		a, err := journal.Read(dir)
		if err != nil {
			return nil, err
		}
		for _, snapshot := range a.Snapshots {
			revs[i] = max(revs[i], snapshot.Rev)
		}
	}
	return revs, nil
}
