package client

import (
	"context"
	"encoding/json"
	"time"

	"github.com/ha/doozer/client/internal/conn"
	"github.com/ha/doozer/proto"
)

// Past is [At], also for a revision that only the journal of a node still has. A journal can take
// seconds to answer, and usually goes back a week.
func Past(rev int64) ReadOption { return ReadOption{rev: rev, at: true, past: true} }

// RevAt returns the revision that the tree had at a moment of the cluster's time. Read the
// files with [Past]. If neither the history nor the journal of the node goes back so far, the
// client asks other nodes, and then returns [ErrTooLate], whose text says how far they go.
func (c *Client) RevAt(ctx context.Context, at time.Time, opts ...ReadOption) (rev int64, err error) {
	cl := c.pooledCall(proto.Request_REV)
	setRead(&cl.Request, opts)
	cl.Msg.Time = new(at.UnixMilli())
	return c.askPastRev(ctx, cl)
}

// LastChange returns the revision of the latest change of a file, or of any file below a directory.
// That can be a deletion. If there is no file, and neither the history nor the journal of the node
// has a deletion, the error is [ErrNoEnt]. Other errors are those of [Client.RevAt].
func (c *Client) LastChange(ctx context.Context, path string) (rev int64, err error) {
	cl := c.readCall(proto.Request_REV, path, nil)
	cl.Msg.Past = &isTrue
	return c.askPastRev(ctx, cl)
}

func (c *Client) askPastRev(ctx context.Context, cl *conn.Call) (rev int64, err error) {
	r, err := c.do(ctx, cl)
	if err != nil {
		return 0, err
	}
	return r.Rev, nil
}

// Log returns the newest changes that pass a filter, of the files that match a glob, or lie at or
// below a path. It searches the history and then the journal of one node, which can take long. The
// next page has the filter [proto.LogFilter.After].
func (c *Client) Log(ctx context.Context, path string, f proto.LogFilter, opts ...ReadOption) (*proto.LogPage, error) {
	filter, err := json.Marshal(f)
	if err != nil {
		return nil, conn.CallError(proto.Request_LOG, path, err)
	}
	cl := c.readCall(proto.Request_LOG, path, opts)
	cl.Msg.Value, cl.Msg.Past = filter, &isTrue
	r, err := c.do(ctx, cl)
	if err != nil {
		return nil, err
	}

	page := new(proto.LogPage)
	err = json.Unmarshal(r.Value, page)
	if err != nil {
		return nil, conn.CallError(proto.Request_LOG, path, err)
	}
	return page, nil
}
