package main

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

// The seed alone determines a storm. A long one has every kind of fault, of which some overlap, but
// a node loses its memory only while no other fault is in progress.
func TestPlanStorm(t *testing.T) {
	const hosts, span = 5, 10 * time.Minute
	kinds := stormFaults()
	draw := func(seed uint64) outage {
		return planStorm(rand.New(rand.NewPCG(seed, 0)), kinds, hosts, span, 2*time.Second)
	}
	assert.Equal(t, draw(1), draw(1))
	assert.NotEqual(t, draw(1), draw(2))
	overlaps := 0

	for seed := range uint64(20) {
		storm := draw(seed)
		checkSteps(t, storm, hosts)
		count := make(map[action]int)
		faults := make(map[int]bool) // hosts that have one
		whole := time.Duration(0)
		for _, s := range storm.steps {
			whole += s.pause
			count[s.do]++
			switch s.do {
			case awaitWhole:
				assert.Equal(t, 0, len(faults), s)
			case heal, startNode:
				delete(faults, s.host)
			default:
				faults[s.host] = true
			}
			if len(faults) > 1 {
				overlaps++
			}
			assert.Equal(t, s.do == slowDown, s.do == slowDown && s.turns.Stopped > 0 && s.turns.Running > 0, s)
		}

		assert.T(t, whole <= span, whole)
		for _, f := range kinds {
			assert.T(t, count[f.begin] > 0, f)
		}
	}
	assert.T(t, overlaps > 200, overlaps)
}
