package nodesim

import (
	"math/rand/v2"
	"time"
)

// An incident is an action of a person, or a fault of a disk, outside of the assumptions of
// doc/guarantees.md. Each function here draws one, with the loss that it allows and the outcome that
// it expects. All incidents end with a whole cluster, after the commands that the nodes ask for.

// incident is a kind of incidents.
type incident struct {
	name string
	draw func(*draft)
}

var incidents = []incident{
	{"a restore on a minority", (*draft).drawRestoreOfMinority},
	{"a restore after the loss of all machines", (*draft).drawRestoreOfAll},
	{"a disk from before the cluster grew", (*draft).drawDiskOfOne},
	{"a first node without -a and with a new disk", (*draft).drawEmptyFounder},
	{"an old disk in a majority", (*draft).drawOldDiskInMajority},
	{"old disks in a minority", (*draft).drawOldDisks},
	{"a practice restore", (*draft).drawPractice},
	{"a copy of a machine", (*draft).drawClone},
	{"flipped bits", (*draft).drawFlippedBits},
	{"old machines after a restore", (*draft).drawReturnAfterRestore},
	{"the loss of a majority", (*draft).drawLossOfMajority},
	{"old machines after a forced quorum", (*draft).drawReturnAfterForce},
	{"restores from two backups", (*draft).drawTwoBackups},
	{"old disks in all machines", (*draft).drawOldDisksInAll},
	{"an interrupted replacement", (*draft).drawInterruptedReplacement},
	{"the return of a superseded site", (*draft).drawSupersededSite},
	{"the return of a superseded site without writes", (*draft).drawIdleSite},
	{"a split brain with no declaration, or two", (*draft).drawContestedSites},
}

// reportTime is how long it takes until the tree of each journal shows that a write is durable.
const reportTime = 3 * time.Second

// incidentOf returns the kind that a seed draws. Consecutive seeds draw all kinds.
func incidentOf(seed uint64) incident { return incidents[seed%uint64(len(incidents))] }

// drawIncident returns the incident of a seed. It is a pure function.
func drawIncident(seed uint64) scenario {
	d := &draft{rand: rand.New(rand.NewPCG(seed, 2))}
	d.patience = 100 * time.Second
	d.layout = layout{
		members: drawMembers(d.rand), follower: d.oneIn(4), fast: d.oneIn(5), shortTimeout: !d.oneIn(4), ledger: true,
	}
	d.slots, d.fast = d.layout.members, d.layout.fast
	d.add(sleep(time.Second))
	incidentOf(seed).draw(d)
	d.add(heal.on(d.layout.servers()), expectWhole.on(""), endWaivers.on(""))
	if d.oneIn(2) { // the outcome has to be on the disks
		d.drawRecovery()
	}
	if d.oneIn(2) {
		d.drawDistances()
	}
	return d.scenario
}

// drawMinority splits the hosts with journals.
func (d *draft) drawMinority() (few, most string) {
	all := d.layout.withJournals()
	few = d.some(all, 1+d.rand.IntN((len(all)-1)/2))
	return few, without(all, few)
}

// drawStarts starts some hosts in any order, as quickly or as slowly as a person types.
func (d *draft) drawStarts(hosts string) {
	for _, name := range d.some(hosts, len(hosts)) {
		d.add(start.on(string(name)), sleep(d.upTo(2*time.Second)))
	}
}

// drawRecovery cuts the power of all members, and waits until they serve again.
func (d *draft) drawRecovery() {
	all := d.layout.withJournals()
	d.add(cutPower.on(all), start.on(all), expectServing.on(all))
}

// drawPast lets the cluster work for a while. It may change its mode, and recover several times.
func (d *draft) drawPast() {
	if d.oneIn(6) {
		d.add(d.switchMode())
	}
	for range oneOf(d, 0, 0, 1, 3) {
		d.drawRecovery()
	}
	d.add(sleep(reportTime))
}

// drawMeeting starts some wrong hosts, while the right ones serve, restart, fail, or are out of reach.
func (d *draft) drawMeeting(wrong, right string) {
	switch d.rand.IntN(6) {
	case 0:
		d.add(isolate.on(wrong), start.on(wrong), sleep(d.upTo(4*time.Second)), reconnect.on(""))
	case 1:
		d.add(cutPower.on(right))
		d.drawStarts(wrong + right)
	case 2:
		some := d.some(right, 1+d.rand.IntN(len(right)))
		d.drawStarts(wrong)
		d.add(oneOf(d, kill, cutPower).on(some))
		d.drawStarts(some)
	case 3:
		d.drawStarts(wrong)
		for range 4 {
			fault := oneOf(d, pause, mute, isolate, killJournal, pauseJournal, breakDisk, kill, stop)
			d.add(fault.on(d.some(wrong+right, 1)), sleep(d.upTo(reportTime)))
		}
		d.add(heal.on(wrong + right))
	default:
		d.drawStarts(wrong)
	}
	d.add(sleep(reportTime), expectLedger.on(right))
}

// drawSettling expects that the wrong hosts wait, and that the right ones report it. Then a person
// decides for the right ones.
func (d *draft) drawSettling(wrong, right string) {
	d.add(expectDecision.on(wrong), expectConflict.on(right[:1]), endWaivers.on(""))
	if d.oneIn(3) { // a restart decides nothing
		d.add(cutPower.on(wrong), start.on(wrong), sleep(time.Second), expectDecision.on(wrong))
	}
	d.drawInterruption(wrong)
	d.add(settleFor.on(right[:1]))
}

// drawInterruption may cut the power of some hosts during their next command.
func (d *draft) drawInterruption(hosts string) {
	if d.oneIn(2) {
		d.add(interruptCommand.on(hosts).by(d.upTo(oneOf(d, 300*time.Millisecond, 2*time.Second))))
	}
}

// saveBackup copies the backup's folder. A restore from it may lack all later writes.
func (d *draft) saveBackup() {
	d.add(allowLoss.on(d.layout.withNodes()), expectWhole.on(""), saveDisk.on(backupHost))
}

// drawRestoreOfMinority fills new disks from the backup, although a majority has its data.
func (d *draft) drawRestoreOfMinority() {
	few, most := d.drawMinority()
	d.add(saveDisk.on(backupHost))
	d.drawPast()
	if d.oneIn(3) { // it serves until the members call
		few = few[:1]
		d.add(restoreAlone.on(few), allowSplit.on(few))
	} else {
		d.add(restoreBackup.on(few))
	}
	d.drawMeeting(few, most)
	d.drawSettling(few, most)
}

// drawRestoreOfAll loses all disks, and restores the backup on one, some or all machines. That gives
// one cluster without a further decision, also with a partition or a power cut.
func (d *draft) drawRestoreOfAll() {
	d.layout.members = oneOf(d, 1, 3, d.slots, d.slots, d.slots, d.slots)
	all := d.layout.withJournals()
	d.saveBackup()
	d.drawPast()
	d.add(emptyDisk.on(all), endWaivers.on(""), sleep(time.Second), noteHeld.on(backupHost))

	begins := len(d.steps)
	restored := d.some(all, oneOf(d, 1, 2, len(all), len(all)))
	if len(restored) == len(all) && d.oneIn(2) { // empty nodes would begin an empty cluster on their side
		d.add(isolate.on(d.some(all, len(all)/2)))
	}
	for _, name := range restored {
		d.add(restoreBackup.on(string(name)), start.on(string(name)), awaitFounding.on("").by(d.upTo(2*time.Second)))
		if len(restored) == len(all) && d.oneIn(4) {
			d.add(sleep(d.upTo(100*time.Millisecond)), cutPower.on(d.some(all, 2)))
		}
	}
	d.drawStarts(all)
	d.add(sleep(time.Second), reconnect.on(""), expectLedger.on(all))
	if !has(d.steps[begins:], cutPower) { // the status describes only the latest recovery
		d.add(expectHonesty.on(all[:1]))
	}
}

// drawTwoBackups restores a minority from a later backup than the others. No cluster begins until a
// person stops that minority.
func (d *draft) drawTwoBackups() {
	few, most := d.drawMinority()
	d.saveBackup()
	d.add(sleep(2*time.Second), emptyDisk.on(few+most), endWaivers.on(""), restoreBackup.on(most),
		saveDisk.on(backupHost), restoreBackup.on(few), start.on(few), sleep(time.Second))
	d.drawStarts(most)
	d.add(sleep(reportTime), expectDecision.on(few+most), kill.on(few), expectServing.on(most), start.on(few))
	d.drawSettling(few, most)
}

// drawReturnAfterRestore restores a majority while the other machines are away. These return with
// later writes, and keep them.
func (d *draft) drawReturnAfterRestore() {
	few, most := d.drawMinority()
	d.saveBackup()
	d.drawPast()
	d.add(oneOf(d, cutPower, isolate).on(few), emptyDisk.on(most), endWaivers.on(""), noteHeld.on(few),
		restoreBackup.on(most))
	d.drawStarts(most)
	d.add(expectServing.on(most), heal.on(few), sleep(reportTime), expectLedger.on(most), expectConflict.on(most[:1]),
		settleFor.on(most[:1]))
}

// drawForce cuts the power of a majority, and forces a quorum on the survivors. These may lag, and
// may have restarted. The cluster has to continue the newest state among them.
func (d *draft) drawForce() (left, lost string) {
	d.layout.members = oneOf(d, 5, d.slots)
	left, lost = d.drawMinority()
	if d.oneIn(2) { // too early
		d.add(cutPower.on(lost), start.on(lost), awaitFounding.on("").by(reportTime), expectNoForce.on(left[:1]))
	}
	d.add(allowLoss.on(d.layout.withNodes()), expectWhole.on(""))
	if !d.oneIn(3) {
		d.add(oneOf(d, cutPower, isolate).on(left[:1]))
	}
	d.drawInterruption(left)
	d.add(sleep(oneOf(d, reportTime, d.upTo(reportTime))), cutPower.on(lost), endWaivers.on(""),
		cutPower.on(d.some(left, d.rand.IntN(3))), noteHeld.on(left+backupHost), heal.on(left), sleep(d.upTo(reportTime)),
		oneOf(d, forceQuorum, supersede).on(d.some(left, 1+d.rand.IntN(2))))
	d.add(expectHonesty.on(left))
	if d.oneIn(4) {
		d.add(cutPower.on(left), start.on(left))
	}
	d.add(expectLedger.on(left), expectHonesty.on(left), expectHeld.on(left), expectNoForce.on(left))
	return left, lost
}

// drawLossOfMajority forces a quorum. New machines then join without a further command.
func (d *draft) drawLossOfMajority() {
	_, lost := d.drawForce()
	d.add(emptyDisk.on(lost))
	d.drawStarts(lost)
}

// drawReturnAfterForce forces a quorum, and the lost machines return. They are a majority of the old
// journals, and must neither continue the old cluster nor destroy its last writes.
func (d *draft) drawReturnAfterForce() {
	left, lost := d.drawForce()
	d.add(noteHeld.on(lost))
	d.drawInterruption(lost)
	d.drawStarts(lost)
	d.add(sleep(reportTime), expectLedger.on(left), settleFor.on(left[:1]))
}

// drawDiskOfOne returns the first machine to the time when it was the only member. It cannot know
// better, so it may serve until it meets the others.
func (d *draft) drawDiskOfOne() {
	l := &d.layout
	l.members, l.spares, l.founderAlone, d.slots = 1, l.members-1, d.oneIn(2), 1
	others := l.withJournals()[1:]
	d.add(saveDisk.on("a"))
	d.resize(len(l.withJournals()))
	d.add(expectWhole.on(""))
	d.drawPast()
	d.add(revertDisk.on("a"), allowSplit.on("a"))
	d.drawMeeting("a", others)
	d.add(expectNoSplit.on("a"), endWaivers.on(""), settleFor.on("b"))
}

// drawEmptyFounder replaces the disk of the node that has no -a. It begins an empty cluster.
func (d *draft) drawEmptyFounder() {
	d.layout.founderAlone = true
	others := d.layout.withJournals()[1:]
	d.drawPast()
	d.add(emptyDisk.on("a"), allowSplit.on("a"))
	d.drawMeeting("a", others)
	d.drawSettling("a", others)
}

// drawOldDisks returns a minority to earlier snapshots of their machines. No person is needed.
func (d *draft) drawOldDisks() {
	few, most := d.drawMinority()
	d.add(saveDisk.on(few))
	d.drawPast()
	d.add(revertDisk.on(few))
	d.drawMeeting(few, most)
	d.add(expectNoAlarm.on(""))
}

// drawOldDiskInMajority recovers from an old disk and from journals that were down. Writes are lost,
// and no node can know that until the machines with the last copies return.
func (d *draft) drawOldDiskInMajority() {
	all := d.some(d.layout.withJournals(), d.slots)
	minority, majority := (d.slots-1)/2, d.slots/2+1
	down, old, last := all[:minority], all[minority:majority], all[majority:]
	d.add(allowLoss.on(d.layout.withNodes()), cutPower.on(down), saveDisk.on(old), expectServing.on(old))
	if d.oneIn(3) {
		d.add(cutPower.on(old+last), start.on(old+last), expectServing.on(old))
	}
	d.add(sleep(reportTime), oneOf(d, cutPower, isolate).on(last), revertDisk.on(old), endWaivers.on(""),
		noteHeld.on(last+backupHost))
	if d.layout.follower { // its tree would show the loss in time
		d.add(cutPower.on(followerHost))
	}
	d.drawStarts(down + old)
	d.drawInterruption(last)
	d.add(expectServing.on(old), heal.on(last), expectHonesty.on(old), expectConflict.on(old), settleFor.on(old))
}

// drawOldDisksInAll returns all members to snapshots of one moment. The backup has the last copy of
// the later writes. A follower meets the members only when they serve: if one of them copied its tree,
// that would expose the other disks as old, and all would rightly wait for a person.
func (d *draft) drawOldDisksInAll() {
	all := d.layout.withJournals()
	d.add(allowLoss.on(d.layout.withNodes()), saveDisk.on(all))
	d.drawPast()
	d.add(revertDisk.on(all), endWaivers.on(""), noteHeld.on(backupHost))
	if d.layout.follower {
		d.add(isolate.on(followerHost))
	}
	d.drawStarts(all)
	d.add(expectServing.on(all), reconnect.on(""))
}

// drawInterruptedReplacement cuts the power while a spare replaces a dead member. The two other
// members continue without both.
func (d *draft) drawInterruptedReplacement() {
	d.layout.members, d.layout.spares, d.layout.shortTimeout = 3, 1, true
	members := d.some("abc", 3)
	dead, left := members[:1], members[1:]
	d.add(cutPower.on(dead), awaitGroups.on("").by(time.Minute), sleep(d.upTo(300*time.Millisecond)),
		cutPower.on(left+"d"), start.on(left), expectLedger.on(left), start.on(dead+"d"), expectWhole.on(""),
		expectNoAlarm.on(""))
}

// drawPractice restores the backup on another machine, with the settings of the members.
func (d *draft) drawPractice() {
	d.add(saveDisk.on(backupHost))
	d.drawPast()
	d.add(oneOf(d, restoreBackup, restoreAlone).on(otherHost))
	d.drawMeeting(otherHost, d.layout.withJournals())
	d.add(cutPower.on(otherHost))
}

// drawClone starts a copy of a member's machine at another address. The original keeps its slot,
// also when it restarts.
func (d *draft) drawClone() {
	original := d.some(d.layout.withJournals(), 1)
	d.add(cloneDisk.on(original), sleep(d.upTo(reportTime)), start.on(otherHost), sleep(reportTime),
		oneOf(d, kill, cutPower).on(original), sleep(d.upTo(2*reportTime)), start.on(original),
		expectWhole.on(""), expectNoService.on(otherHost), cutPower.on(otherHost))
}

// drawFlippedBits damages journals. In a minority that loses nothing. If all are damaged, the nodes
// wait or admit the loss, and a person restores the backup.
func (d *draft) drawFlippedBits() {
	if d.oneIn(2) {
		few, most := d.drawMinority()
		d.drawPast()
		d.add(flipBit.on(few), sleep(d.upTo(time.Second)), cutPower.on(few))
		d.drawMeeting(few, most)
		return
	}

	d.layout.members = oneOf(d, 1, 1, 3)
	all := d.layout.withJournals()
	d.saveBackup()
	d.add(sleep(reportTime+d.upTo(reportTime)), cutPower.on(all), flipBit.on(all), start.on(all), sleep(reportTime),
		expectHonesty.on(all), emptyDisk.on(all), endWaivers.on(""), restoreBackup.on("a"), start.on("a"))
}
