package server

import (
	"context"
	"errors"
	"io"
	"sync/atomic"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/proto"
)

// stream is a request that may last without limit. While it is awake, a worker runs it: see streamWorkers.
// While it sleeps, it has no goroutine.
type stream struct {
	conn   *conn
	index  int32        // the request's index in conn.requests
	state  atomic.Int32 // streamAwake, streamWoken or streamAsleep
	path   string       // the request's path, for errors
	task   streamTask
	ctx    context.Context // ends with the connection, and when the request is cancelled
	cancel context.CancelFunc
	next   *stream // the next stream in the queue of streamWorkers
}

// These are the states of a stream. A stream that has ended never sleeps, so wake does not run it again.
const (
	streamAwake  = iota // the stream is starting, waits for a worker, or runs
	streamWoken         // like streamAwake, but wake was called, so the task has to be resumed once more
	streamAsleep        // wake hands the stream to a worker
)

// streamTask is the work of a stream. One goroutine at a time calls its methods.
type streamTask interface {
	// resume ends the request, or returns an error to end it with; io.EOF ends it as complete. Once ctx has
	// ended, the request gets no response. resume may block. After errAsleep, it is called again when
	// stream.wake has been called.
	resume(ctx context.Context) error
	// cleanUp frees the task's resources, after the last call of resume.
	cleanUp()
}

// errAsleep is the result of a streamTask that has nothing to do until stream.wake is called.
var errAsleep = errors.New("the stream sleeps")

// blockingTask is a streamTask that never sleeps.
type blockingTask func(ctx context.Context) error

func (t blockingTask) resume(ctx context.Context) error { return t(ctx) }
func (blockingTask) cleanUp()                           {}

// startStream serves request i by one call of serve, in another goroutine: see streamTask.resume.
func (c *conn) startStream(i int32, serve blockingTask) error {
	s := &stream{conn: c, index: i, task: serve}
	if err := s.admit(); err != nil {
		return err
	}
	c.srv.workers.add(s)
	return nil
}

// admit counts the stream against the limits. If it returns nil, the caller has to hand the stream to a
// worker, or let it sleep. Only the reader may call it.
func (s *stream) admit() error {
	c, i := s.conn, s.index
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return context.Canceled // No client is left to read this error.
	}
	bytes := api.WatchBytes + int(c.requests.all[i].kept)
	if err := c.addStreamLocked(i); err != nil {
		return err
	}
	if err := c.srv.limits.ReserveWatch(&c.memory, bytes); err != nil {
		c.removeStreamLocked(i)
		return err
	}
	c.requests.setKept(i, 0)
	c.requests.all[i].reserved = int32(bytes) // until the stream has ended, also after a CANCEL
	c.requests.all[i].running = s

	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.path = c.callPath()
	c.running.Add(1)
	return nil
}

// run resumes the stream until it sleeps or has ended.
func (s *stream) run() {
	for {
		s.state.Store(streamAwake)
		if err := s.task.resume(s.ctx); err != errAsleep || s.ctx.Err() != nil {
			s.endWith(err)
			return
		}
		if s.trySleep() {
			return
		}
	}
}

// trySleep lets the stream sleep, unless it was woken meanwhile. After true, the caller must not use the
// stream's task, which a worker may be running already.
func (s *stream) trySleep() bool { return s.state.CompareAndSwap(streamAwake, streamAsleep) }

// wake ensures that the task is resumed after this call. It never blocks, and any goroutine may call it.
func (s *stream) wake() {
	if s.state.Swap(streamWoken) == streamAsleep {
		s.conn.srv.workers.add(s)
	}
}

// stop ends the stream soon, without a further response.
func (s *stream) stop() {
	s.cancel()
	s.wake()
}

// endWith ends the stream with the last result of its task.
func (s *stream) endWith(err error) {
	c := s.conn
	s.task.cleanUp()
	switch {
	case err == nil:
	case s.ctx.Err() != nil || err == context.Canceled:
		c.release(s.index)
	case err == io.EOF:
		c.awaitFinish(s.index, &reply{flags: done})
	default:
		c.awaitFinish(s.index, failed(withPath(err, s.path)))
	}
	s.cancel()
	c.running.Done()
}

// stopStreamsLocked ends all streams of the connection soon.
func (c *conn) stopStreamsLocked() {
	for i := range c.requests.all {
		if s := c.requests.all[i].running; s != nil {
			s.stop()
		}
	}
}

// addStreamLocked counts a request among the streams, until it ends or removeStreamLocked is
// called. api.Limits decides whether there may be another one. Only the reader may call it.
func (c *conn) addStreamLocked(i int32) error {
	client := api.Watcher{OfConn: c.streams, IsVital: c.isTool() || c.call.Verb == proto.Request_CHECKIN}
	if err := c.srv.limits.AdmitWatch(client); err != nil {
		return err
	}
	c.requests.all[i].stream = true
	c.streams++
	c.meter.Watches.Add(1)
	return nil
}

func (c *conn) removeStreamLocked(i int32) {
	if s := &c.requests.all[i]; s.stream {
		s.stream = false
		c.streams--
		c.meter.Watches.Add(-1)
		c.srv.limits.ReleaseWatch()
	}
}
