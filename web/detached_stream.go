package web

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/ha/doozer/internal/api"
)

// detachedStream is a stream whose connection net/http has given up. That keeps two goroutines with
// large stacks, three buffers and all headers for each request, and a node has tens of thousands of
// watches. A detached stream has two small goroutines, and no buffer while nothing changes. Its
// connection ends with it.
type detachedStream struct {
	server  *Server
	conn    *conn
	place   api.Request
	chunked bool // HTTP/1.0, which nginx speaks by default, has no chunks
	ctx     context.Context
	broken  bool // a write has failed
}

// serveDetached is serveStream for streams of which there can be many. It may return before serve
// does, so serve must not use the request. It calls release in the end, also after an error.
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
	err := control.Flush() // net/http writes the headers, and chooses chunks by the same rule as below
	if err == nil {
		_, _, err = control.Hijack()
	}
	if err != nil {
		release()
		return nil // the client is gone
	}

	st := &detachedStream{server: rq.Server, conn: c, place: *rq.place, chunked: rq.r.ProtoAtLeast(1, 1)}
	*rq.place = api.Request{} // the stream frees the place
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
		st.conn.cut()
		s.limits.EndRequest(&st.place)
		s.conns.remove(nc)
	}()

	go func() {
		// As in net/http, input ends the reading, and then only a write notices that the client is gone.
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
	nc.Close() // with the last message of TLS
}

func (st *detachedStream) write(p []byte) error {
	_, err := st.conn.writeCounted(p, st.writePart)
	st.broken = err != nil
	return err
}

// writePart allows sendTimeout for a part. For the order of its first steps, see serveStream.
func (st *detachedStream) writePart(part []byte) (int, error) {
	nc := st.conn.nc
	if err := cmp.Or(nc.SetWriteDeadline(time.Now().Add(sendTimeout)), st.ctx.Err()); err != nil {
		return 0, err
	}
	if !st.chunked {
		return nc.Write(part)
	}

	buf := st.server.buffers.take()
	defer st.server.buffers.give(buf)
	*buf = append(strconv.AppendInt((*buf)[:0], int64(len(part)), 16), "\r\n"...)
	if len(part) > mostCopied {
		_, err := (&net.Buffers{*buf, part, []byte("\r\n")}).WriteTo(nc)
		return len(part), err
	}
	*buf = append(append(*buf, part...), "\r\n"...)
	_, err := nc.Write(*buf)
	return len(part), err
}
