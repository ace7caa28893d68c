package recovery_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/netenv"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/store"
)

// A simulation of hosts that each run a node and a journal, in virtual milliseconds, drawn from a
// seed. Nodes, journals and hosts fail and return, links are cut, and spares replace members. The
// nodes decide with the real functions of this package, on real trees. Consensus is reduced to one
// log for each cluster: an entry is agreed on when a majority of the members that are in force for
// it is alive, connected, and has the tree.

// simPlan is what a run is like.
type simPlan struct {
	hosts, slots  int
	faults        float64 // per host and second
	lossy         float64
	diskTime      int        // up to which a journal takes for a step
	jump          int        // up to which revisions jump
	alpha         int        // entries after which a change of the members is in force
	changeTime    int        // that a step to change the groups takes, about
	startsOff     bool       // recovery is off at first
	mix           []simFault // the faults to draw from; none: all kinds
	lazy          bool       // changes of the members are in force late
	noEnd         bool       // the faults do not end
	mode          string     // of writes, at first: a value of ctl.Durable; "": there is no such file
	modeTime      int        // after about so many writes a person changes the mode; 0: never
	seedsOnly     int        // so many hosts are seeds; 0: all
	olderHosts    int        // so many hosts free the slots of stopped and silent members, as old journals show it
	lasting       bool       // see runLasting
	delay, jitter int        // of each message between two hosts
	simBugs
}

// simBugs are bugs that can be planted.
type simBugs struct {
	minority    bool // a recovered cluster needs one journal less
	unmarked    bool // a recovered cluster serves at once
	oneRound    bool // nodes ask only once before they found a recovered cluster
	copied      bool // a journal is copied, and both are used
	early       bool // a recovered cluster serves with the founding record, before that is on disk
	byRevision  bool // the highest revision wins, whatever its cluster is
	eagerGroup  bool // a member votes before the group with its journal is on disk
	unsettled   bool // a group ends before the members that it allowed
	oneGroup    bool // only the last group needs a majority
	firstGroup  bool // a recovered cluster has the members of the first group alone
	fewMembers  bool // nodes that did not answer are no members of a recovered cluster
	freeLeave   bool // any member may leave its slot free
	anyNode     bool // a journal follows any node, not only the one next to it
	earlyReport bool // a journal reports revisions before they are on disk
	newcomer    bool // the report of a node about its journal counts before the node is registered
	alone       bool // a node gives up its tree in the fast mode, though a majority of the members may live
	ownMode     bool // a node looks only at its own tree for the mode
	earlyMode   bool // the end of the durable mode counts before it is on disk
	hastyMode   bool // the durable mode counts before it is on disk
	behind      bool // a node looks for the mode before it has learned what the others know
	rewound     bool // a journal that has gone back counts
}

type simWorld struct {
	simPlan
	netenv.Events
	rnd      *rand.Rand
	hosts    []*simHost
	nodes    map[string]*simNode
	cut      map[[2]int]bool
	noDial   map[[2]int]bool // the first host cannot open a connection to the second one
	calm     bool
	clusters int
	absent   int      // members that never ran
	disks    int      // that are new
	restarts int      // of nodes that waited for others
	moves    int      // of hosts to new addresses
	listed   []string // the seeds that operators write into command lines
	changes  int      // of groups
	writes   int
	pending  []simWrite
	fast     []simWrite // that were answered before they were known to be on disk
	// the nodes that gave up their place in the fast mode, though a majority of the members may
	// have lived
	deserted map[string]bool
	durable  map[int]int // by file: the latest write that clients know to be on disk
	served   *simCluster // the cluster that answered the latest write
	servedBy map[*simCluster]bool
	ended    map[*simCluster]*simCluster // continued by
	trace    []string
	failed   error
}

// simWrite is a write of a client that is not known to be on disk.
type simWrite struct {
	id, file int
	of       *simCluster
	rev      int64
	at       int // when it was applied
	by       *simNode
}

const simWriteLimit = 10_000 // how long a client waits until its write is durable

var errNoAnswer = errors.New("no answer")

func (w *simWorld) note(format string, args ...any) {
	w.trace = append(w.trace, fmt.Sprintf("%7d ", w.Now)+fmt.Sprintf(format, args...))
}

func (w *simWorld) fail(format string, args ...any) {
	if w.failed == nil {
		w.failed = fmt.Errorf(format, args...)
		w.note("%v", w.failed)
	}
}

// run continues until the time end, or a failure.
func (w *simWorld) run(end int) { w.RunUntil(end, func() bool { return w.failed != nil }) }

func (w *simWorld) connected(a, b *simHost) bool {
	return a == b || !w.cut[[2]int{min(a.place, b.place), max(a.place, b.place)}]
}

// dials reports whether a can open a connection to b. A link needs that in only one direction.
func (w *simWorld) dials(a, b *simHost) bool {
	return w.connected(a, b) && !w.noDial[[2]int{a.place, b.place}]
}

// roundTrip returns the longest time that the delay and its jitter add to a question.
func (w *simWorld) roundTrip() int { return 2 * (w.delay + w.jitter) }

func (w *simWorld) send(from, to *simHost, do func()) {
	if !w.connected(from, to) || !w.calm && from != to && w.rnd.Float64() < w.lossy {
		return
	}
	d := 1 + w.rnd.IntN(20)
	if !w.calm && from != to && w.rnd.IntN(10) == 0 { // a node always has its own reply
		d += w.rnd.IntN(2 * simTimeout)
	}
	if w.lasting && from != to {
		d += w.delay + w.rnd.IntN(w.jitter+1)
	}
	w.After(d, do)
}

// serves reports whether n answers clients.
func (w *simWorld) serves(n *simNode) bool {
	return n.tree.now().serving || w.unmarked && n.tree.of.hasBegun()
}

const simFiles = 8 // that clients write

// write is a client's write at n.
func (w *simWorld) write(n *simNode) {
	if !w.serves(n) || w.rnd.IntN(8) > 0 {
		return
	}
	c := n.tree.of
	w.writes++
	id := w.writes
	m, err := store.EncodeSet(fmt.Sprint("/w/", id%simFiles), []byte(strconv.Itoa(id)), store.Clobber)
	if err != nil || w.agree(n, m) != nil {
		return
	}
	if c != w.served {
		w.note("%s serves clients of %s", n, c.id)
		if w.servedBy[c] {
			w.fail("%s serves clients, and %s did so in between", c.id, w.served.id)
		}
		if w.served != nil && !c.continues(w.served) {
			w.fail("%s serves clients, and does not continue %s, which did", c.id, w.served.id)
		}
		w.served, w.servedBy[c] = c, true
		w.checkDurable(c)
	}

	now := simWrite{id, id % simFiles, c, n.tree.view().Applied(), w.Now, n}
	w.pending = append(w.pending, now)
	if w.isFast(n) {
		w.fast = append(w.fast, now)
	}
}

// noteDurable notes the writes that n can report to clients as durable.
func (w *simWorld) noteDurable(n *simNode) {
	if len(w.pending) == 0 {
		return
	}
	v := n.tree.view()
	known := min(recovery.DurableNow(v)(w.heard(n)), v.Applied()) // it answers the writes that it has applied
	rest := w.pending[:0]
	for _, p := range w.pending {
		switch {
		case w.Now > p.at+simWriteLimit:
		case p.of != n.tree.of:
			rest = append(rest, p) // its node may not know yet that its cluster is over
		case p.rev <= known:
			w.durable[p.file] = max(w.durable[p.file], p.id)
			p.by.durable = p.id
		default:
			rest = append(rest, p)
		}
	}
	w.pending = rest
}

// checkDurable checks that a cluster has all durable writes, or later ones.
func (w *simWorld) checkDurable(c *simCluster) {
	for file, id := range w.durable {
		text, _ := c.last().view.Get(fmt.Sprint("/w/", file))
		if has, _ := strconv.Atoi(string(text)); has < id {
			w.fail("%s lacks the durable write %d", c.id, id)
		}
	}
}

// checkOver checks that the cluster whose state is continued can never agree on anything again,
// whatever the links are. Nodes that took its tree after the time asked had none then, and are no
// members of the recovered cluster.
func (w *simWorld) checkOver(from simTree, asked int) {
	id := from.state().Cluster
	for from.of.id != id && from.of.from.of != nil {
		from = from.of.from
	}

	c := from.of
	over := func(config simConfig) bool {
		alive := 0
		for _, id := range config.members {
			if m := w.nodes[id]; m != nil && !m.dead && m.tree.of == c && m.since <= asked {
				alive++
			}
		}
		return alive <= len(config.members)/2
	}
	if !slices.ContainsFunc(c.configsAfter(c.last().view.Applied()), over) {
		w.fail("%s is continued, and can still agree on entries", c.id)
	}
}

// checkEntry checks an entry on which n's cluster has agreed.
func (w *simWorld) checkEntry(n *simNode) {
	w.noteDurable(n)
	c := n.tree.of
	if next := w.ended[c]; next != nil && c.last().serving {
		w.fail("%s agrees on an entry, and %s has continued it", c.id, next.id)
	}
	if len(c.log) == 2 && c.from.of != nil {
		w.checkDurable(c)
		w.checkFast(c)
		for old := c.from.of; old != nil; old = old.from.of {
			w.ended[old] = c
		}
	}
}

func newSimWorld(seed uint64, p simPlan) *simWorld {
	w := &simWorld{
		simPlan:  p,
		rnd:      rand.New(rand.NewPCG(seed, 3)),
		nodes:    map[string]*simNode{},
		cut:      map[[2]int]bool{},
		noDial:   map[[2]int]bool{},
		durable:  map[int]int{},
		deserted: map[string]bool{},
		servedBy: map[*simCluster]bool{},
		ended:    map[*simCluster]*simCluster{},
	}

	var members []simMember
	var set recovery.JournalGroup
	for i := range p.hosts {
		h := &simHost{place: i, address: fmt.Sprint("host", i), journal: string(rune('A' + i)), keeps: true}
		w.hosts = append(w.hosts, h)
		if p.seedsOnly == 0 || i < p.seedsOnly {
			w.listed = append(w.listed, h.address)
		}
	}

	for i, h := range w.hosts {
		w.start(h)
		if i < p.slots {
			members = append(members, simMember{h.node.id, h.addr(), h.journal})
			set = append(set, h.journal)
		}
		w.After(w.rnd.IntN(100), func() { w.keep(h) })
	}

	st, err := store.NewAt(store.Config{History: 100}, 1)
	if err != nil {
		w.fail("%v", err)
		return w
	}

	files := append(memberFiles(members, p.slots), store.File{Path: ctl.ID, Value: []byte("cluster0")})
	if !p.startsOff {
		files = append(files,
			store.File{Path: ctl.Journals, Value: recovery.FormatGroups([]recovery.JournalGroup{set})},
			store.File{Path: ctl.Begun, Value: []byte("cluster0 cluster0 1")})
	}
	if p.mode != "" {
		files = append(files, store.File{Path: ctl.Durable, Value: []byte(p.mode)})
	}

	c := w.beginCluster("cluster0", simTree{}, st, files)
	c.add(0, true, true)
	for _, h := range w.hosts {
		h.node.tree = simTree{c, 1}
		if h.place < p.slots {
			h.disk, h.written = h.node.tree, h.node.tree
		}
	}
	return w
}

func simulate(seed uint64, p simPlan) *simWorld {
	w := newSimWorld(seed, p)
	if p.lasting {
		w.runLasting()
		return w
	}
	w.After(100, w.breakSomething)
	w.run(30_000)
	if w.noEnd || w.failed != nil {
		return w
	}

	w.calm, w.cut = true, map[[2]int]bool{}
	w.leaveForGood()
	if w.rnd.IntN(2) == 0 {
		w.updateSeeds()
	}

	for _, h := range w.hosts {
		w.startJournal(h)
		w.start(h)
	}

	w.After(10_000, w.decideToContinue)
	last := w.writes
	w.RunUntil(70_000, func() bool { return w.failed != nil || w.writes > last+5 })
	if w.failed == nil && w.writes == last && !w.needsDecision() && w.findEachOther() {
		w.fail("nothing is written")
		w.noteWaits()
	}
	return w
}

func (w *simWorld) noteWaits() {
	for _, h := range w.hosts {
		if h.node != nil {
			w.note("%s has %v, and waits for %s", h.node, h.node.tree, h.node.why)
		}
	}
}

// needsDecision reports whether no majority of the nodes that are left knows that recovery is on.
// Then an operator has to decide, as without recovery.
func (w *simWorld) needsDecision() bool {
	know := 0
	for _, h := range w.hosts {
		if h.node != nil && len(newer(h.node.offer, h.node.tree).state().Groups) > 0 {
			know++
		}
	}
	return w.startsOff && know <= w.slots/2
}

func (w *simWorld) log() string { return strings.Join(w.trace, "\n") }
