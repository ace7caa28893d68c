package compare

import (
	"slices"

	"github.com/ha/doozer/proto"
)

// round is the result of one comparison. It is part of the peer protocol, as JSON.
type round struct {
	Rev    int64  `json:"rev"`
	Quorum int    `json:"quorum"` // how many members form a quorum
	Votes  []vote `json:"votes"`  // one vote for each node that has answered
}

// vote is the digest of one node.
type vote struct {
	proto.NodeName
	Member bool `json:"member"`
	answer
}

// answer is a node's reply to the node that leads a comparison of the trees.
type answer struct {
	Digest uint32 `json:"digest"`
	Began  int64  `json:"began"` // the revision with which the node began
	// Tied is the revision since which the node has seen a tie: the trees differ, and none has a
	// majority. It is 0 if there is no tie.
	Tied int64 `json:"tied"`
}

// majority returns the digest on which a quorum of the members agrees. At least two must agree, so a
// single member cannot outvote a follower. A node that started during a tie does not count, since its
// tree is only a copy of another node's.
func (r round) majority() (digest uint32, ok bool) {
	members := make(map[uint32]int)
	for _, v := range r.Votes {
		isCopy := slices.ContainsFunc(r.Votes, func(other vote) bool { return 0 < other.Tied && other.Tied <= v.Began })
		if v.Member && !isCopy {
			members[v.Digest]++
		}
		if members[v.Digest] >= max(2, r.Quorum) {
			return v.Digest, true
		}
	}
	return 0, false
}

func (r round) has(n proto.NodeName) bool {
	return slices.ContainsFunc(r.Votes, func(v vote) bool { return v.ID == n.ID })
}

// judge returns what is known after a round. A node stays under suspicion until a round clears it,
// so a finding does not end because some node has not answered.
func judge(before proto.TreeStatus, r round) proto.TreeStatus {
	if len(r.Votes) < 2 || r.Rev < before.Compared {
		return before
	}
	next := before
	next.Compared = r.Rev

	right, hasMajority := r.majority()
	agree := !slices.ContainsFunc(r.Votes, func(v vote) bool { return v.Digest != r.Votes[0].Digest })
	absent := without(before.Disputed, r.has)
	switch {
	case hasMajority:
		next.Odd, next.Disputed = without(before.Odd, r.has), absent
		for _, v := range r.Votes {
			if v.Digest != right {
				next.Odd = append(next.Odd, v.NodeName)
			}
		}
	case !agree:
		next.Disputed = absent
		for _, v := range r.Votes {
			next.Disputed = append(next.Disputed, v.NodeName)
		}
	case absent == nil:
		next.Disputed = nil
	}
	return next
}

// forget drops the nodes that have ended. Their successors have new ids, and trees of their own.
func forget(s proto.TreeStatus, hasEnded func(proto.NodeName) bool) proto.TreeStatus {
	s.Odd = without(s.Odd, hasEnded)
	left := without(s.Disputed, hasEnded)
	if len(left) == 1 && len(s.Disputed) > 1 { // the last disputed node may never get a peer to compare with
		left = nil
	}
	s.Disputed = left
	return s
}

// without returns a new list of the nodes for which drop is false, or nil if there are none.
func without(nodes []proto.NodeName, drop func(proto.NodeName) bool) (left []proto.NodeName) {
	for _, n := range nodes {
		if !drop(n) {
			left = append(left, n)
		}
	}
	return left
}
