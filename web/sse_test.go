package web

import (
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/store"
)

// pipes is a listener of connections without buffers: a write waits for a read.
type pipes struct {
	conns  chan net.Conn
	closed chan struct{}
}

func newPipes() pipes { return pipes{make(chan net.Conn), make(chan struct{})} }

// dial connects to the goroutine that accepts.
func (l pipes) dial() net.Conn {
	mine, theirs := net.Pipe()
	l.conns <- theirs
	return mine
}

func (l pipes) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l pipes) Close() error {
	close(l.closed)
	return nil
}

func (l pipes) Addr() net.Addr {
	return &net.UnixAddr{Name: "pipe", Net: "unix"}
}

// stuck serves a browser that requests the stream, reads its hello, and then stops reading. It runs
// in a synctest bubble.
func stuck(t *testing.T) (s *Server, browser net.Conn, served chan error) {
	t.Helper()
	w := newWriter(t, store.Config{})
	w.set("/a", "1")
	s, err := New(configOf(w.Store))
	assert.Equal(t, nil, err)
	l := newPipes()
	served = make(chan error, 1)
	go func() { served <- s.Serve(l) }()
	browser = l.dial()
	_, err = io.WriteString(browser, "GET /events HTTP/1.1\r\nHost: localhost\r\n\r\n")
	assert.Equal(t, nil, err)
	var got strings.Builder
	buf := make([]byte, 4096)

	for !strings.Contains(got.String(), "event: hello") {
		n, err := browser.Read(buf)
		assert.Equal(t, nil, err)
		got.Write(buf[:n])
	}
	synctest.Wait()
	assert.Equal(t, 1, s.limits.Usage().HTTPStreams)
	return s, browser, served
}

func TestShutdownEndsStuckStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, browser, served := stuck(t)
		began := time.Now()
		assert.Equal(t, nil, s.Shutdown(t.Context()))
		assert.T(t, time.Since(began) < 3*time.Second, time.Since(began))
		assert.Equal(t, 0, s.limits.Usage().HTTPStreams)
		assert.Equal(t, http.ErrServerClosed, <-served)
		browser.Close()
	})
}

func TestStuckStreamIsGivenUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, browser, served := stuck(t)
		time.Sleep(sendTimeout - time.Second)
		synctest.Wait()
		assert.Equal(t, 1, s.limits.Usage().HTTPStreams)
		time.Sleep(2 * time.Second)
		synctest.Wait()
		assert.Equal(t, 0, s.limits.Usage().HTTPStreams)
		_, err := io.Copy(io.Discard, browser)
		assert.Equal(t, nil, err) // the connection is closed
		assert.Equal(t, nil, s.Shutdown(t.Context()))
		assert.Equal(t, http.ErrServerClosed, <-served)
	})
}
