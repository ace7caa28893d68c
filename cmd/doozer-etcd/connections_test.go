package main

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

// acceptClient returns a connection of clientListener, and its client.
func acceptClient(t *testing.T) (c net.Conn, other *net.TCPConn) {
	t.Helper()
	tcp, err := net.Listen("tcp", "127.0.0.1:0")
	assert.Equal(t, nil, err)
	defer tcp.Close()
	raw, err := net.Dial("tcp", tcp.Addr().String())
	assert.Equal(t, nil, err)
	c, err = clientListener{Listener: tcp}.Accept()
	assert.Equal(t, nil, err)
	t.Cleanup(func() {
		c.Close()
		raw.Close()
	})
	return c, raw.(*net.TCPConn)
}

// A connection sends more than the network takes at once, and reads until its client has sent all.
func TestClientConnection(t *testing.T) {
	c, other := acceptClient(t)
	much := bytes.Repeat([]byte("0123456789abcdef"), 1<<19)
	go func() {
		io.Copy(other, other)
		other.CloseWrite()
	}()

	sent := make(chan error, 1)
	go func() {
		n, err := c.Write(much)
		if err == nil && n != len(much) {
			err = io.ErrShortWrite
		}
		sent <- errors.Join(err, c.(*clientConn).CloseWrite())
	}()

	got, err := io.ReadAll(c)
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, <-sent)
	assert.T(t, bytes.Equal(much, got), len(got))
}

// A deadline and a Close end a read that waits, and writes afterwards fail.
func TestClientConnectionEnds(t *testing.T) {
	c, _ := acceptClient(t)
	c.SetReadDeadline(time.Now().Add(time.Millisecond))
	_, err := c.Read(make([]byte, 1))
	assert.T(t, errors.Is(err, os.ErrDeadlineExceeded), err)
	c.SetReadDeadline(time.Time{})
	time.AfterFunc(time.Millisecond, func() { c.Close() })
	_, err = c.Read(make([]byte, 1))
	assert.T(t, errors.Is(err, net.ErrClosed), err)
	_, err = c.Write([]byte("late"))
	assert.T(t, errors.Is(err, net.ErrClosed), err)
}
