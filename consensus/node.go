package consensus

import (
	"slices"

	"github.com/ha/doozer/consensus/internal/detector"
)

// node is what this machine knows about a process: itself, a member of a known config, or a node with a
// link. Others are kept until forgetNodes removes them. The comments on the fields call that process the
// peer.
type node struct {
	*detector.Peer // the failure detector's view of the peer

	id      ID
	vouched bool  // the peer's address is registered in the tree: see Vouch
	sentAt  int64 // when this node last sent the peer a message
	spokeAt int64 // when the peer's last message arrived; unlike HeardAt, not adjusted for pauses in heartbeats
	beatAt  int64 // when this node last sent the peer a heartbeat
	out     []Message
	urgent  bool      // out has messages that cannot wait: see sendLater
	spare   []Message // the messages that Take last handed to the driver, which may use them until the next Take

	wasLagging  bool  // the peer was lagging at this node's last heartbeat
	nominatedAt int64 // when the peer's last NOMINATE of a mutation in round 1 arrived
	arrivingAt  int64 // when a part of a long, incomplete message last arrived from the peer

	answers map[answerKey]int64 // when large answers were sent to the peer: see repeatsAnswer

	filledTo int64 // this node has filled the peer's slots ahead of use up to this seqn
	filledIn int64 // the peer's PartitionedAt when filledTo was last reset

	held    readHold  // the read lease that this node granted the peer
	granted readGrant // the read lease that the peer granted this node

	refusesUntil int64 // after a refusal, nothing is forwarded to the peer until this time
	// refusalsDue is when the peer should have answered all forwarded mutations that were in flight at
	// its last refusal.
	refusalsDue  int64
	retired      bool  // the peer has retired, so nothing is forwarded to it
	refusalHeard int64 // the highest number of a Forward from this node that the peer refused
	refusalSent  int64 // the highest number of a Forward from the peer that this node refused
	rejectedAt   int64 // when sendTaken last told the peer which of its slots it has lost
	told         int64 // this node has sent the peer its skips below this seqn
	retoldAt     int64 // when this node last began to resend its skips to the peer
	toldAll      int64 // the peer has sent all members its skips below this seqn
	wantSkip     bool  // the peer needs the skips that this node has not yet sent it
	wantBeat     bool  // the peer needs a heartbeat now

	sub          subscription
	forwardNums  numbers // the numbers of the mutations that the peer forwarded to this node
	forwardedAt  int64   // when the peer last forwarded a mutation to this node
	openForwards int     // how many mutations forwarded by the peer are unanswered
	passedOn     int     // how many of the peer's mutations this node has forwarded onwards, without an answer so far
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

// maxNodes is the number of known nodes above which unnecessary ones are forgotten. They are kept until
// then, because forgetting a node also discards the record that detects duplicates of its forwarded
// mutations.
const maxNodes = 256

// forgetNodes removes the nodes that are neither linked nor members, once more than maxNodes are known.
// It keeps this node, and any node that still has a read lease from this node.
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

// numbers detects duplicates of forwarded mutations. It is the set of the numbers that have been seen.
// All numbers far below the highest one count as seen.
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
