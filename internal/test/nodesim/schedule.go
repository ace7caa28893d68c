package nodesim

import (
	"math/rand/v2"
	"slices"
	"time"
)

// draft is a scenario while it is drawn. It consists of rounds. Each begins with a whole cluster,
// adds faults, ends them, and expects a whole cluster again.
type draft struct {
	scenario
	rand *rand.Rand

	roundBegins int // an index of steps
	slots       int
	fast        bool // the mode that the operator has chosen last
	// How many more journals may be lost in this round. The guarantees assume that a majority keeps
	// what it has reported.
	spareJournals int
}

// draw returns the scenario of a seed. It is a pure function.
func draw(seed uint64) scenario {
	d := &draft{rand: rand.New(rand.NewPCG(seed, 1))}
	d.patience = 100 * time.Second // the members may first have to replace a dead one, after a minute
	d.drawLayout()
	d.layout.semaphore = true
	for range oneOf(d, 1, 1, 1, 2, 3) { // many short runs find more than a few long ones
		d.drawRound(d.drawAnyFaults)
	}
	d.drawDistances()
	if d.oneIn(3) {
		d.add(expectFresh.on(""))
	}
	if d.oneIn(3) {
		d.drawRound(d.drawPassingCause)
	}
	return d.scenario
}

// drawMembers returns a number of members from three to seven. Small clusters are the most frequent,
// because their runs are the quickest.
func drawMembers(r *rand.Rand) int {
	sizes := []int{3, 3, 3, 3, 3, 3, 4, 5, 6, 7}
	return sizes[r.IntN(len(sizes))]
}

func (d *draft) drawLayout() {
	d.layout = layout{
		members:        drawMembers(d.rand),
		spares:         oneOf(d, 0, 0, 1),
		follower:       d.oneIn(3),
		fast:           d.oneIn(4),
		shortTimeout:   d.oneIn(2),
		smallRetention: d.oneIn(3),
	}
	if d.oneIn(7) {
		d.layout.members = 1
	}
	if d.oneIn(8) && d.layout.members < 5 {
		d.layout.spares = 5 - d.layout.members
	}
	d.layout.followerAlone = d.layout.follower && d.oneIn(2)
	d.layout.founderAlone = d.oneIn(8)
	if d.oneIn(2) {
		d.layout.idOrder = d.some(d.layout.withJournals(), len(journalHosts))
	}
	d.slots, d.fast = d.layout.members, d.layout.fast
}

// drawRound adds a round, whose faults drawFaults adds.
func (d *draft) drawRound(drawFaults func()) {
	d.roundBegins, d.spareJournals = len(d.steps), (d.slots-1)/2
	d.add(mark.on(""))
	withLifetime := d.oneIn(8)
	if withLifetime {
		d.add(setLifetime.on("").by(10 * time.Second))
	}
	drawFaults()
	l := d.layout
	fast := l.fast || has(d.steps, useFastMode)

	// A majority is enough. In the fast mode, a member that runs may wait for one that does not.
	if left := d.some(l.withJournals(), d.spareJournals); left != "" && !fast && d.oneIn(2) {
		d.add(heal.on(without(l.servers(), left)), expectServing.on(without(l.withJournals(), left)))
	}
	d.add(heal.on(l.servers()), expectServing.on(l.withJournals()), awaitChange.on(""), expectWhole.on(""))

	d.add(expectNoAlarm.on(""), readPast.on(l.withNodes()), readDropped.on(l.withJournals()), expectTimes.on(l.withNodes()))
	// A history survives as far as the journals have it, and can be read.
	if !fast && !l.smallRetention && !has(d.steps[d.roundBegins:], failReads, fillDisk, shrinkDisk) {
		d.add(expectWatch.on(""))
	}
	if withLifetime {
		d.add(expectExpired.on(""))
	}
}

// drawAnyFaults adds the faults of a usual round.
func (d *draft) drawAnyFaults() {
	oneOf(d, d.aimAtWrite, d.aimAtGrant, d.aimAtGrant, d.aimAtChange, d.aimAtChange, d.aimAtChange, d.aimAtChange,
		d.drawUnaimed, d.drawUnaimed, d.drawUnaimed, d.drawUnaimed)()
}

// drawUnaimed adds faults at random times. They may follow a change by the operator at once.
func (d *draft) drawUnaimed() {
	switch {
	case len(d.layout.withJournals()) >= 5 && d.oneIn(2):
		d.resize(oneOf(d, 1, 3, 5))
	case d.oneIn(3):
		d.add(d.drawChange())
	}
	oneOf(d, d.drawStorm, d.drawStorm, d.drawStorm, d.drawStorm, d.drawOutages, d.drawOutages, d.drawRestarts,
		d.drawRestarts, d.drawStall, d.drawLargeTree, d.drawMoves)()
}

// drawChange returns a change of the members or of the mode, which the caller has to add.
func (d *draft) drawChange() step {
	hasSpare := d.slots < len(d.layout.withJournals())
	switch {
	case hasSpare && !d.oneIn(3): // the only change whose majorities need not meet
		return replaceMember.on("")
	case hasSpare && d.oneIn(2):
		return d.stepTowards(d.slots + 1)
	case d.slots > 1 && d.oneIn(2):
		return d.stepTowards(d.slots - 1)
	}
	return d.switchMode()
}

// switchMode returns the step that changes the mode, which the caller has to add.
func (d *draft) switchMode() step {
	d.fast = !d.fast
	if d.fast {
		return useFastMode.on("")
	}
	return useDurableMode.on("")
}

// resize adds or removes members, one right after the other.
func (d *draft) resize(slots int) {
	for d.slots != slots {
		d.add(d.stepTowards(slots))
	}
}

// stepTowards returns the step that adds or removes one slot, which the caller has to add.
func (d *draft) stepTowards(slots int) step {
	if slots > d.slots {
		d.slots++
		return addSlot.on("")
	}
	d.slots--
	d.spareJournals = min(d.spareJournals, (d.slots-1)/2)
	return removeMember.on("")
}

// drawStorm adds faults of all kinds, which overlap.
func (d *draft) drawStorm() {
	for range 3 + d.rand.IntN(8) {
		d.drawFault()
		d.add(oneOf(d, passTime, passTime, awaitWrite).on("").by(d.upTo(4 * time.Second)))
	}
}

// drawFault adds a fault, or the end of some.
func (d *draft) drawFault() {
	l := d.layout
	servers := d.some(l.servers(), oneOf(d, 1, 1, 1, 2, 3))
	journals := d.some(l.withJournals(), oneOf(d, 1, 1, 2))
	disks := d.some(l.withJournals()+backupHost, oneOf(d, 1, 1, 2))
	s := oneOf(d,
		stop.on(servers), kill.on(servers), cutPower.on(servers), pause.on(servers),
		killJournal.on(journals), pauseJournal.on(journals),
		isolate.on(servers), isolate.on(d.some(clientHosts, 1)), mute.on(servers), cutLink.on(d.some(l.servers(), 2)),
		slowNetwork.on(servers).by(d.upTo(100*time.Millisecond)),
		fillDisk.on(disks), breakDisk.on(disks), failReads.on(disks),
		slowDisk.on(disks).by(d.upTo(3*time.Second)),
		emptyDisk.on(journals[:1]), exchangeDisks.on(d.some(l.withJournals(), 2)),
		setClock.on(servers[:1]).by(oneOf(d, -time.Hour, -3*time.Second, 3*time.Second, time.Hour)),
		start.on(l.servers()), start.on(l.servers()), start.on(servers), resume.on(l.servers()), reconnect.on(""),
		repairDisk.on(disks),
	)

	switch {
	case s.action == exchangeDisks && len(s.hosts) < 2:
	case l.founderAlone && (s.action == emptyDisk || s.action == exchangeDisks):
		// A node without -a begins a new cluster if its journal knows no members: see drawEmptyFounder.
	case s.action != emptyDisk:
		d.add(s)
	case d.spareJournals > 0:
		d.add(s)
		d.spareJournals--
	}
}

// drawOutages ends most or all nodes, up to three times. An outage can interrupt the recovery from
// the one before.
func (d *draft) drawOutages() {
	l := d.layout
	if d.oneIn(2) {
		d.drawFault()
		d.add(sleep(d.upTo(3 * time.Second)))
	}
	for range 1 + d.rand.IntN(3) {
		most := d.some(l.withJournals(), len(l.withJournals())-d.rand.IntN(len(l.withJournals())/2+1))
		d.add(oneOf(d, cutPower, cutPower, kill, stop).on(most), sleep(d.upTo(2*time.Second)))
		for _, name := range d.some(most, len(most)) {
			d.add(start.on(string(name)), sleep(d.upTo(time.Second)))
		}
		d.add(sleep(d.upTo(3 * time.Second)))
	}
}

// drawRestarts stops the nodes one after the other. Each starts again before the next one stops, or
// at the end of the round.
func (d *draft) drawRestarts() {
	rolling := d.oneIn(2)
	if d.oneIn(3) {
		d.add(oneOf(d, fillDisk, breakDisk).on(d.some(d.layout.withJournals(), min(1, d.spareJournals))))
	}
	d.add(sleep(d.upTo(8 * time.Second)))
	for _, name := range d.some(d.layout.withNodes(), len(d.layout.withNodes())) {
		d.add(stop.on(string(name)), awaitEnd.on(string(name)))
		if rolling {
			d.add(start.on(string(name)))
		}
		d.add(sleep(d.upTo(3 * time.Second)))
	}
}

// drawMoves gives new addresses to some or all nodes with journals, at once or one after the other.
func (d *draft) drawMoves() {
	l := d.layout
	moved := d.some(l.withJournals(), oneOf(d, 1, 2, len(journalHosts)))
	if l.founderAlone { // it could find no node, and no node could find it
		moved = without(moved, "a")
	}
	rolling := d.oneIn(2)
	for _, name := range moved {
		d.add(moveHost.on(string(name)))
		if rolling {
			d.drawStarts(string(name))
		}
	}
	if l.follower { // it needs the new settings
		d.add(kill.on(followerHost))
	}
	d.drawStarts(moved)
}

// drawStall lets one journal lag, or all of them, while the nodes run.
func (d *draft) drawStall() {
	all := d.layout.withJournals()
	if d.spareJournals > 0 && d.oneIn(2) {
		d.add(pauseJournal.on(d.some(all, 1)), mark.on(""), sleep(d.upTo(3*time.Second)))
		return
	}
	d.add(pauseJournal.on(all), sendWrite.on(d.some(all, 1)))
	d.add(sleep(time.Second+d.upTo(3*time.Second)), expectList.on(d.some(all, 1)))
	d.add(deleteJournals.on(""), sleep(d.upTo(time.Second)), oneOf(d, cutPower, resume).on(all))
}

// drawLargeTree lets the tree grow until the disks take no more, and then deletes the files.
func (d *draft) drawLargeTree() {
	all := d.layout.withJournals()
	d.add(shrinkDisk.on(all), expectQuota.on(""))
	d.add(cutPower.on(all), start.on(all), shrinkTree.on(""))
}

// add adds some steps.
func (d *draft) add(steps ...step) { d.steps = append(d.steps, steps...) }

// has reports whether one of some steps has one of some actions.
func has(steps []step, actions ...action) bool {
	return slices.ContainsFunc(steps, func(s step) bool { return slices.Contains(actions, s.action) })
}

// some returns n of some hosts, or all if there are fewer, in a random order.
func (d *draft) some(hosts string, n int) string {
	names := []byte(hosts)
	d.rand.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	return string(names[:min(n, len(names))])
}

// upTo returns a time below most. Half of the times are short, so that steps meet what the step
// before has set off.
func (d *draft) upTo(most time.Duration) time.Duration {
	most /= oneOf[time.Duration](d, 1, 1, 10, 100)
	return (time.Duration(d.rand.Int64N(int64(most))) + time.Millisecond).Truncate(time.Millisecond)
}

func (d *draft) oneIn(n int) bool { return d.rand.IntN(n) == 0 }

func oneOf[T any](d *draft, choices ...T) T { return choices[d.rand.IntN(len(choices))] }
