package consensus

import "slices"

// A node fetches a snapshot when the entries that it lacks are no longer stored. After a pause or a
// partition it does so at once. A node that fell behind while it ran would fall behind again, and
// each copy costs the sender. So it waits until the load is light or has dropped, which includes
// a log that has stopped for it. Its own capacity may return too, so it also tries after a pause,
// which doubles.

// copying is the part of a Machine with the time of its next snapshot.
type copying struct {
	lostAt      int64 // the learnedIndex after which this node last found that the log is no longer stored
	after       int64 // it fetches no snapshot before
	pause       int64 // the length of the last wait
	copiedAt    int64 // when it last installed a snapshot
	inRow       int   // the snapshots that it has installed without keeping up in between
	highestLoad int64 // that BEHIND has reported during the wait
}

const (
	minCopyPause = 9 // times Config.LagTime: by default 20 s
	maxCopyPause = 16 * minCopyPause
	loadShare    = 4       // the load is measured over this part of Config.LagTime
	loadDrop     = 4       // a load has dropped when it is this part of the highest one
	lightLoad    = 8 << 10 // bytes in that time; heartbeats take more

	// freeCopies is the number of snapshots in a row that do not wait. The first one may have taken
	// so long that the log has moved on.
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

// hasSourceAheadOf reports whether another member has applied more than x, and gets its turn as this
// node's source. x may then be stuck, so that its load says nothing about the cluster's.
func (m *Machine) hasSourceAheadOf(x *node) bool {
	return slices.ContainsFunc(m.currentConfig().nodes, func(y *node) bool {
		return y.Applied() > x.Applied() && y != m.self && y.IsHeard() && !y.IsSick() && m.isHeardBy(y)
	})
}

// planCopy sets the time of the next snapshot, when this node has just lost the log.
func (m *Machine) planCopy() {
	c, lagTime := &m.copying, int64(m.cfg.LagTime)
	c.lostAt = m.learnedIndex
	if m.now < c.after {
		return // further entries have arrived during the wait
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

// copyGain is how many times larger than the tree, and than a subscriber's window, its backlog has to
// be for a copy, which costs the subscriber its history.
const copyGain = 8

// shouldCopy reports whether all writes wait for the subscriber x, and a snapshot would end that far
// sooner than the entries from lo on.
func (m *Machine) shouldCopy(x *node, lo int64) bool {
	return m.treeBytes > 0 && m.awaitsLaggingMember() && x.Status().Behind &&
		m.log.bytesIn(lo, m.applied+1) > copyGain*max(m.treeBytes, x.sub.window())
}
