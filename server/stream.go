package server

import (
	"context"
	"io"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/proto"
)

// startStream serves a request that may last without limit in a goroutine of its own. serve ends
// the request, or returns an error to end it with; io.EOF ends it as complete. Its context ends
// with the connection, and when the request is cancelled. Then the request gets no response.
func (c *conn) startStream(i int32, serve func(ctx context.Context) error) error {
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
	c.requests.all[i].reserved = int32(bytes) // until the goroutine has ended, also after a CANCEL

	ctx, stop := context.WithCancel(c.ctx)
	c.requests.all[i].stop = stop
	path := c.callPath()
	c.running.Go(func() {
		switch err := serve(ctx); {
		case err == nil:
		case ctx.Err() != nil || err == context.Canceled:
			c.release(i)
		case err == io.EOF:
			c.awaitFinish(i, &reply{flags: done})
		default:
			c.awaitFinish(i, failed(withPath(err, path)))
		}
		stop()
	})
	return nil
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
