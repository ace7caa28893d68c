package server

import (
	"context"
	"strings"

	"github.com/ha/doozer/internal/rights/sight"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// maxWorkers is how many long reads of one connection are served at a time. Others wait.
const maxWorkers = 4

// startJob has a worker run a job, unless the connection has ended. There are never more waiting jobs than outstanding
// requests.
func (c *conn) startJob(job func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return
	}
	c.jobs = append(c.jobs, job)
	if c.workers < maxWorkers {
		c.workers++
		c.running.Go(c.runJobs)
	}
}

// runJobs is a worker: it runs jobs until none waits.
func (c *conn) runJobs() {
	for {
		c.mu.Lock()
		if len(c.jobs) == 0 {
			c.workers--
			c.jobs = nil
			c.mu.Unlock()
			return
		}
		job := c.jobs[0]
		c.jobs[0] = nil
		c.jobs = c.jobs[1:]
		c.mu.Unlock()
		job()
	}
}

// startRead is startJob for a read that may take long. Its context ends when the request is cancelled, and when the client sends
// nothing more: a client that has left cannot be told from one that still reads. Only searches among hidden files end with it.
func (c *conn) startRead(v store.View, rd read) {
	c.startJob(func() {
		ctx, stop := context.WithCancel(c.ctx)
		defer stop()
		c.mu.Lock()
		if s := &c.requests.all[rd.index]; s.silent || c.leaving {
			stop()
		} else {
			s.stop = stop
		}
		c.mu.Unlock()
		c.answerLongRead(ctx, v, &rd)
	})
}

// answerLongRead answers any read, and blocks while the client does not read its responses. If a
// search was given up, the read ends without its last response.
func (c *conn) answerLongRead(ctx context.Context, all store.View, rd *read) {
	v := sight.New(ctx, all, rd.who.User())
	last := reply{flags: done, err: rd.checkRights(v)}
	switch {
	case last.err != nil:
	case !rd.stream:
		last = lookUp(v, rd)
	case rd.verb == proto.Request_GETDIR:
		last.err = c.streamDir(v, rd)
	case rd.page != nil:
		last = c.streamPage(v, rd)
	default:
		c.streamWalk(v, rd)
	}

	if v.GaveUp() {
		c.release(rd.index)
		return
	}
	c.awaitFinish(rd.index, &last)
}

// streamDir answers a GETDIR in the form of 2011, with one response for each name.
func (c *conn) streamDir(v sight.View, rd *read) error {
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

// streamWalk answers a WALK in the form of 2011, with one response for each file.
func (c *conn) streamWalk(v sight.View, rd *read) {
	skip, sent := rd.offset, 0
	search := v.Search
	if dir := rd.glob.Dir(); rd.queued && rd.glob.String() == strings.TrimSuffix(dir, "/")+"/*" {
		search = func(_ store.Search, fn func(*store.File) bool) { v.Place(*rd.glob, rd.place, fn) }
	}
	search(store.Search{Glob: *rd.glob}, func(f *store.File) bool {
		if skip > 0 {
			skip--
			return true
		}
		sent++
		r := walkReply(f, valid|isSet)
		return c.awaitSend(rd.index, &r) && sent != rd.limit
	})
}
