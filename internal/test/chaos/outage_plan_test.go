package main

import (
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

// checkSteps checks that real hosts can go through a plan: a process starts only after it was
// stopped, a host has one other fault at a time, and at the end everything runs.
func checkSteps(t *testing.T, plan outage, hosts int) {
	t.Helper()
	starts := map[action]action{startNode: startNode, startJournal: startJournal, heal: heal}
	stops := map[action]action{
		killNode:    startNode,
		endNode:     startNode,
		killJournal: startJournal,
		endJournal:  startJournal,
	}

	for a := freeze; a < heal; a++ {
		stops[a] = heal
	}
	up := map[action]map[int]bool{startNode: {}, startJournal: {}, heal: {}}
	for _, running := range up {
		for host := range hosts {
			running[host] = true
		}
	}

	isDown := func(host int) bool { return !up[startNode][host] && !up[startJournal][host] }
	for _, s := range plan.steps {
		if start, ok := stops[s.do]; ok {
			assert.T(t, up[start][s.host], s, plan)
			up[start][s.host] = false
		} else if start, ok := starts[s.do]; ok {
			assert.T(t, !up[start][s.host], s, plan)
			up[start][s.host] = true
		}
		switch s.do {
		case emptyJournal:
			assert.T(t, up[startJournal][s.host], s, plan)
		case swapJournals:
			assert.T(t, isDown(s.host) && isDown((s.host+1)%hosts), s, plan)
		case replaceHost, move:
			assert.T(t, isDown(s.host), s, plan)
		case cutOneWay, cutPair:
			assert.T(t, s.other != s.host && s.other < hosts, s, plan)
		}
	}

	for start, running := range up {
		for host := range hosts {
			assert.T(t, running[host], start, host, plan)
		}
	}
}

// The same seed gives the same outage.
func TestPlanOutage(t *testing.T) {
	const rounds = 500
	var total, longest time.Duration
	for round := range rounds {
		hosts := 3 + round%2*2
		plan := planOutage(outageKinds, 1, round, hosts)
		assert.Equal(t, plan, planOutage(outageKinds, 1, round, hosts))
		assert.T(t, len(plan.steps) > 1, plan)
		checkSteps(t, plan, hosts)
		for _, s := range plan.steps {
			total += s.pause
			longest = max(longest, s.pause)
		}
	}
	assert.T(t, total < rounds*5*time.Second, total) // 200 outages must take less than half an hour
	assert.T(t, longest > 10*time.Second && longest < time.Minute, longest)
}

func TestChoose(t *testing.T) {
	for _, c := range []struct {
		names string
		can   ability
		count int // 0: an error
	}{
		{"", canFill | canCut, len(outageKinds)},
		{"", 0, len(outageKinds) - 3},
		{"power cut,frozen", 0, 2},
		{"power cut,full disks", 0, 1},
		{"full disks", canCut, 0},
		{"power cut,flood", 0, 0},
	} {
		kinds, err := choose(outageKinds, c.names, c.can)
		assert.Equal(t, c.count, len(kinds), c)
		assert.Equal(t, c.count == 0, err != nil, c)
	}

	kinds, err := choose(stormFaults(), "", 0)
	assert.Equal(t, nil, err)
	assert.Equal(t, 4, len(kinds)) // kill, nap, sleep and slow need no network
	_, err = choose(stormFaults(), "kill,kill", canCut)
	assert.NotEqual(t, nil, err)
}
