package child

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// State is what a child is doing.
type State string

// The states of a child.
const (
	Writes State = "writes" // The child writes the journal.
	// StandBy means that a separately started program writes the journal. The child waits for that
	// program to end.
	StandBy State = "standby"
	// Follows means that the previous node's child still writes the journal, and is about to end.
	Follows State = "follows"
	Fails   State = "fails" // the journal cannot be written; the child tries again
)

// ErrNodeGone is returned by Dial when the node has ended.
var ErrNodeGone = errors.New("the node has ended")

// Link is the child's end of the link to its node.
type Link struct {
	conn *net.UnixConn
	life context.Context // ends with the node
	told string
}

// Inherit returns the link that this process got from its node. Only one call may succeed.
func Inherit() (*Link, error) {
	f := os.NewFile(inheritedFile, "child link")
	unix.CloseOnExec(inheritedFile)
	conn, err := connOf(f)
	if err != nil {
		return nil, fmt.Errorf("no socket was inherited from doozerd, which has to start this process: %w", err)
	}
	return newLink(conn), nil
}

func newLink(conn *net.UnixConn) *Link {
	life, end := context.WithCancelCause(context.Background())
	go func() {
		for { // the node sends nothing, so the first read lasts as long as the node
			if n, err := conn.Read(make([]byte, 1)); n == 0 || err != nil {
				end(ErrNodeGone)
				return
			}
		}
	}()
	return &Link{conn: conn, life: life}
}

// Life returns a context that ends with the node, however that ends.
func (l *Link) Life() context.Context { return l.life }

// Tell tells the node what this process is doing, and why. One goroutine at a time may call it.
// Repeated messages are left out.
func (l *Link) Tell(state State, why string) {
	line := fmt.Sprintf("%s %.900s", state, strings.ReplaceAll(why, "\n", " "))
	if line == l.told {
		return
	}
	l.told = line
	_, _ = l.conn.Write([]byte(line + "\n")) // after an error the node is gone
}

// Dial connects to the node. The node answers when it serves.
func (l *Link) Dial() (net.Conn, error) {
	if l.life.Err() != nil {
		return nil, ErrNodeGone
	}
	mine, theirs, err := newPair()
	if err != nil {
		return nil, err
	}
	defer theirs.Close()
	if _, _, err = l.conn.WriteMsgUnix([]byte("\n"), unix.UnixRights(int(theirs.Fd())), nil); err != nil {
		mine.Close()
		return nil, fmt.Errorf("%w: %w", ErrNodeGone, err)
	}
	conn, err := connOf(mine)
	if err != nil {
		return nil, err
	}
	return conn, nil
}
