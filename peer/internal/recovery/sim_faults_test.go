package recovery_test

import (
	"fmt"
	"slices"

	"github.com/ha/doozer/peer/internal/recovery"
)

// simFault is a kind of fault.
type simFault uint8

const (
	killNode simFault = iota
	stopNode
	losePower
	endJournal
	loseAllPower
	beAway
	cutLinks
	splitInTwo
	replaceDisk
	swapTwoDisks
	returnApart
	changeAddress
	changeSlots
	simFaults
)

// breakSomething causes a fault, and repairs it after a while.
func (w *simWorld) breakSomething() {
	if w.calm {
		return
	}
	w.After(1+w.rnd.IntN(int(2000/w.faults)), w.breakSomething)
	h := w.hosts[w.rnd.IntN(len(w.hosts))]
	pause := w.rnd.IntN(3000)
	if w.rnd.IntN(4) == 0 {
		pause *= 10
	}

	fault := simFault(w.rnd.IntN(int(simFaults)))
	if len(w.mix) > 0 {
		fault = w.mix[w.rnd.IntN(len(w.mix))]
	}

	switch fault {
	case killNode:
		w.kill(h)
		w.After(pause, func() { w.start(h) })
	case stopNode:
		w.stop(h)
		w.After(pause, func() { w.start(h) })
	case losePower:
		w.cutPower(h, pause)
	case endJournal:
		w.stopJournal(h, pause)
	case loseAllPower:
		for _, h := range w.hosts {
			if w.rnd.IntN(5) > 0 {
				w.cutPower(h, w.rnd.IntN(1+pause))
			}
		}
	case beAway: // is away for so long that a spare replaces it
		w.cutPower(h, 5000+10*pause)
	case cutLinks:
		w.note("%s is cut off from some", h.addr())
		for _, other := range w.hosts {
			if other != h && w.rnd.IntN(3) > 0 {
				w.cutLink(h, other, pause)
			}
		}
	case splitInTwo:
		w.split(3*pause, func(*simHost) bool { return w.rnd.IntN(2) == 0 })
	case replaceDisk:
		w.loseDisk(h)
	case swapTwoDisks:
		w.swapDisks(h, w.hosts[w.rnd.IntN(len(w.hosts))])
	case changeAddress:
		w.moveHost(h, pause)
	case changeSlots:
		w.changeSlots(h)
	case returnApart: // hosts without a tree return, and are cut off from the others
		w.split(3*pause, func(h *simHost) bool { return h.node == nil || h.node.tree.of == nil })
		for _, h := range w.hosts {
			w.startJournal(h)
			w.start(h)
		}
	}
}

// stop ends a node in good order. It leaves its slot free if it may: see freesSlots.
func (w *simWorld) stop(h *simHost) {
	if n := h.node; n != nil && n.tree.of != nil && n.tree.of.hasBegun() && w.freesSlots(n) {
		w.release(n, n.id)
	}
	w.kill(h)
}

func (w *simWorld) cutPower(h *simHost, pause int) {
	w.kill(h)
	h.written = h.disk
	w.stopJournal(h, pause)
	w.After(pause, func() { w.start(h) })
}

func (w *simWorld) stopJournal(h *simHost, pause int) {
	h.keeps, h.received = false, simTree{}
	w.After(pause, func() { w.startJournal(h) })
}

func (w *simWorld) startJournal(h *simHost) { h.keeps = !h.gone }

// split splits the network into those hosts that are on one side, and the others.
func (w *simWorld) split(pause int, isLeft func(*simHost) bool) {
	left := make([]bool, len(w.hosts))
	for i, h := range w.hosts {
		left[i] = isLeft(h)
	}
	w.note("the network is split: %v", left)
	for i, a := range w.hosts {
		for j, b := range w.hosts[:i] {
			if left[i] != left[j] {
				w.cutLink(a, b, pause)
			}
		}
	}
}

func (w *simWorld) cutLink(a, b *simHost, pause int) {
	link := [2]int{min(a.place, b.place), max(a.place, b.place)}
	w.cut[link] = true
	w.After(pause, func() { delete(w.cut, link) })
}

// swapDisks moves the journals of two hosts. Both are off meanwhile.
func (w *simWorld) swapDisks(a, b *simHost) {
	if a == b {
		return
	}
	for _, h := range []*simHost{a, b} {
		w.cutPower(h, 100)
	}
	a.journal, b.journal = b.journal, a.journal
	a.disk, b.disk = b.disk, a.disk
	a.highest, b.highest = b.highest, a.highest
	a.written, b.written = a.disk, b.disk
	w.note("%s and %s swap their disks", a.addr(), b.addr())
}

// canSpare reports whether a majority of each group that any node or journal knows remains without
// the journals of some hosts.
func (w *simWorld) canSpare(lost ...*simHost) bool {
	var kept []string
	for _, h := range w.hosts {
		if !slices.Contains(lost, h) && !h.gone {
			kept = append(kept, h.journal)
		}
	}

	enough := func(t simTree) bool {
		if t.of == nil {
			return true
		}
		groups, _ := recovery.GroupsOf(t.of.last().view)
		return recovery.Suffice(t.state().Groups, kept) && recovery.Suffice(groups, kept)
	}

	for _, h := range w.hosts {
		if !enough(h.disk) || !enough(h.written) || !enough(h.received) ||
			h.node != nil && (!enough(h.node.tree) || !enough(h.node.offer)) {
			return false
		}
	}
	return true
}

// loseDisk replaces the disk of a host, unless too few journals would be left of a group.
func (w *simWorld) loseDisk(h *simHost) {
	if !w.canSpare(h) {
		return
	}
	w.kill(h)
	w.disks++
	h.journal = fmt.Sprintf("%c%d", 'A'+h.place, w.disks)
	h.disk, h.written, h.received, h.highest = simTree{}, simTree{}, simTree{}, 0
	w.note("%s has a new disk, %s", h.addr(), h.journal)
	w.start(h)
}

// leaveForGood takes hosts away that the others can do without.
func (w *simWorld) leaveForGood() {
	for _, i := range w.rnd.Perm(len(w.hosts)) {
		if h := w.hosts[i]; w.rnd.IntN(2) == 0 && w.canSpare(h) {
			w.kill(h)
			h.gone, h.keeps = true, false
			w.note("%s is gone for good", h.addr())
		}
	}
}
