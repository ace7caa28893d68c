// Package socket makes system calls on sockets without the cost of a net.Conn: Go's scheduler is
// not told about calls that never block. That is a large part of the cost of a small request.
package socket

import (
	"io"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Conn reads and writes the descriptor of a net.Conn. The runtime's poller does the waiting. There
// may be one reader and one writer at a time.
type Conn struct {
	rc      syscall.RawConn
	in, out call
}

// call holds the state of a connection's read or write system call. It is reused, so that its closure is
// created only once per connection.
type call struct {
	trap uintptr
	wait bool // wait until the descriptor is ready; otherwise try once
	buf  []byte
	n    int
	err  error
	do   func(fd uintptr) bool
}

// Init makes c use the descriptor of sc, if it has one. Call it before all other methods.
func (c *Conn) Init(sc syscall.Conn) {
	rc, err := sc.SyscallConn()
	if err != nil {
		return // the connection then uses net.Conn, which will report the problem
	}
	c.rc = rc
	c.in = call{trap: syscall.SYS_READ, wait: true}
	c.in.do = c.in.tryOnce
	c.out = call{trap: syscall.SYS_WRITE}
	c.out.do = c.out.tryOnce
}

// OK reports whether there is a descriptor. Without one, only the methods of State may be called.
func (c *Conn) OK() bool { return c.rc != nil }

// Duplicate returns a duplicate of the descriptor. The runtime's poller does not watch the duplicate.
func (c *Conn) Duplicate() (*FD, error) {
	var fd int
	var err error
	if e := c.rc.Control(func(own uintptr) { fd, err = unix.FcntlInt(own, unix.F_DUPFD_CLOEXEC, 0) }); e != nil {
		return nil, e
	}
	if err != nil {
		return nil, err
	}
	return &FD{fd: uintptr(fd)}, nil
}

// RoundTrip returns the shortest round-trip time that the kernel has measured, or 0 if it is
// unknown.
func (c *Conn) RoundTrip() time.Duration {
	return time.Duration(c.tcpInfo().Min_rtt) * time.Microsecond
}

// SinceInput returns how long ago the latest data arrived at this machine, or 0 if that is unknown.
func (c *Conn) SinceInput() time.Duration {
	return time.Duration(c.tcpInfo().Last_data_recv) * time.Millisecond
}

// Acked returns how many bytes the other end has acknowledged, or 0 if that is unknown.
func (c *Conn) Acked() uint64 { return c.tcpInfo().Bytes_acked }

// QuietFor returns how long the TCP connection of rc has carried no data. That is 0 while this end has unread
// input, or has not sent anything. ok is false unless the connection is established, and has lost no packet.
// Unlike the program's own clock, the result does not depend on when the program gets to run.
func QuietFor(rc syscall.RawConn) (quiet time.Duration, ok bool) {
	c := Conn{rc: rc}
	info := c.tcpInfo()
	switch {
	// Linux counts the SYN as one acknowledged byte. A sandbox that imitates Linux may count nothing.
	case info.State != unix.BPF_TCP_ESTABLISHED, info.Bytes_acked == 0, info.Total_retrans > 0:
		return 0, false
	case info.Bytes_acked == 1 && info.Unacked == 0, c.hasEvents(unix.POLLIN):
		return 0, true
	}
	return time.Duration(min(info.Last_data_sent, info.Last_data_recv)) * time.Millisecond, true
}

// tcpInfo returns the kernel's statistics, which are zero unless c is an open TCP connection.
func (c *Conn) tcpInfo() (info unix.TCPInfo) {
	if c.rc == nil {
		return info
	}
	_ = c.rc.Control(func(fd uintptr) {
		if got, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			info = *got
		}
	})
	return info
}

// Silent reports whether the other end will send nothing more, because it closed its side or the
// whole connection. Earlier input may still be unread. If the system does not tell, the result is
// false.
func (c *Conn) Silent() bool { return c.hasEvents(unix.POLLRDHUP) }

// WasReset reports whether the connection has failed, so that the other end receives nothing more. If the
// system does not tell, the result is false.
func (c *Conn) WasReset() bool { return c.hasEvents(unix.POLLHUP) }

func (c *Conn) hasEvents(events int16) (has bool) {
	if c.rc != nil {
		// Control fails only if the connection is closed, which its reader will notice.
		_ = c.rc.Control(func(fd uintptr) { has = hasEvents(fd, events) })
	}
	return has
}

// hasEvents reports whether a socket has one of the events of poll(2), or has failed.
func hasEvents(fd uintptr, events int16) bool {
	n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: events}}, 0)
	return err == nil && n > 0
}

// Read reads available input into b. It waits for the first byte.
func (c *Conn) Read(b []byte) (int, error) {
	c.in.buf = b
	err := c.rc.Read(c.in.do)
	c.in.buf = nil // do not keep a possibly large buffer alive
	if err != nil {
		return 0, err
	}
	if c.in.n == 0 && c.in.err == nil {
		return 0, io.EOF
	}
	return c.in.n, c.in.err
}

// Write writes a part of b. It waits until the network takes some of it.
func (c *Conn) Write(b []byte) (int, error) { return c.writeSome(b, true) }

// TryWrite writes as much of b as the network takes without waiting, possibly nothing.
func (c *Conn) TryWrite(b []byte) (int, error) { return c.writeSome(b, false) }

func (c *Conn) writeSome(b []byte, wait bool) (int, error) {
	c.out.buf, c.out.wait = b, wait
	err := c.rc.Write(c.out.do)
	c.out.buf = nil // do not keep a possibly large buffer alive
	if err != nil {
		return 0, err
	}
	if q, ok := c.rc.(quietRaw); ok && q.isEndOfOther(c.out.err) {
		// The other process has gone. Hide the error, so that the caller still reads the remaining input.
		return len(b), nil
	}
	return c.out.n, c.out.err
}

// tryOnce makes the system call once. It returns false to be called again when the descriptor is
// ready.
func (c *call) tryOnce(fd uintptr) bool {
	c.n, c.err = transfer(c.trap, fd, c.buf)
	if c.err == syscall.EAGAIN {
		c.err = nil
		return !c.wait
	}
	return true
}

// transfer makes the read or write system call trap with b. It retries after EINTR.
func transfer(trap, fd uintptr, b []byte) (int, error) {
	for {
		n, _, errno := syscall.RawSyscall(trap, fd, uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(len(b)))
		switch errno {
		case 0:
			return int(n), nil
		case syscall.EINTR:
			continue
		}
		return 0, errno
	}
}

// FD is a non-blocking descriptor that the runtime's poller does not know. Its input wakes only the
// caller's own poller.
type FD struct {
	fd   uintptr
	uses atomic.Int32 // 2 for each active call, plus fdClosed after Close
}

const fdClosed = 1

// Number returns the descriptor's number, which is valid until Close.
func (f *FD) Number() int { return int(f.fd) }

// acquire begins a call. It returns false if the descriptor is closed.
func (f *FD) acquire() bool {
	for {
		n := f.uses.Load()
		if n&fdClosed != 0 {
			return false
		}
		if f.uses.CompareAndSwap(n, n+2) {
			return true
		}
	}
}

// release ends a call. The last one closes the descriptor if Close was called. Only then may
// another connection get the number.
func (f *FD) release() {
	if f.uses.Add(-2) == fdClosed {
		syscall.Close(int(f.fd))
	}
}

// Close closes the descriptor after the last active call.
func (f *FD) Close() {
	if f.acquire() {
		f.uses.Or(fdClosed)
		f.release()
	}
}

// Read reads available input into b. It returns syscall.EAGAIN if there is none.
func (f *FD) Read(b []byte) (int, error) {
	n, err := f.transfer(syscall.SYS_READ, b)
	if err == nil && n == 0 {
		err = io.EOF
	}
	return n, err
}

// Write writes as much of b as the network takes, possibly nothing.
func (f *FD) Write(b []byte) (int, error) {
	n, err := f.transfer(syscall.SYS_WRITE, b)
	if err == syscall.EAGAIN {
		return 0, nil
	}
	return n, err
}

func (f *FD) transfer(trap uintptr, b []byte) (int, error) {
	if !f.acquire() {
		return 0, syscall.EBADF
	}
	defer f.release()
	return transfer(trap, f.fd, b)
}

// Silent reports whether the other end will send nothing more: see Conn.Silent.
func (f *FD) Silent() bool { return f.hasEvents(unix.POLLRDHUP) }

// WasReset reports whether the other end receives nothing more: see Conn.WasReset.
func (f *FD) WasReset() bool { return f.hasEvents(unix.POLLHUP) }

// Acked returns how many bytes the other end has acknowledged: see Conn.Acked.
func (f *FD) Acked() uint64 {
	if !f.acquire() {
		return 0
	}
	defer f.release()
	info, err := unix.GetsockoptTCPInfo(int(f.fd), unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil {
		return 0
	}
	return info.Bytes_acked
}

func (f *FD) hasEvents(events int16) (has bool) {
	if f.acquire() {
		has = hasEvents(f.fd, events)
		f.release()
	}
	return has
}
