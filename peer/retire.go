package peer

import (
	"context"
	"time"
)

// This file has the methods that package membership calls when a member shuts down, but keeps its slot.

// Retire lets the other members continue without waiting for this member, which is about to stop. It
// returns how long that takes.
func (n *node) Retire(ctx context.Context) time.Duration {
	takes, _ := askLoop(ctx, n, func(l *loop) time.Duration { return l.machine.Retire() })
	return takes
}

// Abstain ends this node's votes for writes, and returns the highest revision that it has voted for.
func (n *node) Abstain(ctx context.Context) (lastVote int64) {
	lastVote, _ = askLoop(ctx, n, func(l *loop) int64 { return l.machine.Abstain() })
	return lastVote
}

// IsSaved reports whether a majority of the journals has the writes of clients up to a revision.
func (n *node) IsSaved(rev int64) bool { return n.durable.Rev() >= n.durable.LastChange(rev) }
