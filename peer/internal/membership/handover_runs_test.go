package membership

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/modeltest"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// leavePlanOf draws what a run is like.
func leavePlanOf(seed uint64) leavePlan {
	rnd := rand.New(rand.NewPCG(seed, 8))
	drain := 10 * time.Second
	p := leavePlan{
		slots:    2 + rnd.IntN(4),
		drain:    drain,
		timeout:  60 * time.Second,
		copyTime: 20 * time.Millisecond,
		maxPause: drain / 2,
	}

	p.places = max(2, p.slots+rnd.IntN(3)-1) // a free slot, or a spare
	if rnd.IntN(3) == 0 {
		p.copyTime = 2 * drain // a large tree
	}
	if rnd.IntN(3) == 0 {
		p.timeout = 3 * time.Second
	}
	return p
}

// TestHandOverSimulated stops nodes in good order, in any number, together with other faults: the
// tree stays, and the nodes continue with it.
func TestHandOverSimulated(t *testing.T) {
	testenv.SkipIfRace(t)
	runs, over := 0, 0
	modeltest.Run(t, 100, func(t *testing.T, seed uint64) {
		runs++
		w := simulateLeaving(seed, leavePlanOf(seed))
		if w.failed != nil {
			t.Fatalf("seed %d, %+v: %v\n%s", seed, w.leavePlan, w.failed, strings.Join(w.trace, "\n"))
		}
		if w.over {
			over++
		}
	})
	assert.T(t, over < runs/5, "in too many runs all nodes were away for longer than -drain", over)
}

// TestHandOverRulesAreNeeded breaks one rule at a time: the simulation notices each.
func TestHandOverRulesAreNeeded(t *testing.T) {
	testenv.SkipIfRace(t)
	for name, plant := range map[string]func(*leavePlan){
		"the last member waits for 3 s":             func(p *leavePlan) { p.hasty = true },
		"silent members keep their slots":           func(p *leavePlan) { p.keepsSilent = true },
		"a copy of the tree is interrupted":         func(p *leavePlan) { p.interrupts = true },
		"a member ends before the others know":      func(p *leavePlan) { p.countsItself = true },
		"a member counts that has failed meanwhile": func(p *leavePlan) { p.trusting = true },
	} {
		found := uint64(0)
		for seed := uint64(1); seed < 2000 && found == 0; seed++ {
			p := leavePlanOf(seed)
			plant(&p)
			if simulateLeaving(seed, p).failed != nil {
				found = seed
			}
		}
		assert.T(t, found > 0, "no run noticed it: "+name)
		t.Logf("%s: noticed by seed %d", name, found)
	}
}
