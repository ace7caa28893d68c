package membership

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/store"
)

// A simulation of nodes that are stopped in good order, killed, paused, cut off and started again,
// in steps of virtual time, drawn from a seed. Each stopped node leaves by departure.next. The
// model of consensus has what matters here: one list of revisions, each chosen by a majority of the
// members in force before it, and learned from a node that has applied it or from a majority of
// those members.

const (
	leaveTick   = 10 * time.Millisecond
	noticeAfter = 70 * time.Millisecond // a silent member counts as healthy for this time
)

// leavePlan is what a run is like, with the bugs that are planted in it.
type leavePlan struct {
	places, slots int
	drain         time.Duration
	timeout       time.Duration // a silent member is removed after it
	copyTime      time.Duration // of the tree
	maxPause      time.Duration // between the end of a stopped process and the next one

	// Bugs.
	hasty        bool // the last member waits for 3 s
	keepsSilent  bool // silent members keep their slots
	interrupts   bool // no node waits for another one that copies the tree
	countsItself bool // a member ends as soon as it has given up its slot
	trusting     bool // a member counts that was heard before this one began to leave
}

// leaveRev is the cluster's state at a revision.
type leaveRev struct {
	slots   []string
	force   []string // the members in force
	pending bool     // those that slots names are not in force yet
	since   int      // the revision at which they came into force
	at      map[string]int
	leaving map[string]int64
	writes  int
}

func (r *leaveRev) clone() *leaveRev {
	c := *r
	c.slots, c.at, c.leaving = slices.Clone(r.slots), maps.Clone(r.at), maps.Clone(r.leaving)
	return &c
}

// leaveNode is a process.
type leaveNode struct {
	id      string
	place   int
	applied int // -1: it has no tree
	from    *leaveNode
	left    time.Duration // until the copy is complete
	away    time.Duration // paused or cut off until then
	paused  time.Duration // when that began
	lost    time.Duration // since when it is not to be heard
	since   time.Duration
	copied  time.Duration
	out     *departure
	closing bool
	dead    bool
}

type leaveWorld struct {
	leavePlan
	rnd     *rand.Rand
	now     time.Duration
	at      []*leaveNode    // by place
	start   []time.Duration // when the next process begins at a place; 0: not planned
	revs    []*leaveRev
	ids     int
	rested  time.Duration // no node is paused before it
	over    bool          // all copies are gone, and no node was there to take one
	trace   []string
	failed  error
	nothing time.Duration // for how long all nodes have had no tree
}

func newLeaveWorld(seed uint64, p leavePlan) *leaveWorld {
	w := &leaveWorld{
		leavePlan: p,
		rnd:       rand.New(rand.NewPCG(seed, 7)),
		at:        make([]*leaveNode, p.places),
		start:     make([]time.Duration, p.places),
	}

	first := &leaveRev{slots: make([]string, p.slots), at: map[string]int{}, leaving: map[string]int64{}}
	for i := range p.places {
		n := w.begin(i)
		n.applied = 0
		first.at[n.id] = i
		if i < p.slots {
			first.slots[i] = n.id
			first.force = append(first.force, n.id)
		}
	}
	w.revs = append(w.revs, first)
	return w
}

func (w *leaveWorld) note(format string, args ...any) {
	w.trace = append(w.trace, fmt.Sprintf("%8v ", w.now)+fmt.Sprintf(format, args...))
}

func (w *leaveWorld) fail(format string, args ...any) {
	if w.failed == nil {
		w.note(format, args...)
		w.failed = fmt.Errorf(format, args...)
	}
}

func (w *leaveWorld) begin(place int) *leaveNode {
	w.ids++
	n := &leaveNode{id: fmt.Sprintf("%c%d", 'A'+place, w.ids), place: place, applied: -1, since: w.now}
	w.at[place], w.start[place] = n, 0
	w.note("%s starts", n.id)
	return n
}

func (w *leaveWorld) end(n *leaveNode, pause time.Duration) {
	n.dead, n.lost = true, w.now
	w.at[n.place], w.start[n.place] = nil, w.now+max(leaveTick, pause)
}

func (w *leaveWorld) latest() *leaveRev { return w.revs[len(w.revs)-1] }

func (w *leaveWorld) up(n *leaveNode) bool { return n != nil && !n.dead && n.away <= w.now }

// node returns the process with an id, or nil if it has ended. The id begins with its place.
func (w *leaveWorld) node(id string) *leaveNode {
	if id == "" {
		return nil
	}
	if n := w.at[id[0]-'A']; n != nil && n.id == id {
		return n
	}
	return nil
}

// majority reports whether more than half of the members are so.
func (w *leaveWorld) majority(ids []string, so func(*leaveNode) bool) bool {
	count := 0
	for _, id := range ids {
		if n := w.node(id); n != nil && so(n) {
			count++
		}
	}
	return 2*count > len(ids)
}

func (w *leaveWorld) hasTree(n *leaveNode) bool { return w.up(n) && n.applied >= 0 }

// commit has the members agree on a change that n proposes.
func (w *leaveWorld) commit(n *leaveNode, change func(*leaveRev)) bool {
	last := w.latest()
	if !w.up(n) || n.applied != len(w.revs)-1 || !w.majority(last.force, w.hasTree) {
		return false
	}
	next := last.clone()
	change(next)
	if !next.pending && !slices.Equal(slotMembers(next), next.force) {
		next.pending = true
	}
	w.revs = append(w.revs, next)
	n.applied++
	return true
}

func slotMembers(r *leaveRev) []string {
	var ids []string
	for _, id := range r.slots {
		if _, ok := r.at[id]; ok {
			ids = append(ids, id)
		}
	}
	if ids == nil {
		return r.force // as in consensus: an empty set of members changes nothing
	}
	return ids
}

// learn brings a node one revision further, if anybody knows that.
func (w *leaveWorld) learn(n *leaveNode) {
	if n.applied == len(w.revs)-1 {
		return
	}
	told := slices.ContainsFunc(w.at, func(o *leaveNode) bool { return w.hasTree(o) && o.applied > n.applied })
	if told || w.majority(w.revs[n.applied].force, w.hasTree) {
		n.applied++
	}
}

// run continues until a time, or a failure.
func (w *leaveWorld) run(until time.Duration) {
	for ; w.now < until && w.failed == nil && !w.over; w.now += leaveTick {
		for place, n := range w.at {
			switch {
			case n == nil && w.start[place] > 0 && w.start[place] <= w.now:
				w.begin(place)
			case !w.up(n):
			case n.applied < 0:
				w.seek(n)
			default:
				w.live(n)
			}
		}
		w.found()
	}
}

// seek has a node without a tree copy one. It asks each place at least once a second.
func (w *leaveWorld) seek(n *leaveNode) {
	if n.from == nil {
		place, asks := w.rnd.IntN(w.places), w.rnd.IntN(10) == 0
		if tick := int((w.now - n.since) % time.Second / leaveTick); tick >= 50 && tick < 50+w.places {
			place, asks = tick-50, true
		}
		if other := w.at[place]; asks && w.hasTree(other) {
			if other.copied = w.now; !other.closing {
				n.from, n.left = other, w.copyTime
			}
		}
		return
	}
	if n.from.dead {
		n.from = nil
		return
	}

	if !w.up(n.from) {
		return // the connection stalls
	}
	n.from.copied = w.now
	if n.left -= leaveTick; n.left <= 0 {
		n.applied = n.from.applied
		w.note("%s has the tree of %s", n.id, n.from.id)
	}
}

// found notices that all nodes are there, and none has a tree: they would found a new cluster.
func (w *leaveWorld) found() {
	if slices.ContainsFunc(w.at, func(n *leaveNode) bool { return n == nil || !w.up(n) || n.applied >= 0 }) {
		w.nothing = 0
	} else if w.nothing += leaveTick; w.nothing > time.Second {
		w.fail("a new cluster would begin")
	}
}

// live is a step of a node with a tree.
func (w *leaveWorld) live(n *leaveNode) {
	if w.rnd.IntN(4) > 0 {
		w.learn(n)
	}
	last := w.latest()
	if last.pending { // the members hurry through the window, whatever else they do
		w.commit(n, func(r *leaveRev) { r.force, r.pending, r.since = slotMembers(r), false, len(w.revs) })
	}

	switch {
	case n.out != nil:
		w.leave(n)
	case n.applied < len(w.revs)-1:
	case !registeredIn(last, n.id):
		w.commit(n, func(r *leaveRev) { r.at[n.id] = n.place })
	default:
		w.tend(n, last)
	}
}

func registeredIn(r *leaveRev, id string) bool {
	_, ok := r.at[id]
	return ok
}

// tend has a node take a slot, and remove a member that is silent for long.
func (w *leaveWorld) tend(n *leaveNode, last *leaveRev) {
	mine := slices.Contains(last.slots, n.id)
	for i, id := range last.slots {
		old := id != "" && id[0] == n.id[0] && id != n.id
		if !mine && (id == "" || old) {
			w.note("%s takes the slot of %q", n.id, id)
			w.commit(n, func(r *leaveRev) { r.slots[i] = n.id; delete(r.at, id) })
			return
		}
		if other := w.node(id); mine && id != "" &&
			(other == nil && w.rnd.IntN(int(w.timeout/leaveTick)) == 0 ||
				other != nil && !w.up(other) && w.now-other.lost > w.timeout) {
			w.note("%s removes %s", n.id, id)
			w.commit(n, func(r *leaveRev) { r.slots[i] = ""; delete(r.at, id) })
			return
		}
	}
	if w.rnd.IntN(50) == 0 {
		w.commit(n, func(r *leaveRev) { r.writes++ })
	}
}

// observe is what a node sees of the others.
func (w *leaveWorld) observe(n *leaveNode) *observation {
	r := w.revs[n.applied]
	o := &observation{
		now:     int64(w.now),
		healthy: map[consensus.ID]bool{},
		leaving: r.leaving,
		pending: r.pending,
		copied:  int64(n.copied),
	}

	heard := func(other *leaveNode) bool {
		return other == n || w.up(n) && other.applied >= 0 && (w.up(other) || w.now-other.lost < noticeAfter)
	}
	touch := w.majority(r.force, heard)
	for i, id := range r.slots {
		o.slots = append(o.slots, registry.Slot{Path: ctl.SlotFile(fmt.Sprint(i)), Rev: int64(i), ID: id})
	}

	for _, id := range r.force {
		if other := w.node(id); other != nil {
			o.healthy[id] = touch && heard(other) && (other.applied >= int(r.leaving[n.id]) || w.trusting)
		}
	}

	if slices.ContainsFunc(w.at, func(m *leaveNode) bool { return m != nil && m.from == n && m.applied < 0 }) {
		o.copied = int64(w.now)
	}
	waiting := false
	for id := range r.at {
		other := w.node(id)
		if other == nil || other == n || slices.Contains(r.force, id) || slices.Contains(r.slots, id) || !heard(other) {
			continue
		}
		waiting = waiting || other.applied < r.since
		if r.leaving[id] == 0 {
			o.joining = true
			if other.applied == n.applied {
				o.spares = append(o.spares, id)
			}
		}
	}
	o.settled = !r.pending && !waiting && !slices.Contains(r.force, n.id) &&
		w.majority(r.force, func(m *leaveNode) bool { return heard(m) && m.applied >= r.since })
	return o
}

// leave is a step of a node that was stopped.
func (w *leaveWorld) leave(n *leaveNode) {
	if n.out.begun == 0 { // a paused process notices when it continues
		n.out.begun = int64(w.now)
	}
	o := w.observe(n)
	if w.interrupts {
		o.copied, o.joining = 0, false
	}

	s := n.out.next(o)
	if has, _ := o.slotsOf(n.id); w.countsItself && !has && o.leaving[n.id] > 0 {
		s.do = handedOver
	}

	s.strip = s.strip && !w.keepsSilent
	if w.hasty && s.do == keepWaiting && len(o.healthyOthers(n.id)) == 0 &&
		w.now-time.Duration(n.out.begun) > 3*time.Second {
		s.do = noTakeover
	}
	if s.do != noTakeover {
		n.closing = false
	}

	switch s.do {
	case announceLeaving:
		w.commit(n, func(r *leaveRev) { r.leaving[n.id] = int64(len(w.revs)) })
	case giveSlot:
		if w.commit(n, func(r *leaveRev) { r.apply(o.slotChanges(n.id, s, 0)) }) {
			w.note("%s leaves its slot to %q: %v", n.id, s.to, w.latest().slots)
		}
	case handedOver:
		w.note("%s has left", n.id)
		w.end(n, w.pause())
	case noTakeover:
		if n.closing {
			w.lastCopy(n)
		}
		n.closing = true
	}
}

func (r *leaveRev) apply(steps []store.Step) {
	for i, s := range steps {
		if s.Kind == store.Set && strings.HasPrefix(s.Path, ctl.Slots) {
			r.slots[i] = string(s.Value)
		}
	}
}

// lastCopy judges a node that ends without a handover: no other node may have been there in time.
func (w *leaveWorld) lastCopy(n *leaveNode) {
	w.note("%s ends without a handover", n.id)
	w.end(n, w.pause())
	for _, other := range w.at {
		if other != nil && w.wasThere(other, n) {
			w.fail("%s ended without a handover, and %s was there", n.id, other.id)
		}
	}
	w.over = true
}

// wasThere reports whether the node n, which has just ended, could have handed over to another one.
func (w *leaveWorld) wasThere(other, n *leaveNode) bool {
	const enough = 2 * time.Second
	met := max(other.since, other.away)
	if other.applied >= 0 { // unless it was cut off during the whole departure
		return other.lost > time.Duration(n.out.begun) || w.now-other.away > enough
	}
	together := w.now - met
	if n.away > met && n.away-n.paused <= leavePaused { // n cannot tell such a pause from a slow step
		together -= n.away - max(n.paused, met)
	}
	return together > enough
}

// pause is for how long a place stays empty.
func (w *leaveWorld) pause() time.Duration {
	if w.rnd.IntN(3) == 0 {
		return time.Duration(w.rnd.Int64N(int64(w.maxPause)))
	}
	return time.Duration(w.rnd.Int64N(int64(w.maxPause) / 10))
}

// disturb has a node fail, or stops nodes, or does both at the same moment.
func (w *leaveWorld) disturb() {
	any := w.rnd.IntN(w.places)
	kind := w.rnd.IntN(7)
	switch n := w.at[any]; {
	case kind < 2 && n != nil && w.expendable(n):
		w.note("%s is killed", n.id)
		w.end(n, w.pause())
	case kind >= 2 && kind < 4 && w.up(n) && w.now >= w.rested:
		w.suspend(n)
	}

	if kind%2 == 0 { // each of them is likely to be stopped
		for _, n := range w.at {
			if w.rnd.IntN(4) > 0 {
				w.stop(n)
			}
		}
	} else if kind > 4 {
		w.stop(w.at[any])
	}
}

// suspend pauses a node, or cuts it off: for long if the others can do without it.
func (w *leaveWorld) suspend(n *leaveNode) {
	most := w.drain / 3
	if w.expendable(n) && !w.counted(n) {
		most = 2 * w.drain
	}
	n.paused, n.lost, n.away = w.now, w.now, w.now+time.Duration(w.rnd.Int64N(int64(most)))
	w.rested = n.away + w.drain/2 // pauses that follow one another would use up -drain
	w.note("%s is away until %v", n.id, n.away)
}

func (w *leaveWorld) stop(n *leaveNode) {
	if n == nil || n.out != nil {
		return
	}
	w.note("%s is stopped", n.id)
	if n.applied < 0 {
		w.end(n, w.pause())
		return
	}
	n.out = &departure{self: n.id, drain: w.drain}
}

// expendable reports whether the cluster survives the sudden death of a node: the others can still
// learn all that was agreed on, and agree on more.
func (w *leaveWorld) expendable(n *leaveNode) bool {
	alive := func(m *leaveNode) bool { return m != n && m.applied >= 0 && m.away-w.now < w.drain/3 }
	most := -1
	for _, m := range w.at {
		if m != nil && alive(m) {
			most = max(most, m.applied)
		}
	}
	for i := max(most, 0); i < len(w.revs); i++ {
		if !w.majority(w.revs[i].force, alive) || !w.majority(slotMembers(w.revs[i]), alive) {
			return false
		}
	}
	return most >= 0
}

// counted reports whether a member is just about to leave its slot because it has heard that n
// stays.
func (w *leaveWorld) counted(n *leaveNode) bool {
	for id, rev := range w.latest().leaving {
		if slices.Contains(w.latest().slots, id) && n.applied >= int(rev) {
			return true
		}
	}
	return false
}

// simulateLeaving is a whole run: faults, then calm. It fails if the nodes do not continue together
// with their tree.
func simulateLeaving(seed uint64, p leavePlan) *leaveWorld {
	w := newLeaveWorld(seed, p)
	for range 1 + w.rnd.IntN(12) {
		w.run(w.now + time.Duration(w.rnd.Int64N(int64(p.drain/2))))
		w.disturb()
	}

	for place, n := range w.at {
		if n == nil {
			w.start[place] = min(w.start[place], w.now+p.drain/2)
		}
	}

	w.run(w.now + 3*p.drain + 8*p.copyTime + 2*p.timeout)
	if w.failed == nil && !w.over {
		w.together()
	}
	return w
}

// together checks that every place has a node with the whole tree, and that they can write.
func (w *leaveWorld) together() {
	writes := false
	for place, n := range w.at {
		if !w.hasTree(n) {
			w.fail("no node with a tree is at place %d", place)
			return
		}
		writes = writes || w.commit(n, func(r *leaveRev) { r.writes++ })
	}
	if !writes {
		w.fail("nothing can be written: members %v, slots %v", w.latest().force, w.latest().slots)
	}
}
