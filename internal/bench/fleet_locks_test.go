package main

import (
	"fmt"
	"io"
	"slices"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/require"
)

func TestOnlyLargeFleetsStartAgain(t *testing.T) {
	for fleet, want := range map[lockFleet][]int{
		{programs: smallLockFleet, kind: threadsKind}: {9},
		{programs: largeLockFleet, kind: threadsKind}: {1, 1, 1, 1, 1, 1, 1, 2},
		{largeLockFleet, threadsKind, noBalancer}:     {1, 2},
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
	fleet := lockFleet{1000, goKind, randomBalancer}
	figures.addFleet(fleet, result)
	figures.addGoals(fleet, faults, lockResult{})
	require.Contains(t, figures.lost.checkGoals(), "goal MISSED: 1,000, Go, random, frozen")
	require.Contains(t, figures.handshakes.String(), "| 1,000, Go, random | 20 |")
}

func TestRollMayLoseAsManyLocksAsWithAllAddresses(t *testing.T) {
	faults := slices.DeleteFunc(lockFaults(), func(f lockFault) bool { return f.title != rollFault })
	fleet := lockFleet{1000, goKind, randomBalancer}
	for lost, verdict := range map[float64]string{7: "goal met", 8: "goal MISSED"} {
		var balanced, direct lockResult
		balanced.addFault(rollFault, lost, 0)
		direct.addFault(rollFault, 7, 0)
		figures := newLockFigures(faults)
		figures.addFleet(fleet, balanced)
		figures.addGoals(fleet, faults, direct)
		require.Contains(t, figures.lost.checkGoals(), verdict)
	}
}

func TestLargeSizesReplaceTheDefault(t *testing.T) {
	o := lockFleetOptions{kinds: only{goKind, threadsKind}, balancers: only{randomBalancer}}
	for _, wrong := range []string{"Python", "Python=165", "Perl=500"} {
		assert.NotEqual(t, nil, o.setLargeSizes(wrong), wrong)
	}
	assert.Equal(t, nil, o.setLargeSizes("Python=500"))
	assert.Equal(t, "[165, Go, random 1,000, Go, random 165, Python, random 500, Python, random]", fmt.Sprint(o.planFleets(0)))
}

func TestLargestSizeHasNoLossInAnyRound(t *testing.T) {
	var o lockFleetOptions
	assert.NotEqual(t, nil, o.setSizes("800,many"))
	assert.Equal(t, nil, o.setSizes("600,800,1200,1000"))

	var tried []int
	size, err := findLargestSize(o.sizes, 3, func(size int) error {
		if tried = append(tried, size); size == 1200 || len(tried) == 4 {
			return errLostLock
		}
		return nil
	})
	assert.Equal(t, nil, err)
	assert.Equal(t, 800, size)
	assert.Equal(t, []int{1200, 1000, 1000, 1000, 800, 800, 800}, tried)

	size, err = findLargestSize(o.sizes, 3, func(int) error { return errLostLock })
	assert.T(t, size == 0 && err == nil, size, err)
	_, err = findLargestSize(o.sizes, 3, func(int) error { return io.EOF })
	assert.Equal(t, io.EOF, err)
}
