package nodesim

import "time"

// A check after the end of all faults misses a cluster that needs an operator, since that end starts each
// node, and enlarges each disk. So these rounds expect service earlier: when only the cause has passed.

// drawPassingCause adds faults that the cluster has to get over by itself.
func (d *draft) drawPassingCause() {
	if d.slots >= 3 && d.slots < len(d.layout.withJournals()) && !d.oneIn(4) {
		d.drawDeathInHandover()
	} else {
		d.drawShortage()
	}
}

// drawShortage fills small disks with the largest tree. Other programs then take space for a while, or
// keep pruned files open. Afterwards writes have to continue, although no file is deleted.
func (d *draft) drawShortage() {
	all := d.layout.withJournals()
	d.add(shrinkDisk.on(all), expectQuota.on(""))
	if !d.oneIn(4) {
		d.add(topUpTree.on(""))
	}
	for range 1 + d.rand.IntN(2) {
		disks := oneOf(d, all, all, d.some(all, 1+d.rand.IntN(len(all))))
		d.add(oneOf(d, crowdDisk, crowdDisk, holdSnapshot, holdSnapshot, fillDisk).on(disks), overwriteBlind.on(""))
	}
	switch some := d.some(all, 1+d.rand.IntN(len(all))); d.rand.IntN(4) {
	case 0:
		d.add(killJournal.on(some), sleep(d.upTo(5*time.Second)))
	case 1:
		d.add(oneOf(d, kill, cutPower).on(some), start.on(some), sleep(d.upTo(5*time.Second)))
	}
	d.add(repairDisk.on(all), expectServing.on(all), expectWhole.on(""), overwriteHalf.on(""), shrinkTree.on(""))
}

// drawDeathInHandover ends as many nodes as the quorum can lose, while a further one sends its clients
// away. A spare has to keep the quorum, and the node has to end in time.
func (d *draft) drawDeathInHandover() {
	all := d.layout.withJournals()
	gone := d.some(journalHosts[:d.slots], 1+(d.slots-1)/2)
	d.add(addSlowClients.on(gone[:1]), stop.on(gone[:1]))
	for _, name := range gone[1:] {
		d.add(sleep(d.upTo(3*time.Second/time.Duration(len(gone)-1))), oneOf(d, kill, cutPower).on(string(name)))
	}
	d.add(expectEnd.on(gone[:1]), expectServing.on(without(all, gone)))
}
