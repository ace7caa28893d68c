package main

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// stormFault is a kind of fault that a storm has.
type stormFault struct {
	name        string
	needs       ability
	least, most float64 // how long it lasts, in units of doozerd's -timeout
	begin       action
}

func stormFaults() []stormFault {
	return []stormFault{
		{"kill", 0, 0, 1.5, killNode},
		{"vanish", canCut, 0, 1.5, unplug}, // the node is killed after that, so no connection is reset
		{"nap", 0, 0.01, 0.75, freeze},
		{"sleep", 0, 1.25, 2, freeze},
		{"slow", 0, 0.25, 4, slowDown}, // members treat a node differently once it has been slow for seconds
		{"isolate", canCut, 0.02, 2, cutOff},
		{"unplug", canCut, 0.02, 2, unplug},
		{"mute", canCut, 0.02, 2, mute},
		{"deaf", canCut, 0.02, 2, deaf},
		{"oneway", canCut, 0.02, 2, cutOneWay},
		{"pair", canCut, 0.02, 2, cutPair},
		{"shy", canCut, 0.02, 2, hide},
	}
}

func (f stormFault) needed() (string, ability) { return f.name, f.needs }

// losesMemory reports whether the node loses its memory.
func (f stormFault) losesMemory() bool { return f.name == "kill" || f.name == "vanish" }

// settle is how long after a fault its host still counts as unreliable.
const settle = time.Second

// planStorm draws faults for a span of time. Every kind comes once before any kind comes again. How
// many faults overlap is random, too, but a host has one at a time. A fault that costs a node its
// memory begins only after all earlier ones have ended, and later ones may begin during it. So a
// majority always survives.
func planStorm(r *rand.Rand, kinds []stormFault, hosts int, span, timeout time.Duration) outage {
	type turn struct {
		at    time.Duration
		steps []step
	}
	var turns []turn
	var deck []stormFault
	crowd := r.Float64() * 0.8
	free := make([]time.Duration, hosts) // when the last fault of each host has ended
	var next, ends time.Duration         // when another fault may begin, and when all so far have ended
	for {
		if len(deck) == 0 {
			deck = slices.Clone(kinds)
			r.Shuffle(len(deck), func(i, j int) { deck[i], deck[j] = deck[j], deck[i] })
		}

		f := deck[0]
		deck = deck[1:]
		host := r.IntN(hosts)
		from := max(next+randomDuration(r, settle/2, settle*3/2), free[host]+settle/10)
		if f.losesMemory() {
			from = max(from, ends+settle)
		}

		until := from + time.Duration((f.least+r.Float64()*(f.most-f.least))*float64(timeout))
		if until > span {
			break
		}

		begin, end := f.drawSteps(r, host, hosts)
		turns = append(turns, turn{from, begin}, turn{until, end})
		free[host], ends = until, max(ends, until)
		if next = ends; r.Float64() < crowd {
			next = from // the next fault may begin during this one
		}
	}

	slices.SortStableFunc(turns, func(a, b turn) int { return cmp.Compare(a.at, b.at) })
	storm := outage{name: "storm", mild: true}
	now := time.Duration(0)
	for _, t := range turns {
		t.steps[0].pause = t.at - now
		now = t.at
		storm.steps = append(storm.steps, t.steps...)
	}
	return storm
}

// drawSteps returns the steps that begin and end a fault of a host.
func (f stormFault) drawSteps(r *rand.Rand, host, hosts int) (begin, end []step) {
	steps := func(actions ...action) (list []step) {
		for _, a := range actions {
			list = append(list, step{host: host, do: a})
		}
		return list
	}

	switch f.name {
	case "kill":
		if r.IntN(2) == 0 { // the node returns at another address
			return steps(awaitWhole, killNode, killJournal), steps(move, startJournal, startNode)
		}
		return steps(awaitWhole, killNode), steps(startNode)
	case "vanish":
		return steps(awaitWhole, unplug, killNode), steps(heal, startNode)
	}

	begin = steps(f.begin)
	begin[0].other = (host + 1 + r.IntN(hosts-1)) % hosts
	begin[0].turns = testcluster.Slowness{ // its stops are shorter or longer than doozerd's -fill
		Stopped: randomDuration(r, time.Millisecond, 100*time.Millisecond),
		Running: randomDuration(r, time.Millisecond, 10*time.Millisecond),
	}
	return begin, steps(heal)
}

func randomDuration(r *rand.Rand, least, most time.Duration) time.Duration {
	return least + time.Duration(r.Int64N(int64(most-least)))
}
