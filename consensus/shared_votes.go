package consensus

// A journal saves an entry when its member applies it. If members learn a mutation only by LEARN, a
// durable write therefore takes two round trips: one for the votes, and one for LEARN and the reports
// that the journals have saved the entry. So under low load a distant member shares its vote: it sends
// a vote in round 1, and its skips, to all members that need it. Each member counts these votes as the
// owner does, and learns the mutation at about the same time.
//
// This is safe because a value is chosen by the votes, whichever node counts them. A member learns the
// value at s if
//
//   - it has itself voted in round 1 of s, so that it has the only value of that round, and
//   - a majority of config(s) has voted in round 1, and so have the holders that these votes name. That
//     is the holder rule, by the same function as for a coordinator.
//
// The owner's vote is in its first NOMINATE. A shared vote is never repeated: LEARN follows in any case.

// countFirstVotes counts the owner's vote and this node's own in round 1 of s, and learns the mutation
// if they suffice. A distant member also shares its vote while the load is low. This node has just voted
// for the owner's NOMINATE, whose vote named the read lease holders in held.
func (m *Machine) countFirstVotes(s int64, in *instance, c *config, owner *node, held members) {
	own := m.readLeaseHolders(c)
	if m.detector.IsDistant() && m.hasLowLoad() {
		for _, x := range c.nodes {
			if x != owner && x != m.self && m.isNeededBy(x) {
				m.send(x, Message{Kind: Vote, Lo: s, Hi: s + 1, Round: 1, Num: int64(own), Flag: true})
				x.wantSkip = true
			}
		}
	}
	if m.isChosenBy(c, owner, held) {
		m.learnValue(s, in.vval, owner)
		return
	}
	m.countSharedVote(s, in, c, c.place(owner), held)
	m.countSharedVote(s, in, c, c.self, own)
}

// onSharedVote counts the votes of x in rounds that other members coordinate.
func (m *Machine) onSharedVote(x *node, msg *Message) {
	if msg.Round != 1 {
		return
	}
	for s := max(msg.Lo, m.win.lo); s < min(msg.Hi, m.win.hi+1); s++ {
		if c := m.configs.at(s); !m.win.isLearned(s) && c.place(x) >= 0 {
			m.countSharedVote(s, m.win.at(s), c, c.place(x), members(msg.Num))
		}
	}
}

// countSharedVote counts a vote in round 1 of s, which another member coordinates. It borrows in.coord
// for the tally, as long as this node has opened no round at s. Opening a round clears the tally.
func (m *Machine) countSharedVote(s int64, in *instance, c *config, from int, held members) {
	if in.coord.round == 0 && in.coord.addVote(from, held, len(c.nodes)) && in.vrnd == 1 {
		m.learnValue(s, in.vval, c.owner(s))
	}
}
