package bootstrap

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/proto"
)

// simulate runs one schedule: faults for a while, and then none. It returns all events, and the
// rule that was broken.
func simulate(seed uint64, plant func(*plan)) (trace []string, failed error) {
	rnd := rand.New(rand.NewPCG(seed, 1))
	often := func(most float64) float64 { return most * rnd.Float64() * float64(rnd.IntN(2)) }
	p := plan{seeds: 1 + rnd.IntN(5), extras: rnd.IntN(2), lossy: often(0.3), slow: often(0.5), restless: often(0.5)}
	p.members = p.seeds
	if rnd.IntN(4) == 0 {
		p.members = 1 + rnd.IntN(p.seeds)
	}

	plant(&p)
	w := &simWorld{plan: p, rnd: rnd, at: make([]*simNode, p.seeds+p.extras), cut: make(map[[2]int]bool)}
	for place := range w.at {
		w.After(rnd.IntN(1+rnd.IntN(3000)), func() {
			if w.at[place] == nil {
				w.start(place)
			}
		})
	}

	w.After(0, w.live)
	w.After(0, w.trouble)
	w.run(20_000)
	w.settle()
	return w.trace, w.failed
}

// trouble is a fault now and then: a process dies, and comes back soon; or a link is cut, or
// mended.
func (w *simWorld) trouble() {
	if w.calm {
		return
	}
	if w.rnd.Float64() < w.restless {
		place := w.rnd.IntN(len(w.at))
		w.kill(place)
		w.After(1+w.rnd.IntN(500), func() {
			if w.at[place] == nil {
				w.start(place)
			}
		})
	}

	if a, b := w.rnd.IntN(len(w.at)), w.rnd.IntN(len(w.at)); a != b && w.rnd.Float64() < w.restless/4 {
		pair := [2]int{min(a, b), max(a, b)}
		w.cut[pair] = !w.cut[pair]
	}
	w.After(w.rnd.IntN(1+w.rnd.IntN(1000)), w.trouble)
}

// settle ends the faults. Then all nodes have to get into one cluster that works. If a cluster that
// had begun lost its majority, it has ended, and an operator restarts all nodes.
func (w *simWorld) settle() {
	w.calm = true
	clear(w.cut)
	w.note("no more faults")
	w.run(w.Now + 20_000)
	over := func(c *simCluster) bool { return c.begun && !c.majority(func(m *simNode) bool { return !m.dead }) }
	if w.failed == nil && slices.ContainsFunc(w.clusters, over) && w.apart() != nil {
		w.note("all are started anew")
		for place := range w.at {
			w.kill(place)
		}
		for place := range w.at {
			w.start(place)
		}
		w.run(w.Now + 20_000)
	}
	if w.failed == nil {
		w.failed = w.apart()
	}
}

// apart returns an error that names the nodes outside of the one cluster that works.
func (w *simWorld) apart() error {
	for place, n := range w.at {
		switch {
		case n == nil:
			return fmt.Errorf("nobody is at %d", place)
		case n.tree == nil || !n.tree.begun || n.tree != w.at[0].tree:
			return fmt.Errorf("%s is not in the cluster", n.id)
		case !n.tree.majority(func(m *simNode) bool { return !m.dead }):
			return fmt.Errorf("%s is in one that is over", n.id)
		}
	}
	return nil
}

// However nodes are started, killed, restarted and cut off, exactly one cluster begins.
func TestOneClusterComesToBe(t *testing.T) {
	testenv.SkipIfRace(t)
	for seed := range uint64(1000) {
		if trace, err := simulate(seed, func(*plan) {}); err != nil {
			t.Fatalf("seed %d: %v\n%s", seed, err, strings.Join(trace, "\n"))
		}
	}
}

// Each of these rules is needed: without it the simulation finds two clusters, or nodes that never
// come together.
func TestFoundingRulesAreNeeded(t *testing.T) {
	testenv.SkipIfRace(t)
	for name, plant := range map[string]func(*plan){
		"all seeds answer":                  func(p *plan) { p.someFound = true },
		"only the first founds":             func(p *plan) { p.eachFounds = true },
		"what cannot begin is given up":     func(p *plan) { p.stubborn = true },
		"strangers wait until it has begun": func(p *plan) { p.strangersTake = true },
	} {
		found := uint64(0)
		for seed := uint64(1); seed < 10_000 && found == 0; seed++ {
			_, err := simulate(seed, func(p *plan) {
				p.seeds, p.members, p.lossy, p.slow, p.restless = 5, 5, 0, 0.1, 0.3
				plant(p)
			})
			if err != nil {
				found = seed
				t.Logf("%s: schedule %d: %v", name, seed, err)
			}
		}
		assert.T(t, found > 0, name)
	}
}

func none(addr, id string) seedReply { return seedReply{Addr: addr, ID: id, Stage: proto.Stage_NONE} }

func TestDecideNext(t *testing.T) {
	both := []seedReply{none("a:1", "A"), none("b:1", "B")}
	assert.Equal(t, recovery.StartConfirm, decideFounding("A", nil, both).Kind)
	assert.Equal(t, recovery.StartFound, decideFounding("A", both, both).Kind)
	assert.Equal(t, waitFor("a:1: that node has to bootstrap the cluster: see its log"),
		decideFounding("B", both, both))
	twins := []seedReply{none("a:1", "A"), none("b:1", "A")}
	assert.Equal(t, waitFor("b:1: it is the same node as a:1"),
		decideFounding("A", twins, twins))
}

// Random schedules almost never find this case. B and D answer that they have no tree, and then
// take one from C, which dies. In the same round, the cluster that is recovered from C answers that
// it has none. Only the next round shows that B and D have a tree, or are about to have one.
func TestOneRoundIsNotEnough(t *testing.T) {
	first := []seedReply{none("a", "A2"), none("b", "B1"), none("c", "C2"), none("d", "D1"), none("e", "E1")}
	assert.Equal(t, recovery.StartConfirm, decideFounding("A2", nil, first).Kind)
	second := slices.Clone(first)
	second[1].Stage, second[3].Stage = proto.Stage_TREE, proto.Stage_TAKING
	assert.Equal(t, []string{"b"}, decideFounding("A2", first, second).AttachTo)
	second[1].Stage = proto.Stage_TAKING
	assert.Equal(t, "b: it is about to join a cluster; d: it is about to join a cluster",
		decideFounding("A2", first, second).Obstacle.What)
	assert.Equal(t, recovery.StartConfirm, decideFounding("A2", second, first).Kind) // it begins from the start
	third := slices.Clone(first)
	third[1].ID = "B2" // the node that answered for B before may have had a tree since
	assert.Equal(t, recovery.StartConfirm, decideFounding("A2", first, third).Kind)
}
