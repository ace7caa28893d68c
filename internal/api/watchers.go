package api

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/ha/doozer/internal/api/followers"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/sys/fields"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// maxAskTime limits WatchersQuery.AskMs. A client that waits for longer asks again.
const maxAskTime = 5 * time.Second

// The peak memory of a list of watchers is that of the connections to the other nodes, and of a row for each watch.
// The node knows only its own watches, so a row's bytes include those of the other nodes.
const (
	watcherListBytes = 2 << 20
	watcherRowBytes  = 2 << 10
)

// DecodeWatchersQuery decodes the value of WATCHERS. It counts the paths first, because a frame can have millions of
// empty ones, which need far more memory than their encoding.
func DecodeWatchersQuery(value []byte) (*proto.WatchersQuery, error) {
	const pathsField = 1
	paths, r := 0, fields.Read(value)
	for r.Next() {
		if r.Number == pathsField {
			paths++
		}
	}
	if paths > proto.MaxWatchersPaths {
		return nil, wrongPathCount(paths)
	}
	q := new(proto.WatchersQuery)
	if r.Err() != nil || q.UnmarshalVT(value) != nil {
		return nil, badQuery("the value of WATCHERS is not a WatchersQuery")
	}
	return q, nil
}

func wrongPathCount(n int) error {
	return badQuery("a query for watchers needs 1 to %d paths, and this one has %d", proto.MaxWatchersPaths, n)
}

// CheckWatchersQuery returns an error if a user may not send a query, or if the query is invalid. It drops the paths
// below which the user may write nothing.
func CheckWatchersQuery(v store.View, u *rights.User, q *proto.WatchersQuery) error {
	if n := len(q.Paths); n == 0 || n > proto.MaxWatchersPaths {
		return wrongPathCount(n)
	}
	if min(q.Rev, q.AskMs, q.GoneMs) < 0 {
		return badQuery("a query for watchers has no negative numbers")
	}
	for _, path := range q.Paths {
		if err := store.CheckPath(path); err != nil {
			return err
		}
	}
	if q.Paths = followers.WritablePaths(v, u, q.Paths); len(q.Paths) == 0 {
		return rights.ErrDenied
	}
	return nil
}

func badQuery(format string, args ...any) error {
	return &Problem{proto.Response_OTHER, fmt.Sprintf(format, args...), http.StatusBadRequest}
}

// WatchersBytes returns the memory for the Turn of ListWatchers. The caller pauses that Turn, since the list mostly
// waits for other nodes and for mirrors.
func (l *Limits) WatchersBytes() int { return watcherListBytes + watcherRowBytes*l.Followers.Len() }

// ListWatchers answers a query that CheckWatchersQuery has passed, with the watches at all nodes that the client may
// see.
func ListWatchers(
	ctx context.Context, node Node, st *store.Store, who *rights.Login, asked *proto.WatchersQuery,
) (*proto.Watchers, error) {
	begun := time.Now()
	q := &proto.WatchersQuery{Paths: asked.Paths, Rev: asked.Rev, AskMs: min(asked.AskMs, maxAskTime.Milliseconds())}
	if q.Rev == 0 && q.AskMs > 0 || q.Rev > st.View().Applied() {
		if err := node.Sync(ctx); err != nil {
			return nil, err
		}
	}
	if v := st.View(); q.Rev == 0 {
		q.Rev = max(v.Rev(), 1)
	} else if q.Rev > v.Applied() {
		return nil, badQuery("the cluster has not reached revision %d; its latest one is %d", q.Rev, v.Rev())
	}
	if asked.GoneMs > 0 {
		q.GoneMs = max(asked.GoneMs, asked.GoneMs+time.Since(begun).Milliseconds())
	}

	list := node.Watchers(ctx, q)
	list.Watchers = followers.Visible(ctx, st.View(), who.User(), q.Paths, list.Watchers)
	return list, ctx.Err()
}

// watchersPerPart is the most rows in one frame. With the longest glob, name and message they stay below
// proto.MaxFrame.
const watchersPerPart = 500

// SendWatchers encodes a list in one or more parts, and calls send with each.
func SendWatchers(list *proto.Watchers, send func(part []byte) error) error {
	part, rest := &proto.Watchers{Rev: list.Rev, Silent: list.Silent}, list.Watchers
	for {
		n := min(len(rest), watchersPerPart)
		part.Watchers, rest = rest[:n], rest[n:]
		encoded, err := part.MarshalVT()
		if err == nil {
			err = send(encoded)
		}
		if err != nil || len(rest) == 0 {
			return err
		}
		part.Silent = nil
	}
}

// CheckMirrorID returns an error unless id can be the id of a mirror.
func CheckMirrorID(id string) error {
	if len(id) > proto.MaxMirrorID || strings.ContainsFunc(id, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return badQuery("the id of a mirror has at most %d printable ASCII characters", proto.MaxMirrorID)
	}
	return nil
}

// CheckReport returns an error if a mirror's report is invalid.
func CheckReport(r *proto.MirrorReport) error {
	if r.Number < 1 || min(r.Checked, r.Rev, r.SinceMs) < 0 {
		return badQuery("a report needs a number from 1 on, and has no negative revision or time")
	}
	return nil
}
