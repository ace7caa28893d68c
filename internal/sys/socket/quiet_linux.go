package socket

import (
	"net"
	"os"
	"sync/atomic"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// quietConn is a connection that the runtime's poller watches only for input, and not for being
// writable.
type quietConn struct {
	net.Conn // the closed original, kept only for its addresses
	calls    Conn
	sock     *FD
	input    *os.File // an epoll that is readable when sock is
	awaiter  syscall.RawConn
	closing  atomic.Bool // Close has begun
}

// Quiet replaces c with a connection that wakes the process only for input. The runtime also asks
// when a socket is writable, and a Unix socket says so each time the other end reads. So a process
// that waits for the next request would wake up once more for each of its answers.
//
// Writes after the end of the other process are dropped without an error. An error would make the
// caller close the connection, and lose the input that it has not read yet.
//
// The new connection has no deadlines, and a write that has to wait occupies a thread. If the
// system lacks the descriptors for it, Quiet returns c.
func Quiet(c *net.UnixConn) net.Conn {
	q := &quietConn{Conn: c}
	if q.calls.Init(c); !q.calls.OK() {
		return c
	}
	var err error
	if q.sock, err = q.calls.Duplicate(); err != nil {
		return c
	}
	if err := q.openInput(); err != nil {
		q.input.Close()
		q.sock.Close()
		return c
	}

	c.Close() // closes only this descriptor; the socket stays open
	q.calls.Init(q)
	return q
}

func (q *quietConn) openInput() error {
	fd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return err
	}
	if err := unix.SetNonblock(fd, true); err != nil {
		unix.Close(fd)
		return err
	}

	q.input = os.NewFile(uintptr(fd), "input") // non-blocking, so the runtime polls it
	if q.awaiter, err = q.input.SyscallConn(); err != nil {
		return err
	}
	return unix.EpollCtl(fd, unix.EPOLL_CTL_ADD, q.sock.Number(), &unix.EpollEvent{Events: unix.EPOLLIN})
}

// Read implements net.Conn.
func (q *quietConn) Read(b []byte) (int, error) { return q.calls.Read(b) }

// Write implements net.Conn.
func (q *quietConn) Write(b []byte) (written int, err error) {
	for written < len(b) && err == nil {
		var n int
		n, err = q.calls.Write(b[written:])
		written += n
	}
	return written, err
}

// isEndOfOther reports whether a write has failed because the process at the other end has gone. A local
// Close causes the same errors, so the result is false once Close has begun.
func (q *quietConn) isEndOfOther(err error) bool {
	return (err == syscall.EPIPE || err == syscall.ECONNRESET) && !q.closing.Load()
}

// Close implements net.Conn.
func (q *quietConn) Close() error {
	q.closing.Store(true)
	err := q.input.Close()
	// Shutdown unblocks a waiting write.
	_ = quietRaw{q}.Control(func(fd uintptr) { unix.Shutdown(int(fd), unix.SHUT_RDWR) })
	q.sock.Close()
	return err
}

// SyscallConn implements syscall.Conn.
func (q *quietConn) SyscallConn() (syscall.RawConn, error) { return quietRaw{q}, nil }

// quietRaw is the syscall.RawConn of a quietConn.
type quietRaw struct{ *quietConn }

// Control implements syscall.RawConn.
func (r quietRaw) Control(f func(fd uintptr)) error {
	if !r.sock.acquire() {
		return net.ErrClosed
	}
	defer r.sock.release()
	f(r.sock.fd)
	return nil
}

// Read implements syscall.RawConn.
func (r quietRaw) Read(try func(fd uintptr) bool) error {
	if !r.sock.acquire() {
		return net.ErrClosed
	}
	defer r.sock.release()

	woken := false
	err := r.awaiter.Read(func(input uintptr) bool {
		if woken && try(r.sock.fd) {
			return true
		}
		woken = true
		// Call hasEvent before trying to read: the epoll wakes the runtime again only after its events
		// have been fetched.
		return hasEvent(input) && try(r.sock.fd)
	})
	if err != nil {
		return net.ErrClosed
	}
	return nil
}

// hasEvent reports whether an epoll has a pending event. It does not block.
func hasEvent(epoll uintptr) bool {
	var ev unix.EpollEvent
	n, _, _ := syscall.RawSyscall6(unix.SYS_EPOLL_PWAIT, epoll, uintptr(unsafe.Pointer(&ev)), 1, 0, 0, 0)
	return n != 0 // also true after an error, which the caller's read then detects
}

// Write implements syscall.RawConn.
func (r quietRaw) Write(try func(fd uintptr) bool) error {
	return r.Control(func(fd uintptr) {
		for !try(fd) {
			// If Poll fails, the loop just tries again.
			unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLOUT}}, -1)
		}
	})
}
