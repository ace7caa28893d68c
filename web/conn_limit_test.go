package web

import (
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/store"
)

// Connections without a request make room for new ones, also after an answer. Streams are requests
// in progress, so they stay.
func TestOldestConnMakesRoom(t *testing.T) {
	w := newWriter(t, store.Config{})
	w.set("/a", "1")
	s, url := start(t, Config{Store: w.Store})
	s.conns.mu.Lock()
	s.conns.most = 3
	s.conns.mu.Unlock()
	p := open(t, url, "")
	p.until(t, map[string]string{"/a": "1 1"})
	silent := func() net.Conn {
		c, err := net.Dial("tcp", strings.TrimPrefix(url, "http://"))
		assert.Equal(t, nil, err)
		t.Cleanup(func() { c.Close() })
		return c
	}

	first := silent()
	for range 10 {
		silent()
	}

	_, err := io.Copy(io.Discard, first) // until it is closed
	assert.Equal(t, nil, err)
	assert.Equal(t, http.StatusOK, get(t, url+"/").StatusCode)
	w.set("/a", "2")
	p.until(t, map[string]string{"/a": "2 2"})
	n, closed := s.conns.connCount()
	assert.T(t, n <= 3 && closed >= 9, n, closed)
}

// If all connections are busy, only the new one is closed.
func TestBusyConnStays(t *testing.T) {
	l := newConnLimit()
	l.most = 1
	mine, theirs := net.Pipe()
	l.setState(mine, http.StateNew)
	l.setState(mine, http.StateActive)
	late, other := net.Pipe()
	l.setState(late, http.StateNew)
	_, err := other.Read(make([]byte, 1))
	assert.Equal(t, io.EOF, err)
	l.setState(late, http.StateClosed)
	go theirs.Write([]byte("x"))
	_, err = mine.Read(make([]byte, 1))
	assert.Equal(t, nil, err)
	l.setState(mine, http.StateIdle)
	l.setState(mine, http.StateClosed)
	n, _ := l.connCount()
	assert.Equal(t, 0, n)
	assert.Equal(t, 0, l.waiting.Size())
}
