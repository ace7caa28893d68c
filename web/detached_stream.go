package web

import (
	"cmp"
	"context"
	"net/http"
	"strconv"
	"syscall"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/sys/socket"
)

// detachedStream is a stream whose connection was hijacked from net/http. net/http keeps two goroutines
// with large stacks, three buffers and all headers for each request, and a node has tens of thousands of
// watches. A detached stream has two small goroutines, and no buffer while nothing changes. Its
// connection ends with it.
type detachedStream struct {
	server  *Server
	conn    *conn
	raw     socket.Conn // the socket, for non-blocking writes; unusable with TLS
	place   api.Request
	who     *rights.Login // held while the stream lasts
	chunked bool          // false for HTTP/1.0, which nginx speaks by default
	ctx     context.Context
	broken  bool // a write has failed
}

// serveDetached answers with a stream of events, like serveStream, but hijacks the connection if
// possible, to save memory. It may return before serve does, so serve must not use the request. It calls
// release in the end, also after an error.
func (rq *request) serveDetached(serve func(context.Context, frames) error, release func()) error {
	c := connOf(rq.r)
	if c == nil || rq.r.ProtoMajor != 1 || rq.r.Method == http.MethodHead {
		defer release()
		return rq.serveStream(serve)
	}
	if err := rq.reserveWait(); err != nil {
		release()
		return err
	}

	setStreamHeaders(rq.w.Header())
	rq.w.Header().Set("Connection", "close")
	control := http.NewResponseController(rq.w)
	// net/http writes the headers now. Like st.chunked below, it chooses chunked encoding from HTTP/1.1
	// on.
	err := control.Flush()
	if err == nil {
		_, _, err = control.Hijack()
	}
	if err != nil {
		release()
		return nil // the client is gone
	}

	st := &detachedStream{server: rq.Server, conn: c, place: *rq.place, who: rq.who, chunked: rq.r.ProtoAtLeast(1, 1)}
	if sc, ok := c.nc.(syscall.Conn); ok {
		st.raw.Init(sc)
	}
	*rq.place = api.Request{} // The stream now owns the request's share of the limits.
	rq.waits = false          // Hand the request's entry in the client's count of watches over to the stream.
	st.who.Hold()
	go st.run(serve, release)
	return nil
}

// run sends the stream, and closes the connection.
func (st *detachedStream) run(serve func(context.Context, frames) error, release func()) {
	s, nc := st.server, st.conn.nc
	var cancel func()
	st.ctx, cancel = context.WithCancel(s.serving)
	defer func() {
		if why := recover(); why != nil {
			s.logPanic("/v1/watch", why)
		}
		cancel()
		release()
		st.who.Release()
		st.conn.cut()
		s.limits.EndRequest(&st.place)
		s.conns.remove(nc)
	}()

	go func() {
		// This read detects a client that disconnects. As in net/http, it is not repeated if the client
		// sends data; only a failed write then shows that the client is gone.
		if _, err := nc.Read(make([]byte, 1)); err != nil {
			cancel()
		}
	}()
	stop := context.AfterFunc(st.ctx, func() { _ = nc.SetWriteDeadline(time.Now().Add(lastSendTimeout)) })
	defer stop()

	err := serve(st.ctx, frames{write: st.write, pool: &s.buffers})
	s.cfg.Log.Debug("web: stream ended", "remote", nc.RemoteAddr(), "err", err)
	if !st.broken {
		st.finish()
	}
}

// finish tells the client that the answer is complete. An error means that the client is gone.
func (st *detachedStream) finish() {
	nc := st.conn.nc
	if st.chunked {
		_ = nc.SetWriteDeadline(time.Now().Add(lastSendTimeout))
		if _, err := nc.Write([]byte("0\r\n\r\n")); err != nil {
			return
		}
	}
	nc.Close() // Unlike cut, Close sends TLS's close_notify alert.
}

// write sends p as one chunk.
func (st *detachedStream) write(p []byte) (err error) {
	if err := st.ctx.Err(); err != nil || len(p) == 0 { // an empty chunk would end the answer
		return err
	}
	defer func() { st.broken = err != nil }()
	st.conn.counted.Sent.Add(int64(len(p)))
	if !st.chunked {
		return st.send(p)
	}

	buf := st.server.buffers.take()
	defer st.server.buffers.give(buf)
	*buf = append(strconv.AppendInt((*buf)[:0], int64(len(p)), 16), "\r\n"...)
	if len(p) <= maxCopied {
		*buf = append(append(*buf, p...), "\r\n"...)
		return st.send(*buf)
	}
	for _, piece := range [][]byte{*buf, p, []byte("\r\n")} {
		if err := st.send(piece); err != nil {
			return err
		}
	}
	return nil
}

// send writes p to the connection. Usually the network takes it at once, which needs no deadline.
func (st *detachedStream) send(p []byte) error {
	if st.raw.OK() && len(p) <= chunk {
		n, err := st.raw.TryWrite(p)
		if p = p[n:]; err != nil || len(p) == 0 {
			return err
		}
	}

	nc := st.conn.nc
	_, err := st.conn.writeCounted(p, func(part []byte) (int, error) {
		// Set the deadline before checking the context. Otherwise it could overwrite the shorter deadline
		// of a shutdown unnoticed.
		if err := cmp.Or(nc.SetWriteDeadline(time.Now().Add(sendTimeout)), st.ctx.Err()); err != nil {
			return 0, err
		}
		return nc.Write(part)
	})
	return cmp.Or(err, nc.SetWriteDeadline(time.Time{})) // An expired deadline would make a later TryWrite fail.
}
