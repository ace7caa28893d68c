package relay

import (
	"errors"
	"fmt"
	"io"
	"net"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/sys/netenv"
	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/virtual"
)

// link is a relay with its server, and both ends of the latest connection.
type link struct {
	*Relay
	t              *testing.T
	target         net.Listener
	client, server net.Conn
}

func newLink(t *testing.T, cfg Config) *link {
	l := &link{t: t, target: listen(t)}
	cfg.Target = l.target.Addr().String()
	l.Relay = ForTest(t, cfg)
	l.connect()
	return l
}

func listen(t *testing.T) net.Listener {
	l, err := netenv.Listen(virtual.Context(t), "127.0.0.1:0")
	assert.Equal(t, nil, err)
	t.Cleanup(func() { l.Close() })
	return l
}

func dial(t *testing.T, r *Relay) net.Conn {
	c, err := virtual.Dialer(t)(t.Context(), "tcp", r.Addr())
	assert.Equal(t, nil, err)
	t.Cleanup(func() { c.Close() })
	return c
}

func (l *link) connect() {
	l.client = dial(l.t, l.Relay)
	server, err := l.target.Accept()
	assert.Equal(l.t, nil, err)
	l.t.Cleanup(func() { server.Close() })
	l.server = server
}

// exchange sends a word in each direction, and returns what the server and the client receive.
func (l *link) exchange() string {
	_, _ = io.WriteString(l.client, "ping") // the result shows a failure
	_, _ = io.WriteString(l.server, "pong")
	return receive(l.server) + " " + receive(l.client)
}

// receive returns the next four bytes, "silence" or "end".
func receive(c net.Conn) string {
	_ = c.SetReadDeadline(time.Now().Add(time.Minute))
	word := make([]byte, 4)
	_, err := io.ReadFull(c, word)
	if failure, ok := errors.AsType[net.Error](err); ok && failure.Timeout() {
		return "silence"
	}
	if err != nil {
		return "end"
	}
	return string(word)
}

func TestFaultsOfOpenConnection(t *testing.T) {
	for name, c := range map[string]struct {
		fault func(*Relay)
		want  string
	}{
		"Resume":        {(*Relay).Resume, "ping pong"},
		"StopListening": {(*Relay).StopListening, "ping pong"},
		"Stall":         {(*Relay).Stall, "silence silence"},
		"Disconnect":    {(*Relay).Disconnect, "end end"},
		"Refuse":        {(*Relay).Refuse, "end end"},
		"Close":         {(*Relay).Close, "end end"},
	} {
		virtual.Run(t, func(t *testing.T) {
			l := newLink(t, Config{})
			for range 2 {
				c.fault(l.Relay)
				assert.Equal(t, c.want, l.exchange(), name)
			}
		})
	}
}

func TestResumeDeliversStalledBytesAndEnd(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		l := newLink(t, Config{})
		l.Stall()
		assert.Equal(t, "silence silence", l.exchange())
		l.Resume()
		assert.Equal(t, "ping pong", receive(l.server)+" "+receive(l.client))

		l.Stall()
		l.client.Close()
		assert.Equal(t, "silence", receive(l.server))
		l.Resume()
		assert.Equal(t, "end", receive(l.server))
	})
}

func TestStallHoldsNewConnections(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		r := ForTest(t, Config{Dial: func(net.Conn) (net.Conn, error) { return nil, net.ErrClosed }})
		r.Stall()
		client := dial(t, r)
		assert.Equal(t, "silence", receive(client))
		r.Resume()
		assert.Equal(t, "end", receive(client))
	})
}

func TestRefuseLastsUntilResume(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		l := newLink(t, Config{})
		l.Refuse()
		assert.Equal(t, "end", receive(dial(t, l.Relay)))
		l.Resume()
		l.connect()
		assert.Equal(t, "ping pong", l.exchange())
	})
}

func TestMoveToChangesServer(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		l := newLink(t, Config{})
		l.target = listen(t)
		l.MoveTo(l.target.Addr().String())
		assert.Equal(t, "end end", l.exchange())
		l.connect()
		assert.Equal(t, "ping pong", l.exchange())
	})
}

func TestFailedWrapClosesBothEnds(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		l := newLink(t, Config{Wrap: func(_, _ net.Conn) (net.Conn, net.Conn, error) { return nil, nil, io.EOF }})
		assert.Equal(t, "end end", l.exchange())
	})
}

// Only real connections have halves.
func TestTapSeesAnswerAfterHalfClose(t *testing.T) {
	seen := make(chan string, 5) // four bytes and the end
	l := newLink(t, Config{Wrap: func(client, server net.Conn) (net.Conn, net.Conn, error) {
		return client, Tap(server, func(p []byte) { seen <- string(p) }), nil
	}})
	assert.Equal(t, nil, closeWrite(l.client))
	assert.Equal(t, "end", receive(l.server))
	assert.Equal(t, "end pong", l.exchange())
	assert.Equal(t, "pong", <-seen)
}

func TestStartRefusesBadConfig(t *testing.T) {
	taken := listen(t).Addr().String()
	for want, cfg := range map[string]Config{"either Target or Dial": {}, "in use": {Addr: taken, Target: taken}} {
		_, err := Start(t.Context(), cfg)
		require.Contains(t, fmt.Sprint(err), want)
	}
}
