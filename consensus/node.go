package consensus

import (
	"slices"

	"github.com/ha/doozer/consensus/internal/detector"
)

// node is what this machine knows about a process: itself, a member of a known config, or a node
// with a link. Others are forgotten.
type node struct {
	*detector.Peer // its links and its speed

	id      ID
	vouched bool  // the tree has its address
	sentAt  int64 // when this node last sent it a message
	spokeAt int64 // when its last message arrived, by a clock that no rest stops
	beatAt  int64 // when this node last sent it a heartbeat
	out     []Message
	urgent  bool      // out has messages that cannot wait: see sendLater
	spare   []Message // the driver uses this buffer until the next Take

	learnsByVote bool // see LearnsByVote

	wasLagging  bool  // at the last heartbeat of this node
	nominatedAt int64 // when its last mutation in round 1 arrived
	arrivingAt  int64 // see NoteArriving

	answers map[answerKey]int64 // when large ones were sent: see repeatsAnswer

	filledTo int64 // this node filled its slots ahead of use up to there,
	filledIn int64 // in the partition that began then

	held    readHold  // the read lease that this node granted it
	granted readGrant // the read lease that it granted this node

	refusesUntil int64 // nothing is forwarded to it until then
	refusalsDue  int64 // when the mutations that were under way at its last refusal will have come back
	retired      bool  // nothing is forwarded to it any more
	refusalHeard int64 // the highest number that it refused, of those that this node gave to forwarded mutations
	refusalSent  int64 // the highest number that this node refused, of those that it gave
	rejectedAt   int64 // when this node last reported its slots that were promised to others
	told         int64 // this node sent it the skips below
	retoldAt     int64 // when this node last began to repeat them
	toldAll      int64 // it sent all members its skips below
	wantSkip     bool  // it needs those above
	wantBeat     bool  // it needs a heartbeat now

	sub          subscription
	forwardNums  numbers // the numbers of the mutations that it forwarded to this node
	forwardedAt  int64   // when the last one arrived
	openForwards int     // how many of them are open
	passedOn     int     // of these, the ones that wait for the answer of a bridge
}

// nodeByID returns the node with that id, and creates it if it is not known.
func (m *Machine) nodeByID(id ID) *node {
	if x := m.byID[id]; x != nil {
		return x
	}
	return m.addNode(id, m.detector.AddPeer(id))
}

func (m *Machine) addNode(id ID, peer *detector.Peer) *node {
	x := &node{Peer: peer, id: id}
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
		gone := x != m.self && !x.IsLinked() && !m.isMember(x) && m.now >= x.held.until
		if gone {
			delete(m.byID, x.id)
			m.detector.RemovePeer(x.Peer)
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
