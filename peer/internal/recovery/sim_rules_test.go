package recovery_test

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/modeltest"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/peer/internal/recovery"
)

// planOf draws what a run is like. With an even seed, the faults last.
func planOf(seed uint64) simPlan {
	if seed%2 == 0 {
		return lastingPlanOf(seed)
	}
	rnd := rand.New(rand.NewPCG(seed, 4))
	slots := 1 + rnd.IntN(7)
	listed := 0 // as seeds: all
	if rnd.IntN(2) == 0 {
		listed = 1 + rnd.IntN(slots)
	}

	return simPlan{
		seedsOnly:  listed,
		mode:       []string{"", "true", "false"}[rnd.IntN(3)],
		modeTime:   []int{0, 10, 100}[rnd.IntN(3)],
		hosts:      slots + rnd.IntN(3),
		slots:      slots,
		faults:     0.3 + rnd.Float64(),
		lossy:      rnd.Float64() / 10,
		diskTime:   []int{100, 1000, 4000, 15_000}[rnd.IntN(4)],
		startsOff:  rnd.IntN(6) == 0,
		changeTime: 1 + rnd.IntN(20),
		alpha:      []int{1, 8, 64, 1000}[rnd.IntN(4)],
		jump:       1 + rnd.IntN(2)*rnd.IntN(1000),
		olderHosts: rnd.IntN(2) * rnd.IntN(slots+3),
	}
}

// Promise: no-split-brain
func TestRecoverySimulated(t *testing.T) {
	testenv.SkipIfRace(t)
	fixed := uint64(100)
	if testing.Short() {
		fixed = 20
	}

	runs, successors, served, changes, restarts := 0, 0, 0, 0, 0
	for seed := range modeltest.Seeds(t, fixed) {
		w := simulate(seed, planOf(seed))
		if w.failed != nil || modeltest.IsReplay() {
			t.Logf("%+v\n%s", w.simPlan, w.log())
		}
		if w.failed != nil {
			t.Fatalf("%v\n%s", w.failed, modeltest.Advice(t, seed))
		}
		runs++
		successors += w.clusters
		served += len(w.servedBy) - 1
		changes += w.changes
		restarts += w.restarts
	}
	t.Logf("%d runs with %d successors, of which %d served clients, %d changes of Sets, and %d nodes that a person restarted",
		runs, successors, served, changes, restarts)
	assert.T(t, modeltest.IsReplay() || served > runs/2 && changes > runs/20, served, changes)
}

// Two of five members wait for a long time next to a survivor. That wait uses up no turns, so only one
// node founds a cluster when the survivor restarts. A spare leaves before that, so that no more journals
// answer than earlier.
func TestWaitWithoutMajorityUsesNoTurns(t *testing.T) {
	testenv.SkipIfRace(t)
	for seed := range uint64(10) {
		w := newSimWorld(seed, simPlan{slots: 5, hosts: 6, diskTime: 20, changeTime: 1, jump: 1, alpha: 100, mode: "false"})
		w.calm = true
		a, b, c, spare := w.hosts[0], w.hosts[1], w.hosts[2], w.hosts[5]
		w.wait()
		w.off(w.hosts[1:]...)
		w.on(b, c, spare)
		w.wait()
		w.off(spare)
		w.wait()
		assert.Equal(t, 0, w.clusters)

		w.off(a)
		w.on(a)
		allServe := func() bool { return isServing(a) && isServing(b) && isServing(c) }
		w.until(allServe)
		if w.failed != nil || !allServe() || w.clusters != 1 {
			t.Fatalf("seed %d: %d clusters were founded, want one that serves: %v\n%s", seed, w.clusters, w.failed, w.log())
		}
	}
}

// The power is cut when recovery has just been turned on, and no journal has the first group yet.
// The cluster continues if all nodes are there, and waits if one is missing.
func TestTurnedOnDuringPowerCut(t *testing.T) {
	tried := 0
	for seed := range uint64(20) {
		w := newSimWorld(seed, simPlan{
			slots:      3,
			hosts:      4,
			diskTime:   20,
			changeTime: 1,
			jump:       1,
			alpha:      100,
			startsOff:  true,
		})

		all := func(holds func(*simHost) bool) func() bool {
			return func() bool { return !slices.ContainsFunc(w.hosts, func(h *simHost) bool { return !holds(h) }) }
		}
		w.until(all(func(h *simHost) bool { return h.disk.of != nil && len(h.disk.now().about.addrs) == 4 }))
		for _, h := range w.hosts {
			h.keeps, h.received = false, simTree{}
		}

		c := w.hosts[0].node.tree.of
		if len(c.last().state.Groups) > 0 {
			continue // that was too early
		}

		tried++
		w.until(func() bool { return len(c.last().state.Groups) > 0 })
		w.off(w.hosts...)
		w.on(w.hosts[:3]...)
		w.wait()
		assert.Equal(t, 0, w.clusters)
		w.on(w.hosts[3])
		w.until(func() bool { return isServing(w.hosts[0]) })
		if w.failed != nil || !isServing(w.hosts[0]) {
			t.Fatalf("seed %d: %v\n%s", seed, w.failed, w.log())
		}
		assert.Equal(t, []recovery.JournalGroup{{"A", "B", "C"}}, w.hosts[0].node.tree.of.last().state.Groups)
	}
	assert.T(t, tried > 5, tried)
}
