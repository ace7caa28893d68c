package childlink

import (
	"bytes"
	"errors"
	"net"
	"os"
	"sync"

	"golang.org/x/sys/unix"
)

// Node is the end of the node. It is the net.Listener for the connections of its child, also of one
// that replaces an earlier child.
type Node struct {
	said func(State, string) // see Listen

	mu       sync.Mutex
	waiting  net.Conn      // the latest connection that Accept has not returned; nil: none
	accepted chan struct{} // cap 1: waiting was set
	closed   chan struct{}
	once     sync.Once
}

// Listen returns a Node. It calls said with each message of a child.
func Listen(said func(state State, why string)) *Node {
	return &Node{said: said, accepted: make(chan struct{}, 1), closed: make(chan struct{})}
}

// Link is the node's end of the link to one child.
type Link struct{ conn *net.UnixConn }

// Open returns a new link, and the file that the child has to inherit as the first one after its
// standard streams. The caller closes the file when the child has it.
func (n *Node) Open() (*Link, *os.File, error) {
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
	return &Link{conn}, theirs, nil
}

// Close tells the child that its node is gone.
func (l *Link) Close() { l.conn.Close() }

// receive takes the connections and messages of one child.
func (n *Node) receive(link *net.UnixConn) {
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

// connIn returns the connection in a message with access rights, or nil.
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

// offer makes a connection the next one that Accept returns. The child has given up an earlier one.
func (n *Node) offer(conn net.Conn) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.waiting != nil {
		n.waiting.Close()
	}
	n.waiting = conn
	select {
	case <-n.closed:
		conn.Close()
	case n.accepted <- struct{}{}:
	default:
	}
}

// Accept implements net.Listener.
func (n *Node) Accept() (net.Conn, error) {
	for {
		select {
		case <-n.accepted:
		case <-n.closed:
			return nil, net.ErrClosed
		}
		n.mu.Lock()
		conn := n.waiting
		n.waiting = nil
		n.mu.Unlock()
		if conn != nil {
			return conn, nil
		}
	}
}

// Close implements net.Listener. It leaves the links open.
func (n *Node) Close() error {
	err := errors.New("the listener is closed already")
	n.once.Do(func() {
		close(n.closed)
		n.mu.Lock()
		defer n.mu.Unlock()
		if n.waiting != nil {
			n.waiting.Close()
		}
		err = nil
	})
	return err
}

// Addr implements net.Listener.
func (n *Node) Addr() net.Addr { return &net.UnixAddr{Name: "child", Net: "unix"} }
