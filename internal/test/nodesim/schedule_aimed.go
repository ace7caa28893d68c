package nodesim

import "time"

// A fault at a random time rarely shows that a cluster has relied on its disks too early: healthy
// journals catch up within milliseconds, and a recovery takes the newest of all that answer.
//
// So these rounds let the journals of a majority lag. They wait for a moment at which the cluster
// relies on its disks, and cut the power at once. That majority then returns without the other
// hosts, and the recovery has only what was really durable.

// aimTime is how long a round waits for a moment.
const aimTime = time.Second

// aimAtWrite cuts the power right after an acknowledgement.
func (d *draft) aimAtWrite() {
	most := d.drawMajority()
	d.add(d.drawLag(most), awaitWrite.on("").by(aimTime))
	d.drawStrike(most)
}

// aimAtGrant cuts the power right after a grant of the lock. It prefers the fast mode, in which a
// waiter sees the release before the disks have it.
func (d *draft) aimAtGrant() {
	if !d.fast && !d.oneIn(4) {
		d.add(d.switchMode())
	}
	most := d.drawMajority()
	d.add(d.drawLag(most), awaitGrant.on("").by(aimTime))
	d.drawStrike(most)
}

// aimAtChange cuts the power during a change of the members or of the mode.
func (d *draft) aimAtChange() {
	if d.roundBegins == 0 { // no step names the hosts yet
		d.layout.spares = max(d.layout.spares, 1)
	}
	most := d.drawMajority()
	lag, change, begun := d.drawLag(most), d.drawChange().inBackground(), awaitGroups.on("").by(aimTime)
	if d.oneIn(2) {
		d.add(lag, change, begun)
	} else {
		d.add(change, begun, lag)
	}
	if !d.oneIn(6) {
		d.add(oneOf(d, awaitWrite, awaitGrant, awaitGroups, awaitSlot, passTime).on("").by(aimTime))
	}
	d.drawStrike(most)
}

// drawMajority returns a smallest majority of the first hosts. These are the members, unless an
// earlier round has replaced one. It prefers a, whose slot replaceMember gives away.
func (d *draft) drawMajority() string {
	if d.oneIn(2) {
		return "a" + d.some(journalHosts[1:d.slots], d.slots/2)
	}
	return d.some(journalHosts[:d.slots], d.slots/2+1)
}

// drawLag returns a step that lets the journals of a majority lag. Sometimes it spares one of them,
// so that writes continue and depend on that one.
func (d *draft) drawLag(most string) step {
	if d.oneIn(5) {
		most = d.some(most, len(most)-1)
	}
	if d.oneIn(4) {
		return slowDisk.on(most).by(d.upTo(aimTime))
	}
	return pauseJournal.on(most)
}

// drawStrike cuts the power of a majority, or of all, and lets that majority continue alone.
func (d *draft) drawStrike(most string) {
	all := d.layout.withJournals()
	d.add(cutPower.on(oneOf(d, most, most, most, all)), isolate.on(most), repairDisk.on(most), start.on(most))
	if d.oneIn(5) { // another majority has to continue an interrupted recovery
		d.add(awaitFounding.on("").by(aimTime), sleep(d.upTo(100*time.Millisecond)), cutPower.on(most))
		most = d.some(all, len(all)/2+1)
		d.add(reconnect.on(""), isolate.on(most), start.on(most))
	}
	d.add(awaitFounding.on("").by(aimTime), sleep(aimTime), expectNoStale.on(most[:1]))
}
