package server

import (
	"context"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/visible"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// This file decides which reads are expensive, and lets them wait for an api.Turn. A request keeps its Turn in
// the table, so the Turn pauses when the request waits for its client, and ends with the request.

const (
	// A search is cheap if it ends within cheapSteps files and directories. The size of its values does not matter:
	// as for so many GETs, the limits on a connection's output bound their memory.
	cheapSteps = 512

	// streamBytes is the memory of a read that sends its results as it finds them: the output that may
	// wait for the client, and as much again while the network takes it.
	streamBytes = 512 << 10

	// listedBytes is the memory of each path in a listing that the store builds for a count or an offset.
	listedBytes = 40
)

// isExpensive reports whether a read has to wait for its turn. It examines at most cheapSteps files.
func (rd *read) isExpensive(v store.View, user *rights.User) bool {
	switch {
	case rd.verb == proto.Request_GET || rd.readsPlace() || !rd.isLong(v, user):
		return false
	case rd.glob != nil:
		return rd.searchesMuch(v, user)
	}
	if !v.IsQuickToList(rd.path) {
		return true
	}
	// A GET or a small directory may search hidden files, but builds nothing, and rights.Pace limits its time.
	entries, rev := v.Stat(rd.path)
	return rev == store.Dir && entries > cheapSteps
}

// searchesMuch is isExpensive for a WALK or a LIST.
func (rd *read) searchesMuch(v store.View, user *rights.User) bool {
	var s store.Search
	if rd.page != nil {
		s = rd.page.search
	}
	s.Glob = *rd.glob
	if _, rev := v.Get(rd.path); rd.below && rev == store.Dir {
		s.Glob = s.Glob.OnlyBelow()
	}

	files := 0 // the number of matches after which the read stops; 0: none
	switch {
	case rd.page != nil && rd.page.count && !visible.New(context.Background(), v, user).CountsQuickly(s):
		s.After = ""
	case rd.page.hasNoFiles():
		return false
	case user.Below(s.Glob.Dir()) != rights.Everywhere: // hidden matches do not count towards the limit
	case !rd.stream:
		files = max(rd.offset, 0) + 1
	case rd.limit > 0:
		files = rd.offset + rd.limit + 1
	}
	return !isCheapSearch(v, s, files)
}

// isCheapSearch reports whether a search is cheap if it stops after limit files, or with 0 at its end. It tries the
// search only if the counts in the tree do not decide that.
func isCheapSearch(v store.View, s store.Search, limit int) bool {
	if files, dirs, ok := v.Estimate(s); ok {
		if limit > 0 {
			files = min(files, limit)
		}
		if files > cheapSteps || files+dirs <= cheapSteps {
			return files <= cheapSteps
		}
	}

	steps, found := 0, 0
	isCheap := func() bool { return max(steps, found) <= cheapSteps }
	v.EndingIf(func() bool { steps++; return !isCheap() }).Search(s, func(*store.File) bool {
		found++
		return found != limit && isCheap()
	})
	return isCheap()
}

// peakBytes estimates the memory of an expensive read of v.
func (rd *read) peakBytes(v store.View) int {
	dir := rd.path
	if rd.glob != nil && !rd.below {
		dir = rd.glob.Dir()
	}
	if rd.glob != nil && rd.stream && (rd.page == nil || !rd.page.count || v.CountsQuickly(rd.page.search)) {
		return streamBytes
	}
	return streamBytes + listedBytes*api.FilesBelow(v, dir)
}

// takeTurn waits until request i may build an answer with so many bytes. It ends the request's earlier Turn.
func (c *conn) takeTurn(ctx context.Context, i int32, bytes int) error {
	c.swapTurn(i, nil).End()
	turn, err := c.memory.AwaitTurn(ctx, bytes)
	c.swapTurn(i, turn)
	return err
}

// swapTurn replaces the Turn of request i, and returns the old one. Both may be nil.
func (c *conn) swapTurn(i int32, turn *api.Turn) (old *api.Turn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := &c.requests.all[i]
	old, s.turn = s.turn, turn
	return old
}

func (c *conn) hasTurn(i int32) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.requests.all[i].turn != nil
}

// pauseTurn lets the user's next read build, while request i waits for its client or for the disks.
func (c *conn) pauseTurn(i int32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.requests.all[i].turn.Pause()
}

// firstProbe is how long a read waits for its turn after a half-close, before it asks again whether its client has
// left.
const firstProbe = 20 * time.Millisecond

// takeTurnUnlessLeft is takeTurn for a request that is no stream, with the context from beginRead. It returns
// false if no client waits for the answer. Each further wait is twice as long, since it begins at the end of the
// user's queue.
func (c *conn) takeTurnUnlessLeft(ctx context.Context, i int32, bytes int) bool {
	err := c.takeTurn(ctx, i, bytes)
	for pause := firstProbe; err != nil && c.ctx.Err() == nil && !c.hasLeft(i); pause *= 2 {
		limited, stop := context.WithTimeout(c.ctx, pause)
		err = c.takeTurn(limited, i, bytes)
		stop()
	}
	return err == nil
}

// finishBuilt ends a request with a response whose value was built for it. The memory of the value and of the
// goroutine stays reserved until the network has taken the response.
func (c *conn) finishBuilt(i int32, r *reply) {
	turn := c.swapTurn(i, nil)
	defer turn.End()
	turn.Built(api.WatchBytes + cap(r.value))
	c.awaitFinish(i, r)
	_ = c.pc.DrainQueued() // The reader gets the error too.
}
