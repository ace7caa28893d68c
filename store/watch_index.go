package store

import (
	"bytes"
	"slices"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/work"
	"github.com/ha/doozer/store/internal/glob"
)

// watchIndex finds the open watches that a change concerns. The cost hardly depends on the number
// and the globs of the others. The watchers' mutex protects it.
type watchIndex struct {
	groups map[string]*watchGroup // keyed by Glob.tokens, which is the path itself if there is no wildcard
	root   globNode               // the trie of the globs with wildcards, except those in ctlRoot
	search globSearch

	// ctlRoot is the trie of the globs with wildcards below ctl.Dir. Every doozerd has several such
	// watches, and a separate trie lets changes outside ctl.Dir skip them.
	ctlRoot globNode
}

// rootFor returns the trie for a glob with these tokens.
func (x *watchIndex) rootFor(tokens string) *globNode {
	if ctl.Contains(tokens) {
		return &x.ctlRoot
	}
	return &x.root
}

// watchGroup is the watches with the same glob.
type watchGroup struct {
	glob    Glob
	watches []*Watch
	matches int // how many changes of the long revision that is being reported have matched
}

// change identifies one change of a file, for the watches that are notified of it.
type change struct {
	path string
	seqn int64
	idx  int64 // the change's history entry, or the constant unhistoric for a session's renewal
}

// notify notifies the watches of a group. long is nil unless the change is part of a long revision.
func (g *watchGroup) notify(c change, long *longRevision) {
	if long != nil && !long.noteMatch(g, c) {
		return
	}
	work.Count(work.Visit * len(g.watches))
	for _, w := range g.watches {
		w.notify(c)
	}
}

// notify notifies the watches that match a change.
func (x *watchIndex) notify(c change) {
	if g := x.groups[c.path]; g != nil {
		g.notify(c, x.search.long)
	}
	x.search.notifyMatches(&x.root, c)
	if ctl.Contains(c.path) {
		x.search.notifyMatches(&x.ctlRoot, c)
	}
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
			x.rootFor(tokens).insertGroup(g, tokens)
		}
	}
	w.groupIndex = len(g.watches)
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
	if g.glob.hasWildcard() {
		x.rootFor(tokens).removeGroup(g, tokens)
	}
}

// globNode is a node in a trie of globs. Each glob is stored in the first free node along the path of
// its tokens, usually before the tokens run out. So there are only as many nodes as globs. A glob that a
// search reaches is compared with the whole path.
type globNode struct {
	group     *watchGroup // nil only at the root of an empty trie
	token     byte        // the token that leads from the parent to this node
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
		if depth == len(tokens) { // g can go no deeper, so it takes this node and the old group moves down
			n.group, g = g, n.group
			tokens = g.glob.tokens()
		}
		next := n.kid(tokens[depth])
		if next == nil {
			next = &globNode{token: tokens[depth]}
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
}

// notifyMatches notifies the watches below root that match a change.
func (s *globSearch) notifyMatches(root *globNode, c change) {
	if root.group == nil {
		return
	}
	s.visitID++
	s.change, s.firstVisit = c, s.visitID
	s.visit(root)
	for i := 0; i < len(c.path) && len(s.next) > 0; i++ {
		s.stepByte(c.path[i])
	}
	s.next, s.change = s.next[:0], change{}
}

func (s *globSearch) stepByte(c byte) {
	s.visitID++
	s.current, s.next = s.next, s.current[:0]
	work.Count(work.Visit * len(s.current))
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

// visit enters the trie node b, which may be nil, and notifies its watches if their glob matches the
// changed path. It also enters b's children for "*" and "**", since these can match the empty string.
// Each glob is compared at most once for a path.
func (s *globSearch) visit(b *globNode) {
	if b == nil || b.lastVisit == s.visitID {
		return
	}
	if b.lastVisit < s.firstVisit && b.group.glob.Match(s.change.path) {
		b.group.notify(s.change, s.long)
	}
	b.lastVisit = s.visitID
	if len(b.kids) > 0 {
		s.next = append(s.next, b)
		s.visit(b.kid(glob.Star))
		s.visit(b.kid(glob.DoubleStar))
	}
}
