package child

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

// open returns the two ends of a new link. The child is a part of this process.
func open(t *testing.T, n *listener) (io.Closer, *Link) {
	t.Helper()
	link, inherited, err := n.openLink()
	assert.Equal(t, nil, err)
	conn, err := connOf(inherited)
	assert.Equal(t, nil, err)
	return link, newLink(conn)
}

func TestLink(t *testing.T) {
	said := make(chan string, 10)
	n := newListener(func(s State, why string) { said <- string(s) + ":" + why })
	link, c := open(t, n)
	c.Tell(Fails, "no\nroom")
	c.Tell(Fails, "no\nroom")
	given, err := c.Dial() // and given up
	assert.Equal(t, nil, err)
	conn, err := c.Dial()
	assert.Equal(t, nil, err)
	c.Tell(Writes, "")
	assert.Equal(t, "fails:no room", <-said)
	assert.Equal(t, "writes:", <-said)
	got, err := n.Accept()
	assert.Equal(t, nil, err)
	_, err = given.Read(make([]byte, 1))
	assert.Equal(t, io.EOF, err)
	go conn.Write([]byte("hello"))
	text := make([]byte, 5)
	_, err = io.ReadFull(got, text)
	assert.Equal(t, nil, err)
	assert.Equal(t, "hello", string(text))

	assert.Equal(t, nil, c.Life().Err())
	link.Close()
	<-c.Life().Done()
	_, err = c.Dial()
	assert.T(t, errors.Is(err, ErrNodeGone), err)

	_, next := open(t, n) // the listener outlives a child
	accepted := make(chan error)
	go func() {
		_, err := n.Accept()
		accepted <- err
	}()
	_, err = next.Dial()
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, <-accepted)
	assert.Equal(t, nil, n.Close())
	_, err = n.Accept()
	assert.T(t, errors.Is(err, net.ErrClosed), err)
}

func TestInheritNothing(t *testing.T) {
	f, err := os.Open(os.DevNull)
	assert.Equal(t, nil, err)
	_, err = connOf(f)
	assert.NotEqual(t, nil, err)
	assert.T(t, errors.Is(f.SetDeadline(time.Time{}), os.ErrClosed) || f.Close() != nil)
}
