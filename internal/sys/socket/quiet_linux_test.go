package socket

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/bmizerany/assert"
)

// connectQuiet returns the two ends of a Unix socket. The first one is quiet.
func connectQuiet(t *testing.T) (quiet *quietConn, other net.Conn) {
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	assert.Equal(t, nil, err)
	var ends [2]net.Conn
	for i, fd := range fds {
		f := os.NewFile(uintptr(fd), "end")
		ends[i], err = net.FileConn(f)
		assert.Equal(t, nil, err)
		f.Close()
	}

	quiet = Quiet(ends[0].(*net.UnixConn)).(*quietConn)
	t.Cleanup(func() {
		quiet.Close()
		ends[1].Close()
	})
	return quiet, ends[1]
}

// Messages of all sizes come back whole, also those for which the socket has no room.
func TestQuietTransfers(t *testing.T) {
	quiet, other := connectQuiet(t)
	go io.Copy(other, other)

	for i := range 300 {
		sent := bytes.Repeat([]byte{byte(i)}, 1<<(i%21))
		written := make(chan error, 1)
		go func() {
			_, err := quiet.Write(sent)
			written <- err
		}()

		got := make([]byte, len(sent))
		_, err := io.ReadFull(quiet, got)
		assert.T(t, err == nil && bytes.Equal(sent, got), i, err)
		assert.Equal(t, nil, <-written)
	}

	other.Close()
	_, err := quiet.Read(make([]byte, 1))
	assert.Equal(t, io.EOF, err)
}

func TestQuietCloseEndsCalls(t *testing.T) {
	quiet, other := connectQuiet(t)
	ended := make(chan error, 2)
	go func() {
		_, err := quiet.Read(make([]byte, 1))
		ended <- err
	}()
	go func() {
		_, err := quiet.Write(make([]byte, 64<<20))
		ended <- err
	}()

	_, err := other.Read(make([]byte, 1)) // the write has begun
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, quiet.Close())
	assert.NotEqual(t, nil, <-ended)
	assert.NotEqual(t, nil, <-ended)

	_, err = io.Copy(io.Discard, other)
	assert.Equal(t, nil, err)
	_, err = quiet.Write([]byte("late"))
	assert.Equal(t, net.ErrClosed, err)
}

// No epoll of the process asks whether the socket is writable.
func TestQuietAsksOnlyForInput(t *testing.T) {
	quiet, _ := connectQuiet(t)
	var stat syscall.Stat_t
	assert.Equal(t, nil, syscall.Fstat(quiet.sock.Number(), &stat))
	fds, err := os.ReadDir("/proc/self/fdinfo")
	assert.Equal(t, nil, err)

	var asked []uint32
	for _, fd := range fds {
		info, _ := os.ReadFile("/proc/self/fdinfo/" + fd.Name()) // that of the list is closed
		for line := range strings.Lines(string(info)) {
			var target, events uint32
			n, _ := fmt.Sscanf(line, "tfd: %d events: %x", &target, &events)
			if n == 2 && strings.Contains(line, fmt.Sprintf(" ino:%x ", stat.Ino)) {
				asked = append(asked, events&(syscall.EPOLLIN|syscall.EPOLLOUT))
			}
		}
	}
	assert.Equal(t, []uint32{syscall.EPOLLIN}, asked)
}

// The writer of a journal may write before it has read the last changes of a node that was killed.
func TestQuietKeepsInputAfterEnd(t *testing.T) {
	quiet, other := connectQuiet(t)
	_, err := other.Write([]byte("last"))
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, other.Close())

	var calls Conn
	calls.Init(quiet)
	n, err := calls.TryWrite([]byte("late"))
	assert.Equal(t, nil, err)
	assert.Equal(t, 4, n)
	got, err := io.ReadAll(quiet)
	assert.Equal(t, nil, err)
	assert.Equal(t, "last", string(got))
}
