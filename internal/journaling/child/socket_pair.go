package child

import (
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// inheritedFile is the descriptor under which the child inherits its link to the node: the first after
// the standard streams.
const inheritedFile = 3

// newPair returns the two ends of a socket pair. Other child processes do not inherit them.
func newPair() (a, b *os.File, err error) {
	syscall.ForkLock.RLock() // No fork may happen before CloseOnExec.
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM, 0)
	if err == nil {
		unix.CloseOnExec(fds[0])
		unix.CloseOnExec(fds[1])
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return nil, nil, fmt.Errorf("socketpair: %w", err)
	}
	return os.NewFile(uintptr(fds[0]), "child link"), os.NewFile(uintptr(fds[1]), "child link"), nil
}

// connOf returns the connection of a socket's file, and closes the file.
func connOf(f *os.File) (*net.UnixConn, error) {
	defer f.Close()
	conn, err := net.FileConn(f)
	if err != nil {
		return nil, err
	}
	c, ok := conn.(*net.UnixConn)
	if !ok {
		conn.Close()
		return nil, errors.New("the file descriptor is not a Unix socket")
	}
	return c, nil
}
