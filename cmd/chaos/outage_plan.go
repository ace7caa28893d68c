package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/internal/testcluster"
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
	{"power cut", 0, (*outagePlanner).cutPower},
	{"two die", 0, (*outagePlanner).killTwo},
	{"all end", 0, (*outagePlanner).endAll},
	{"one after the other", 0, (*outagePlanner).restartInTurn},
	{"second power cut", 0, (*outagePlanner).cutPowerTwice},
	{"host gone", 0, (*outagePlanner).loseHost},
	{"journals first", 0, (*outagePlanner).killJournalsFirst},
	{"full disks", canFill, (*outagePlanner).fillDisks},
	{"frozen", 0, (*outagePlanner).freezeOne},
	{"any order", 0, (*outagePlanner).mixAll},
	{"one dies", 0, (*outagePlanner).killOne},
	{"cut off", canCut, (*outagePlanner).cutOffOne},
	{"cut while replacing", 0, (*outagePlanner).cutPowerWhileReplacing},
	{"away for long", 0, (*outagePlanner).sendAway},
	{"crash beside a cut", canCut, (*outagePlanner).crashBesideCut},
	{"emptied journal", 0, (*outagePlanner).emptyOneJournal},
	{"exchanged journals", 0, (*outagePlanner).exchangeJournals},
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
	p.steps[0].pause += time.Duration(r.Int64N(int64(time.Second))) // let the clients work
	if r.IntN(100) < 3 {                                            // one step takes as long as a reboot
		p.steps[r.IntN(len(p.steps))].pause = time.Duration(r.Int64N(int64(time.Minute)))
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
	pause := time.Duration(p.rand.Int64N(int64(p.longest)))
	for _, a := range actions {
		p.steps = append(p.steps, step{pause: pause, host: host, do: a})
		pause = 0
	}
}

// atOnce removes the pauses of the steps from the given one on.
func (p *outagePlanner) atOnce(from int) {
	for i := range p.steps[from:] {
		p.steps[from+i].pause = 0
	}
}

// either returns one of two actions.
func (p *outagePlanner) either(a, b action) action {
	if p.rand.IntN(2) == 0 {
		return a
	}
	return b
}

// start adds the start of a host. Its node and its journal start in any order.
func (p *outagePlanner) start(host int) {
	if p.rand.IntN(2) == 0 {
		p.do(host, startJournal, startNode)
	} else {
		p.do(host, startNode, startJournal)
	}
}

// replace adds the start of a new host in the place of one, at the same address or another one.
func (p *outagePlanner) replace(host int) {
	if p.rand.IntN(2) == 0 {
		p.do(host, move, replaceHost, startJournal, startNode)
	} else {
		p.do(host, replaceHost, startJournal, startNode)
	}
}

func (p *outagePlanner) startAll() {
	for _, h := range p.rand.Perm(p.hosts) {
		p.start(h)
	}
}

func (p *outagePlanner) cutPower() {
	for _, h := range p.rand.Perm(p.hosts) {
		p.do(h, killNode, killJournal)
	}
	p.atOnce(0)
	p.startAll()
}

func (p *outagePlanner) cutPowerTwice() {
	p.cutPower()
	for i := range p.steps { // the second cut meets the recovery
		p.steps[i].pause = min(p.steps[i].pause, time.Second)
	}
	second := len(p.steps)
	p.cutPower()
	p.steps[second].pause = time.Duration(p.rand.Int64N(int64(2 * time.Second)))
}

func (p *outagePlanner) killTwo() {
	pair := p.rand.Perm(p.hosts)[:2]
	journals := p.rand.IntN(2) == 0
	for _, h := range pair {
		if journals {
			p.do(h, killNode, p.either(killJournal, endJournal))
		} else {
			p.do(h, killNode)
		}
	}

	if p.rand.IntN(2) == 0 {
		p.atOnce(0)
	}
	for _, h := range pair {
		if journals {
			p.start(h)
		} else {
			p.do(h, startNode)
		}
	}
}

func (p *outagePlanner) killOne() {
	h := p.rand.IntN(p.hosts)
	p.do(h, p.either(killNode, endNode), p.either(killJournal, endJournal))
	p.start(h)
}

func (p *outagePlanner) endAll() {
	journals := p.rand.IntN(3) // 0: they continue; 1: each ends after its node; 2: each ends at the same time
	for _, h := range p.rand.Perm(p.hosts) {
		p.do(h, endNode)
		if journals == 2 {
			p.do(h, endJournal)
		}
	}

	if p.rand.IntN(2) == 0 {
		p.atOnce(0)
	}
	if journals == 1 {
		for _, h := range p.rand.Perm(p.hosts) {
			p.do(h, endJournal)
		}
	}

	for _, h := range p.rand.Perm(p.hosts) {
		if journals == 0 {
			p.do(h, startNode)
		} else {
			p.start(h)
		}
	}
}

func (p *outagePlanner) restartInTurn() {
	for _, h := range p.rand.Perm(p.hosts) {
		node := p.either(killNode, endNode)
		if p.rand.IntN(2) == 0 {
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
func (p *outagePlanner) loseHost() {
	order := p.rand.Perm(p.hosts)
	gone := order[0]
	if p.rand.IntN(2) == 0 {
		p.do(gone, killNode, killJournal)
		p.replace(gone)
		return
	}

	for _, h := range order {
		p.do(h, killNode, killJournal)
	}
	p.atOnce(0)
	first := p.rand.IntN(2) == 0
	if first {
		p.replace(gone)
	}

	for _, h := range order[1:] {
		p.start(h)
	}
	if !first {
		p.replace(gone)
	}
}

// cutPowerWhileReplacing replaces a host, and cuts the power while the journals of the members
// change.
func (p *outagePlanner) cutPowerWhileReplacing() {
	gone := p.rand.IntN(p.hosts)
	p.do(gone, killNode, killJournal)
	p.replace(gone)
	second := len(p.steps)
	p.cutPower()
	p.steps[second].pause = time.Duration(p.rand.Int64N(int64(4 * time.Second)))
}

func (p *outagePlanner) killJournalsFirst() {
	for _, h := range p.rand.Perm(p.hosts) {
		p.do(h, p.either(killJournal, endJournal))
	}
	begin := len(p.steps)
	for _, h := range p.rand.Perm(p.hosts) {
		p.do(h, killNode)
	}
	if p.rand.IntN(2) == 0 {
		p.atOnce(begin + 1)
	}
	p.startAll()
}

func (p *outagePlanner) fillDisks() {
	full := p.rand.Perm(p.hosts)[:1+p.rand.IntN(2)]
	for _, h := range full {
		p.do(h, fillDisk)
	}

	begin := len(p.steps)
	for _, h := range p.rand.Perm(p.hosts) {
		p.do(h, killNode, killJournal)
	}

	p.atOnce(begin + 1)
	early := p.rand.IntN(2) == 0
	for _, h := range full {
		if early {
			p.do(h, heal)
		}
	}

	p.startAll()
	for _, h := range full {
		if !early {
			p.do(h, heal)
		}
	}
}

// freezeOne kills all hosts but one, which is frozen while the others start again.
func (p *outagePlanner) freezeOne() {
	order := p.rand.Perm(p.hosts)
	p.do(order[0], freeze)
	for _, h := range order[1:] {
		p.do(h, killNode, killJournal)
	}
	for _, h := range order[1:] {
		p.start(h)
	}
	p.do(order[0], heal)
}

// cutOffOne cuts one host off while the others lose their memory, or all hosts do. It has an old
// tree when it returns.
func (p *outagePlanner) cutOffOne() {
	order := p.rand.Perm(p.hosts)
	p.do(order[0], cutOff)
	begin := len(p.steps)
	dead := order[p.rand.IntN(2):]
	for _, h := range dead {
		p.do(h, killNode, killJournal)
	}

	if p.rand.IntN(2) == 0 {
		p.atOnce(begin + 1)
	}
	for _, h := range dead {
		p.start(h)
	}
	p.do(order[0], heal)
}

// sendAway freezes a host, or several in turn, for so long that the others remove it. It must
// become a member again.
func (p *outagePlanner) sendAway() {
	for _, h := range p.rand.Perm(p.hosts)[:1+p.rand.IntN(p.hosts-1)] {
		p.do(h, freeze)
		p.do(h, heal)
		p.steps[len(p.steps)-1].late = true
	}
}

// crashBesideCut cuts one host off, kills a second one, and lets the second one return to the first
// one alone. The third host then lives, and may have the only copy of the latest writes.
func (p *outagePlanner) crashBesideCut() {
	order := p.rand.Perm(p.hosts)
	p.do(order[0], cutOff)
	p.do(order[1], killNode, killJournal)
	begin := len(p.steps)
	for _, h := range order[2:] {
		p.do(h, cutOff)
	}

	p.do(order[0], heal)
	p.start(order[1])
	p.atOnce(begin)
	for i, h := range order[2:] {
		p.do(h, heal)
		p.steps[len(p.steps)-1].late = i == 0
	}
}

// emptyOneJournal deletes the files of a journal that runs, and cuts the power sooner or later.
func (p *outagePlanner) emptyOneJournal() {
	p.do(p.rand.IntN(p.hosts), emptyJournal)
	p.cutPower()
}

// exchangeJournals cuts the power, and starts two hosts with each other's disk.
func (p *outagePlanner) exchangeJournals() {
	for _, h := range p.rand.Perm(p.hosts) {
		p.do(h, killNode, killJournal)
	}
	p.atOnce(0)
	p.do(p.rand.IntN(p.hosts), swapJournals)
	p.startAll()
}

// mixAll stops each host in its own way, and mixes the steps of the hosts.
func (p *outagePlanner) mixAll() {
	var queues [][]step
	for h := range p.hosts {
		one := &outagePlanner{rand: p.rand, hosts: p.hosts, longest: p.longest}
		one.do(h, p.either(killNode, endNode))
		if p.rand.IntN(2) == 0 {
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
			queues = append(queues[:i], queues[i+1:]...)
		}
	}
}
