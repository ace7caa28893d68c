package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// action is what a step of an outage does to a host.
type action int

const (
	killNode action = iota // kill -9
	endNode                // SIGTERM
	startNode
	killJournal
	endJournal
	startJournal
	freeze       // SIGSTOP for the node and the journal
	slowDown     // the node is stopped and continued many times a second
	fillDisk     // the journal's disk has no space left
	cutOff       // the host and the others cannot reach each other, but clients reach all of them
	unplug       // no packet at all reaches or leaves it
	mute         // the others receive nothing from it
	deaf         // it receives nothing from the others
	cutOneWay    // it cannot send to one other host
	cutPair      // it and one other host cannot send to each other
	hide         // it cannot send to clients
	heal         // ends one of these faults
	move         // the host gets another address
	replaceHost  // the host never returns; one with an empty disk takes its place
	emptyJournal // somebody deletes the files of the journal
	swapJournals // the host and the next one get each other's disk
	awaitWhole   // so that a majority survives the next step
)

func (a action) String() string {
	return [...]string{
		"kill node", "end node", "start node", "kill journal", "end journal", "start journal",
		"freeze", "slow down", "fill disk", "cut off", "unplug", "mute", "deaf", "cut one way", "cut pair", "hide",
		"heal", "move", "replace", "empty journal", "swap journals", "wait for all, and",
	}[a]
}

// step is an action at a host, after a pause.
type step struct {
	pause time.Duration
	host  int
	do    action
	late  bool                 // it comes later than the members wait for a silent one
	other int                  // of cutOneWay and cutPair: the other host
	turns testcluster.Slowness // of slowDown
}

func (s step) String() string {
	text := fmt.Sprintf("%v %s", s.do, hostName(s.host))
	if s.do == cutOneWay || s.do == cutPair {
		text += " and " + hostName(s.other)
	}
	if s.late {
		text = "much later: " + text
	}
	if s.pause >= time.Second {
		text = fmt.Sprintf("%v later: %s", s.pause.Round(100*time.Millisecond), text)
	}
	return text
}

// outage is a planned round: all hosts run at its beginning, and again at its end.
type outage struct {
	name  string
	steps []step
	mild  bool // a majority of the nodes keeps its memory
}

func (o outage) String() string {
	var steps []string
	for _, s := range o.steps {
		steps = append(steps, s.String())
	}
	return o.name + ": " + strings.Join(steps, ", ")
}

// outagePlanner draws the steps of an outage.
type outagePlanner struct {
	rand    *rand.Rand
	hosts   int
	longest time.Duration // the longest pause between two steps
	steps   []step
}

// ability is what a machine allows a campaign to do, apart from starting and ending processes.
type ability int

const (
	canFill ability = 1 << iota // the disks of journals can be full
	canCut                      // the links between hosts can be cut
)

type outageKind struct {
	name  string
	needs ability
	plan  func(*outagePlanner)
}

// outageKinds are all kinds of outages.
var outageKinds = []outageKind{
	{"power cut", 0, cutPower},
	{"two die", 0, killTwo},
	{"all end", 0, endAll},
	{"one after the other", 0, restartInTurn},
	{"second power cut", 0, cutPowerTwice},
	{"host gone", 0, loseHost},
	{"journals first", 0, killJournalsFirst},
	{"full disks", canFill, fillDisks},
	{"frozen", 0, freezeOne},
	{"any order", 0, mixAll},
	{"one dies", 0, killOne},
	{"cut off", canCut, cutOffOne},
	{"cut while replacing", 0, cutPowerWhileReplacing},
	{"away for long", 0, sendAway},
	{"crash beside a cut", canCut, crashBesideCut},
	{"emptied journal", 0, emptyOneJournal},
	{"exchanged journals", 0, exchangeJournals},
}

// choose returns the kinds in a list of names, as in "power cut,host gone", that are possible with
// the given abilities. An empty list means all of them.
func choose[K interface{ needed() (string, ability) }](all []K, names string, can ability) (kinds []K, err error) {
	unknown := strings.Split(names, ",")
	for _, k := range all {
		name, needs := k.needed()
		i := slices.Index(unknown, name)
		if i >= 0 {
			unknown = slices.Delete(unknown, i, i+1)
		}
		if (i >= 0 || names == "") && needs&^can == 0 {
			kinds = append(kinds, k)
		}
	}

	switch {
	case names != "" && len(unknown) > 0:
		return nil, fmt.Errorf("-faults: there is no %q", unknown[0])
	case len(kinds) == 0:
		return nil, fmt.Errorf("-faults: %s cannot be caused here", names)
	}
	return kinds, nil
}

func (k outageKind) needed() (string, ability) { return k.name, k.needs }

// planOutage returns the outage of a round. Rounds take the kinds in turn. It depends only on the
// arguments.
func planOutage(kinds []outageKind, seed uint64, round, hosts int) outage {
	r := rand.New(rand.NewPCG(seed, uint64(round)))
	kind := kinds[round%len(kinds)]
	p := &outagePlanner{rand: r, hosts: hosts, longest: drawLongestPause(r)}
	kind.plan(p)
	p.steps[0].pause += randomDuration(r, 0, time.Second) // let the clients work
	if r.IntN(100) < 3 {                                  // one step takes as long as a reboot
		p.steps[r.IntN(len(p.steps))].pause = randomDuration(r, 0, time.Minute)
	}
	return outage{name: kind.name, steps: p.steps}
}

// drawLongestPause draws how long the pauses of an outage may be. Most outages are quick.
func drawLongestPause(r *rand.Rand) time.Duration {
	switch n := r.IntN(100); {
	case n < 70:
		return 100 * time.Millisecond
	case n < 92:
		return time.Second
	}
	return 5 * time.Second
}

// do adds actions at a host. Only the first one comes after a pause.
func (p *outagePlanner) do(host int, actions ...action) {
	pause := randomDuration(p.rand, 0, p.longest)
	for _, a := range actions {
		p.steps = append(p.steps, step{pause: pause, host: host, do: a})
		pause = 0
	}
}

// doAt adds the same actions at several hosts.
func (p *outagePlanner) doAt(hosts []int, actions ...action) {
	for _, h := range hosts {
		p.do(h, actions...)
	}
}

// shuffled returns all hosts in a random order.
func (p *outagePlanner) shuffled() []int { return p.rand.Perm(p.hosts) }

// coin returns true in half of the cases.
func (p *outagePlanner) coin() bool { return p.rand.IntN(2) == 0 }

// atOnce removes the pauses of the steps from the given one on.
func (p *outagePlanner) atOnce(from int) {
	for i := range p.steps[from:] {
		p.steps[from+i].pause = 0
	}
}

// perhapsAtOnce does that in half of the cases.
func (p *outagePlanner) perhapsAtOnce(from int) {
	if p.coin() {
		p.atOnce(from)
	}
}

// either returns one of two actions.
func (p *outagePlanner) either(a, b action) action {
	if p.coin() {
		return a
	}
	return b
}

// start adds the start of hosts. The node and the journal of each start in any order.
func (p *outagePlanner) start(hosts ...int) {
	for _, h := range hosts {
		if p.coin() {
			p.do(h, startJournal, startNode)
		} else {
			p.do(h, startNode, startJournal)
		}
	}
}

// replace adds the start of a new host in the place of one, at the same address or another one.
func (p *outagePlanner) replace(host int) {
	if p.coin() {
		p.do(host, move, replaceHost, startJournal, startNode)
	} else {
		p.do(host, replaceHost, startJournal, startNode)
	}
}

func cutPower(p *outagePlanner) {
	p.doAt(p.shuffled(), killNode, killJournal)
	p.atOnce(0)
	p.start(p.shuffled()...)
}

func cutPowerTwice(p *outagePlanner) {
	cutPower(p)
	for i := range p.steps { // the second cut meets the recovery
		p.steps[i].pause = min(p.steps[i].pause, time.Second)
	}
	second := len(p.steps)
	cutPower(p)
	p.steps[second].pause = randomDuration(p.rand, 0, 2*time.Second)
}

func killTwo(p *outagePlanner) {
	pair, journals := p.shuffled()[:2], p.coin()
	for _, h := range pair {
		if journals {
			p.do(h, killNode, p.either(killJournal, endJournal))
		} else {
			p.do(h, killNode)
		}
	}

	p.perhapsAtOnce(0)
	if journals {
		p.start(pair...)
	} else {
		p.doAt(pair, startNode)
	}
}

func killOne(p *outagePlanner) {
	h := p.rand.IntN(p.hosts)
	p.do(h, p.either(killNode, endNode), p.either(killJournal, endJournal))
	p.start(h)
}

func endAll(p *outagePlanner) {
	journals := p.rand.IntN(3) // 0: they continue; 1: each ends after its node; 2: each ends at the same time
	for _, h := range p.shuffled() {
		p.do(h, endNode)
		if journals == 2 {
			p.do(h, endJournal)
		}
	}

	p.perhapsAtOnce(0)
	if journals == 1 {
		p.doAt(p.shuffled(), endJournal)
	}

	if journals == 0 {
		p.doAt(p.shuffled(), startNode)
	} else {
		p.start(p.shuffled()...)
	}
}

func restartInTurn(p *outagePlanner) {
	for _, h := range p.shuffled() {
		node := p.either(killNode, endNode)
		if p.coin() {
			p.do(h, node)
			p.do(h, startNode)
			continue
		}
		p.do(h, node, p.either(killJournal, endJournal))
		p.start(h)
	}
}

// loseHost replaces a host, after all hosts have died or only this one. The new one starts before
// or after the others.
func loseHost(p *outagePlanner) {
	order := p.shuffled()
	gone := order[0]
	if p.coin() {
		p.do(gone, killNode, killJournal)
		p.replace(gone)
		return
	}

	p.doAt(order, killNode, killJournal)
	p.atOnce(0)
	if p.coin() {
		p.replace(gone)
		p.start(order[1:]...)
	} else {
		p.start(order[1:]...)
		p.replace(gone)
	}
}

// cutPowerWhileReplacing replaces a host, and cuts the power while the journals of the members
// change.
func cutPowerWhileReplacing(p *outagePlanner) {
	gone := p.rand.IntN(p.hosts)
	p.do(gone, killNode, killJournal)
	p.replace(gone)
	second := len(p.steps)
	cutPower(p)
	p.steps[second].pause = randomDuration(p.rand, 0, 4*time.Second)
}

func killJournalsFirst(p *outagePlanner) {
	for _, h := range p.shuffled() {
		p.do(h, p.either(killJournal, endJournal))
	}
	begin := len(p.steps)
	p.doAt(p.shuffled(), killNode)
	p.perhapsAtOnce(begin + 1)
	p.start(p.shuffled()...)
}

func fillDisks(p *outagePlanner) {
	full := p.shuffled()[:1+p.rand.IntN(2)]
	p.doAt(full, fillDisk)

	begin := len(p.steps)
	p.doAt(p.shuffled(), killNode, killJournal)

	p.atOnce(begin + 1)
	if p.coin() {
		p.doAt(full, heal)
		p.start(p.shuffled()...)
	} else {
		p.start(p.shuffled()...)
		p.doAt(full, heal)
	}
}

// freezeOne kills all hosts but one, which is frozen while the others start again.
func freezeOne(p *outagePlanner) {
	order := p.shuffled()
	p.do(order[0], freeze)
	p.doAt(order[1:], killNode, killJournal)
	p.start(order[1:]...)
	p.do(order[0], heal)
}

// cutOffOne cuts one host off while the others lose their memory, or all hosts do. It has an old
// tree when it returns.
func cutOffOne(p *outagePlanner) {
	order := p.shuffled()
	p.do(order[0], cutOff)
	begin := len(p.steps)
	dead := order[p.rand.IntN(2):]
	p.doAt(dead, killNode, killJournal)

	p.perhapsAtOnce(begin + 1)
	p.start(dead...)
	p.do(order[0], heal)
}

// sendAway freezes a host, or several in turn, for so long that a spare may replace it. It must
// serve again.
func sendAway(p *outagePlanner) {
	for _, h := range p.shuffled()[:1+p.rand.IntN(p.hosts-1)] {
		p.do(h, freeze)
		p.do(h, heal)
		p.steps[len(p.steps)-1].late = true
	}
}

// crashBesideCut cuts one host off, kills a second one, and lets the second one return to the first
// one alone. The third host then lives, and may have the only copy of the latest writes.
func crashBesideCut(p *outagePlanner) {
	order := p.shuffled()
	p.do(order[0], cutOff)
	p.do(order[1], killNode, killJournal)
	begin := len(p.steps)
	p.doAt(order[2:], cutOff)

	p.do(order[0], heal)
	p.start(order[1])
	p.atOnce(begin)
	for i, h := range order[2:] {
		p.do(h, heal)
		p.steps[len(p.steps)-1].late = i == 0
	}
}

// emptyOneJournal deletes the files of a journal that runs, and cuts the power sooner or later.
func emptyOneJournal(p *outagePlanner) {
	p.do(p.rand.IntN(p.hosts), emptyJournal)
	cutPower(p)
}

// exchangeJournals cuts the power, and starts two hosts with each other's disk.
func exchangeJournals(p *outagePlanner) {
	p.doAt(p.shuffled(), killNode, killJournal)
	p.atOnce(0)
	p.do(p.rand.IntN(p.hosts), swapJournals)
	p.start(p.shuffled()...)
}

// mixAll stops each host in its own way, and mixes the steps of the hosts.
func mixAll(p *outagePlanner) {
	var queues [][]step
	for h := range p.hosts {
		one := &outagePlanner{rand: p.rand, hosts: p.hosts, longest: p.longest}
		one.do(h, p.either(killNode, endNode))
		if p.coin() {
			one.do(h, p.either(killJournal, endJournal))
			one.do(h, startJournal)
		}
		one.do(h, startNode)
		queues = append(queues, one.steps)
	}

	for len(queues) > 0 {
		i := p.rand.IntN(len(queues))
		p.steps = append(p.steps, queues[i][0])
		if queues[i] = queues[i][1:]; len(queues[i]) == 0 {
			queues = slices.Delete(queues, i, i+1)
		}
	}
}
