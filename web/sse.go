package web

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strconv"
	"sync"
	"time"
)

// sendTimeout is how long the client may take to accept one part of a stream. lastSendTimeout replaces
// it once the stream has to end.
const (
	sendTimeout     = 10 * time.Second
	lastSendTimeout = time.Second
)

// serveStream answers with a stream of events, which serve writes. The stream ends when serve
// returns, when the client disconnects or accepts nothing for sendTimeout, and when the server
// shuts down. The only error is that of reserveWait, which the caller has to send.
func (rq *request) serveStream(serve func(context.Context, frames) error) error {
	if rq.r.Method == http.MethodHead {
		setStreamHeaders(rq.w.Header())
		return nil
	}
	if err := rq.reserveWait(); err != nil {
		return err
	}
	setStreamHeaders(rq.w.Header())

	ctx, cancel := context.WithCancel(rq.ctx)
	defer cancel()
	conn := http.NewResponseController(rq.w)
	interrupted := make(chan struct{})
	stop := context.AfterFunc(rq.serving, func() {
		defer close(interrupted)
		cancel()
		// A write in progress must not delay a shutdown. The order matters: sendParts sets its
		// deadline first and checks ctx afterwards, so either that check or this deadline stops it.
		conn.SetWriteDeadline(time.Now().Add(lastSendTimeout))
	})
	defer func() {
		if !stop() {
			<-interrupted // with HTTP/2, conn panics if it is used after the handler has returned
		}
	}()

	err := conn.SetReadDeadline(time.Time{})
	if err == nil {
		write := func(p []byte) error { return rq.sendParts(ctx, conn, p) }
		err = serve(ctx, frames{write: write, pool: &rq.buffers})
	}
	rq.cfg.Log.Debug("web: stream ended", "remote", rq.r.RemoteAddr, "err", err)
	return nil
}

// setStreamHeaders makes proxies forward each event at once: nginx does not buffer the answer, and
// others do not compress it.
func setStreamHeaders(h http.Header) {
	h.Set("Content-Type", "text/event-stream")
	h.Set("Cache-Control", "no-store, no-transform")
	h.Set("X-Accel-Buffering", "no")
}

// isEventSource reports whether a request is a watch as an EventSource sends it. Accept alone
// does not show that: scripts send it too, and need status 503 to try another node.
func isEventSource(r *http.Request) bool {
	h := r.Header
	return r.Method == http.MethodGet && r.URL.Path == "/v1/watch" && h.Get("Accept") == "text/event-stream" &&
		(h.Get("Cache-Control") == "no-cache" || h.Get("Sec-Fetch-Site") != "")
}

// askToReconnect sends a stream without events in place of status 503, after which an EventSource
// would never connect again. It has no blank line, which could reset the client's last event id.
func askToReconnect(w http.ResponseWriter, why string) {
	setStreamHeaders(w.Header())
	pause := time.Second + rand.N(4*time.Second)
	fmt.Fprintf(w, ": %q\nretry: %d\n", why, pause.Milliseconds())
}

// sendParts writes p in parts, and allows sendTimeout for each.
func (rq *request) sendParts(ctx context.Context, conn *http.ResponseController, p []byte) error {
	if _, err := connOf(rq.r).writeCounted(p, func(part []byte) (int, error) {
		if err := cmp.Or(conn.SetWriteDeadline(time.Now().Add(sendTimeout)), ctx.Err()); err != nil {
			return 0, err
		}
		return rq.w.Write(part)
	}); err != nil {
		return err
	}
	return conn.Flush()
}

// chunk is the size in bytes at which a buffer is written out.
const chunk = 64 << 10

// maxCopied is the size in bytes up to which data is copied, to save a write. A copy stays in
// memory while its client reads slowly.
const maxCopied = 16 << 10

// bufferPool lends buffers to streams while they write. A nil one allocates them.
type bufferPool struct{ free sync.Pool }

func (p *bufferPool) take() *[]byte {
	if p != nil {
		if buf, ok := p.free.Get().(*[]byte); ok {
			return buf
		}
	}
	return new([]byte)
}

func (p *bufferPool) give(buf *[]byte) {
	if p != nil && cap(*buf) <= 4*chunk { // Larger buffers are rarely needed, and not worth keeping.
		p.free.Put(buf)
	}
}

// frames encodes events into a buffer. It passes the buffer to write when it holds chunk bytes, and
// on flush. write must not keep the buffer. As with a bufio.Writer, nothing is written after the
// first error, and flush returns that.
type frames struct {
	write func([]byte) error
	pool  *bufferPool
	lent  *[]byte // the pool's buffer that backs buf; may be nil
	buf   []byte
	open  bool // inside a files event
	err   error
}

// addEvent adds an event with JSON as its data. id may be empty.
func (f *frames) addEvent(kind, id string, data any) {
	f.borrow()
	f.closeFiles()
	f.buf = fmt.Appendf(f.buf, "event: %s\n", kind)
	if id != "" {
		f.buf = fmt.Appendf(f.buf, "id: %s\n", id)
	}
	f.addData("data: ", data, "\n\n")
}

// noIndex is the index of a watch that has a stream of its own.
const noIndex = -1

// addChange adds an event of a watch. Its data, a JSON object, is shared with other watches, so a
// large one is not copied. The watch's index becomes the first key.
func (f *frames) addChange(kind string, id watchPosition, index int, data []byte) {
	f.borrow()
	f.buf = append(append(append(f.buf, "event: "...), kind...), "\nid: "...)
	f.buf = append(id.appendTo(f.buf), "\ndata: "...)
	if keys, isObject := bytes.CutPrefix(data, []byte("{")); isObject && index != noIndex {
		f.buf, data = append(strconv.AppendInt(append(f.buf, `{"watch":`...), int64(index), 10), ','), keys
	}
	if len(data) <= maxCopied {
		f.buf = append(f.buf, data...)
	} else if f.flush() == nil {
		f.err = f.write(data)
	}
	if f.buf = append(f.buf, "\n\n"...); len(f.buf) >= chunk {
		f.flush()
	}
}

// addPosition adds an event that has only an id.
func (f *frames) addPosition(id watchPosition) {
	f.borrow()
	f.buf = append(id.appendTo(append(f.buf, "id: "...)), "\n\n"...)
}

// borrow takes a buffer from the pool, if there is none yet.
func (f *frames) borrow() {
	if f.buf == nil {
		f.lent = f.pool.take()
		f.buf = (*f.lent)[:0]
	}
}

// addData adds JSON between two texts. It flushes if the buffer then holds chunk bytes.
func (f *frames) addData(before string, data any, after string) {
	f.borrow()
	text, err := json.Marshal(data)
	f.err = cmp.Or(f.err, err)
	f.buf = append(append(append(f.buf, before...), text...), after...)
	if len(f.buf) >= chunk {
		f.flush()
	}
}

// sendEvent adds an event with JSON as its data, and flushes the buffer.
func (f *frames) sendEvent(kind, id string, data any) error {
	f.addEvent(kind, id, data)
	return f.flush()
}

// closeFiles ends the files event, if one is open.
func (f *frames) closeFiles() {
	if f.open {
		f.buf = append(f.buf, "]\n\n"...)
		f.open = false
	}
}

func (f *frames) flush() error {
	f.closeFiles()
	if f.err == nil {
		f.err = f.write(f.buf)
	}
	if f.lent != nil { // Return the buffer, since a stream lasts long and is mostly idle.
		*f.lent = f.buf
		f.pool.give(f.lent)
	}
	f.lent, f.buf = nil, nil
	return f.err
}
