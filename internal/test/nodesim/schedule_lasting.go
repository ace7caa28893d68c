package nodesim

import (
	"math/rand/v2"
	"time"

	"github.com/ha/doozer/peer"
)

// In these scenarios no fault ends before the last step. A majority of the members stays connected,
// on a network that may be slow, and has to serve. The nodes have their default time limits.

// drawLasting returns the scenario of a seed. It is a pure function.
func drawLasting(seed uint64) scenario {
	d := &draft{rand: rand.New(rand.NewPCG(seed, 3))}
	d.patience = 100 * time.Second
	l := &d.layout
	*l = layout{members: 3 + d.rand.IntN(5), follower: d.oneIn(5), fast: d.oneIn(8)}
	if d.oneIn(5) {
		l.spares = 1
	}
	l.idOrder = d.some(l.withJournals(), len(journalHosts))
	most := d.some(journalHosts[:l.members], l.members/2+1)
	if l.follower && d.oneIn(2) { // it reaches the majority, and has to serve too
		most += followerHost
	}

	d.add(sleep(d.upTo(time.Second)))
	d.drawCongestion()
	if d.oneIn(3) { // the nodes have measured the network when the other faults begin
		d.add(sleep(d.upTo(10 * time.Second)))
	}
	dead := d.drawLastingFaults(without(l.withNodes(), most))
	d.expectService(most, onsetTime)

	if !l.fast && !d.oneIn(4) { // in the fast mode, a member that runs may wait for one that does not
		d.drawRestartAmong(most, without(l.withNodes(), dead))
		d.expectService(most, restartTime)
	}
	d.add(heal.on(l.servers()), expectWhole.on(""), expectNoAlarm.on(""))
	return d.scenario
}

// drawCongestion slows the links of all servers, of some, or of none.
func (d *draft) drawCongestion() {
	if d.oneIn(4) {
		return
	}
	all := d.layout.servers()
	hosts := oneOf(d, all, all, d.some(all, 1+d.rand.IntN(len(all))))
	longest := slowestMessage / 10 * time.Duration(oneOf(d, 10, 1+d.rand.IntN(10)))
	jitter := longest / 10 * time.Duration(oneOf(d, 0, 10, d.rand.IntN(10), d.rand.IntN(10)))
	d.add(delayLinks.on(hosts).by(longest-jitter), jitterLinks.on(hosts).by(jitter))
}

// drawLastingFaults breaks some hosts, or their links. It returns the hosts whose nodes do not run.
func (d *draft) drawLastingFaults(hosts string) (dead string) {
	deadOneIn := oneOf(d, 1, 3, 3, 100)
	for _, name := range hosts {
		host := string(name)
		switch {
		case d.oneIn(deadOneIn):
			d.add(oneOf(d, cutPower, cutPower, kill, pause).on(host))
			dead += host
		case d.oneIn(4):
			d.add(oneOf(d, isolate, mute, deafen).on(host))
		default:
			d.drawBrokenLinks(host)
		}
	}
	return dead
}

// drawBrokenLinks cuts some links of a host, in one direction or both. The nodes that it still reaches
// are bridges to the others.
func (d *draft) drawBrokenLinks(host string) {
	others := without(d.layout.withNodes(), host)
	for _, name := range d.some(others, oneOf(d, 1, len(others)-1, d.rand.IntN(len(others)))) {
		d.add(oneOf(d, cutLink, cutOneWay).on(d.some(host+string(name), 2)))
	}
}

// drawRestartAmong restarts one node of a majority, or cuts the power of some or all running nodes.
func (d *draft) drawRestartAmong(most, running string) {
	hosts := d.some(most, 1)
	switch {
	case d.oneIn(2):
		hosts = oneOf(d, running, running, most, d.some(running, 1+d.rand.IntN(len(running))))
		d.add(cutPower.on(hosts))
	case d.layout.spares == 0 && d.oneIn(3): // a spare could get the slot, and so change the majority
		d.add(stop.on(hosts), awaitEnd.on(hosts))
	default:
		d.add(oneOf(d, kill, cutPower).on(hosts))
	}
	d.add(sleep(d.upTo(5 * time.Second)))
	d.drawStarts(hosts)
}

// expectService expects that a majority serves within a time, and keeps serving. In some scenarios
// that lasts until the members have evicted the nodes that they do not reach.
func (d *draft) expectService(most string, within time.Duration) {
	span := 8 * time.Second
	if d.oneIn(10) {
		span += peer.DefaultTimeout
	}
	d.add(expectProgress.on(most).by(within), expectSteady.on(most).by(span), expectNoStale.on(most[:1]))
}
