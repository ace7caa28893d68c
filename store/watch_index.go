package store

import (
	"bytes"
	"slices"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/work"
	"github.com/ha/doozer/store/internal/glob"
)

// watchIndex finds the open watches that a change concerns. For usual globs, the cost hardly depends on
// the number of the others. For any globs, it has budgets: see watch_lanes.go and watch_deferred.go. The
// watchers' mutex protects it.
type watchIndex struct {
	groups map[string]*watchGroup // keyed by Glob.tokens, which is the path itself if there is no wildcard
	lanes  [glob.Costs]lane       // the globs with wildcards, by their cost

	deferred map[*watchGroup]*deferredGroup // the groups that their lane does not compare
}

// laneOf returns the lane that notifies the watches of g.
func (x *watchIndex) laneOf(g *Glob) *lane { return &x.lanes[g.pattern.Cost()] }

// rootFor returns the trie for a glob with wildcards.
func (x *watchIndex) rootFor(g *Glob) *globNode {
	l := x.laneOf(g)
	if ctl.Contains(g.tokens()) {
		return &l.ctlRoot
	}
	return &l.root
}

// watchGroup is the watches with the same glob.
type watchGroup struct {
	glob    Glob
	watches []*Watch
	matches int32 // how many changes of the long revision that is being reported have matched

	isDeferred bool // the matcher compares the glob, and the lane does not
	isDetached bool // the group is deferred, and in no trie
	hasRest    bool // the watches search the rest of the lane's pass themselves
}

// change identifies one change of a file, for the watches that are notified of it.
type change struct {
	path string
	seqn int64
	idx  int64 // the change's history entry, or the constant unhistoric for a session's renewal
}

// notify notifies the watches of a lane that match a change, and returns the steps that it has taken. It
// appends the groups that the budget for globs did not suffice for to l.search.costly. The caller has to
// defer these.
func (x *watchIndex) notify(l *lane, c change, budget int) (steps int) {
	s := &l.search
	notified := s.crowd.notified
	if l == &x.lanes[glob.Free] {
		if g := x.groups[c.path]; g != nil {
			s.notifyGroup(g, c)
		}
	}
	s.left, s.reserve = budget, budget/4
	steps = s.notifyMatches(&l.root, c)
	if ctl.Contains(c.path) {
		steps += s.notifyMatches(&l.ctlRoot, c)
	}
	return steps + budget - s.left + work.Visit*(s.crowd.notified-notified)
}

func (x *watchIndex) addWatch(w *Watch) {
	tokens := w.glob.tokens()
	g := x.groups[tokens]
	if g == nil {
		g = &watchGroup{glob: w.glob}
		if x.groups == nil {
			x.groups = make(map[string]*watchGroup)
		}
		x.groups[tokens] = g
		if g.glob.hasWildcard() {
			x.rootFor(&g.glob).insertGroup(g, tokens)
		}
	}
	if g.isDeferred {
		w.deferred.Store(x.deferred[g])
	}
	w.groupIndex = int32(len(g.watches))
	g.watches = append(g.watches, w)
}

// removeWatch removes a watch that addWatch added.
func (x *watchIndex) removeWatch(w *Watch) {
	tokens := w.glob.tokens()
	g := x.groups[tokens]
	last := len(g.watches) - 1
	g.watches[last].groupIndex = w.groupIndex
	g.watches[w.groupIndex] = g.watches[last]
	g.watches[last] = nil
	if g.watches = g.watches[:last]; last > 0 {
		return
	}
	delete(x.groups, tokens)
	if g.glob.hasWildcard() && !g.isDetached {
		x.rootFor(&g.glob).removeGroup(g, tokens)
	}
	if g.isDeferred {
		x.setDeferred(g, nil)
	}
}

// setDeferred notes that a group is deferred, or with a nil d that it no longer is.
func (x *watchIndex) setDeferred(g *watchGroup, d *deferredGroup) {
	if g.isDeferred = d != nil; d == nil {
		x.deferred[g].isOver.Store(true)
		delete(x.deferred, g)
	} else if x.deferred == nil {
		x.deferred = map[*watchGroup]*deferredGroup{g: d}
	} else {
		x.deferred[g] = d
	}
	for _, w := range g.watches {
		w.deferred.Store(d)
	}
}

// endDeferral returns a deferred group to its lane.
func (x *watchIndex) endDeferral(g *watchGroup) {
	x.setDeferred(g, nil)
	if tokens := g.glob.tokens(); g.isDetached {
		g.isDetached = false
		x.rootFor(&g.glob).insertGroup(g, tokens)
	}
}

// globNode is a node in a trie of globs. Each glob is stored in the first free node along the path of
// its tokens, usually before the tokens run out. So there are only as many nodes as globs. A glob that a
// search reaches is compared with the whole path.
type globNode struct {
	group     *watchGroup // nil only at the root of an empty trie
	token     byte        // the token that leads from the parent to this node
	isWild    bool        // a wildcard is among the tokens that lead from the root to this node
	keys      []byte      // keys[i] is the token that leads to kids[i]
	kids      []*globNode
	lastVisit uint64 // the visitID of the last search that came here
}

func (n *globNode) kid(token byte) *globNode {
	if i := bytes.IndexByte(n.keys, token); i >= 0 {
		return n.kids[i]
	}
	return nil
}

// insertGroup stores g in the trie whose root is n. tokens are the tokens of g's glob.
func (n *globNode) insertGroup(g *watchGroup, tokens string) {
	for depth := 0; n.group != nil; depth++ {
		work.Count(work.Visit)
		if depth == len(tokens) { // g can go no deeper, so it takes this node and the old group moves down
			n.group, g = g, n.group
			tokens = g.glob.tokens()
		}
		next := n.kid(tokens[depth])
		if next == nil {
			next = &globNode{token: tokens[depth], isWild: n.isWild || glob.IsWildcard(tokens[depth])}
			n.keys, n.kids = append(n.keys, next.token), append(n.kids, next)
		}
		n = next
	}
	n.group = g
}

// removeGroup removes g from n or from a node below it. The tokens are those that lead there from
// n.
func (n *globNode) removeGroup(g *watchGroup, tokens string) {
	if n.group == g {
		n.group = n.liftGroup()
		return
	}
	i := bytes.IndexByte(n.keys, tokens[0])
	kid := n.kids[i]
	if kid.removeGroup(g, tokens[1:]); kid.group == nil {
		n.removeKid(i)
	}
}

// liftGroup removes a group from a node below n and returns it, to fill n. It returns nil if there
// is none.
func (n *globNode) liftGroup() (g *watchGroup) {
	last := len(n.kids) - 1
	if last < 0 {
		return nil
	}
	kid := n.kids[last]
	g = kid.group
	if kid.group = kid.liftGroup(); kid.group == nil {
		n.removeKid(last)
	}
	return g
}

// removeKid removes kid i, which has no group, and therefore no kids.
func (n *globNode) removeKid(i int) {
	n.keys, n.kids = slices.Delete(n.keys, i, i+1), slices.Delete(n.kids, i, i+1)
}

// globSearch finds the globs in a trie that can match a path. Like a glob.Automaton, it follows all
// branches at once that fit the bytes so far.
type globSearch struct {
	change     change
	long       *longRevision // the revision of change, if it is long; otherwise nil
	visitID    uint64        // increases with each byte of each searched path
	firstVisit uint64        // visitID before the first byte of this path
	current    []*globNode   // the nodes reached so far that have children
	next       []*globNode

	left int // the steps that the search may still take; negative once it has exceeded its budget
	// reserve is the part of the budget that comparisons leave to the walk through the trie. A comparison
	// without steps costs one group its place in the lane, but a walk without steps costs whole branches.
	reserve int

	costly []*watchGroup // the groups that the search has left out for lack of steps
	crowd  crowd
}

// notifyMatches notifies the watches below root that match a change. It returns how many bytes of the path
// it has followed.
func (s *globSearch) notifyMatches(root *globNode, c change) (followed int) {
	if root.group == nil {
		return 0
	}
	s.visitID++
	s.change, s.firstVisit = c, s.visitID
	s.visit(root)
	for ; followed < len(c.path) && len(s.next) > 0; followed++ {
		s.stepByte(c.path[followed])
	}
	s.next, s.change = s.next[:0], change{}
	return followed
}

func (s *globSearch) stepByte(c byte) {
	s.visitID++
	s.current, s.next = s.next, s.current[:0]
	work.Count(work.Visit * len(s.current))
	if s.left -= work.Visit * (len(s.current) - 1); s.left < 0 { // one node is free: that of the path itself
		s.current = slices.DeleteFunc(s.current, s.cutIfWild)
	}
	for _, b := range s.current {
		if b.token == glob.DoubleStar || b.token == glob.Star && c != '/' ||
			b.token == glob.QuestionMark && glob.Continues(c) {
			s.visit(b)
		}
		s.visit(b.kid(c))
		if c != '/' {
			s.visit(b.kid(glob.QuestionMark))
		}
	}
}

// cutIfWild takes all groups below b out of the trie and leaves them out of the search, if a wildcard
// leads to b. It reports whether it did. Each of these groups has more than a wildcard at its end.
func (s *globSearch) cutIfWild(b *globNode) bool {
	if !b.isWild {
		return false
	}
	for _, kid := range b.kids {
		work.Count(work.Visit)
		kid.group.isDetached = true
		s.costly = append(s.costly, kid.group)
		s.cutIfWild(kid)
	}
	b.keys, b.kids = nil, nil
	return true
}

// visit enters the trie node b, which may be nil, and notifies its watches if their glob matches the
// changed path. It also enters b's children for "*" and "**", since these can match the empty string.
// Each glob is compared at most once for a path.
func (s *globSearch) visit(b *globNode) {
	if b == nil || b.lastVisit == s.visitID {
		return
	}
	if g := b.group; b.lastVisit < s.firstVisit && !g.isDeferred {
		budget := max(s.left-s.reserve, 0)
		matches, steps := g.glob.pattern.MatchWithin(s.change.path, budget)
		if steps > budget {
			s.costly = append(s.costly, g)
		} else if s.left -= steps; matches {
			s.notifyGroup(g, s.change)
		}
	}
	b.lastVisit = s.visitID
	if len(b.kids) > 0 {
		if !b.isWild || b.group.glob.pattern.Cost() != glob.Free { // no literal follows a free glob's wildcard
			s.next = append(s.next, b)
		}
		s.visit(b.kid(glob.Star))
		s.visit(b.kid(glob.DoubleStar))
	}
}
