package nodesim

import (
	"strings"
	"time"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/test/kit/memnet"
)

// topology has the round trips between sites, in milliseconds: t[i][j] with j < i.
type topology [][]time.Duration

// The topologies of random scenarios.
var (
	threeZones   = topology{{}, {2}, {2, 2}}
	threeRegions = topology{{}, {20}, {70, 80}}
	continents   = topology{{}, {70}, {140, 200}}
	fiveRegions  = topology{{}, {12}, {65, 50}, {70, 80, 120}, {145, 135, 100, 200}}
)

// roundTrip returns the round trip between two sites.
func (t topology) roundTrip(i, j int) time.Duration {
	if i == j {
		return 0
	}
	return t[max(i, j)][min(i, j)] * time.Millisecond
}

// distances says where the servers are. With the zero value all are at one site. Clients are next
// to every server, so a stale read cannot hide behind their own way.
type distances struct {
	topology topology
	order    string // the servers take the sites in turn, in this order; "": by their names
	jitter   time.Duration
	loss     float64
}

// drawDistances puts the servers at distant sites in some scenarios, and in some gives the nodes
// clocks that are as wrong as consensus allows.
func (d *draft) drawDistances() {
	l := &d.layout
	if d.oneIn(3) {
		l.topology = oneOf(d, threeZones, threeRegions, threeRegions, continents, fiveRegions)
		l.order = d.some(l.withJournals(), len(journalHosts)) + without(l.servers(), l.withJournals())
		if d.oneIn(2) {
			l.jitter, l.loss = 2*time.Millisecond, 0.002
		}
	}
	if d.oneIn(3) {
		const most = 100 * consensus.ClockError
		for range l.withNodes() {
			l.clockRates = append(l.clockRates, oneOf[int64](d, 100-most, 100, 100+most))
		}
	}
}

// placeHosts sets the routes between the servers, and the rates of their clocks.
func (w *world) placeHosts() {
	l := w.layout
	for i, rate := range l.clockRates {
		w.hosts[rune(l.withNodes()[i])].net.SetClockRate(rate)
	}
	w.setRoutes(l.loss)
}

// setRoutes gives the routes between all servers their lengths, and a share of lost packets.
func (w *world) setRoutes(loss float64) {
	l := w.layout
	for _, from := range l.servers() {
		for _, to := range l.servers() {
			if from != to {
				route := memnet.Route{Way: l.roundTrip(from, to) / 2, Jitter: l.jitter, Loss: loss}
				a, b := w.hosts[from], w.hosts[to]
				w.net.SetRoute(a.net, b.net, congested(route, a.congestion, b.congestion))
			}
		}
	}
}

// congestion is what the links of a server add to the time of each packet.
type congestion struct{ delay, jitter time.Duration }

// setupTrips is how many round trips a connection between real nodes takes that the simulation would
// otherwise leave out: those of TCP, of TLS, and of the proof of the secret.
const setupTrips = 3

// congested returns a route with the congestion at its two ends.
func congested(r memnet.Route, from, to congestion) memnet.Route {
	worst := congestion{max(from.delay, to.delay), max(from.jitter, to.jitter)}
	if worst != (congestion{}) {
		r.Way, r.Jitter, r.DialTrips = r.Way+worst.delay, r.Jitter+worst.jitter, setupTrips
	}
	return r
}

// setCongestion changes the routes between the host and all other servers.
func (h *host) setCongestion(c congestion) {
	if c != h.congestion {
		h.congestion = c
		h.world.setRoutes(h.world.layout.loss)
	}
}

// endPacketLoss ends the loss of packets, and waits for those that TCP sends again. A lost packet
// causes a suspicion, after which revisions can jump by more than a small log holds. A node then
// copies the tree, and neither it nor its journal has the revisions just before.
func (w *world) endPacketLoss() {
	if w.layout.loss > 0 {
		w.setRoutes(0)
		time.Sleep(time.Second)
	}
}

// roundTrip returns the round trip between two servers.
func (l layout) roundTrip(a, b rune) time.Duration {
	if l.topology == nil {
		return 0
	}
	order, sites := l.order+l.servers(), len(l.topology)
	return l.topology.roundTrip(strings.IndexRune(order, a)%sites, strings.IndexRune(order, b)%sites)
}
