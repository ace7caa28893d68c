package writer

import (
	"context"
	"iter"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/store"
)

const all = "/**" // matches every file

// HeadOf asks a node for its cluster, and returns the header for a snapshot at revision rev. heard
// becomes the snapshot's time. It must be a time at which the caller already knew of rev.
func HeadOf(ctx context.Context, c *client.Client, rev int64, heard time.Time) (*journal.Head, error) {
	files := make(map[string]string)
	for _, path := range []string{ctl.Name, ctl.ID, ctl.Format} {
		value, _, err := c.Get(ctx, path, client.At(rev))
		if err != nil {
			return nil, err
		}
		files[path] = string(value)
	}

	_, next := ctl.FormatNumbers(files[ctl.Format])
	return &journal.Head{
		Version: journal.VersionFor(next),
		Cluster: files[ctl.Name],
		Id:      files[ctl.ID],
		Rev:     rev,
		Time:    heard.UnixNano(),
		Changed: changeTimeOf(ctx, c, rev),
	}, nil
}

// changeTimeWait limits the wait for the change of a revision. A node does not show it before it is
// durable, and never to a user who may not read the file.
const changeTimeWait = 2 * time.Second

// changeTimeOf returns the time of the change of a revision, or 0 if the node does not show it.
func changeTimeOf(ctx context.Context, c *client.Client, rev int64) int64 {
	ctx, cancel := context.WithTimeout(ctx, changeTimeWait)
	defer cancel()
	ev, err := c.Wait(ctx, all, rev)
	if err != nil || ev.Rev != rev {
		return 0
	}
	return origin.TimeOf(ev.Fields)
}

// FilesAt yields all files of a cluster as of a revision.
func FilesAt(ctx context.Context, c *client.Client, rev int64) iter.Seq2[store.File, error] {
	return func(yield func(store.File, error) bool) {
		for f, err := range c.Walk(ctx, all, client.At(rev)) {
			if !yield(store.File{
				Path:    f.Path,
				Value:   f.Value,
				Rev:     f.Rev,
				Fields:  f.Fields,
				Created: f.Created,
				Writes:  f.Writes,
			}, err) {
				return
			}
		}
	}
}

// FilesUntil yields files until ctx ends. Then it yields the error of ctx, and nothing more.
func FilesUntil(ctx context.Context, files iter.Seq2[store.File, error]) iter.Seq2[store.File, error] {
	return func(yield func(store.File, error) bool) {
		for f, err := range files {
			if ctx.Err() != nil {
				yield(f, ctx.Err())
				return
			}
			if !yield(f, err) {
				return
			}
		}
	}
}
