package recovery_test

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/store"
)

// simNode is a process.
type simNode struct {
	id      string
	host    *simHost
	dead    bool
	ended   int     // when it died
	tree    simTree // of is nil: none
	offer   simTree // the tree from its journal, or from its memory if it gave up its place
	taking  bool    // it looks for a tree
	copies  bool    // it is about to get one
	since   int     // when it got its tree
	heard   int     // when it last saw a sign of a quorum
	asked   int     // when its latest round of questions began
	durable int     // the latest of its writes that is durable
	round   []recovery.Reply
	turns   recovery.TurnTimer
	founded bool             // see recovery.Reply.Failed
	why     string           // it waits
	awaits  bool             // it has its tree, and waits for members that may have the only copy of a write
	callers map[string]int   // when nodes at other addresses asked this one
	told    map[string]int64 // by the id of a node, this one too: up to which revision its journal is on disk
}

// simID returns an id that package registry accepts.
func simID(letter byte, number int) string {
	digits := []byte(strconv.FormatInt(int64(number), 6))
	for i := range digits {
		digits[i] += 2
	}
	id := string(letter) + string(digits)
	return id + strings.Repeat("X", 16-len(id))
}

func (n *simNode) String() string { return strings.TrimRight(n.id, "X") }

func (w *simWorld) start(h *simHost) {
	if h.node != nil || h.gone {
		return
	}
	n := &simNode{
		id:      simID(byte('A'+h.place), len(w.nodes)),
		host:    h,
		since:   w.Now,
		offer:   h.written,
		callers: make(map[string]int),
		told:    make(map[string]int64),
	}
	if h.seeds == nil || w.rnd.IntN(2) == 0 {
		h.seeds = slices.Clone(w.listed)
	}
	w.nodes[n.id], h.node = n, n
	w.note("%s starts, with %v", n, n.offer)
	w.After(1+w.rnd.IntN(100), func() { w.live(n) })
}

func (w *simWorld) kill(h *simHost) {
	if h.node != nil {
		w.note("%s ends", h.node)
		h.node.dead, h.node.ended, h.node = true, w.Now, nil
	}
}

// giveUp makes a node begin again, as a new process that keeps its tree to offer it.
func (w *simWorld) giveUp(n *simNode, why string) {
	w.note("%s gives up %v: %s", n, n.tree, why)
	w.kill(n.host)
	w.start(n.host)
	next := n.host.node
	next.offer = newer(newer(next.offer, n.offer), n.tree)
	next.founded = n.founded && !n.tree.now().serving
}

const (
	simTick    = 50
	simTimeout = 300
)

// limits returns the limits of the nodes. A simulated handshake has one round trip.
func (w *simWorld) limits() recovery.Limits {
	return recovery.LimitsFor(time.Duration(w.roundTrip()) * time.Millisecond)
}

// live is what a node does again and again.
func (w *simWorld) live(n *simNode) {
	if n.dead {
		return
	}
	w.After(simTick/2+w.rnd.IntN(simTick), func() { w.live(n) })
	switch {
	case n.taking:
	case n.tree.of == nil:
		n.taking = true
		w.ask(n)
	default:
		before := n.tree
		w.catchUp(n)
		w.announce(n)
		if w.knowsQuorum(n) || n.tree != before {
			n.heard = w.Now
		}
		switch {
		case w.leaveDead(n):
		case w.hears(n, n.members()):
			w.maintain(n)
			w.write(n)
		case w.nominatorFor(n) != n:
			w.maintain(n)
		}
	}
}

// catchUp copies entries from another node. A majority of the members always knows all.
func (w *simWorld) catchUp(n *simNode) {
	if n.host.slow {
		return
	}
	if w.quorum(n) && w.rnd.IntN(2) == 0 {
		n.tree.entry = len(n.tree.of.log) - 1
	}
	for _, h := range w.hosts {
		if m := h.node; m != nil && m.tree.of == n.tree.of && m.tree.entry > n.tree.entry && w.connected(n.host, h) &&
			w.rnd.IntN(2) == 0 {
			n.tree.entry = m.tree.entry
		}
	}
}

// leaveDead gives up a cluster that may never agree on anything again, or that others have
// continued.
func (w *simWorld) leaveDead(n *simNode) bool {
	var there []recovery.Witness
	about := n.tree.now().about
	ended := make(map[string]bool)
	for _, h := range w.hosts {
		m := h.node
		if m == nil || !w.connected(n.host, h) || !w.hasMet(n, m) {
			continue
		}

		met := recovery.Witness{Journal: h.journal}
		switch {
		case m.tree.of == nil && !w.ownMode:
			met.State = w.readMode(m.offers(), m.offer)
		case m.tree.of == n.tree.of:
			met.Ahead = m.tree.entry > n.tree.entry && !w.behind
		}

		there = append(there, met)
		for id, addr := range about.addrs {
			if id != m.id && (addr == h.addr() || recovery.JournalOf(n.tree.view(), id) == h.journal) {
				ended[id] = true
			}
		}

		if m.tree.of != n.tree.of && w.knowsQuorum(m) && !w.quorum(n) && n.tree.state().Cluster != m.tree.state().Cluster &&
			(recovery.Reply{Journal: n.host.journal, State: n.tree.state()}).MayFollow(m.tree.state()) {
			w.giveUp(n, "it was continued by "+m.tree.of.id)
			return true
		}
	}

	// as in the node's lacksMajority: a replaced member counts until that change is in force
	over := slices.ContainsFunc(n.tree.of.configsAfter(n.tree.view().Applied()), func(c simConfig) bool {
		left := slices.DeleteFunc(slices.Clone(c.members), func(id string) bool { return ended[id] })
		return len(left) <= len(c.members)/2
	})
	choice := recovery.KeepTree
	if isLost := w.Now > n.heard+int(w.limits().NoQuorum.Milliseconds()); over || (isLost && n.tree.of.hasBegun()) {
		choice = recovery.Choose(n.tree.of.id, w.readMode(n.tree.state(), n.tree), n.host.journal, there,
			over || w.alone)
	}

	n.awaits = choice == recovery.AwaitMembers
	switch {
	case len(about.status.Groups) == 0:
		return false
	case over && !n.tree.of.hasBegun():
		w.giveUp(n, "it never began, and a majority is gone")
	case choice == recovery.GiveUp && over:
		w.giveUp(n, "a majority is gone")
	case choice == recovery.GiveUp:
		w.giveUp(n, "others can continue")
		w.deserted[n.id] = w.wasFast(n.tree.of)
	case !n.tree.of.hasBegun() && w.Now > n.since+10*simTimeout+4*w.roundTrip():
		w.giveUp(n, "it never began")
	default:
		return false
	}
	return true
}

// maintain is what a node does for its cluster.
func (w *simWorld) maintain(n *simNode) {
	c := n.tree.of
	v := n.tree.view()
	switch {
	case !c.hasBegun():
		w.agree(n, nil)
	case len(c.configsAfter(v.Applied())) > 1 && !w.lazy && w.rnd.IntN(2) == 0:
		w.agree(n, nil) // until the change is in force
	case n.tree.now().about.addrs[n.id] == "":
		w.propose(n, filesTo(v, simMember{n.id, n.host.addr(), n.host.journal}.files()))
	case w.modeTime > 0 && n.tree.now().serving && w.rnd.IntN(8*w.modeTime) == 0:
		w.propose(n, []store.Step{
			{
				Kind:  store.Set,
				Path:  ctl.Durable,
				Value: []byte([]string{"true", "false"}[w.rnd.IntN(2)]),
				Rev:   store.Clobber,
			},
		})
	default:
		w.removeSilent(n)
		w.keepGroups(n)
	}
}

// propose sends a transaction to the members. It arrives after a while, also if the node has ended
// then.
func (w *simWorld) propose(n *simNode, steps []store.Step) {
	mutation, err := store.EncodeTxn(steps)
	if err != nil {
		w.fail("%v", err)
		return
	}

	c := n.tree.of
	arrive := func() {
		by := n
		if n.dead {
			by = w.hosts[w.rnd.IntN(len(w.hosts))].node
		}
		if by == nil || by.tree.of != c || !c.hasBegun() {
			return
		}
		if w.agree(w.nominatorFor(by), mutation) == nil {
			w.noteSteps(n, steps)
		}
	}
	if w.rnd.IntN(10) == 0 {
		w.After(w.rnd.IntN(1000), arrive)
	} else {
		arrive()
	}
}

func (w *simWorld) noteSteps(n *simNode, steps []store.Step) {
	for _, s := range steps {
		if s.Kind != store.Check && !strings.HasPrefix(s.Path, ctl.Saved) {
			w.note("%s in %s: %s = %q", n, n.tree.of.id, s.Path, strings.TrimRight(string(s.Value), "X"))
		}
	}
}

func filesTo(v store.View, files []store.File) (steps []store.Step) {
	for _, f := range files {
		steps = append(steps, setStep(v, f.Path, string(f.Value)))
	}
	return steps
}

// setStep returns the step that writes a file if it is as in v.
func setStep(v store.View, path, value string) store.Step {
	_, rev := v.Get(path)
	return store.Step{Kind: store.Set, Path: path, Value: []byte(value), Rev: max(rev, store.Missing)}
}

// ask is a round of questions to all addresses that a node knows.
func (w *simWorld) ask(n *simNode) {
	n.asked = w.Now
	addrs := w.knownAddrs(n)
	round := make([]recovery.Reply, len(addrs))
	missing, over := len(round), false
	end := func() {
		if !over && !n.dead {
			over = true
			w.decide(n, round)
		}
	}

	for i, addr := range addrs {
		round[i] = recovery.Reply{Addr: addr, Problem: errNoAnswer}
		h := w.hostAt(addr)
		if h == nil || !w.dials(n.host, h) {
			continue
		}

		w.send(n.host, h, func() {
			if h.node == nil {
				return
			}
			h.node.callers[n.host.addr()] = w.Now
			said := w.reply(h.node, n)
			w.send(h, n.host, func() {
				if over {
					return
				}
				round[i] = said
				if missing--; missing == 0 {
					end()
				}
			})
		})
	}
	w.After(simTimeout+w.roundTrip(), end)
}

// reply is what a node answers to one that has no tree.
func (w *simWorld) reply(n, to *simNode) recovery.Reply {
	r := recovery.Reply{
		Addr:    n.host.addr(),
		ID:      n.id,
		Journal: n.host.journal,
		HasTree: n.copies,
		Highest: n.host.highest,
	}
	if n.tree.of != nil {
		r.HasTree, r.State = true, n.tree.state()
		// nodes join any tree while recovery is off
		r.Quorum = n.tree.of.hasBegun() && w.knowsQuorum(n) || len(r.State.Groups) == 0
		_, r.Member = registry.SlotOf(n.tree.view(), to.id)
		r.Highest = max(r.Highest, n.tree.view().Applied())
		return r
	}

	if w.rnd.IntN(3) == 0 {
		n.offer = newer(n.offer, n.host.written) // it reads the journal again
	}
	r.State = n.offers()
	if n.offer.of != nil {
		r.Highest = max(r.Highest, n.offer.view().Applied())
	}
	return r
}

// offers returns the state that a node without a tree offers.
func (n *simNode) offers() recovery.State {
	s := n.offer.state()
	if n.offer.of != nil && len(s.Groups) == 0 {
		s.Groups = n.offer.now().about.before
	}
	return s
}

func (w *simWorld) decide(n *simNode, round []recovery.Reply) {
	before := n.round
	if w.oneRound {
		before = round
	}

	n.round = w.planted(round)
	again := func(d int) {
		w.After(d, func() {
			if !n.dead {
				w.ask(n)
			}
		})
	}

	for _, r := range round {
		if recovery.InConflict(recovery.ReplyOf(n.id, round), r) {
			w.fail("%s is in conflict with %s, so an operator has to decide", n, r.Addr)
		}
	}

	for i := range n.round {
		if own := &n.round[i]; own.ID == n.id {
			own.Turns, own.Failed = n.turns.Turns(time.UnixMilli(int64(w.Now)), n.round, w.limits()), n.founded
		}
	}
	next := recovery.Decide(n.id, before, n.round)
	n.turns.NoteStep(next)
	switch {
	case next.Kind == recovery.StartConfirm:
		again(10)
	case next.Kind == recovery.StartRecover:
		n.copies = true
		w.After(w.rnd.IntN(200), func() {
			if !n.dead && !w.found(n, next.Continue) {
				n.copies = false
				again(10)
			}
		})
	case next.Kind == recovery.StartAttach && w.attach(n, next.AttachTo):
	default:
		n.why = next.Obstacle.What + next.Obstacle.Founder + next.Obstacle.Survivor
		if next.Obstacle.Lacks != nil {
			n.why = fmt.Sprintf("journals: %+v", *next.Obstacle.Lacks)
		}
		again(50 + w.rnd.IntN(500))
	}
}

// attach copies the tree from one of the addresses, which takes a while.
func (w *simWorld) attach(n *simNode, addrs []string) bool {
	for _, i := range w.rnd.Perm(len(w.hosts)) {
		h := w.hosts[i]
		m := h.node
		if m == nil || m.tree.of == nil || !w.connected(n.host, h) || !slices.Contains(addrs, h.addr()) {
			continue
		}
		if _, member := registry.SlotOf(m.tree.view(), n.id); !member && !m.tree.of.hasBegun() {
			continue
		}
		t := m.tree
		n.copies = true
		w.After(20+w.rnd.IntN(300)+w.roundTrip(), func() {
			if !n.dead {
				n.tree, n.taking, n.since, n.heard = t, false, w.Now, w.Now
				w.note("%s takes %v from %s", n, t, m)
			}
		})
		return true
	}
	return false
}

// found makes the cluster that continues an older one. It reports whether it could get the state.
func (w *simWorld) found(n *simNode, next *recovery.RecoveredCluster) bool {
	m := w.nodes[next.From.ID]
	if m == nil || m.dead || !w.connected(n.host, m.host) {
		return false
	}

	from := m.tree
	if from.of == nil {
		from = m.offer
	}
	if !w.byRevision && !next.From.State.MayBeFollowedBy(from.state()) {
		return false
	}

	w.clusters++
	n.founded = true
	w.checkOver(from, n.asked)
	old := from.view()
	first := next.Above + 1 + int64(w.rnd.IntN(w.jump))
	slots := from.now().about.status.Slots - len(from.now().about.status.Surplus)

	var members []simMember
	var set recovery.JournalGroup
	off := len(from.state().Groups) == 0
	for _, journal := range slices.Sorted(maps.Keys(next.Members)) {
		if off && !slices.Contains(from.now().about.status.Members, journal) { // it is next to a spare
			continue
		}
		set = append(set, journal)
		if w.firstGroup && !slices.Contains(from.state().Groups[0], journal) {
			continue
		}

		member := simMember{next.Members[journal], "nowhere", journal}
		for id := range registry.Nodes(old) {
			if recovery.JournalOf(old, id) == journal {
				member.addr = registry.Addr(old, id)
			}
		}

		if p := w.nodes[member.id]; p != nil {
			member.addr = p.host.addr()
		}
		if member.id == "" {
			if w.fewMembers {
				continue
			}
			w.absent++
			member.id = simID('Z', w.absent)
		}
		members = append(members, member)
	}

	hadSlot := func(m simMember) bool {
		s := &from.now().about.status
		return slices.Contains(s.Members, m.journal) && !slices.Contains(s.Surplus, m.journal)
	}
	others := slices.DeleteFunc(slices.Clone(members), hadSlot)
	members = append(slices.DeleteFunc(members, func(m simMember) bool { return !hadSlot(m) }), others...)

	id := fmt.Sprint("cluster", w.clusters)
	state := from.state()
	fork := ctl.Fork{From: state.Cluster, Last: state.Rev, Durable: state.Durable, To: id, Kind: ctl.ForkRecovered}
	files := append(memberFiles(members, slots),
		store.File{Path: ctl.Line, Value: ctl.FormatLine(state.Line.With(fork).WithDurable(next.Durable))},
		store.File{Path: ctl.ID, Value: []byte(id)},
		store.File{Path: ctl.Origin, Value: fmt.Appendf(nil, "%s %d", state.Cluster, state.Rev)})
	if off {
		files = append(files,
			store.File{Path: ctl.Journals, Value: recovery.FormatGroups([]recovery.JournalGroup{set})},
			store.File{Path: ctl.Begun, Value: ctl.FormatBegun(
				ctl.Founding{Root: state.Root, Cluster: state.Cluster, First: state.First})})
	}
	n.tree, n.taking, n.since, n.heard = simTree{w.newCluster(id, from, first, files), 0}, false, w.Now, w.Now
	w.note("%s founds %s after %v, with %v", n, id, from, members)
	return true
}

// planted changes the replies as some bugs do.
func (w *simWorld) planted(round []recovery.Reply) []recovery.Reply {
	round = slices.Clone(round)
	for i := range round {
		groups := slices.Clone(round[i].State.Groups)
		if w.oneGroup && len(groups) > 1 {
			groups = groups[1:]
		}
		for j := range groups {
			if w.minority && len(groups[j]) > 2 {
				groups[j] = groups[j][:len(groups[j])-2]
			}
		}
		round[i].State.Groups = groups
		if w.byRevision {
			round[i].State.First, round[i].State.Cluster, round[i].State.Line = 0, "", nil
		}
		if w.rewound {
			round[i].State.Saved = nil
		}
	}
	return round
}
