package memnet

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/sys/netenv"
)

// connect returns both ends of a connection.
func connect(t *testing.T, n *Network) (client, server net.Conn) {
	t.Helper()
	ctx := netenv.With(t.Context(), n)
	l, err := netenv.Listen(ctx, "127.0.0.1:0")
	assert.Equal(t, nil, err)
	defer l.Close()
	client, err = netenv.Dial(ctx, "tcp", l.Addr().String())
	assert.Equal(t, nil, err)
	server, err = l.Accept()
	assert.Equal(t, nil, err)
	return client, server
}

// Bytes arrive in order, after some time. What was written before the end arrives, too.
func TestConn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, s := connect(t, new(Network))
		began := time.Now()
		sent := make([]byte, 3*maxBuffered)
		for i := range sent {
			sent[i] = byte(i % 251)
		}

		go func() {
			n, err := c.Write(sent)
			assert.Equal(t, nil, err)
			assert.Equal(t, len(sent), n)
			assert.Equal(t, nil, c.Close())
		}()

		got, err := io.ReadAll(s)
		assert.Equal(t, nil, err)
		assert.Equal(t, string(sent), string(got))
		assert.T(t, time.Since(began) >= delay)
		_, err = s.Write(sent)
		assert.T(t, errors.Is(err, syscall.EPIPE), err)
	})
}

// A deadline ends reads and writes that wait, and a later one replaces it.
func TestDeadlines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, s := connect(t, new(Network))
		began := time.Now()
		assert.Equal(t, nil, c.SetDeadline(began.Add(time.Minute)))
		assert.Equal(t, nil, c.SetReadDeadline(began.Add(time.Hour)))
		_, err := c.Write(make([]byte, 2*maxBuffered))
		assert.T(t, errors.Is(err, os.ErrDeadlineExceeded), err)
		assert.Equal(t, time.Minute, time.Since(began))
		_, err = c.Read(make([]byte, 1))
		assert.T(t, errors.Is(err, os.ErrDeadlineExceeded), err)
		assert.Equal(t, time.Hour, time.Since(began))
		assert.Equal(t, nil, c.SetReadDeadline(time.Time{}))
		go s.Write([]byte("x"))
		_, err = c.Read(make([]byte, 1))
		assert.Equal(t, nil, err)
	})
}

// An address has one listener, and without one nobody answers.
func TestAddresses(t *testing.T) {
	n := new(Network)
	l, err := n.Listen(":7")
	assert.Equal(t, nil, err)
	_, err = n.Listen("127.0.0.1:7")
	assert.T(t, errors.Is(err, syscall.EADDRINUSE), err)
	assert.Equal(t, nil, l.Close())
	_, err = l.Accept()
	assert.T(t, errors.Is(err, net.ErrClosed), err)
	_, err = netenv.Dial(netenv.With(t.Context(), n), "tcp", "127.0.0.1:7")
	assert.T(t, errors.Is(err, syscall.ECONNREFUSED), err)
	assert.T(t, netenv.IsReal(context.Background()))
}

func TestDialsUseUpNoPorts(t *testing.T) {
	ctx := netenv.With(t.Context(), new(Network))
	for range 1 << 16 {
		_, err := netenv.Dial(ctx, "tcp", "127.0.0.1:9")
		assert.NotEqual(t, nil, err)
	}
	l, err := netenv.Listen(ctx, "127.0.0.1:0")
	assert.Equal(t, nil, err)
	defer l.Close()
	assert.Equal(t, "127.0.0.1:10000", l.Addr().String())
}
