package consensus

import "time"

// A member can shut down without a membership change. The others notice the end of its links at once,
// and fill its slots within a few round trips. Three things would cost them more, so the member retires
// first:
//
//   - Writes wait for the silent holder of a read lease until the lease ends. A retired member
//     requests none.
//   - The outcome of a forwarded mutation is unknown if the member that received it exits. A retired
//     member refuses such mutations, so that they go to another member. It also announces that, since
//     a mutation that arrives in its last moment would get no refusal.
//   - The filler leaves out slots that it knows to be skipped, and the other members may not know them.
//     A retired member tells its skips to all.
//
// A retired member still votes. It stops voting for other members' new mutations only after a separate
// call, Machine.Abstain. Safety depends on neither step: a member may always refuse a forwarded
// mutation, and a withheld vote looks like a lost message. Read leases stay safe too. A holder's reads
// wait for the mutations that it has voted for, so they do not wait for one from which it abstains.
// But while its read leases count, no mutation is chosen without its vote (the holder rule: see
// read_lease.go).

// retirement records how far a member's graceful shutdown has come.
type retirement struct {
	begun    bool
	abstains bool  // this node votes for no mutation above lastVote
	lastVote int64 // highestVoted when this node began to abstain
}

// Retire prepares the shutdown of a member that stays in the config. It returns the time after which no
// write waits for this node, unless the others need it for a quorum.
func (m *Machine) Retire() time.Duration {
	m.retirement.begun = true
	for _, x := range m.nodes {
		m.announceRetirement(x)
	}
	if m.cfg.ReadLease <= 0 || len(m.currentConfig().nodes) == 1 {
		return 0
	}
	length := m.cfg.ReadLease
	for _, x := range m.nodes {
		if x.IsHeard() && m.isMember(x) {
			length = max(length, m.readLeaseLength(x))
		}
	}
	return time.Duration(scaleDuration(length, 1+ClockError) + m.detector.Network().Farthest)
}

// announceRetirement tells x to forward nothing to this node, if it has retired. Nodes of version
// 1.0 and before ignore that, since no mutation has the number 0.
func (m *Machine) announceRetirement(x *node) {
	if m.retirement.begun && x != m.self && x.IsLinked() {
		m.send(x, Message{Kind: ForwardRefused})
	}
}

// Abstain ends this node's votes for new mutations of other members. It returns the highest seqn at
// which a mutation may be chosen with this node's vote. So a driver that saves the log up to that seqn
// has saved every write that depends on this node. The node still learns, and skips its slots.
func (m *Machine) Abstain() (lastVote int64) {
	if !m.retirement.abstains {
		m.retirement.abstains, m.retirement.lastVote = true, m.highestVoted
	}
	return m.retirement.lastVote
}

// abstainsFrom reports whether this node withholds its vote for a value at s because it is shutting
// down: see Abstain. That also applies to the rounds above round 1 that this node coordinates.
func (m *Machine) abstainsFrom(s int64, value []byte) bool {
	return m.retirement.abstains && value != nil && s > m.retirement.lastVote
}
