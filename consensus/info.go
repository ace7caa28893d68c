package consensus

// Info is what a Machine knows about its cluster, for monitoring and for maintaining the
// membership.
type Info struct {
	Now            int64 // the time of the latest input
	Applied        int64
	Use            int64 // the highest seqn in use
	Member         bool  // this node is a member at the next seqn
	Writable       bool  // this node owns slots in its window, so it can nominate mutations
	Members        []MemberInfo
	Quorum         int          // the number of members that form a quorum
	Followers      []MemberInfo // registered nodes with a link to this one that are not members at any known seqn
	Contradictions int64        // received values that differ from the learned ones: must be 0
	SlowNetwork    bool         // even the nearest quorum answers late, so the timeouts are longer
	Forwarded      int64        // mutations that this node forwarded as a slow or remote member
	Lag            int64        // for how long this node has lacked an entry that another one has applied
	Strained       bool         // a member is sick, or has been slower than the others for seconds, as under a full load
}

// MemberInfo is what a Machine knows about a member at the next seqn, or about a follower.
type MemberInfo struct {
	ID    ID
	Heard int64 // when the node's last message arrived; for the local node, now
	// Links counts the members that have a two-way link to this member, including the member itself. For
	// a follower, it counts the members that the follower hears.
	Links   int
	Suspect bool
	Slow    bool  // the member is sick: a quorum finds it repeatedly late, and does not wait for it
	Late    bool  // at least one other member finds this member repeatedly late
	Answer  int64 // the median round-trip time to the node, or 0 if unknown
	Applied int64 // the last seqn that the node has applied, by its latest heartbeat
	// Lag is how long the node has lacked an entry that the local node has applied. For the local node,
	// it is how long it has lacked an entry that any other node has applied.
	Lag    int64
	Behind bool // the member cannot keep up, and has been lagging for seconds
}

// Info returns a copy of the present state.
func (m *Machine) Info() Info {
	c := m.currentConfig()
	info := Info{
		Now: m.now, Applied: m.applied, Use: m.highestInUse,
		Member: c.self >= 0, Writable: !m.isFollower(),
		Quorum: quorum(c), Contradictions: m.contradictions, SlowNetwork: m.detector.Network().IsSlow,
		Forwarded: m.forwards.asDelayer, Lag: m.self.Lag(),
	}

	for _, x := range c.nodes {
		status := x.Status()
		mi := MemberInfo{ID: x.id, Heard: x.HeardAt(), Links: status.Links, Suspect: x.IsSuspect(),
			Slow: x.IsSick(), Late: status.Late, Answer: x.RTT().Usual, Applied: x.Applied(),
			Lag: x.Lag(), Behind: status.Behind}
		if x == m.self {
			mi.Heard, mi.Applied = m.now, m.applied
		}
		info.Strained = info.Strained || x.IsSlow()
		info.Members = append(info.Members, mi)
	}

	for _, x := range m.nodes {
		if x == m.self || !x.IsLinked() || !x.vouched || m.isMember(x) {
			continue
		}
		f := MemberInfo{ID: x.id, Heard: x.HeardAt(), Suspect: x.IsSuspect(), Applied: x.Applied(), Lag: x.Lag()}
		for _, y := range c.nodes {
			if x.Hears(y.Peer) {
				f.Links++
			}
		}
		info.Followers = append(info.Followers, f)
	}
	return info
}

// InFlight returns the number of seqns that are in use, as far as this node knows, and not applied
// here.
func (m *Machine) InFlight() int64 { return max(0, m.highestInUse-m.applied) }

// Hearing maps each member that this node hears to the other members that this member hears. If this
// node is a member, the map has an entry for it too.
func (m *Machine) Hearing() map[ID][]ID {
	members, hears := m.currentConfig().nodes, make(map[ID][]ID)
	for _, x := range members {
		if !x.IsHeard() {
			continue
		}
		hears[x.id] = []ID{}
		for _, y := range members {
			if y != x && x.Hears(y.Peer) {
				hears[x.id] = append(hears[x.id], y.id)
			}
		}
	}
	return hears
}

// IsWeak reports whether the node id is sick, or has been lagging for longer than Config.LagTime.
func (m *Machine) IsWeak(id ID) bool {
	x := m.byID[id]
	return x != nil && x.IsWeak()
}

// HearsQuorum reports whether this node hears a majority of the members, and is not partitioned.
func (m *Machine) HearsQuorum() bool {
	return !m.self.IsPartitioned() && m.holdsForQuorum(func(x *node) bool { return x == m.self || x.IsHeard() })
}
