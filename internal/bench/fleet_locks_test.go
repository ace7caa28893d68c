package main

import (
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/require"
)

func TestOnlyLargeFleetsStartAgain(t *testing.T) {
	for fleet, want := range map[lockFleet][]int{
		{programs: smallLockFleet, kind: threadsKind}: {9},
		{programs: largeLockFleet, kind: threadsKind}: {1, 1, 2, 1, 1, 3},
	} {
		var lengths []int
		for _, series := range planSeries(fleet, lockFaults(), 2) {
			lengths = append(lengths, len(series))
		}
		assert.Equal(t, want, lengths, fleet)
	}
}

func TestOneLostLockMissesTheGoal(t *testing.T) {
	faults := lockFaults()[:1]
	figures := newLockFigures(faults)
	var result lockResult
	for round, lost := range []float64{0, 1, 0} {
		result.addFault(faults[0].title, lost, float64(10+10*round))
	}
	figures.addFleet(lockFleet{1000, goKind, randomBalancer}, result)
	require.Contains(t, figures.lost.checkGoals(), "goal MISSED: 1,000, Go, random, frozen")
	require.Contains(t, figures.handshakes.String(), "| 1,000, Go, random | 20 |")
}
