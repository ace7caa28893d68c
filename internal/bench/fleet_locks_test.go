package main

import (
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/require"
)

func TestOnlySmallLockFleetsShareTheMachine(t *testing.T) {
	var sizes []int
	for _, batch := range (lockFleetOptions{balancers: only{randomBalancer}}).planFleets(0) {
		sizes = append(sizes, len(batch))
	}
	assert.Equal(t, []int{4, 1, 1, 1, 1}, sizes)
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
