package client

import (
	"context"
	"fmt"

	"github.com/ha/doozer/client/internal/conn"
	"github.com/ha/doozer/proto"
)

// Watchers lists the watches and mirrors that follow some paths, on all nodes and ports. If the query has AskMs,
// the nodes first ask the mirrors whether they run its revision. Paths that the caller may not write add no rows,
// and the error matches [ErrPermission] if it may write none. Watchers needs a node of release 1.12.0 or later:
// see [ErrOldNodes].
func (c *Client) Watchers(ctx context.Context, query *proto.WatchersQuery) (*proto.Watchers, error) {
	encoded, err := query.MarshalVT()
	if err != nil {
		return nil, conn.CallError(proto.Request_WATCHERS, "", err)
	}
	cur := &watchersCursor{query: encoded}
	for _, err := range c.conns.Replies(ctx, c.conns.Cluster(), cur) { // the cursor takes the rows
		if err != nil {
			return nil, conn.CallError(proto.Request_WATCHERS, "", err)
		}
	}
	if cur.err != nil {
		return nil, conn.CallError(proto.Request_WATCHERS, "", cur.err)
	}
	return cur.list, nil
}

// watchersCursor collects the answers to WATCHERS. No node can continue the list of another one, so each request
// begins a new list.
type watchersCursor struct {
	query []byte
	list  *proto.Watchers
	err   error // why an answer could not be decoded
}

// FillRequest implements conn.Cursor.
func (c *watchersCursor) FillRequest(q *conn.Request) {
	q.SetVerb(proto.Request_WATCHERS)
	q.Msg.Value, c.list, c.err = c.query, new(proto.Watchers), nil
}

// NoteReply implements conn.Cursor.
func (c *watchersCursor) NoteReply(r *conn.Reply) bool {
	if err := c.list.UnmarshalVT(r.Value); err != nil { // it appends to the lists
		c.err = fmt.Errorf("cannot decode the node's response: %w", err)
	}
	return false
}

// MayMove implements conn.Cursor.
func (c *watchersCursor) MayMove() bool { return false }

// IsCostlyToResume implements conn.Cursor.
func (c *watchersCursor) IsCostlyToResume() bool { return false }
