package web

import (
	"cmp"
	"context"
	"time"

	"github.com/ha/doozer/internal/durable"
	"github.com/ha/doozer/server"
)

// trackerOf returns the tracker of a node whose writes can be durable, or nil.
func trackerOf(n Node) *durable.Tracker {
	if d, ok := n.(interface{ Durable() *durable.Tracker }); ok {
		return d.Durable()
	}
	return nil
}

// awaitDurable returns when the client may learn that its write, at revision rev, had the result err.
func (s *Server) awaitDurable(ctx context.Context, rev int64, err error, need durable.Need) error {
	if !s.durable.IsOn() || !s.durable.MustWait(need, err) {
		return err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, s.durable.WriteLimit, durable.NotInTime(rev))
	defer cancel()
	await := s.durable.AwaitByDefault
	if need == durable.OnDisk && err == nil {
		await = s.durable.Await
	}
	return cmp.Or(err, await(ctx, s.durable.NeededRev(rev, err != nil)))
}

// awaitShown returns when clients may see the state of the files that match a glob at a revision. If that takes too long, it
// returns server.ErrNoQuorum, as for other reads.
func (s *Server) awaitShown(ctx context.Context, glob string, rev int64) error {
	if s.durable.IsShown(glob, rev) {
		return nil
	}
	ctx, cancel := context.WithTimeoutCause(ctx, s.durable.ReadLimit, server.ErrNoQuorum)
	defer cancel()
	return s.durable.AwaitShown(ctx, glob, rev)
}

// savingTime returns how long a request waits for the journals.
func (s *Server) savingTime() time.Duration {
	if !s.durable.IsOn() {
		return 0
	}
	return s.durable.WriteLimit
}

// isSaved reports whether the state at a revision is on disk before the time until. Without journals it reports true.
func (s *Server) isSaved(ctx context.Context, rev int64, until time.Time) bool {
	if !s.durable.IsOn() {
		return true
	}
	ctx, cancel := context.WithDeadline(ctx, until)
	defer cancel()
	return s.durable.Await(ctx, s.durable.LastChange(rev)) == nil
}
