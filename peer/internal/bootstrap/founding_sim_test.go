package bootstrap

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/internal/sys/netenv"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// A simulation of nodes that are all told the same seeds, in virtual milliseconds, drawn from a
// seed: each asks, decides by decide, takes trees and founds clusters, while processes die and are
// started again, and the network loses, delays and cuts. Of consensus it has only what matters
// here: a cluster agrees on something while a majority of its members has its tree and is
// connected.

// plan is what a run of the simulation is like, with the bugs that are planted in it.
type plan struct {
	seeds, members, extras int
	lossy, slow, restless  float64

	// Bugs.
	someFound     bool // seeds that do not answer are left out
	eachFounds    bool // every seed founds, not only the first
	strangersTake bool // everybody may take a tree whose cluster has not begun
	stubborn      bool // no node abandons a tree whose cluster cannot begin
}

type simCluster struct {
	name    string
	members []*simNode
	first   int64 // revision above which it begins
	begun   bool
}

const simAlpha, simFiles = 512, 20 // nops, and files before them, with which a cluster begins

// rev is the newest revision that changed something.
func (c *simCluster) rev() int64 {
	if c.begun {
		return c.first + simFiles + simAlpha + 1
	}
	return c.first + simFiles
}

// simNode is a process; a new one comes after it at the same place.
type simNode struct {
	id     string
	place  int
	dead   bool
	stage  proto.Stage
	tree   *simCluster
	begins int64 // as snapshot.State.FirstCommit
	before []seedReply
}

// unbegun reports whether n takes the members of its cluster to have agreed on nothing yet.
func (n *simNode) unbegun() bool { return n.tree.rev() < n.begins }

type simWorld struct {
	plan
	netenv.Events
	rnd      *rand.Rand
	at       []*simNode // by place; nil: no process
	cut      map[[2]int]bool
	calm     bool // no more faults
	clusters []*simCluster
	ids      int
	trace    []string
	failed   error
}

func (w *simWorld) note(format string, args ...any) {
	w.trace = append(w.trace, fmt.Sprintf("%6d ", w.Now)+fmt.Sprintf(format, args...))
}

// run continues until the time end, or a failure.
func (w *simWorld) run(end int) { w.RunUntil(end, func() bool { return w.failed != nil }) }

func addrOf(place int) string { return fmt.Sprint("place", place) }

// start starts a process, or restarts one.
func (w *simWorld) start(place int) {
	w.ids++
	n := &simNode{
		id:    fmt.Sprintf("%d.%d", place, w.ids),
		place: place,
		stage: proto.Stage_NONE,
	}
	w.at[place] = n
	w.note("%s starts", n.id)
	w.ask(n)
}

func (w *simWorld) kill(place int) {
	if n := w.at[place]; n != nil {
		w.note("%s dies", n.id)
		n.dead, w.at[place] = true, nil
	}
}

func (w *simWorld) connected(a, b int) bool { return a == b || !w.cut[[2]int{min(a, b), max(a, b)}] }

// send has something arrive at a place, if it does.
func (w *simWorld) send(from, to int, do func()) {
	if !w.connected(from, to) || !w.calm && w.rnd.Float64() < w.lossy {
		return
	}
	d := 1 + w.rnd.IntN(5)
	if !w.calm && w.rnd.Float64() < w.slow {
		d += w.rnd.IntN(3000)
	}
	w.After(d, do)
}

const simTimeout = 2000

// ask is a round of asking.
func (w *simWorld) ask(n *simNode) {
	round := make([]seedReply, w.seeds)
	missing, over := w.seeds, false
	end := func() {
		if !over && !n.dead {
			over = true
			w.decide(n, round)
		}
	}

	for i := range round {
		round[i] = seedReply{Addr: addrOf(i), Problem: errors.New("no answer")}
		said := func(said seedReply) {
			if over {
				return
			}
			round[i] = said
			if missing--; missing == 0 {
				end()
			}
		}
		if i == n.place {
			said(seedReply{Addr: addrOf(i), ID: n.id, Stage: proto.Stage_NONE})
			continue
		}

		w.send(n.place, i, func() {
			answer := seedReply{Addr: addrOf(i), Problem: errors.New("connection refused")}
			if other := w.at[i]; other != nil {
				answer = seedReply{Addr: addrOf(i), ID: other.id, Stage: other.stage}
			}
			w.send(i, n.place, func() { said(answer) })
		})
	}
	w.After(simTimeout, end)
}

func (w *simWorld) decide(n *simNode, round []seedReply) {
	before := n.before
	n.before = round
	if w.someFound && slices.ContainsFunc(round, func(x seedReply) bool { return x.Problem == nil }) {
		round = slices.DeleteFunc(slices.Clone(round), func(x seedReply) bool { return x.Problem != nil })
		before = round
	}
	if i := slices.IndexFunc(round, func(x seedReply) bool { return x.ID == n.id }); w.eachFounds && i > 0 {
		round, before = slices.Clone(round), slices.Clone(before)
		round[0], round[i] = round[i], round[0]
		if len(before) > 0 {
			before[0], before[i] = before[i], before[0]
		}
	}

	next := decideFounding(n.id, before, round)
	switch {
	case next.Kind == recovery.StartConfirm:
		w.ask(n)
	case next.Kind == recovery.StartFound:
		c := &simCluster{name: fmt.Sprint("cluster", len(w.clusters)), first: w.firstRev()}
		for _, m := range round[:min(w.members, len(round))] {
			c.members = append(c.members, w.node(m.ID))
		}
		w.clusters = append(w.clusters, c)
		n.stage, n.tree, n.begins = proto.Stage_TREE, c, c.first+simFiles+simAlpha+1
		w.note("%s founds %s at %d", n.id, c.name, c.first)
	case next.Kind == recovery.StartAttach:
		w.take(n, slices.Index(placesOf(w.seeds), next.AttachTo[w.rnd.IntN(len(next.AttachTo))]))
	default:
		w.After(50+w.rnd.IntN(500), func() { w.askAgain(n) })
	}
}

// firstRev returns the revision at which a cluster begins now. It has to be above all earlier ones.
func (w *simWorld) firstRev() int64 {
	first := store.FirstRev(time.Date(2027, 1, 1, 0, 0, 0, w.Now*int(time.Millisecond), time.UTC))
	for _, c := range w.clusters {
		if c.begun && c.rev() >= first {
			w.failed = fmt.Errorf("at %d a cluster begins at revision %d, and %s got to %d",
				w.Now, first, c.name, c.rev())
		}
	}
	return first
}

func (w *simWorld) askAgain(n *simNode) {
	if !n.dead && n.stage == proto.Stage_NONE {
		w.ask(n)
	}
}

func placesOf(n int) (addrs []string) {
	for i := range n {
		addrs = append(addrs, addrOf(i))
	}
	return addrs
}

// node returns the process with an id. If it died, only its id is known.
func (w *simWorld) node(id string) *simNode {
	for _, n := range w.at {
		if n != nil && n.id == id {
			return n
		}
	}
	return &simNode{id: id, place: -1, dead: true}
}

// take takes the tree from a place: it arrives after a while, also when its sender has died since.
func (w *simWorld) take(n *simNode, from int) {
	n.stage = proto.Stage_TAKING
	done := false
	w.send(n.place, from, func() {
		other := w.at[from]
		if other == nil || other.tree == nil ||
			other.unbegun() && !w.strangersTake && !slices.Contains(other.tree.members, n) {
			return
		}

		said := int64(0)
		if other.unbegun() {
			said = other.begins
		}

		w.send(from, n.place, func() {
			if n.dead || done {
				return
			}
			done = true
			n.stage, n.tree, n.begins = proto.Stage_TREE, other.tree, said
			w.note("%s takes %s from %s", n.id, n.tree.name, other.id)
		})
	})

	w.After(2*simTimeout, func() {
		if !done && !n.dead {
			done, n.stage = true, proto.Stage_NONE
			w.ask(n)
		}
	})
}

// majority reports whether more than half of c's members are so.
func (c *simCluster) majority(so func(*simNode) bool) bool {
	count := 0
	for _, m := range c.members {
		if so(m) {
			count++
		}
	}
	return count > len(c.members)/2
}

// live has the clusters do what they can do at the moment.
func (w *simWorld) live() {
	for _, c := range w.clusters {
		for _, n := range w.at {
			if n != nil && n.tree == c &&
				c.majority(func(m *simNode) bool { return !m.dead && m.tree == c && w.connected(n.place, m.place) }) {
				if !c.begun {
					w.note("%s begins", c.name)
				}
				c.begun = true
				w.returns(c, n)
			}
		}
		if !w.stubborn {
			w.giveUp(c)
		}
	}
	w.check()
	w.After(20, w.live)
}

// returns has n take the slot of the member that was at its place, or of one that is gone for good.
func (w *simWorld) returns(c *simCluster, n *simNode) {
	if slices.Contains(c.members, n) {
		return
	}
	for i, m := range c.members {
		if m.dead && strings.Split(m.id, ".")[0] == fmt.Sprint(n.place) {
			w.note("%s returns to the slot of %s", n.id, m.id)
			c.members[i] = n
			return
		}
	}
}

// giveUp restarts the nodes whose tree can never begin.
func (w *simWorld) giveUp(c *simCluster) {
	for place, n := range w.at {
		if n == nil || n.tree != c || !n.unbegun() || w.rnd.IntN(20) > 0 {
			continue
		}
		var ids []string
		for _, m := range c.members {
			ids = append(ids, m.id)
		}
		if MajorityGone(ids, func(id string) bool {
			at := slices.IndexFunc(w.at, func(o *simNode) bool {
				return o != nil && strings.Split(id, ".")[0] == fmt.Sprint(o.place)
			})
			return at >= 0 && w.at[at].id != id && w.connected(place, at)
		}) {
			w.note("%s gives %s up", n.id, c.name)
			w.kill(place)
			w.start(place)
		}
	}
}

// check: of all clusters that ever agreed on something there is at most one that has not lost a
// majority of its members.
func (w *simWorld) check() {
	var going []string
	for _, c := range w.clusters {
		if c.begun && c.majority(func(m *simNode) bool { return !m.dead }) {
			going = append(going, c.name)
		}
	}
	if len(going) > 1 {
		w.failed = fmt.Errorf("at %d there are %v", w.Now, going)
	}
}
