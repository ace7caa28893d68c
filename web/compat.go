package web

import (
	"cmp"
	"context"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/audit"
	"github.com/ha/doozer/internal/durable"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// Other programs implement Node, so that interface cannot get more methods. This file decides what
// happens with a Node that lacks the methods for users, journals or limits. peer.Local has all of
// them.

// userNode is a Node that knows the users in its tree. Other nodes have none.
type userNode interface {
	Users() *rights.Users
	// CommitAs is Node.Commit for a client that may not write everything.
	CommitAs(ctx context.Context, who *rights.Login, mutation []byte) (rev int64, err error)
}

// usersOf returns the users in the tree of a node. node may be nil.
func usersOf(node Node) *rights.Users {
	if node, ok := node.(userNode); ok {
		return node.Users()
	}
	return new(rights.Users)
}

// canCommitAs reports whether a node can take the writes of a client. A node that does not know
// users checks no rights, so it takes only those of administrators.
func canCommitAs(node Node, who *rights.Login) bool {
	_, checksRights := node.(userNode)
	return checksRights || who.User().IsAdmin()
}

// gatheringNode is a node that can delay a write, to batch it with other writes.
type gatheringNode interface {
	CommitGathered(ctx context.Context, who *rights.Login, mutation []byte, mayWait time.Duration) (int64, error)
}

// failoverNode is a node that accepts writes with ids, which clients can safely repeat. If a Node lacks
// these methods, its answers omit the header Doozer-Stamp, without which clients send no ids.
type failoverNode interface {
	CommitOnce(ctx context.Context, who *rights.Login, mutation []byte, id store.WriteID) (rev int64, err error)
	Spread() time.Duration
}

// commitAs commits a mutation for a client for which canCommitAs is true.
func commitAs(
	ctx context.Context, node Node, who *rights.Login, mutation []byte, mayWait time.Duration,
) (rev int64, err error) {
	if node, ok := node.(gatheringNode); ok && mayWait > 0 {
		return node.CommitGathered(ctx, who, mutation, mayWait)
	}
	if node, ok := node.(userNode); ok {
		return node.CommitAs(ctx, who, mutation)
	}
	return node.Commit(ctx, mutation)
}

// trackerOf returns a node's tracker of durable revisions. It returns nil if node is nil or has no
// tracker. Then no write can be durable.
func trackerOf(node Node) *durable.Tracker {
	if node, ok := node.(interface{ Durable() *durable.Tracker }); ok {
		return node.Durable()
	}
	return nil
}

// limitsOf returns the limits that the server shares with a node. If node is nil or has no limits, or if
// maxStreams is set, it returns new limits for this server alone.
func limitsOf(node Node, maxStreams int) *api.Limits {
	if node, ok := node.(interface{ Limits() *api.Limits }); ok && maxStreams == 0 && node.Limits() != nil {
		return node.Limits()
	}
	return ownLimits(cmp.Or(maxStreams, DefaultMaxStreams))
}

// journalsNode is a Node that knows the journals of the other nodes, by node id.
type journalsNode interface {
	Journals() map[string]*proto.OwnJournal
}

// loadNode is a Node that can list the clients of its cluster.
type loadNode interface {
	Clients(ctx context.Context) *proto.Load
}

// auditOf returns the audit log of a node. If node is nil or has no audit log, it returns a log that
// writes to warn.
func auditOf(node Node, warn func(string, ...any)) *audit.Log {
	audited, ok := node.(interface{ Audit() *audit.Log })
	if ok && audited.Audit() != nil {
		return audited.Audit()
	}
	return &audit.Log{Warn: warn}
}
