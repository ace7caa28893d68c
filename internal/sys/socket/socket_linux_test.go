package socket

import (
	"io"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	"golang.org/x/sys/unix"

	"github.com/ha/doozer/internal/test/kit/poll"
)

// connect returns the two ends of a TCP connection.
func connect(t *testing.T) (a, b *net.TCPConn) {
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	assert.Equal(t, nil, err)
	defer l.Close()
	a, err = net.DialTCP("tcp", nil, l.Addr().(*net.TCPAddr))
	assert.Equal(t, nil, err)
	b, err = l.AcceptTCP()
	assert.Equal(t, nil, err)
	t.Cleanup(func() {
		a.Close()
		b.Close()
	})
	return a, b
}

// Conn and FD transfer the same bytes. Only Conn waits for input.
func TestReadAndWrite(t *testing.T) {
	a, b := connect(t)
	var c Conn
	c.Init(a)
	f, err := c.Duplicate()
	assert.Equal(t, nil, err)
	defer f.Close()
	buf := make([]byte, 10)
	_, err = f.Read(buf)
	assert.Equal(t, syscall.EAGAIN, err)

	for _, write := range []func([]byte) (int, error){c.Write, c.TryWrite, f.Write} {
		n, err := write([]byte("hello"))
		assert.T(t, n == 5 && err == nil, err)
		_, err = io.ReadFull(b, buf[:5])
		assert.T(t, string(buf[:5]) == "hello" && err == nil, err)
	}
	go b.Write([]byte("again"))
	n, err := c.Read(buf)
	assert.T(t, n > 0 && err == nil, err)

	assert.T(t, !c.Silent() && !f.Silent())
	b.CloseWrite()
	for err == nil {
		_, err = c.Read(buf)
	}
	assert.Equal(t, io.EOF, err)
	assert.T(t, c.Silent() && f.Silent())
	_, err = f.Read(buf)
	assert.Equal(t, io.EOF, err)
}

// The descriptor stays open until the last call has ended, so no call can use the number for
// another file.
func TestCloseWaitsForCalls(t *testing.T) {
	a, _ := connect(t)
	var c Conn
	c.Init(a)
	f, err := c.Duplicate()
	assert.Equal(t, nil, err)
	isOpen := func() bool {
		_, err := syscall.Getsockname(f.Number())
		return err == nil
	}

	assert.T(t, f.acquire())
	f.Close()
	assert.T(t, isOpen())
	_, err = f.Write([]byte("late"))
	assert.Equal(t, syscall.EBADF, err)
	f.release()
	assert.T(t, !isOpen())
}

func TestStateOf(t *testing.T) {
	a, b := connect(t)
	state := StateOf(a)
	b.Write([]byte("hello"))
	poll.Until(t, "the input ages", func() bool { return state.SinceInput() >= 10*time.Millisecond })
	if state.Silent() {
		t.Fatal("the other end is open")
	}
	b.Close()
	poll.Until(t, "the end shows behind unread input", state.Silent)
}

// A connection is quiet only while its other end owes the next step.
func TestQuietFor(t *testing.T) {
	client, server := connect(t)
	rc, err := client.SyscallConn()
	assert.Equal(t, nil, err)
	awaitOldInput := func() {
		poll.Until(t, "the input ages", func() bool { return StateOf(client).SinceInput() >= 10*time.Millisecond })
	}

	awaitOldInput()
	quiet, ok := QuietFor(rc)
	assert.T(t, ok && quiet == 0, "nothing is sent", quiet)

	_, err = client.Write([]byte("?"))
	assert.Equal(t, nil, err)
	poll.Until(t, "the request ages", func() bool { quiet, ok = QuietFor(rc); return !ok || quiet > 0 })

	_, err = server.Write([]byte("!"))
	assert.Equal(t, nil, err)
	poll.Until(t, "the answer arrives", func() bool { return (&Conn{rc: rc}).hasEvents(unix.POLLIN) })
	awaitOldInput()
	quiet, _ = QuietFor(rc)
	assert.Equal(t, time.Duration(0), quiet, "the answer is unread")

	client.Close()
	_, ok = QuietFor(rc)
	assert.T(t, !ok)
}
