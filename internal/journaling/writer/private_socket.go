package writer

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"syscall"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/sys/socket"
)

// A node has a private socket for the writer of its journal. There the writer needs no address,
// certificate or secret, so a mistake in these cannot lock it out.

// dialThrough returns a client for the node at the other end of a private connection.
func dialThrough(ctx context.Context, cfg client.Config, connect func() (net.Conn, error)) (*client.Client, error) {
	cfg.Secret, cfg.OldSecret, cfg.TLS = "", "", client.Files{}
	var isConnected atomic.Bool
	cfg.DialContext = func(context.Context, string, string) (net.Conn, error) {
		conn, err := connect()
		if err != nil {
			return nil, err
		}
		isConnected.Store(true)
		if unix, ok := conn.(*net.UnixConn); ok { // Simulations use another type of connection.
			conn = privateConn{socket.Quiet(unix)}
		}
		return conn, nil
	}
	c, err := cfg.Dial(ctx, "localhost") // DialContext ignores the address.
	if isConnected.Load() && errors.Is(err, client.ErrUnreachable) && !errors.Is(err, client.ErrOtherJournal) {
		err = nodeWaitsError{err}
	}
	return c, err
}

// nodeWaitsError is the failure of a handshake on a private connection. It replaces the text of the
// client's error, which names an address that was never dialed.
type nodeWaitsError struct{ error }

func (nodeWaitsError) Error() string {
	return "the journal waits until its node serves; the node's log says what the node waits for"
}

func (e nodeWaitsError) Unwrap() error { return e.error }

// privateConn is a private connection. The name of its other end appears in messages.
type privateConn struct{ net.Conn }

func (privateConn) RemoteAddr() net.Addr { return &net.UnixAddr{Name: "doozerd", Net: "unix"} }

// SyscallConn lets the client write without a goroutine.
func (c privateConn) SyscallConn() (syscall.RawConn, error) {
	return c.Conn.(syscall.Conn).SyscallConn()
}

// dialSocketIfServed connects to the private socket of a node, if path names one and the node
// listens there. Otherwise the caller dials the node's address.
func dialSocketIfServed(ctx context.Context, path string) (conn net.Conn, ok bool) {
	if path == "" {
		return nil, false
	}
	conn, err := new(net.Dialer).DialContext(ctx, "unix", path)
	return conn, err == nil
}
