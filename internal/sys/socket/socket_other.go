//go:build !linux

package socket

import (
	"errors"
	"net"
	"syscall"
	"time"
)

// Conn replaces the system calls of socket_linux.go on other systems. It never has a descriptor, so
// the caller uses its net.Conn.
type Conn struct{}

// Init does nothing.
func (*Conn) Init(syscall.Conn) {}

// OK returns false.
func (*Conn) OK() bool { return false }

// Silent returns false.
func (*Conn) Silent() bool { return false }

// WasReset returns false.
func (*Conn) WasReset() bool { return false }

// RoundTrip returns 0.
func (*Conn) RoundTrip() time.Duration { return 0 }

// Acked returns 0.
func (*Conn) Acked() uint64 { return 0 }

// QuietFor returns false, because the system does not tell.
func QuietFor(syscall.RawConn) (quiet time.Duration, ok bool) { return 0, false }

// SinceInput returns 0.
func (*Conn) SinceInput() time.Duration { return 0 }

// Read returns errors.ErrUnsupported, as do the methods that follow.
func (*Conn) Read([]byte) (int, error) { return 0, errors.ErrUnsupported }

func (*Conn) Write([]byte) (int, error)    { return 0, errors.ErrUnsupported }
func (*Conn) TryWrite([]byte) (int, error) { return 0, errors.ErrUnsupported }

// Quiet returns c.
func Quiet(c *net.UnixConn) net.Conn { return c }

// FD is a placeholder. No FD is ever created on these systems.
type FD struct{}

func (*FD) Close()                    {}
func (*FD) Silent() bool              { return false }
func (*FD) WasReset() bool            { return false }
func (*FD) Acked() uint64             { return 0 }
func (*FD) Read([]byte) (int, error)  { return 0, errors.ErrUnsupported }
func (*FD) Write([]byte) (int, error) { return 0, errors.ErrUnsupported }
