package server

import (
	"context"
	"io"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/followers"
	"github.com/ha/doozer/internal/api/load"
	"github.com/ha/doozer/proto"
)

// This file lists who follows a path, and passes asks and reports between mirrors and package followers.

// serveWatchers answers with the watches of some paths at all nodes.
func (c *conn) serveWatchers(i int32) error {
	q, err := api.DecodeWatchersQuery(c.call.Value)
	if err != nil {
		return err
	}
	who := c.who
	return c.startStream(i, func(ctx context.Context) error {
		if err := c.takeTurn(ctx, i, c.srv.limits.WatchersBytes()); err != nil {
			return err
		}
		if err := api.CheckWatchersQuery(c.cfg.Store.View(), who.User(), q); err != nil {
			return err
		}
		c.pauseTurn(i)
		list, err := api.ListWatchers(ctx, c.cfg.Node, c.cfg.Store, who, q)
		if err != nil {
			return err
		}
		if err := api.SendWatchers(list, func(part []byte) error {
			if !c.awaitSend(i, &reply{flags: valid, value: part}) {
				return context.Canceled
			}
			return nil
		}); err != nil {
			return err
		}
		return io.EOF
	})
}

// serveReport receives the report of a mirror. Only a refusal has a response, which would wake the program for
// nothing. A report for a watch that has ended is no error, since it can cross the watch's end.
func (c *conn) serveReport(i int32) error {
	if !c.call.All(proto.HasOtherTag | proto.HasValue) {
		return missingArg("other_tag or value")
	}
	var report proto.MirrorReport
	if report.UnmarshalVT(c.call.Value) != nil {
		return otherError("the value of REPORT is not a MirrorReport")
	}
	if err := api.CheckReport(&report); err != nil {
		return err
	}
	c.findFollower(c.call.OtherTag).Report(&report)
	c.release(i)
	return nil
}

// findFollower returns the entry of the watch with a tag, or nil.
func (c *conn) findFollower(tag int32) *followers.Entry {
	c.mu.Lock()
	defer c.mu.Unlock()
	if i := c.requests.find(tag); i != none && c.requests.all[i].running != nil {
		if w, ok := c.requests.all[i].running.task.(*watchStream); ok {
			return &w.follower
		}
	}
	return nil
}

// describeFollower returns the follower that sends the current request. Only the reader may call it.
func (w *watchStream) describeFollower() followers.Follower {
	if string(w.call.Program) != w.program {
		w.program = string(w.call.Program[:min(len(w.call.Program), proto.MaxProgram)])
	}
	f := followers.Follower{
		Program: w.program, Addr: hostAddr(w.pc.RemoteAddr()), User: w.who.Name(), Port: load.TCP,
		Glob: w.request.Glob, OneFile: w.request.OneFile,
	}
	if !w.request.OneChange {
		f.Mirror = string(w.call.Mirror)
	}
	return f
}

// sendAsk asks the watch's mirror for a report, unless rev is 0. It returns false if the stream has ended.
func (w *watchStream) sendAsk(rev int64) bool {
	if rev == 0 {
		return true
	}
	defer w.pc.Flush()
	return w.awaitSend(w.index, &reply{flags: valid | isAsk, rev: rev})
}
