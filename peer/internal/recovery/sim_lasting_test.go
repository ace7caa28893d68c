package recovery_test

import (
	"math/rand/v2"
	"slices"
)

// Runs in which the faults last. A majority of the members reaches each other, with a steady delay
// and jitter. The other hosts are dead or have broken links. After each power cut or restart, every
// host of the majority has to acknowledge a durable write.

const (
	simMaxDelay  = 500    // of a message, with its jitter
	simServeTime = 60_000 // from the last start until the majority serves
)

// lastingPlanOf draws what a run with lasting faults is like.
func lastingPlanOf(seed uint64) simPlan {
	rnd := rand.New(rand.NewPCG(seed, 5))
	slots, longest := 3+rnd.IntN(5), rnd.IntN(2)*rnd.IntN(simMaxDelay+1)
	jitter := rnd.IntN(2) * rnd.IntN(longest+1)
	return simPlan{
		lasting: true, hosts: slots, slots: slots, mode: "true", delay: longest - jitter, jitter: jitter,
		diskTime: 200, changeTime: 1, alpha: []int{1, 8, 1000}[rnd.IntN(3)], jump: 1,
	}
}

// runLasting breaks the network for good, and then interrupts the cluster several times.
func (w *simWorld) runLasting() {
	w.calm = true
	w.expectService(w.hosts)
	connected := w.breakForGood()
	for range 2 {
		var lost []*simHost
		switch shuffled := w.shuffledHosts(); w.rnd.IntN(3) {
		case 0:
			lost = connected[:1]
		case 1:
			lost = shuffled[w.rnd.IntN(len(shuffled)):]
		default:
			lost = shuffled
		}

		spread := []int{1, 1000, 8000}[w.rnd.IntN(3)]
		for _, h := range lost {
			w.cutPower(h, w.rnd.IntN(spread))
		}
		w.run(w.Now + spread)
		w.expectService(connected)
	}
}

func (w *simWorld) shuffledHosts() []*simHost {
	hosts := slices.Clone(w.hosts)
	w.rnd.Shuffle(len(hosts), func(i, j int) { hosts[i], hosts[j] = hosts[j], hosts[i] })
	return hosts
}

// breakForGood draws the lasting faults, and returns the majority that they leave connected.
func (w *simWorld) breakForGood() (connected []*simHost) {
	hosts := w.shuffledHosts()
	size := len(hosts)/2 + 1 + w.rnd.IntN(2)*w.rnd.IntN((len(hosts)-1)/2)
	for i, h := range hosts[size:] {
		if w.rnd.IntN(5) == 0 {
			w.kill(h)
			h.gone = true
		}
		w.note("%s is not in the majority; gone: %v", h.addr(), h.gone)

		for _, other := range hosts[:size+i] {
			switch kind := w.rnd.IntN(10); {
			case kind < 4:
				w.cut[[2]int{min(h.place, other.place), max(h.place, other.place)}] = true
			case kind == 4:
				w.noDial[[2]int{h.place, other.place}] = true
			case kind == 5:
				w.noDial[[2]int{other.place, h.place}] = true
			}
		}
	}
	w.note("cut for good: %v; no dial: %v", w.cut, w.noDial)
	return hosts[:size]
}

// expectService fails unless each of the hosts makes a new write durable in time, as a member.
func (w *simWorld) expectService(hosts []*simHost) {
	last := w.writes
	isLate := func(h *simHost) bool {
		n := h.node
		return n == nil || n.durable <= last || !slices.Contains(n.tree.now().about.members, n.id)
	}
	w.RunUntil(w.Now+simServeTime, func() bool { return w.failed != nil || !slices.ContainsFunc(hosts, isLate) })
	if i := slices.IndexFunc(hosts, isLate); i >= 0 && w.failed == nil {
		w.fail("%s is in a connected majority, and does not serve", hosts[i].addr())
		w.noteWaits()
	}
}
