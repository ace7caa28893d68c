package server

import (
	"context"
	"io"
)

// startStream serves a request that may last without limit in a goroutine of its own. serve ends
// the request, or returns an error to end it with; io.EOF ends it as complete. Its context ends
// with the connection, and when the request is cancelled. Then the request gets no response.
func (c *conn) startStream(i int32, serve func(ctx context.Context) error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return context.Canceled // there is no client left to read it
	}
	if err := c.addStreamLocked(i); err != nil {
		return err
	}

	ctx, stop := context.WithCancel(c.ctx)
	c.requests.all[i].stop = stop
	c.running.Go(func() {
		switch err := serve(ctx); {
		case err == nil:
		case ctx.Err() != nil || err == context.Canceled:
			c.release(i)
		case err == io.EOF:
			c.awaitFinish(i, &reply{flags: done})
		default:
			c.awaitFinish(i, failed(err))
		}
		stop()
	})
	return nil
}

// addStreamLocked counts a request among the streams, until it ends or removeStreamLocked is
// called. It returns an error if there may be no more streams on this connection, or on this node.
// Connections that pass the node's limit at the same time may exceed it by one stream each.
func (c *conn) addStreamLocked(i int32) error {
	switch {
	case c.streams >= c.cfg.MaxStreams:
		return errTooManyStreams
	case c.srv.streams.Load() >= int64(c.cfg.MaxAllStreams):
		return errFull
	}
	c.requests.all[i].stream = true
	c.streams++
	c.srv.streams.Add(1)
	return nil
}

func (c *conn) removeStreamLocked(i int32) {
	if s := &c.requests.all[i]; s.stream {
		s.stream = false
		c.streams--
		c.srv.streams.Add(-1)
	}
}
