package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/ha/doozer/client/internal/conn"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/proto"
)

// isTrue is the value of all flags in requests, so that they cost no allocation. It never changes.
var isTrue = true

// pooledCall returns a call for verb, to be passed to do. The writes of a durable client are durable.
func (c *Client) pooledCall(verb proto.Request_Verb) *conn.Call {
	cl := c.conns.PooledCall(verb)
	if c.durable && cl.IsWrite() && verb != proto.Request_CHECKIN {
		cl.Msg.Durable = &isTrue
	}
	return cl
}

// do makes a call, with the reason and the holder that ctx has for a write. The caller must not use cl afterwards.
func (c *Client) do(ctx context.Context, cl *conn.Call) (conn.Reply, error) {
	why, holder := reasonIn(ctx, &cl.Request), addHolder(ctx, &cl.Request)
	if why != nil {
		if why.err != nil {
			return conn.Reply{}, conn.CallError(cl.ShownVerb(), cl.Path, why.err)
		}
		cl.Msg.Reason = why.text
	}

	r, err := c.conns.Do(ctx, cl)
	if err == nil && why != nil && !r.Has(proto.Response_REASON_KEPT) {
		why.isDropped.Store(true)
	}
	if holder != nil {
		holder.noteWait(&r)
	}
	return r, err
}

// readCall returns a call that reads a file or directory.
func (c *Client) readCall(verb proto.Request_Verb, path string, opts []ReadOption) *conn.Call {
	cl := c.pooledCall(verb)
	cl.SetPath(path)
	setRead(&cl.Request, opts)
	return cl
}

// callAt returns a call with a path, a revision and, for some verbs, a value.
func (c *Client) callAt(verb proto.Request_Verb, path string, rev int64, value []byte) *conn.Call {
	cl := c.pooledCall(verb)
	cl.SetPath(path)
	cl.SetRev(rev)
	cl.Msg.Value = value
	return cl
}

// Get returns the value and revision of a file. If there is no file, the revision is [Missing] and
// the error nil. For a directory, the error is [ErrIsDir].
func (c *Client) Get(ctx context.Context, path string, opts ...ReadOption) (value []byte, rev int64, err error) {
	r, err := c.do(ctx, c.readCall(proto.Request_GET, path, opts))
	return r.Value, r.Rev, err
}

// GetFile is like [Client.Get], but also returns the file's metadata, and a [State] with the revision at
// which the tree was read. If there is no file, f.Rev is [Missing].
func (c *Client) GetFile(ctx context.Context, path string, opts ...ReadOption) (f File, is State, err error) {
	return c.awaitFile(ctx, c.fileCall(path, false, opts))
}

// fileCall returns a call that reads a file with its metadata.
func (c *Client) fileCall(path string, noValue bool, opts []ReadOption) *conn.Call {
	cl := c.readCall(proto.Request_GET, path, opts)
	cl.Msg.Full = &isTrue
	if noValue {
		cl.Msg.NoValue = &isTrue
	}
	return cl
}

// awaitFile makes or finishes a fileCall.
func (c *Client) awaitFile(ctx context.Context, cl *conn.Call) (f File, is State, err error) {
	path := cl.Path
	r, err := c.do(ctx, cl)
	if err != nil {
		return File{}, State{}, err
	}
	r.Path = path
	return newFile(&r), State{r.At, r.Changed}, nil
}

// Stat returns the length of a file in bytes and its revision, or the number of entries of a
// directory and [Dir]. If there is neither, it returns 0 and [Missing].
func (c *Client) Stat(ctx context.Context, path string, opts ...ReadOption) (length int, rev int64, err error) {
	r, err := c.do(ctx, c.readCall(proto.Request_STAT, path, opts))
	return int(r.Len), r.Rev, err
}

// TimeLeft returns for how long a file stays at least if no client writes it, and its whole TTL: see
// [Client.SetFor]. Both are 0 if the file is missing or has no TTL, and for a read of the past.
func (c *Client) TimeLeft(
	ctx context.Context,
	path string,
	opts ...ReadOption,
) (left, lifetime time.Duration, err error) {
	cl := c.readCall(proto.Request_STAT, path, opts)
	cl.Msg.Full = &isTrue
	r, err := c.do(ctx, cl)
	return time.Duration(r.TimeLeft) * time.Millisecond, time.Duration(r.Lifetime) * time.Millisecond, err
}

// Entry returns the name of a directory's entry number i, counted from 0 in byte order. If there
// are not so many, the error is [ErrRange]. At the latest revision this costs the node little,
// however long the directory is.
func (c *Client) Entry(ctx context.Context, dir string, i int, opts ...ReadOption) (name string, err error) {
	cl := c.readCall(proto.Request_GETDIR, dir, opts)
	cl.Offset = int32(i)
	cl.Msg.Offset = &cl.Offset
	r, err := c.do(ctx, cl)
	return r.Path, err
}

// Set writes a file, creates missing directories above it, and returns the new revision. A file keeps
// its session or its TTL, which begins again.
//
// Pass [Missing] to create a file, [Clobber] to write in any case, or a revision to compare-and-set: the
// error is [ErrRevMismatch] if the file was written or deleted after rev. That can be the file's revision
// from Get, or one of the whole tree. The latter also lets Set create a file that has been missing since
// then, as long as rev is in the node's history.
func (c *Client) Set(ctx context.Context, path string, rev int64, value []byte) (newRev int64, err error) {
	if needsCommit(ctx, proto.Step_SET, path, rev) {
		newRev, _, err = c.commitAs(ctx, proto.Request_SET, path, new(Txn).Set(path, rev, value))
		return newRev, err
	}
	r, err := c.do(ctx, c.callAt(proto.Request_SET, path, rev, value))
	return r.Rev, err
}

// Del deletes a file under the same condition as Set. So if several programs delete a file with the
// revision that they have read, one of them succeeds. With [Clobber], a missing file is no error.
// For the file of a session, or of a lock, see [Holder].
func (c *Client) Del(ctx context.Context, path string, rev int64) (err error) {
	if needsCommit(ctx, proto.Step_DEL, path, rev) {
		_, _, err = c.commitAs(ctx, proto.Request_DEL, path, new(Txn).Del(path, rev))
		return err
	}
	_, err = c.do(ctx, c.callAt(proto.Request_DEL, path, rev, nil))
	return err
}

// Rev returns the revision of the latest change to the store.
func (c *Client) Rev(ctx context.Context, opts ...ReadOption) (rev int64, err error) {
	cl := c.pooledCall(proto.Request_REV)
	setRead(&cl.Request, opts)
	r, err := c.do(ctx, cl)
	return r.Rev, err
}

// Nop commits an empty change, to test whether the cluster can commit writes.
func (c *Client) Nop(ctx context.Context) error {
	_, err := c.do(ctx, c.pooledCall(proto.Request_NOP))
	return err
}

// Self returns the id of the node that the client is connected to.
func (c *Client) Self(ctx context.Context) (id string, err error) {
	r, err := c.do(ctx, c.pooledCall(proto.Request_SELF))
	return string(r.Value), err
}

// Wait returns the first change, at revision rev or later, to a file that matches glob. Past
// changes count. If the nodes no longer have the history since rev, the error is [ErrTooLate]. A
// rev below 1 counts as 1. A path without wildcards stands for itself and all files below it.
func (c *Client) Wait(ctx context.Context, glob string, rev int64) (Event, error) {
	cl := c.callAt(proto.Request_WAIT, glob, rev, nil)
	if c.meansBelow(glob) {
		cl.SetVerb(proto.Request_FOLLOW)
		cl.SetPath(glob)
		cl.SetRev(max(rev, 1))
		cl.Limit, cl.Msg.Limit = 1, &cl.Limit
	}
	r, err := c.do(ctx, cl)
	if err != nil {
		return Event{}, err
	}
	return newEvent(&r), nil
}

// Checkin creates or renews a session by hand. Most programs use [Client.NewSession], which does
// both in the background.
//
// If rev is [Missing], Checkin creates the session. If rev is [Clobber], or the revision of the
// file /ctl/sess/<session>, it renews the session. A session ends when it is not renewed for a
// lease: 6 s by default, or the value of the file /ctl/lease. The renewal counts at once, but the
// answer comes only after half of the cluster's lease. So a loop that calls Checkin again after each
// answer needs no timer. The answer is not delayed for a new session, or for one with a shorter lease
// of its own.
//
// The error is [ErrRevMismatch] if a new session exists already, if files of an earlier session
// with that name are still being deleted, or if the session to renew has ended.
func (c *Client) Checkin(ctx context.Context, session string, rev int64) error {
	cl := c.callAt(proto.Request_CHECKIN, session, rev, nil)
	cl.Idempotent = rev == Clobber
	_, err := c.do(ctx, cl)
	return err
}

// SetEphemeral is like Set for a file that is deleted when the session ends, for any reason. A
// later Set does not change that. If there is no such session, the error is [ErrNoEnt].
func (c *Client) SetEphemeral(
	ctx context.Context,
	path string,
	rev int64,
	value []byte,
	session string,
) (newRev int64, err error) {
	if !needsCommit(ctx, proto.Step_SET, path, rev) || strings.Contains(session, "/") { // a node refuses such a name
		cl := c.callAt(proto.Request_ESET, path, rev, value)
		cl.Msg.Session = &session
		r, err := c.do(ctx, cl)
		return r.Rev, err
	}

	const sessionStep = 0
	t := new(Txn).Check(ctl.Sessions+"/"+session, Clobber).Set(path, rev, value).Set(ctl.Links+path, Clobber, []byte(session))
	newRev, failed, err := c.commitAs(ctx, proto.Request_ESET, path, t)
	if failed == sessionStep && errors.Is(err, ErrRevMismatch) {
		err = conn.CallError(proto.Request_ESET, path, &Error{Code: ErrNoEnt.Code, Detail: "there is no such session"})
	}
	return newRev, err
}

// SetFor is like Set for a file with a TTL (lifetime), which is at least a second. The file is deleted
// when no client has written it for that time. Any later write renews the file, and SetFor can change
// the TTL. The deletion can be up to a sixteenth of the TTL late.
func (c *Client) SetFor(
	ctx context.Context,
	path string,
	rev int64,
	value []byte,
	lifetime time.Duration,
) (newRev int64, err error) {
	if err := ctl.CheckLifetime(lifetime); err != nil {
		return 0, fmt.Errorf("set %s: %w", path, err)
	}
	t := new(Txn).Set(path, rev, value).Set(ctl.Links+path, Clobber, ctl.FormatLifetime(lifetime))
	newRev, _, err = c.commitAs(ctx, proto.Request_SET, path, t)
	return newRev, err
}

// Status is the state of a node, and what the node knows about the members.
type Status = proto.Status

// MemberStatus is what a node knows about one member.
type MemberStatus = proto.MemberStatus

// Status returns the state of the node that the client is connected to. It works without a
// majority. For the status of a particular node, dial it with Config.Pinned.
func (c *Client) Status(ctx context.Context) (*Status, error) {
	r, err := c.do(ctx, c.pooledCall(proto.Request_STATUS))
	if err != nil {
		return nil, err
	}
	s := new(Status)
	if err := json.Unmarshal(r.Value, s); err != nil {
		return nil, fmt.Errorf("status: %w", err)
	}
	return s, nil
}
