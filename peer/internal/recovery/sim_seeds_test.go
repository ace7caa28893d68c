package recovery_test

import (
	"fmt"
	"slices"

	"github.com/ha/doozer/peer/internal/recovery"
)

// How simulated nodes find each other: by the seeds in their command lines, by the members in their
// journals, and by the nodes that have asked them. Hosts can get other addresses while they are
// off.

const (
	simCaller   = 10_000 // how long a node remembers another one that asked it
	simAnnounce = 5      // a node announces itself in one of so many turns
)

// hostAt returns the host with an address, or nil.
func (w *simWorld) hostAt(addr string) *simHost {
	i := slices.IndexFunc(w.hosts, func(h *simHost) bool { return h.addr() == addr })
	if i < 0 {
		return nil
	}
	return w.hosts[i]
}

// ownAddrs returns the addresses that a node knows without others: its own, the seeds, and those of
// the members and of the nodes next to counted journals in its tree, or in the one that it offers.
func (w *simWorld) ownAddrs(n *simNode) []string {
	addrs := append([]string{n.host.addr()}, n.host.seeds...)
	t := n.tree
	if t.of == nil {
		t = n.offer
	}
	if t.of != nil {
		about := t.now().about
		for id, addr := range about.addrs {
			if slices.Contains(about.members, id) ||
				slices.Contains(recovery.Union(about.status.Groups), recovery.JournalOf(t.view(), id)) {
				addrs = append(addrs, addr)
			}
		}
	}
	slices.Sort(addrs)
	return slices.Compact(addrs)
}

// knownAddrs returns the addresses that a node asks.
func (w *simWorld) knownAddrs(n *simNode) []string {
	addrs := w.ownAddrs(n)
	for addr, at := range n.callers {
		if w.Now-at < simCaller {
			addrs = append(addrs, addr)
		}
	}
	slices.Sort(addrs)
	return slices.Compact(addrs)
}

// announce tells seeds where no node is registered, and members that have no tree yet, about n.
func (w *simWorld) announce(n *simNode) {
	if w.rnd.IntN(simAnnounce) > 0 {
		return
	}
	about := n.tree.now().about
	for _, h := range w.hosts {
		registered := false
		for _, addr := range about.addrs {
			registered = registered || addr == h.addr()
		}
		isSeed := slices.Contains(n.host.seeds, h.addr())
		if h.node != nil && w.connected(n.host, h) &&
			(isSeed && !registered && (w.quorum(n) || len(about.status.Groups) > 0) ||
				registered && !n.tree.of.hasBegun()) {
			h.node.callers[n.host.addr()] = w.Now
		}
	}
}

// hasMet reports whether n has a link to m, or knows from a handshake that it is there.
func (w *simWorld) hasMet(n, m *simNode) bool {
	at, asked := n.callers[m.host.addr()]
	if n == m || n.tree.of == m.tree.of || asked && w.Now-at < simSilent {
		return true
	}
	for _, addr := range n.tree.now().about.addrs {
		if addr == m.host.addr() {
			return true
		}
	}
	return false
}

// moveHost gives a host another address while it is off: a new one, or that of another host, which
// is off as well.
func (w *simWorld) moveHost(h *simHost, pause int) {
	w.cutPower(h, pause)
	if other := w.hosts[w.rnd.IntN(len(w.hosts))]; other != h && w.rnd.IntN(3) == 0 {
		w.cutPower(other, pause)
		h.address, other.address = other.address, h.address
		w.note("%s and %s have swapped their addresses", h.addr(), other.addr())
	} else {
		w.moves++
		before := h.addr()
		h.address = fmt.Sprintf("host%d-%d", h.place, w.moves)
		w.note("%s is at %s", before, h.addr())
	}
	if w.rnd.IntN(2) == 0 {
		w.updateSeeds()
	}
}

// updateSeeds has an operator write the present addresses into the settings. Nodes read them when
// they start.
func (w *simWorld) updateSeeds() {
	w.listed = nil
	for i, h := range w.hosts {
		if w.seedsOnly == 0 || i < w.seedsOnly {
			w.listed = append(w.listed, h.addr())
		}
	}
}

// findEachOther reports whether of any two nodes one knows the address of the other.
func (w *simWorld) findEachOther() bool {
	for i, a := range w.hosts {
		for _, b := range w.hosts[:i] {
			if a.node != nil && b.node != nil && !slices.Contains(w.ownAddrs(a.node), b.addr()) &&
				!slices.Contains(w.ownAddrs(b.node), a.addr()) {
				return false
			}
		}
	}
	return true
}
