package server

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/visible"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// maxWorkers is how many jobs of one jobQueue run at a time. Others wait.
const maxWorkers = 4

// jobQueue has the reads of a connection that need a goroutine. conn.mu guards it.
type jobQueue struct {
	waiting []func() // never more than there are outstanding requests
	workers int
}

// startJob passes a job to a worker of q, unless the connection has ended.
func (c *conn) startJob(q *jobQueue, job func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return
	}
	q.waiting = append(q.waiting, job)
	if q.workers < maxWorkers {
		q.workers++
		c.running.Go(func() { c.runJobs(q) })
	}
}

// runJobs is a worker: it runs jobs until none waits.
func (c *conn) runJobs(q *jobQueue) {
	for {
		c.mu.Lock()
		if len(q.waiting) == 0 {
			q.workers--
			q.waiting = nil
			c.mu.Unlock()
			return
		}
		job := q.waiting[0]
		q.waiting[0] = nil
		q.waiting = q.waiting[1:]
		c.mu.Unlock()
		job()
	}
}

// startRead has a worker answer a read that may take long.
func (c *conn) startRead(v store.View, rd read) {
	c.keepView(&rd, v)
	c.startJob(&c.cheapJobs, func() {
		if rd.isExpensive(v, rd.who.User()) {
			c.startExpensiveRead(v, &rd)
			return
		}
		defer c.dropView(&rd)
		ctx, stop := c.beginRead(rd.index)
		defer stop()
		c.answerLongRead(ctx, v, &rd)
	})
}

// startExpensiveRead answers a read when its turn has come. Until then, the read keeps v only if the client
// has asked for that revision, which the history may drop meanwhile.
func (c *conn) startExpensiveRead(v store.View, rd *read) {
	bytes, applied := rd.peakBytes(v), v.Applied()
	view := func(ctx context.Context) (store.View, error) { return c.viewSince(ctx, applied, rd) }
	if rd.rev > 0 {
		view = func(context.Context) (store.View, error) { return v, nil }
	} else {
		c.dropView(rd)
	}

	c.startJob(&c.expensiveJobs, func() {
		defer c.dropView(rd)
		ctx, stop := c.beginRead(rd.index)
		defer stop()
		if !c.takeTurnUnlessLeft(ctx, rd.index, bytes) {
			c.release(rd.index)
		} else if v, err := view(c.ctx); err != nil {
			c.awaitFinish(rd.index, failed(err))
		} else {
			c.keepView(rd, v)
			c.answerLongRead(ctx, v, rd)
		}
	})
}

// viewSince returns the present state, since a watch that continues the read needs the history from then on. If the
// client may not see that state yet, viewSince returns the state at rev, which it may see, or else waits.
func (c *conn) viewSince(ctx context.Context, rev int64, rd *read) (store.View, error) {
	v := c.cfg.Store.View()
	if c.neededFor(v, rd) == 0 {
		return v, nil
	}
	if earlier, err := c.cfg.Store.At(rev); err == nil {
		return earlier, nil
	}
	c.pauseTurn(rd.index)
	return c.srv.durable.AwaitView(ctx, v, rd.shownPath(), time.Now())
}

// beginRead returns the context for the job of request i. It ends when the request is cancelled, and when the
// client closes its sending half, which looks the same as a client that has left. A read that sleeps then wakes
// up, and finds out whether it has to end: see hasLeft.
func (c *conn) beginRead(i int32) (context.Context, context.CancelFunc) {
	ctx, stop := context.WithCancel(c.ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	if s := &c.requests.all[i]; s.silent || c.leaving {
		stop()
	} else {
		s.stop = stop
	}
	return ctx, stop
}

// answerLongRead answers a read of any kind, and blocks while the client does not read its responses. If
// a search gives up, because no client waits for it, the request ends without its last response.
func (c *conn) answerLongRead(ctx context.Context, all store.View, rd *read) {
	if c.isUnwanted(rd.index) {
		c.release(rd.index)
		return
	}
	v := visible.New(ctx, all, rd.who.User()).EndingIf(func() bool { return c.hasLeft(rd.index) })
	if rd.below {
		if *rd.glob = rd.globIn(v); rd.page != nil {
			rd.page.search.Glob = *rd.glob
		}
	}
	last := reply{flags: done, err: rd.checkRights(v)}
	switch {
	case last.err != nil:
	case !rd.stream:
		last = c.lookUp(v, rd)
	case rd.verb == proto.Request_GETDIR:
		last.err = c.streamDir(v, rd)
	case rd.page != nil:
		last = c.streamPage(v, rd)
	default:
		c.streamWalk(v, rd, rd.onDisk && c.srv.durable.HasOnDisk(all, rd.path))
	}

	if v.GaveUp() {
		c.release(rd.index)
		return
	}
	c.awaitFinish(rd.index, &last)
}

// hasLeft reports whether request i was cancelled, or its client has left. A client that has closed only its
// sending half still wants its responses, so a probe tells the two apart. After false, a response has to follow.
func (c *conn) hasLeft(i int32) bool {
	c.mu.Lock()
	isStream := c.requests.all[i].stream // A half-close drops streams without a response.
	c.mu.Unlock()
	return c.isUnwanted(i) || !isStream && c.pc.Probe() != nil
}

// isUnwanted reports whether request i was cancelled, or its connection has ended.
func (c *conn) isUnwanted(i int32) bool {
	c.mu.Lock()
	isCancelled := c.requests.all[i].silent
	c.mu.Unlock()
	return isCancelled || c.pc.Err() != nil
}

// streamDir answers a GETDIR in the form of 2011, with one response for each name.
func (c *conn) streamDir(v visible.View, rd *read) error {
	names, err := v.Entries(rd.path, rd.offset)
	if err != nil {
		return err
	}
	sent := 0
	for name := range names {
		if sent++; !c.awaitSend(rd.index, &reply{flags: valid, path: name}) || sent == rd.limit {
			break
		}
	}
	return nil
}

// streamWalk answers a WALK in the form of 2011, with one response for each file. If onDisk is
// true, each says that all matching files are durable as v has them.
func (c *conn) streamWalk(v visible.View, rd *read, onDisk bool) {
	flags := valid | isSet
	if onDisk {
		flags |= isDurable
	}
	search := v.Search
	if rd.readsPlace() {
		search = func(_ store.Search, fn func(*store.File) bool) { v.Place(*rd.glob, rd.place, fn) }
	}

	search(store.Search{Glob: *rd.glob}, c.walkSender(rd, flags))
}

// readsPlace reports whether the read is a WALK for a place in the queue of a lock.
func (rd *read) readsPlace() bool {
	return rd.queued && rd.stream && rd.page == nil && rd.glob != nil &&
		rd.glob.String() == strings.TrimSuffix(rd.glob.Dir(), "/")+"/*"
}

// walkSender returns a function that sends the files of a WALK from its offset on. That function returns
// false at the limit, or if the request has ended.
func (c *conn) walkSender(rd *read, flags int32) func(*store.File) bool {
	skip, sent := rd.offset, 0
	return func(f *store.File) bool {
		if skip > 0 {
			skip--
			return true
		}
		sent++
		r := rd.walkReply(f, flags)
		return c.awaitSend(rd.index, &r) && sent != rd.limit
	}
}

// page is the part of a WALK that a client asks for: some of the files, or only their number.
type page struct {
	search               store.Search
	count, files, values bool
	readable             rights.Extent // how much of the range the client must be allowed to read
	// onlyAsks is true if the client only asks whether it may read the whole range. The audit log does
	// not record the answer "no".
	onlyAsks bool
}

// hasNoFiles reports whether the client asks for a page without files, which is a single response. p may be
// nil.
func (p *page) hasNoFiles() bool { return p != nil && !p.files }

// isQuick reports whether a page without files takes a time that does not grow with the data.
func (p *page) isQuick(v store.View, user *rights.User) bool {
	return v.KnowsLastChange(p.search.Glob.Dir()) && (!p.count || visible.New(context.Background(), v, user).CountsQuickly(p.search))
}

// newPage returns the page of a request for the files that match g.
func newPage(call *proto.Call, g store.Glob) (*page, error) {
	var p proto.CallPage
	if err := p.Decode(call.Page); err != nil {
		return nil, otherError(err.Error())
	}
	longest := max(len(p.From), len(p.To), len(p.After), len(p.Owner))
	if err := checkLength("from, to, after or owner of the page", longest, store.MaxPath); err != nil {
		return nil, err
	}
	s := store.Search{Glob: g, From: string(p.From), To: string(p.To), After: string(p.After), Owner: string(p.Owner)}
	if strings.Contains(s.From+s.To, "/") {
		return nil, fmt.Errorf("%w: the bounds of a range from %.80q to %.80q must not contain a slash", store.ErrBadPath, s.From, s.To)
	}
	readable := rights.Nowhere
	switch {
	case p.Has(proto.Page_ALL_READABLE):
		readable = rights.Everywhere
	case p.Has(proto.Page_SOME_READABLE):
		readable = rights.Somewhere
	}
	count, files := p.Has(proto.Page_COUNT), p.Has(proto.Page_FILES)
	onlyAsks := p.Has(proto.Page_ALL_READABLE) && p.Has(proto.Page_SOME_READABLE) && !count && !files
	return &page{s, count, files, p.Has(proto.Page_VALUES), readable, onlyAsks}, nil
}

// streamPage answers a WALK that asks for a page. The first response has the revision and, if requested,
// the number of all matching files. One response follows for each file of the page. The last response
// closes the stream, and says whether there are more files. If the client wants no files, the first
// response is also the last. streamPage returns the last response for the caller to send.
func (c *conn) streamPage(v visible.View, rd *read) (last reply) {
	p := rd.page
	first := reply{flags: valid, rev: rd.revOf(v), hasLen: p.count, changed: v.LastChange(p.search.Glob.Dir())}
	if p.count {
		all := p.search
		all.After = ""
		first.length = int32(v.Count(all))
	}
	if !p.files || v.GaveUp() {
		first.flags |= done
		return first
	}

	last = reply{flags: valid | done, rev: first.rev}
	if sent := 0; c.awaitSend(rd.index, &first) {
		v.Search(p.search, func(f *store.File) bool {
			if sent == rd.limit && sent > 0 {
				last.flags |= more
				return false
			}
			sent++
			r := rd.walkReply(f, valid|isSet)
			if !p.values {
				r.value, r.length, r.hasLen = nil, int32(len(f.Value)), true
			}
			return c.awaitSend(rd.index, &r)
		})
	}
	return last
}
