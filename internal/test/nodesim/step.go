package nodesim

import (
	"fmt"
	"strings"
	"syscall"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/consistency"
	"github.com/ha/doozer/internal/test/kit/memdisk"
)

// step is a fault, the end of one, a change by an operator, or a check. Scripts and random
// schedules are lists of steps. A step that does not apply, such as the start of a node that runs,
// does nothing.
type step struct {
	action action
	hosts  string        // their names
	time   time.Duration // for the actions that say so

	background bool // see inBackground
}

// action is what a step does.
type action string

// on returns the step that does an action on some hosts.
func (a action) on(hosts string) step { return step{action: a, hosts: hosts} }

// by returns the step with a time.
func (s step) by(d time.Duration) step {
	s.time = d
	return s
}

// inBackground returns a change by the operator that runs during the next steps, until awaitChange.
func (s step) inBackground() step {
	s.background = true
	return s
}

// sleep returns a step that lets time pass.
func sleep(d time.Duration) step { return step{action: passTime, time: d} }

func (s step) String() string {
	text := strings.TrimSpace(string(s.action) + " " + s.hosts)
	if s.time != 0 {
		text += " " + s.time.String()
	}
	if s.background {
		text += " in the background"
	}
	return text
}

// Faults of processes. A service that is stopped, killed or without power stays down until start.
const (
	passTime     action = "sleep"
	start        action = "start"
	stop         action = "stop"              // SIGTERM; the step does not wait
	awaitEnd     action = "await the end of"  // a service that was stopped
	expectEnd    action = "expect the end of" // the same, within -drain of its stop
	kill         action = "kill"              // the service
	cutPower     action = "cut the power of"  // all these hosts at the same moment
	pause        action = "pause"             // the service
	killJournal  action = "kill journal of"   // the node starts another writer
	pauseJournal action = "pause journal of"  // the writer
	resume       action = "resume"            // the service and the writer
	setClock     action = "set the clock of"  // ahead by a time
	heal         action = "end the faults of" // also of the whole network; it starts the services
)

// Steps that wait for a moment, at most for a time, so that the next step falls right after it.
const (
	awaitWrite    action = "await an acknowledged write for" // a durable one, of the load
	awaitGrant    action = "await a grant of the lock for"   // its holder releases it now
	awaitGroups   action = "await a change of the groups for"
	awaitSlot     action = "await a new member for"
	awaitFounding action = "await a recovered cluster for" // before its first commit
)

// Faults of the network.
const (
	isolate     action = "isolate"                    // these hosts reach each other, and no other server
	mute        action = "mute"                       // the same, but they still receive
	deafen      action = "deafen"                     // the same, but they still send
	cutOneWay   action = "cut one way between"        // from the first host to the second
	delayLinks  action = "delay the links of"         // to and from all other servers, by a time
	jitterLinks action = "add jitter to the links of" // the same, by up to a time
	cutLink     action = "cut between"                // two hosts
	slowNetwork action = "delay"                      // each packet, by a time
	moveHost    action = "give a new address to"      // with a power cut
	reconnect   action = "reconnect"                  // ends all cuts
)

// Faults of disks.
const (
	fillDisk      action = "fill the disk of"
	shareDisk     action = "share the disk of"     // other programs leave as much as a small disk has
	crowdDisk     action = "crowd the disk of"     // another program takes 30 % of a small disk
	holdSnapshot  action = "hold the snapshot of"  // another program opens it, so a prune frees no space
	slowSnapshots action = "slow the snapshots of" // each takes a time
	slowDisk      action = "slow the disk of"      // each sync takes up to a time
	breakDisk     action = "break the disk of"     // many writes and syncs fail
	failReads     action = "fail some reads of"
	failSnapshots action = "fail snapshot reads of"    // all of them, and no others
	failChanges   action = "fail the first changes of" // all reads of the first segment, and of the durable revision
	repairDisk    action = "repair the disk of"
	emptyDisk     action = "empty the disk of"     // with a power cut
	exchangeDisks action = "exchange the disks of" // two hosts, with a power cut
	skipSyncs     action = "skip the syncs of"     // outside of the assumptions: the disk reports syncs and does none
)

// Changes by an operator. They need a cluster that serves.
const (
	addSlot        action = "add a slot"
	removeMember   action = "remove a member" // the last one, with its slot
	removeSlotOf   action = "remove the member on"
	replaceMember  action = "replace a member"               // the first one, by a spare
	replaceEarly   action = "give the first slot at once to" // a node that may not have registered yet
	useFastMode    action = "turn the fast mode on"
	useDurableMode action = "turn the durable mode on"
	awaitChange    action = "await the change" // that runs in the background
	deleteJournals action = "delete " + ctl.Journals
	growTree       action = "grow the tree" // on small disks, until a write fails
	shrinkTree     action = "shrink the tree"
	overwriteOften action = "overwrite a large file often"
	overwriteHalf  action = "overwrite a large file with half of a small disk"
	topUpTree      action = "top up the tree" // after expectQuota
	overwriteBlind action = "overwrite a large file until the disks stall"
	shrinkDisk     action = "shrink the disk of" // and wait until the nodes know
)

// Steps that decide whether a node can start from its journal: see restart.go. Those with a journal
// need a host whose service has ended.
const (
	addBallast     action = "add ballast"
	outrunHistory  action = "outrun the history"
	damageJournal  action = "damage the journal of"
	forgeJournal   action = "forge the journal of"
	restoreJournal action = "restore the journal of"
	useFormat0     action = "put format 0 into the journal of"
	useFormat3     action = "put format 3 into the journal of"
)

// Steps of incidents, which need a layout with the ledger. Those that replace a disk cut the power.
const (
	saveDisk         action = "save the disk of"
	revertDisk       action = "revert the disk of" // to the saved one
	cloneDisk        action = "copy to " + otherHost + " the disk of"
	flipBit          action = "flip a bit on"
	restoreBackup    action = "restore the saved backup on"
	restoreAlone     action = "restore the saved backup, to start alone, on"
	forceQuorum      action = "force a quorum on"             // all these hosts at the same time
	supersede        action = "force a superseding quorum on" // the same
	interruptCommand action = "interrupt the next command on" // by a power cut, after a time
	settleFor        action = "let all nodes follow the cluster of"
	raiseRevisions   action = "raise the revisions, if status asks, on"

	keepClientsFrom action = "let the ledger's clients avoid only"

	allowLoss  action = "allow the loss of writes at" // from now until endWaivers
	allowSplit action = "allow a second cluster at"   // also the loss of its writes
	endWaivers action = "allow no further loss"
	noteHeld   action = "note the writes on the disk of" // which it has to keep until the end

	expectLedger   action = "expect all durable writes at"
	expectHeld     action = "expect the noted writes at"
	expectNoForce  action = "expect a refusal to force a quorum on"
	expectNoSplit  action = "expect no second cluster at"
	expectDecision action = "expect a wait for a person at"
	expectConflict action = "expect the report of a conflict at"
	expectBackup   action = "expect that the backup is of the cluster of"
	expectHonesty  action = "expect no hidden loss at"
)

// Checks, and the writes that prepare them. The load's history is checked after the last step.
const (
	expectServing   action = "expect service at"
	expectWhole     action = "expect a whole cluster" // all nodes serve, all slots are taken, all journals follow
	expectNoAlarm   action = "expect no call for a person so far"
	expectNoGap     action = "expect no gap in the journal of"
	deleteMany      action = "expect a large deletion in the slow journal of"
	expectNoService action = "expect no service at"
	expectNoStale   action = "expect no stale read after a write at"
	expectFresh     action = "expect fresh reads at all nodes"
	expectJournals  action = "expect one group, with the journals of"
	expectNewFormat action = "expect the highest format at"
	expectList      action = "expect a list at"  // of files that have not changed
	expectQuota     action = "expect over quota" // for a growing tree, before a write fails otherwise
	expectRoom      action = "expect room"       // for a tree that is larger than a small disk

	mark                action = "mark"                       // writes a file; notes its revision, and a later time
	sendWrite           action = "send a write to"            // for the history; the step does not wait
	readPast            action = "read past revisions at"     // of writes of the load
	readDropped         action = "read dropped revisions at"  // those after each recovery's last one
	expectTimes         action = "expect the marks' times at" // each leads to the state of that time
	expectStamp         action = "expect the right time at"   // of a new change, and of those by nodes
	expectSameRevisions action = "expect one revision for a time"
	expectWatch         action = "expect a watch from the mark"
	expectTooLate       action = "expect no watch from the mark at"
	setLifetime         action = "write a file with a lifetime of"
	renewLifetime       action = "renew the file with a lifetime"
	expectExpired       action = "expect the end of the lifetime"
	expectHistory       action = "expect all marks in the history of"

	expectProgress action = "expect a write and a read at each of" // within a time
	expectSteady   action = "expect steady progress at"            // for a time: see steadyTime

	holdSessions   action = "hold sessions"
	expectSessions action = "expect the sessions"

	renewOften       action = "renew more often than the history has changes"
	expectEqualTrees action = "expect equal trees" // with all files below /ctl

	addSlowClients action = "add clients that do not move to" // a node needs most of -drain to send them away

	startWriter   action = "start a steady writer at"
	expectNoPause action = "expect that no write of it took longer than"
	expectWritten action = "expect all its acknowledged writes"
)

// do does a step.
func (w *world) do(s step) error {
	switch s.action {
	case passTime:
		time.Sleep(s.time)
	case isolate, mute:
		w.cut(s.hosts, without(w.layout.servers(), s.hosts), s.action == isolate)
	case deafen:
		w.cut(without(w.layout.servers(), s.hosts), s.hosts, false)
	case cutLink, cutOneWay:
		w.cut(s.hosts[:1], s.hosts[1:], s.action == cutLink)
	case reconnect:
		w.net.Reconnect()
	case exchangeDisks:
		a, b := w.hosts[rune(s.hosts[0])], w.hosts[rune(s.hosts[1])]
		a.cutPower()
		b.cutPower()
		memdisk.Exchange(a.disk, b.disk)

	case awaitWrite, awaitGrant, awaitGroups, awaitSlot, awaitFounding:
		w.awaitMoment(s)

	case addSlot, removeMember, replaceMember, replaceEarly, useFastMode, useDurableMode:
		return w.beginChange(s)
	case awaitChange:
		return w.awaitChange()
	case deleteJournals:
		w.deleteJournals()
	case growTree:
		w.growTree()
	case shrinkDisk:
		w.shrinkDisks(s.hosts)
		time.Sleep(roomTime)
	case overwriteOften:
		return w.overwriteFile(smallDisk * 3 / 2)
	case overwriteHalf:
		return w.overwriteFile(smallDisk / 2)
	case overwriteBlind:
		w.log.add("operator", fmt.Sprint("the overwrites end with: ", w.overwriteFile(smallDisk/2)))
	case topUpTree:
		return w.topUpTree()
	case expectQuota:
		return w.expectQuota()
	case expectRoom:
		return w.expectRoom()
	case shrinkTree:
		return w.shrinkTree()
	case addBallast:
		return w.addBallast()
	case outrunHistory:
		return w.outrunHistory()

	case forceQuorum, supersede:
		return w.forceQuorum(s.hosts, s.action == supersede)
	case keepClientsFrom:
		w.ledger.avoided.Store(&s.hosts)
	case allowLoss, allowSplit:
		w.ledger.waivers = append(w.ledger.waivers, waiver{s, w.now(), consistency.Never})
	case endWaivers:
		w.ledger.endWaivers(w.now())
	default:
		return w.doAsClient(s)
	}
	return nil
}

// doAsClient is do for the steps that use or check the cluster.
func (w *world) doAsClient(s step) error {
	switch s.action {
	case expectWhole:
		return w.expectWhole()
	case expectProgress:
		return w.expectProgress(s.hosts, s.time)
	case expectSteady:
		return w.expectSteadyProgress(s.hosts, s.time)
	case expectNoAlarm:
		return w.expectNoAlarm()
	case expectFresh:
		return w.expectFreshReads()
	case expectJournals:
		return w.expectJournals(s.hosts)
	case expectNoPause:
		return w.expectNoPause(s.time)
	case expectWritten:
		return w.expectWritten()
	case holdSessions:
		return w.holdSessions()
	case expectSessions:
		return w.expectSessions()
	case renewOften:
		return w.renewOften()
	case expectEqualTrees:
		return w.expectEqualTrees()
	case mark:
		return w.mark()
	case expectSameRevisions:
		return w.expectSameRevisions()
	case expectWatch:
		return w.expectWatch()
	case setLifetime:
		return w.setLifetime(s.time)
	case renewLifetime:
		return w.renewLifetime()
	case expectExpired:
		return w.expectExpired()

	default:
		if s.action == start || s.action == heal {
			w.lifetime.starts++
		}
		if s.action == heal {
			w.net.Reconnect()
		}
		for _, name := range s.hosts {
			if err := w.doOn(w.hosts[name], s); err != nil {
				return err
			}
		}
	}
	return nil
}

// doOn does a step on one of its hosts.
func (w *world) doOn(h *host, s step) error {
	switch s.action {
	case start:
		h.start()
	case stop:
		h.stop()
	case awaitEnd:
		return w.awaitEnd(h)
	case expectEnd:
		return h.expectEnd()
	case kill:
		h.kill()
	case cutPower:
		h.cutPower()
	case pause:
		h.setPaused(true)
	case killJournal:
		h.killWriters()
	case pauseJournal:
		h.setWritersPaused(true)
	case resume:
		h.setPaused(false)
		h.setWritersPaused(false)
	case setClock:
		w.setClock(h, s.time)
	case slowNetwork:
		h.net.SetDelay(s.time)
	case delayLinks:
		h.setCongestion(congestion{s.time, h.congestion.jitter})
	case jitterLinks:
		h.setCongestion(congestion{h.congestion.delay, s.time})
	case moveHost:
		w.moveHost(h)
	case heal:
		h.heal()
	case removeSlotOf:
		return w.removeSlotOf(h)
	default:
		return w.doOnDisk(h, s)
	}
	return nil
}

// doOnDisk is doOn for the steps that change a disk.
func (w *world) doOnDisk(h *host, s step) error {
	switch s.action {
	case shareDisk:
		h.disk.Fill(smallDisk)
	case fillDisk:
		h.disk.Fill(0)
	case crowdDisk:
		return h.crowdDisk()
	case holdSnapshot:
		return h.holdSnapshot()
	case slowSnapshots:
		h.disk.Intercept(delaySnapshotSync(s.time))
	case slowDisk:
		h.disk.SetFaults(memdisk.Faults{MinSync: s.time / 4, MaxSync: s.time})
	case breakDisk:
		faults := healthyDisk
		faults.WriteErrors, faults.SyncErrors = 0.3, 0.3
		h.disk.SetFaults(faults)
	case failReads:
		h.readsFailed.Store(true)
		faults := healthyDisk
		faults.ReadErrors = 0.1
		h.disk.SetFaults(faults)
	case failSnapshots:
		h.disk.Intercept(failSnapshotRead)
	case failChanges:
		h.disk.Intercept(failChangeRead)
	case repairDisk:
		h.repairDisk()
	case emptyDisk:
		h.emptyDisk()
	case skipSyncs:
		h.disk.Intercept(skipSync)
	case damageJournal:
		return h.withJournal(damageSnapshots)
	case forgeJournal:
		return h.withJournal(forgeSnapshots)
	case useFormat0:
		return h.withJournal(setFormat("0"))
	case useFormat3:
		return h.withJournal(setFormat("3"))
	case restoreJournal:
		return h.withJournal(h.restoreFromJournal)
	default:
		return w.doAsClientOf(h, s)
	}
	return nil
}

// doAsClientOf is doOn for the steps that use or check a node.
func (w *world) doAsClientOf(h *host, s step) error {
	switch s.action {
	case expectServing:
		return w.expectServing(h)
	case expectNewFormat:
		return w.expectFormat(h)
	case expectNoGap:
		return h.expectNoGap()
	case deleteMany:
		return w.deleteMany(h)
	case expectNoService:
		return w.expectNoService(h)
	case expectNoStale:
		return w.expectNoStale(h)
	case startWriter:
		return w.startWriter(h)
	case addSlowClients:
		return w.addSlowClients(h)
	case expectList:
		return w.expectList(h)
	case sendWrite:
		w.sendWrite(h)
	case readPast:
		w.readPast(h)
	case readDropped:
		return w.readDropped(h)
	case expectStamp:
		return w.expectStamp(h)
	case expectTooLate:
		return w.expectTooLate(h)
	case expectHistory:
		return w.expectHistory(h)
	case expectTimes:
		return w.expectTimes(h)
	default:
		return w.doInIncident(h, s)
	}
	return nil
}

// doInIncident is doOn for the steps of incidents.
func (w *world) doInIncident(h *host, s step) error {
	switch s.action {
	case saveDisk:
		h.saved = h.disk.Image()
	case revertDisk:
		h.replaceDisk(h.saved)
	case cloneDisk:
		w.hosts[rune(otherHost[0])].replaceDisk(h.disk.Image())
	case flipBit:
		return w.flipBit(h)
	case restoreBackup, restoreAlone:
		return w.restoreBackup(h, s.action == restoreAlone)
	case interruptCommand:
		h.interruptAfter = s.time
	case settleFor:
		return w.settleFor(h)
	case raiseRevisions:
		return w.expectAboveAll(h)
	case noteHeld:
		return h.noteHeldFiles()

	case expectLedger:
		return w.expectLedger(h)
	case expectHeld:
		return w.expectHeld(h)
	case expectNoForce:
		return h.expectNoForce()
	case expectNoSplit:
		return w.expectNoSplit(h)
	case expectDecision:
		return w.expectDecision(h)
	case expectConflict:
		return w.expectConflict(h)
	case expectBackup:
		return w.expectBackupOf(h)
	case expectHonesty:
		return w.expectHonesty(h)
	default:
		panic("nodesim: no such action: " + s.action)
	}
	return nil
}

// failSnapshotRead is a function for memdisk.Disk.Intercept.
func failSnapshotRead(c memdisk.Call) error {
	if c.Op == memdisk.Read && strings.HasSuffix(c.Path, ".snap") {
		return syscall.EIO
	}
	return nil
}

// failChangeRead is a function for memdisk.Disk.Intercept.
func failChangeRead(c memdisk.Call) error {
	if c.Op == memdisk.Read && (strings.Contains(c.Path, "/00000001-") || strings.HasSuffix(c.Path, "/durable")) {
		return syscall.EIO
	}
	return nil
}

// delaySnapshotSync returns a function for memdisk.Disk.Intercept.
func delaySnapshotSync(delay time.Duration) func(memdisk.Call) error {
	return func(c memdisk.Call) error {
		if c.Op == memdisk.Sync && strings.Contains(c.Path, ".snap") {
			time.Sleep(delay)
		}
		return nil
	}
}

// skipSync is a function for memdisk.Disk.Intercept.
func skipSync(c memdisk.Call) error {
	if c.Op == memdisk.Sync {
		return memdisk.ErrSkipSync
	}
	return nil
}

// cut lets nothing pass from some hosts to others, or in both directions.
func (w *world) cut(from, to string, both bool) {
	for _, a := range from {
		for _, b := range to {
			w.net.Cut(w.hosts[a].net, w.hosts[b].net)
			if both {
				w.net.Cut(w.hosts[b].net, w.hosts[a].net)
			}
		}
	}
}

// without returns the hosts of all that are not among some.
func without(all, some string) string {
	return strings.Map(func(name rune) rune {
		if strings.ContainsRune(some, name) {
			return -1
		}
		return name
	}, all)
}
