package server

import (
	"errors"
	"io"
	"os"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/proto"
)

// inputReady is proto.Conn.InputReady with a deadline for the first request. A client that has made
// a request may be silent.
func (c *conn) inputReady() (ok bool, err error) {
	if !c.first {
		return c.pc.InputReady()
	}
	if err := c.pc.SetReadDeadline(time.Now().Add(c.cfg.FirstRequest)); err != nil {
		return false, err
	}
	if ok, err := c.pc.InputReady(); !ok {
		return false, err
	}
	err = c.pc.SetReadDeadline(time.Time{})
	return err == nil, err
}

// readEnded closes the connection after its last read, which returned err, and waits for its
// goroutines.
func (c *conn) readEnded(err error) {
	if err == io.EOF {
		c.answerOutstanding()
	}
	if errors.Is(err, proto.ErrHTTP) {
		c.pc.QueueText(noHTTP)
	}
	c.noteEnd(err)
	c.close()
	c.running.Wait()
	c.srv.removeConn(c)
}

// noHTTP is the answer to a request by HTTP, such as that of a browser or a load balancer.
const noHTTP = "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\nConnection: close\r\n\r\nThis port is for " +
	"clients of Doozer and for other nodes. HTTP is at the address of the web UI (doozerd -http), by default port " +
	"8080.\n"

// answerOutstanding waits for the responses to a client that sends nothing more. Streams, which may
// last without limit, end afterwards.
func (c *conn) answerOutstanding() {
	c.mu.Lock()
	c.answerCheckinsLocked()
	c.endSearchesLocked()
	for !c.closed && c.requests.used > c.streams {
		c.room.Wait()
	}
	c.stopStreamsLocked()
	c.mu.Unlock()
	c.end()
	_ = c.pc.Drain() // on an error there is no client left to answer
}

// endSearchesLocked cancels the contexts of the connection's long reads, including reads that have not
// started yet. They then find out whether the client has left: see beginRead. Streams continue.
func (c *conn) endSearchesLocked() {
	c.leaving = true
	for i := range c.requests.all {
		if s := &c.requests.all[i]; s.stop != nil && !s.stream {
			s.stop()
		}
	}
}

// close ends the connection and everything that waits for it. It writes the queued responses that
// the network accepts at once.
func (c *conn) close() {
	c.pc.Flush()
	c.pc.Close()
	c.end()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	c.cheapJobs.waiting, c.expensiveJobs.waiting = nil, nil
	c.stopStreamsLocked()
	c.dropDelayedWritesLocked()
	c.answerCheckinsLocked()
	c.room.Broadcast()
}

// noteEnd counts a connection that the server ended because of its client or a limit. It also logs the
// end, unless the cause is a timeout or a lack of memory for large requests.
func (c *conn) noteEnd(err error) {
	switch ended := &c.cfg.Counts.Ended; {
	case errors.Is(err, os.ErrDeadlineExceeded):
		ended.Slow.Add(1)
		return
	case errors.Is(err, proto.ErrBulk):
		ended.Crowded.Add(1)
		return
	case errors.Is(err, api.ErrFull):
		ended.Full.Add(1)
	case errors.Is(err, proto.ErrSlowReader):
		ended.Unread.Add(1)
	case errors.Is(err, errFrame), errors.Is(err, proto.ErrFrameTooBig):
		ended.Malformed.Add(1)
	default:
		return
	}
	c.cfg.Warn("connection ended", "client", c.pc.RemoteAddr(), "err", err)
}
