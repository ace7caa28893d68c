package consensus

import "slices"

// node is what this machine knows about a process: itself, a member of a known config, or a node
// with a link. Others are forgotten.
type node struct {
	id      ID
	linked  bool
	vouched bool  // the tree has its address
	since   int64 // when it became a member; until the others report on it, it is not considered partitioned
	heard   int64 // when its last message arrived
	sentAt  int64 // when this node last sent it a message
	beatAt  int64 // when this node last sent it a heartbeat
	out     []Message
	urgent  bool      // out has messages that cannot wait: see sendLater
	spare   []Message // the driver uses this buffer until the next Take

	learnsByVote bool // see LearnsByVote

	// From its last heartbeat.
	applied       int64
	hears         []ID
	paces         paceSet // of the members in hears
	outsideWindow bool    // it knows of use beyond its window, because it was paused

	times          responseTimes
	answers        answerTime // follows from times
	judged         pace       // as this node judges it
	judgedAt       int64      // when it was last judged like that
	lateJudgements int        // since then, of a higher pace
	retests        int        // since it became slow: see hasRecovered
	awaitedBy      int        // how many healthy members say that it is not quick
	outlying       bool       // a majority of the members says that it is not quick
	pace           pace       // the highest that any healthy member says
	slowSince      int64      // since when it has been slow; 0: it is not

	partitioned bool  // it is a member with two-way links to less than a majority
	filledTo    int64 // while it is partitioned: this node filled its slots up to there

	held    readHold  // the read lease that this node granted it
	granted readGrant // the read lease that it granted this node

	refusesUntil int64 // nothing is forwarded to it until then
	retired      bool  // nothing is forwarded to it any more
	refusalHeard int64 // the highest number that it refused, of those that this node gave to forwarded mutations
	refusalSent  int64 // the highest number that this node refused, of those that it gave
	rejectedAt   int64 // when this node last reported its slots that were promised to others
	told         int64 // this node sent it the skips below
	toldAll      int64 // it sent all members its skips below
	wantSkip     bool  // it needs those above
	wantBeat     bool  // it needs a heartbeat now

	sub          subscription
	forwardNums  numbers // the numbers of the mutations that it forwarded to this node
	forwardedAt  int64   // when the last one arrived
	openForwards int     // how many of them are open
}

// nodeByID returns the node with that id, and creates it if it is not known.
func (m *Machine) nodeByID(id ID) *node {
	if x := m.byID[id]; x != nil {
		return x
	}
	x := &node{id: id}
	m.byID[id] = x
	m.nodes = append(m.nodes, x)
	return x
}

// maxNodes is the number of known nodes above which unnecessary ones are forgotten. This is not
// done earlier, because the numbers of the mutations that a node forwarded are forgotten with it.
const maxNodes = 256

// forgetNodes removes the nodes that are neither linked nor members.
func (m *Machine) forgetNodes() {
	if len(m.nodes) <= maxNodes {
		return
	}
	m.nodes = slices.DeleteFunc(m.nodes, func(x *node) bool {
		gone := x != m.self && !x.linked && !m.isMember(x) && m.now >= x.held.until
		if gone {
			delete(m.byID, x.id)
		}
		return gone
	})
}

// numbers is a set of numbers that can be taken only once. It contains all that were taken, and all
// that are far below the highest one.
type numbers struct {
	high int64
	bits [numbersKept / 64]uint64
}

const numbersKept = 4096

// takeOnce adds num, and reports whether it was new.
func (n *numbers) takeOnce(num int64) bool {
	if num <= n.high-numbersKept {
		return false
	}
	for n.high < num {
		if num-n.high > numbersKept {
			*n = numbers{high: num - numbersKept}
		}
		n.high++
		i := n.high % numbersKept
		n.bits[i/64] &^= 1 << (i % 64)
	}

	i := num % numbersKept
	word, bit := &n.bits[i/64], uint64(1)<<(i%64)
	fresh := *word&bit == 0
	*word |= bit
	return fresh
}
