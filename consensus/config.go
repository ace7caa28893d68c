package consensus

import (
	"slices"

	"github.com/ha/doozer/consensus/internal/detector"
)

// MaxMembers is the largest number of members. A membership with more of them, or with none, has no
// effect.
const MaxMembers = detector.MaxMembers

// The members are files in the tree. A change at s is an ordinary write, and takes effect at s +
// alpha. That entry counts as in use, so all members skip to it at once. A snapshot at a contains
// the configs of (a, a + alpha], because the tree at a does not have them.

// Membership is the set of members from a seqn on.
type Membership struct {
	From    int64
	Members []ID
}

// config is the internal form of a Membership. It applies from the seqn config.from until the next
// config begins.
type config struct {
	from  int64
	nodes []*node // sorted by id, without duplicates; never empty
	self  int     // this node's index in nodes, or -1

	group *detector.Group // the same nodes, as the failure detector knows them
}

// suspects returns the suspect members.
func (c *config) suspects() members { return members(c.group.Suspects()) }

// quorum returns the size of the smallest majority of c.
func quorum(c *config) int { return len(c.nodes)/2 + 1 }

// place returns x's index in c.nodes, or -1.
func (c *config) place(x *node) int { return slices.Index(c.nodes, x) }

// owner returns the only member that may nominate a new mutation at s.
func (c *config) owner(s int64) *node { return c.coordinator(s, 1) }

// coordinator returns the node that owns round r of s.
func (c *config) coordinator(s, r int64) *node {
	return c.nodes[(s+r-1)%int64(len(c.nodes))]
}

// nextOwned returns the lowest seqn at or above s that this node owns, assuming that c applies to all
// those seqns. This node must be a member of c.
func (c *config) nextOwned(s int64) int64 {
	n := int64(len(c.nodes))
	return s + ((int64(c.self)-s)%n+n)%n
}

// nextOwnRound returns the lowest round of s above r that belongs to this node, which must be a
// member.
func (c *config) nextOwnRound(s, r int64) int64 {
	n := int64(len(c.nodes))
	return r + 1 + ((int64(c.self)-(s+r))%n+n)%n
}

// configs are the configs that this node knows, in ascending order of from. They cover its window,
// and the first one covers the first seqn of the window.
type configs []config

// at returns config(s), for s in the window.
func (cs configs) at(s int64) *config {
	for i := len(cs) - 1; i > 0; i-- {
		if cs[i].from <= s {
			return &cs[i]
		}
	}
	return &cs[0]
}

// setConfigs sets the list of configs to old, followed by the added memberships. It drops the configs
// that end before the window, and passes the result to the failure detector.
func (m *Machine) setConfigs(old configs, added []Membership) {
	m.configs = old
	for _, ms := range added {
		m.addConfig(ms)
	}
	m.pruneConfigs()

	groups := make([]*detector.Group, len(m.configs))
	for i := range m.configs {
		groups[i] = m.configs[i].group
	}
	m.detector.SetGroups(groups)
}

// addConfig appends a membership to the list of configs. It ignores a membership that is empty, too
// large, or equal to the previous one.
func (m *Machine) addConfig(ms Membership) {
	ids := slices.Clone(ms.Members)
	slices.Sort(ids)
	ids = slices.Compact(ids)
	if len(ids) == 0 || len(ids) > MaxMembers {
		return
	}

	c := config{from: ms.From, self: slices.Index(ids, m.cfg.Self)}
	var peers []*detector.Peer
	for _, id := range ids {
		x := m.nodeByID(id)
		if !m.isMember(x) {
			x.NoteJoined()
		}
		c.nodes, peers = append(c.nodes, x), append(peers, x.Peer)
	}
	c.group = detector.NewGroup(peers)

	if n := len(m.configs); n > 0 {
		last := &m.configs[n-1]
		if c.from <= last.from {
			panic("consensus: configs out of order")
		}
		if slices.Equal(last.nodes, c.nodes) {
			return
		}
	}
	m.configs = append(m.configs, c)
}

// ended counts the configs that end before seqn lo.
func (cs configs) ended(lo int64) int {
	i := 0
	for i+1 < len(cs) && cs[i+1].from <= lo {
		i++
	}
	return i
}

// pruneConfigs drops the configs that end before the window.
func (m *Machine) pruneConfigs() {
	if n := m.configs.ended(m.win.lo); n > 0 {
		m.configs = slices.Delete(m.configs, 0, n)
		m.forgetNodes()
	}
}

// Configs returns the configs that a snapshot at the applied seqn has to contain. They do not
// follow from the tree at that seqn.
func (m *Machine) Configs() []Membership {
	var out []Membership
	for i := range m.configs {
		c := &m.configs[i]
		ms := Membership{From: c.from}
		for _, x := range c.nodes {
			ms.Members = append(ms.Members, x.id)
		}
		out = append(out, ms)
	}
	return out
}

// isMember reports whether x is in any config that this node knows.
func (m *Machine) isMember(x *node) bool {
	for i := range m.configs {
		if m.configs[i].place(x) >= 0 {
			return true
		}
	}
	return false
}

// currentConfig returns the config of the first seqn that is not applied. It decides which members
// are partitioned.
func (m *Machine) currentConfig() *config { return &m.configs[0] }
