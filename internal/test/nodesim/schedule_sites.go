package nodesim

import "time"

// In these incidents a site with most members is cut off and keeps running, while a person forces a
// quorum on the other site.

// meetingTime is how long two clusters can take to meet, and a backup to notice another cluster.
const meetingTime = 12 * time.Second

// drawSites splits the members. Spares on the smaller site can replace the lost ones.
func (d *draft) drawSites() (left, lost string) {
	left, lost = d.drawMinority()
	if d.layout.members == 3 && d.oneIn(2) {
		d.layout.spares = 2
	}
	return left, lost
}

// drawSplit cuts off the lost site, and forces a quorum on the other. The backup reaches both. It
// returns the hosts of the forced cluster.
func (d *draft) drawSplit(left, lost string, force action) (forced string) {
	spares := without(d.layout.withJournals(), left+lost)
	d.add(allowSplit.on(d.layout.withNodes()), emptyDisk.on(spares), sleep(time.Second))
	d.cutOff(lost)
	d.add(sleep(reportTime), force.on(left[:1]), start.on(spares), expectLedger.on(left+spares))
	if d.oneIn(3) { // a recovery gives one side another id, and the highest revisions
		side := oneOf(d, lost, lost, left+spares)
		d.add(cutPower.on(side), start.on(side), expectLedger.on(side))
	}
	d.add(sleep(reportTime))
	return left + spares
}

// cutOff cuts the links between some nodes and all other nodes.
func (d *draft) cutOff(site string) {
	for _, a := range site {
		for _, b := range without(d.layout.withNodes(), site) {
			d.add(cutLink.on(string(a) + string(b)))
		}
	}
}

// drawSupersededSite lets clients write on both sites. The superseded one stops for good, and keeps
// its writes. A person then chooses either side.
func (d *draft) drawSupersededSite() {
	left, lost := d.drawSites()
	left = d.drawSplit(left, lost, supersede)
	d.add(expectBackup.on(left[:1]), noteHeld.on(lost))
	if d.oneIn(3) {
		d.add(cutPower.on(lost), reconnect.on(""), start.on(lost))
	}
	d.add(reconnect.on(""), expectDecision.on(lost), expectLedger.on(left), expectConflict.on(left[:1]))
	d.cutOff(lost)
	d.add(cutPower.on(lost), start.on(lost), sleep(2*reportTime), expectDecision.on(lost), reconnect.on(""))
	if d.oneIn(2) {
		d.drawInterruption(lost)
		d.add(supersede.on(lost[:1]), expectHeld.on(lost))
		left, lost = lost, left
	}
	d.drawSettling(lost, left)
}

// drawIdleSite keeps clients from the superseded site. Its members follow without a person.
func (d *draft) drawIdleSite() {
	left, lost := d.drawSites()
	d.add(keepClientsFrom.on(d.layout.withNodes()), sleep(time.Second))
	d.drawSplit(left, lost, supersede)
	d.add(keepClientsFrom.on(lost), endWaivers.on(""), sleep(time.Second), reconnect.on(""), sleep(meetingTime),
		expectLedger.on(lost+left), keepClientsFrom.on(""))
}

// drawContestedSites forces a quorum on both sites with the declaration, and the later one counts. Or
// it forces one without: then the members with quorum go on, until a person chooses either side.
func (d *draft) drawContestedSites() {
	left, lost := d.drawSites()
	if d.oneIn(3) {
		left = d.drawSplit(left, lost, supersede)
		d.add(emptyDisk.on(lost[1:]), supersede.on(lost[:1]), sleep(reportTime), reconnect.on(""))
		d.drawSettling(left, lost[:1])
		return
	}

	left = d.drawSplit(left, lost, forceQuorum)
	d.add(reconnect.on(""), expectConflict.on(lost[:1]), sleep(reportTime), expectLedger.on(lost))
	if d.oneIn(2) {
		d.add(settleFor.on(lost[:1]))
		return
	}
	d.add(noteHeld.on(left), supersede.on(left[:1]), expectHeld.on(left))
	d.drawSettling(lost, left)
}
