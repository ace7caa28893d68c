package server

import (
	"path"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/durable"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// This file keeps reads and watches from showing changes that are not durable yet, by the rules of
// durable.Tracker. The journal writer is exempt: it has to see a change before it can save it.

// seesAll reports whether the client sees each change of files that match path, a path or a glob,
// as soon as it is applied.
func (c *conn) seesAll(path string) bool {
	return c.srv.durable.SeesAll(path) || c.savesTree.Load()
}

// answerLocal answers a local read, which may show an old state. v is the present state.
func (c *conn) answerLocal(v store.View, rd *read) {
	ready := c.showsPresent(rd)
	if !ready {
		v, ready = api.LocalView(c.srv.durable, v, rd.path)
	}
	if !ready {
		if needed := c.neededFor(v, rd); needed > 0 {
			c.delayReads(v, []read{*rd}, needed)
			return
		}
	}
	c.answerRead(v, rd)
}

// showsPresent reports whether a read may show changes that are not durable yet, even in the durable
// mode. That holds for the journal writer, and for REV. The newest revision is safe to return: files
// below ctl.Dir can be read at it, and other reads at it wait until their files are durable.
func (c *conn) showsPresent(rd *read) bool {
	return rd.verb == proto.Request_REV || c.savesTree.Load()
}

// neededFor returns the revision that has to be durable before the client may see the answer to a
// read from v, or 0.
func (c *conn) neededFor(v store.View, rd *read) int64 {
	if c.showsPresent(rd) {
		return 0
	}
	return c.srv.durable.NeededFor(v, rd.shownPath())
}

// shownPath returns the path or the glob of the files that the answer to a read tells about.
func (rd *read) shownPath() string {
	if rd.full { // A GET with metadata also reveals the latest change in the file's directory.
		return path.Dir(rd.path)
	}
	if rd.page != nil { // A page also has the latest change of its directory.
		return rd.glob.Dir()
	}
	return rd.path
}

// delayedReads are reads that arrived together, and wait until what they show is durable.
type delayedReads struct {
	c     *conn
	v     store.View
	reads []read

	waiter   durable.Waiter
	limit    *time.Timer // the reads' timeout; it can fire before this field is set
	answered atomic.Bool
}

// delayReads answers reads from v as soon as a revision is durable. It owns the slice.
func (c *conn) delayReads(v store.View, reads []read, needed int64) {
	h := &delayedReads{c: c, v: v, reads: reads}
	h.waiter = durable.Waiter{Rev: needed, Wake: h.answerDurable}
	h.limit = time.AfterFunc(c.srv.durable.ReadLimit, func() {
		c.srv.durable.Remove(&h.waiter)
		h.answer(api.ErrNoQuorum)
	})
	h.answerDurable()
}

// answerDurable answers the reads if they need not wait any longer. Otherwise it registers with the
// tracker, which calls it again when their revision is durable.
func (h *delayedReads) answerDurable() {
	t := h.c.srv.durable
	for t.ByDefault() && t.Add(&h.waiter) {
		if t.ByDefault() {
			return
		}
		t.Remove(&h.waiter) // The durable mode was just turned off, and Tracker.Update may have missed the waiter.
	}
	h.limit.Stop()
	h.answer(nil)
}

// answer answers the reads once, from the view, or with an error.
func (h *delayedReads) answer(err error) {
	if h.answered.Swap(true) {
		return
	}
	for i := range h.reads {
		if err != nil {
			h.c.finish(h.reads[i].index, failed(err))
		} else {
			h.c.answerRead(h.v, &h.reads[i])
		}
	}
	h.c.pc.Flush()
}
