package proto

import "slices"

// TreeStatus is the part of Status that says whether the nodes have the same tree.
type TreeStatus struct {
	// the revision of this node's latest comparison with others; 0: there was none
	Compared int64 `json:"compared_rev,omitempty"`
	// the nodes whose trees differ from that of a majority of the members
	Odd []NodeName `json:"odd,omitempty"`
	// Disputed has the nodes of a comparison in which the trees differed, and no majority of the members
	// had the same tree.
	Disputed []NodeName `json:"disputed,omitempty"`
	// Unconfirmed has the nodes that discarded a differing tree when they started, although no majority
	// of the members had contradicted that tree.
	Unconfirmed []NodeName `json:"unconfirmed,omitempty"`
	// how often this node has received another value for a log entry than it had learned
	Contradictions int64 `json:"contradictions,omitempty"`
}

// NodeName identifies a node.
type NodeName struct {
	ID   string `json:"id"`
	Addr string `json:"addr"`
}

// IsOdd reports whether the tree of the node id differs from that of a majority of the members.
func (s TreeStatus) IsOdd(id string) bool {
	return slices.ContainsFunc(s.Odd, func(n NodeName) bool { return n.ID == id })
}
