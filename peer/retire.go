package peer

import (
	"context"
	"time"
)

// What package membership needs from a member that ends and keeps its slot.

// Retire makes the other members independent of this one. It returns how long that takes.
func (n *node) Retire(ctx context.Context) time.Duration {
	takes, _ := askLoop(ctx, n, func(l *loop) time.Duration { return l.machine.Retire() })
	return takes
}

// Abstain ends this node's votes for writes, and returns the highest revision that it has voted
// for. While the reports of journals count only in the tree, the node has to vote for these. Then
// it continues to vote, and returns the revision that it has applied.
func (n *node) Abstain(ctx context.Context) (lastVote int64) {
	if n.durable.NeedsTree() {
		return n.st.View().Applied()
	}
	lastVote, _ = askLoop(ctx, n, func(l *loop) int64 { return l.machine.Abstain() })
	return lastVote
}

// IsSaved reports whether a majority of the journals has the writes of clients up to a revision.
func (n *node) IsSaved(rev int64) bool { return n.durable.Rev() >= n.durable.LastChange(rev) }
