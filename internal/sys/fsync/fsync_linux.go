// Package fsync waits for a disk without occupying a thread. Go's runtime watches each system call
// that blocks: a thread wakes up every few microseconds, and hands the processor over to another
// one. That takes longer than the work of a small program that syncs after each write. So the
// kernel syncs in the background here, and reports the end through a descriptor that the runtime's
// poller waits for, as for a socket.
package fsync

import (
	"io/fs"
	"math/bits"
	"os"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Syncer syncs files. The zero Syncer is ready. One goroutine at a time may use it.
type Syncer struct {
	queue *queue
	plain bool          // asynchronous I/O is unavailable, so File.Sync is used
	took  time.Duration // the duration of the latest sync
}

// quickSync is the limit for a fast disk. While syncs take less time, they use raw system calls, which
// block without notifying Go's scheduler.
const quickSync = 2 * time.Millisecond

// WriteShort is f.WriteAt for a caller that calls SyncShort next. While the disk is fast, it uses a raw
// system call, as SyncShort does.
func (s *Syncer) WriteShort(f *os.File, b []byte, at int64) (written int, err error) {
	const inOne = bits.UintSize == 64 // only a 64-bit kernel ABI takes the offset in one argument
	if conn, err := f.SyscallConn(); err == nil && inOne && s.took < quickSync {
		_ = conn.Control(func(fd uintptr) { // fails if the file is closed, which WriteAt reports
			n, _, errno := syscall.RawSyscall6(syscall.SYS_PWRITE64, fd, uintptr(unsafe.Pointer(unsafe.SliceData(b))),
				uintptr(len(b)), uintptr(at), 0, 0)
			if errno == 0 {
				written = int(n)
			}
		})
	}
	if written < len(b) { // WriteAt writes the rest, or reports the error
		n, err := f.WriteAt(b[written:], at+int64(written))
		return written + n, err
	}
	return written, nil
}

// SyncShort is Sync for a caller that has nothing else to do meanwhile, and has written little.
// While the disk is quick, it calls the kernel directly: the runtime does not notice, and nothing
// has to be woken up. It occupies a processor of the runtime for that time.
func (s *Syncer) SyncShort(f *os.File) error { return s.syncShort(f, syscall.SYS_FSYNC, commandSync) }

// SyncShortContent is like SyncShort, but uses fdatasync. It is for a file whose size has not changed
// since the last sync.
func (s *Syncer) SyncShortContent(f *os.File) error {
	return s.syncShort(f, syscall.SYS_FDATASYNC, commandSyncContent)
}

func (s *Syncer) syncShort(f *os.File, call uintptr, command uint16) error {
	if s.took >= quickSync {
		return s.syncQueued(f, command)
	}
	conn, err := f.SyscallConn()
	if err != nil {
		return f.Sync()
	}
	defer s.measure(time.Now())

	var errno syscall.Errno
	err = conn.Control(func(fd uintptr) {
		for errno = syscall.EINTR; errno == syscall.EINTR; {
			_, _, errno = syscall.RawSyscall(call, fd, 0, 0)
		}
	})

	switch {
	case err != nil:
		return f.Sync() // the file is closed
	case errno != 0:
		return &fs.PathError{Op: "sync", Path: f.Name(), Err: errno}
	}
	return nil
}

func (s *Syncer) measure(begun time.Time) { s.took = time.Since(begun) }

// Sync flushes f to disk like f.Sync. It uses the kernel's asynchronous I/O if possible, so that no
// thread blocks.
func (s *Syncer) Sync(f *os.File) error { return s.syncQueued(f, commandSync) }

func (s *Syncer) syncQueued(f *os.File, command uint16) error {
	defer s.measure(time.Now())
	if s.queue == nil && !s.plain {
		var err error
		s.queue, err = newQueue()
		s.plain = err != nil // the system has too many queues, or forbids them
	}
	if !s.plain {
		submitted, err := s.queue.sync(f, command)
		if submitted {
			return err
		}
	}
	return f.Sync()
}

// Close frees what the Syncer uses. It can be used again.
func (s *Syncer) Close() {
	if s.queue != nil {
		s.queue.close()
		s.queue = nil
	}
}

// queue is one of the kernel's queues for asynchronous I/O: see io_submit(2). It holds one request
// at a time.
type queue struct {
	id      uintptr
	done    *os.File // an eventfd, which is readable when the request has ended
	conn    syscall.RawConn
	request request
	event   event
}

// request is a struct iocb of the kernel.
type request struct {
	_       [16]byte
	command uint16
	_       uint16
	file    uint32
	_       [32]byte
	flags   uint32
	done    uint32
}

const (
	commandSync        = 2 // IOCB_CMD_FSYNC
	commandSyncContent = 3 // IOCB_CMD_FDSYNC
	signalsDone        = 1 // IOCB_FLAG_RESFD
)

// event is a struct io_event of the kernel.
type event struct {
	_      [16]byte
	result int64 // 0, or the negative error number
	_      int64
}

func newQueue() (*queue, error) {
	fd, err := unix.Eventfd(0, unix.EFD_CLOEXEC|unix.EFD_NONBLOCK)
	if err != nil {
		return nil, os.NewSyscallError("eventfd", err)
	}

	q := &queue{done: os.NewFile(uintptr(fd), "synced")} // non-blocking, so the runtime polls it
	q.request = request{flags: signalsDone, done: uint32(fd)}
	if q.conn, err = q.done.SyscallConn(); err != nil {
		q.done.Close()
		return nil, err
	}
	if _, _, errno := syscall.RawSyscall(unix.SYS_IO_SETUP, 1, uintptr(unsafe.Pointer(&q.id)), 0); errno != 0 {
		q.done.Close()
		return nil, os.NewSyscallError("io_setup", errno)
	}
	return q, nil
}

// close waits for any request in progress, and frees the queue.
func (q *queue) close() {
	unix.Syscall(unix.SYS_IO_DESTROY, q.id, 0, 0) // fails only if there is no such queue
	q.done.Close()
}

// sync syncs f, and returns the result. If submitted is false, it has done nothing, and the caller
// should fall back to File.Sync.
func (q *queue) sync(f *os.File, command uint16) (submitted bool, err error) {
	conn, err := f.SyscallConn()
	if err != nil {
		return false, nil
	}

	err = conn.Control(func(fd uintptr) {
		q.request.file, q.request.command = uint32(fd), command
		requests := &q.request
		n, _, errno := syscall.RawSyscall(unix.SYS_IO_SUBMIT, q.id, 1, uintptr(unsafe.Pointer(&requests)))
		submitted = n == 1 && errno == 0
	})
	if err != nil || !submitted {
		return false, nil
	}

	if err = q.await(); err == nil && q.event.result < 0 {
		err = &fs.PathError{Op: "sync", Path: f.Name(), Err: syscall.Errno(-q.event.result)}
	}
	return true, err
}

// await waits for the end of the request, and takes its event.
func (q *queue) await() error {
	var count [8]byte
	// This fails if the poller cannot watch the descriptor: see fs.epoll.max_user_watches. Then
	// IO_GETEVENTS waits instead.
	_ = q.conn.Read(func(fd uintptr) bool {
		_, _, errno := syscall.RawSyscall(syscall.SYS_READ, fd, uintptr(unsafe.Pointer(&count)), uintptr(len(count)))
		return errno != syscall.EAGAIN
	})

	if n, _, errno := syscall.RawSyscall6(unix.SYS_IO_GETEVENTS, q.id, 0, 1, uintptr(unsafe.Pointer(&q.event)), 0,
		0); n == 1 && errno == 0 {
		return nil // the usual case: the eventfd has signalled completion
	}

	for {
		n, _, errno := syscall.Syscall6(unix.SYS_IO_GETEVENTS, q.id, 1, 1, uintptr(unsafe.Pointer(&q.event)), 0, 0)
		switch {
		case n == 1 && errno == 0:
			return nil
		case errno != syscall.EINTR:
			return os.NewSyscallError("io_getevents", errno)
		}
	}
}
