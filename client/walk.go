package client

import (
	"context"
	"iter"
	"slices"
	"time"

	"github.com/ha/doozer/client/internal/conn"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/proto"
)

// File is a file that a walk or mirror returned.
type File struct {
	Path  string
	Value []byte
	Rev   int64

	Fields []byte // metadata of the latest change: see Origin and Event.Fields

	Since

	instance *proto.Instance // the node's reading of the value; set only for a Discovery
}

// Since says when a file was created, and how often it was written since then. Both numbers are 0
// for a file whose creation the cluster does not know: see [Txn.Compare].
type Since struct {
	Created int64 // the revision that created the file
	Writes  int64 // the number of writes, including the creation
}

// Origin returns when a client asked for the latest change of the file, and the author: see
// [Event].
func (f *File) Origin() (at time.Time, author string) {
	from := origin.Of(f.Fields)
	return from.Time, from.Author
}

func newFile(r *conn.Reply) File {
	return File{
		Path: r.Path, Value: r.Value, Rev: r.Rev, Fields: r.Origin, Since: Since{r.Created, r.Writes}, instance: r.Instance,
	}
}

// Walk returns the files that match glob, depth first and in byte order of the names. All of them
// are from one revision: the one of [At], or the latest. The iterator ends after the first error. A path
// without wildcards stands for itself and all files below it.
//
// The loop may be slow. If it is slower than the node, the walk continues on a connection of its
// own, and the node keeps the revision for it until the walk ends.
//
// [ErrTooLate] means that neither the node nor two others have the revision. Without At this is
// rare: the first 1,024 files took longer than the history lasts, or the connection was lost and
// the next node has less history. Start again then.
func (c *Client) Walk(ctx context.Context, glob string, opts ...ReadOption) iter.Seq2[File, error] {
	return func(yield func(File, error) bool) {
		for r, err := range c.listEntries(ctx, listCursor{verb: c.listVerb(glob), path: glob}, opts) {
			if !yield(newFile(r), err) {
				return
			}
		}
	}
}

// FileInfo is a file whose Value is nil.
type FileInfo struct {
	File
	Len int // the length of the value, in bytes
}

// WalkInfo is [Client.Walk] without the values, which the node then need not send.
func (c *Client) WalkInfo(ctx context.Context, glob string, opts ...ReadOption) iter.Seq2[FileInfo, error] {
	return func(yield func(FileInfo, error) bool) {
		for r, err := range c.listEntries(ctx, listCursor{verb: c.listVerb(glob), path: glob, noValues: true}, opts) {
			if !yield(FileInfo{newFile(r), int(r.Len)}, err) {
				return
			}
		}
	}
}

// Getdir returns the names in a directory, in byte order and from one revision. It behaves like
// [Client.Walk]. If there is no such directory, the error is [ErrNoEnt], and [ErrNotDir] for a
// file.
func (c *Client) Getdir(ctx context.Context, dir string, opts ...ReadOption) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		for r, err := range c.listEntries(ctx, listCursor{verb: proto.Request_GETDIR, path: dir}, opts) {
			if !yield(r.Path, err) {
				return
			}
		}
	}
}

// listEntries returns the answers to a WALK, LIST or GETDIR. If the caller gave no revision, it chooses
// one, and chooses again if the node does not have it.
func (c *Client) listEntries(ctx context.Context, start listCursor, opts []ReadOption) iter.Seq2[*conn.Reply, error] {
	return func(yield func(*conn.Reply, error) bool) {
		for tries := 1; ; tries++ {
			from := c.conns.Cluster()
			pinned, err := c.pinRevision(ctx, opts)
			begun, fixed := false, hasRevision(opts)
			if err == nil {
				cur := new(start)
				cur.opts, cur.fixed = pinned, fixed
				for r, failure := range c.conns.Replies(ctx, from, cur) {
					if err = failure; err != nil {
						break
					}
					begun = true
					if !yield(r, nil) {
						return
					}
				}
			}

			if isTooLate(err) && !begun && !fixed && tries < conn.MaxRefusals {
				continue
			}
			if err != nil {
				yield(new(conn.Reply), conn.CallError(start.verb, start.path, err))
			} else if !begun && start.verb == proto.Request_WALK {
				c.checkGlob(ctx, start.path, pinned...)
			}
			return
		}
	}
}

// pinRevision adds the latest revision to opts if they have none: a long list may take several
// requests, and all must see the same state. Before the first change there is no revision, and no
// file.
func (c *Client) pinRevision(ctx context.Context, opts []ReadOption) ([]ReadOption, error) {
	if hasRevision(opts) {
		return opts, nil
	}
	rev, err := c.Rev(ctx, opts...)
	if err != nil || rev == 0 {
		return opts, err
	}
	return append(slices.Clip(opts), At(rev)), nil
}

// hasRevision reports whether opts contain a revision.
func hasRevision(opts []ReadOption) bool {
	return slices.ContainsFunc(opts, func(o ReadOption) bool { return o.at })
}

// listCursor is the position of a walk or directory listing: a number of entries.
type listCursor struct {
	verb   proto.Request_Verb
	path   string
	opts   []ReadOption
	fixed  bool  // the caller chose the revision
	noMove bool  // do not try other nodes if this one no longer has the revision
	seen   int32 // the number of entries received so far

	// noValues requests the files without their values. Such a request resumes after the path in the
	// field last.
	noValues bool
	last     string // the path of the latest entry

	place  *int64 // selects part of a lock's queue: see selection.place
	onDisk bool   // ask the node whether the files are durable

	instances bool // ask the node for Reply.Instance
}

func (l *listCursor) FillRequest(q *conn.Request) {
	q.SetVerb(l.verb)
	q.SetPath(l.path)
	setRead(q, l.opts)
	q.Msg.Place = l.place
	if l.noValues {
		q.Msg.Page = &proto.Page{After: new(l.last), Parts: new(int32(proto.Page_FILES))}
	} else {
		q.SetOffset(l.seen)
	}
	if l.instances {
		q.Msg.Instances = &isTrue
	}
	if l.onDisk {
		q.Msg.Durable = &isTrue
	}
}

func (l *listCursor) NoteReply(r *conn.Reply) bool {
	if l.noValues && r.Path == "" { // the first or last response of a page
		return false
	}
	l.last = r.Path
	// A read of a lock's queue always restarts at offset 0, because it need not have a revision, and the
	// next node may then have another queue.
	if l.place == nil {
		l.seen++
	}
	return true
}

// MayMove implements conn.Cursor. It is false before the first entry if the client chose the revision:
// listEntries then chooses a new revision instead.
func (l *listCursor) MayMove() bool {
	return !l.noMove && (l.fixed || l.seen > 0) && conn.NeedsHistory(l)
}

func (l *listCursor) IsCostlyToResume() bool { return true }
