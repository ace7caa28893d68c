package consensus

import "slices"

// A node fetches a snapshot (a copy) when the entries that it lacks are no longer stored. After a pause
// or a partition it does so at once. A node that fell behind while it was running would fall behind
// again, and each snapshot burdens the sender. So such a node waits until the write load is light or has
// dropped, as it does when all writes wait for this node. The node itself may become faster too, so it
// also tries after a backoff, which doubles each time.

// copying is the state that decides when this node may fetch its next snapshot.
type copying struct {
	lostAt      int64 // learnedIndex when this node last found that the next entries are no longer stored
	after       int64 // the earliest time for the next snapshot
	pause       int64 // the length of the last backoff
	copiedAt    int64 // when this node last installed a snapshot
	inRow       int   // snapshots installed in a row, without keeping up in between
	highestLoad int64 // the highest load in a BEHIND message during the backoff
}

const (
	minCopyPause = 9 // the shortest backoff between snapshots, in units of Config.LagTime: by default 20 s
	maxCopyPause = 16 * minCopyPause
	loadShare    = 4 // the load is measured over Config.LagTime/loadShare
	loadDrop     = 4 // the load has dropped when it is at most highestLoad/loadDrop
	// lightLoad is the number of bytes applied in one measuring period up to which the write load counts
	// as light. Heartbeats alone put more bytes on the network in that time.
	lightLoad = 8 << 10

	// freeCopies is the number of snapshots in a row that a node fetches without a backoff. The first
	// snapshot may take so long that the entries after it are no longer stored.
	freeCopies = 2
)

// sendBehind tells x that this node no longer stores what x lacks, and how high the load is.
func (m *Machine) sendBehind(x *node) {
	m.send(x, Message{Kind: Behind, Lo: m.log.floor, Num: m.recentLoad()})
}

// recentLoad returns the bytes that this node has applied lately.
func (m *Machine) recentLoad() int64 {
	before := m.detector.AppliedBefore(m.now - int64(m.cfg.LagTime)/loadShare)
	return m.log.bytesIn(before+1, m.applied+1)
}

// onBehind handles BEHIND: x no longer stores what this node lacks, so this node needs a snapshot.
func (m *Machine) onBehind(x *node, msg *Message) {
	if m.learnedIndex >= msg.Lo {
		return
	}
	c := &m.copying
	if c.lostAt != m.learnedIndex {
		m.planCopy()
	}
	c.highestLoad = max(c.highestLoad, msg.Num)
	if msg.Num <= max(c.highestLoad/loadDrop, lightLoad) && !m.hasSourceAheadOf(x) {
		c.after = 0
	}
	if m.now >= c.after {
		m.out.Snapshot = x.id
	}
}

// hasSourceAheadOf reports whether another member has applied more than x, and could stream entries to
// this node instead. x may then be stuck, so that its load says nothing about the cluster's.
func (m *Machine) hasSourceAheadOf(x *node) bool {
	return slices.ContainsFunc(m.currentConfig().nodes, func(y *node) bool {
		return y.Applied() > x.Applied() && y != m.self && y.IsHeard() && !y.IsSick() && m.isHeardBy(y)
	})
}

// planCopy sets the earliest time for the next snapshot. It is called when this node finds that the
// entries it needs are no longer stored.
func (m *Machine) planCopy() {
	c, lagTime := &m.copying, int64(m.cfg.LagTime)
	c.lostAt = m.learnedIndex
	if m.now < c.after {
		return // a backoff is already running
	}
	c.highestLoad = 0
	if m.now-c.copiedAt > max(2*c.pause, minCopyPause*lagTime) {
		c.inRow, c.pause = 0, 0
	}

	fellWhileRunning := m.self.IsLagging() && m.now-m.progressAt < lagTime
	if fellWhileRunning || c.inRow >= freeCopies {
		c.pause = min(max(2*c.pause, minCopyPause*lagTime), maxCopyPause*lagTime)
		c.after = m.now + c.pause
	}
}

// noteCopy records that this node has installed a snapshot.
func (c *copying) noteCopy(now int64) {
	c.copiedAt, c.after = now, 0
	c.inRow++
}

// NoteTreeBytes says how large a snapshot of this node would be.
func (m *Machine) NoteTreeBytes(n int64) { m.treeBytes = n }

// copyGain decides when a subscriber should fetch a snapshot instead of entries: its backlog must be
// copyGain times larger than both the tree and its flow-control window. The factor is high because a
// snapshot costs the subscriber its history.
const copyGain = 8

// shouldCopy reports whether all writes wait for the subscriber x, and x would catch up far sooner from
// a snapshot than from the entries starting at lo.
func (m *Machine) shouldCopy(x *node, lo int64) bool {
	return m.treeBytes > 0 && m.awaitsLaggingMember() && x.Status().Behind &&
		m.log.bytesIn(lo, m.applied+1) > copyGain*max(m.treeBytes, x.sub.window())
}
