package child

import (
	"bytes"
	"context"
	"io"
	"net"
	"os"

	"golang.org/x/sys/unix"
)

// listener is the node's end of the links. It is the net.Listener for the connections of its child,
// also of one that replaces an earlier child.
type listener struct {
	said    func(State, string) // called with each state that a child reports
	waiting chan net.Conn       // cap 1: the latest connection that Accept has not returned
	open    context.Context     // ends with Close
	end     context.CancelFunc
}

// newListener returns a listener. It calls said with each message of a child.
func newListener(said func(state State, why string)) *listener {
	open, end := context.WithCancel(context.Background())
	return &listener{said, make(chan net.Conn, 1), open, end}
}

// openLink returns a new link, and the file that the child has to inherit as the first one after
// its standard streams. The caller closes the file when the child has it. The end of the link tells
// the child that its node is gone.
func (n *listener) openLink() (io.Closer, *os.File, error) {
	mine, theirs, err := newPair()
	if err != nil {
		return nil, nil, err
	}
	conn, err := connOf(mine)
	if err != nil {
		theirs.Close()
		return nil, nil, err
	}
	go n.receive(conn)
	return conn, theirs, nil
}

// receive takes the connections and messages of one child.
func (n *listener) receive(link *net.UnixConn) {
	var line []byte
	text, rights := make([]byte, 1024), make([]byte, unix.CmsgSpace(4))
	for {
		read, extra, _, _, err := link.ReadMsgUnix(text, rights)
		if err != nil || read == 0 {
			return
		}
		if conn := connIn(rights[:extra]); conn != nil {
			n.offer(conn)
		}

		line = append(line, text[:read]...)
		for {
			message, rest, whole := bytes.Cut(line, []byte("\n"))
			if !whole {
				break
			}
			line = rest
			if state, why, _ := bytes.Cut(message, []byte(" ")); len(state) > 0 {
				n.said(State(state), string(why))
			}
		}
	}
}

// connIn returns the connection whose descriptor a socket control message (SCM_RIGHTS) passes, or nil.
func connIn(rights []byte) net.Conn {
	messages, err := unix.ParseSocketControlMessage(rights)
	if err != nil || len(messages) != 1 {
		return nil
	}

	fds, err := unix.ParseUnixRights(&messages[0])
	if err != nil || len(fds) != 1 {
		return nil
	}

	unix.CloseOnExec(fds[0])
	conn, err := connOf(os.NewFile(uintptr(fds[0]), "child"))
	if err != nil {
		return nil
	}
	return conn
}

// offer makes a connection the next one that Accept returns. It closes any connection that still waits,
// since the child has abandoned that connection.
func (n *listener) offer(conn net.Conn) {
	for {
		select {
		case earlier := <-n.waiting:
			earlier.Close()
		case n.waiting <- conn:
			if n.open.Err() != nil {
				n.Close() // The listener is closed, so close the queued connection too.
			}
			return
		}
	}
}

// Accept implements net.Listener.
func (n *listener) Accept() (net.Conn, error) {
	select {
	case conn := <-n.waiting:
		return conn, nil
	case <-n.open.Done():
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener. It leaves the links open.
func (n *listener) Close() error {
	n.end()
	select {
	case conn := <-n.waiting:
		conn.Close()
	default:
	}
	return nil
}

// Addr implements net.Listener.
func (n *listener) Addr() net.Addr { return &net.UnixAddr{Name: "child", Net: "unix"} }
