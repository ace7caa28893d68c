package client

import (
	"bytes"
	"context"
	"errors"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/virtual"
)

// Three registrations begin during an outage. One is listed afterwards, and drains. One is closed
// before, and one is refused until a file is out of its way.
func TestRegisterInBackground(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		node, n := startNode(t, steadyConfig()), newNetwork(t)
		addr, c := node.Started.Addr, node.pinnedClient(t)
		setFile(t, c, "/file", "x")
		begin := func(service, id string) *Registration {
			r, err := Config{DialContext: n.dial}.RegisterInBackground(addr, service, id, []byte("1"), HealthCheck{})
			assert.Equal(t, nil, err)
			return r
		}
		n.stall(addr)
		r, closed, refused := begin("/web", "a"), begin("/web", "b"), begin("/file", "a")
		expectChange := func(from, to SessionState) {
			t.Helper()
			got, err := r.AwaitChange(t.Context(), from)
			assert.Equal(t, nil, err)
			assert.Equal(t, to, got)
		}
		time.Sleep(time.Minute)
		assert.Equal(t, SessionInDoubt, r.State())
		assert.Equal(t, nil, closed.Close(t.Context()))
		assert.Equal(t, ErrClosed, closed.Err())
		r.Update([]byte("2"))

		n.resume(addr)
		expectChange(SessionInDoubt, SessionAlive)
		expectServices(t, c, "/web", "a 2")
		poll.Until(t, "the refusal", func() bool { return errors.Is(refused.Problem(), ErrNotDir) })
		assert.Equal(t, nil, c.Del(t.Context(), "/file", Clobber))
		expectServices(t, c, "/file", "a 1")
		assert.Equal(t, nil, refused.Close(t.Context()))

		n.stall(addr)
		expectChange(SessionAlive, SessionInDoubt)
		time.Sleep(time.Minute) // the session expires
		n.resume(addr)
		expectChange(SessionInDoubt, SessionAlive)
		expectServices(t, c, "/web", "a 2")

		drained := make(chan error, 1)
		go func() { drained <- r.Drain(t.Context(), 10*time.Second) }()
		time.Sleep(9 * time.Second)
		assert.T(t, !node.hasFile("/web/a") && len(drained) == 0)
		assert.Equal(t, nil, <-drained)
		assert.Equal(t, nil, r.Close(t.Context()))
	})
}

// triggerConn calls trigger before it writes a text.
type triggerConn struct {
	net.Conn
	text    string
	trigger func()
}

func (c triggerConn) Write(p []byte) (int, error) {
	if bytes.Contains(p, []byte(c.text)) {
		c.trigger()
	}
	return c.Conn.Write(p)
}

// The first write of a registration arrives after its session has expired.
func TestRegisterAfterEarlyExpiry(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		node, n := startNode(t, steadyConfig()), newNetwork(t)
		delay := sync.OnceFunc(func() {
			n.stall(node.Started.Addr)
			time.AfterFunc(time.Minute, func() { n.resume(node.Started.Addr) })
		})
		dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := n.dial(ctx, network, addr)
			return triggerConn{conn, "/web/a", delay}, err
		}
		c, began := dialClient(t, Config{DialContext: dial, Pinned: true}, node.Started.Addr), time.Now()
		_, err := c.Register(t.Context(), "/web", "a", []byte("1"))
		assert.Equal(t, nil, err)
		assert.T(t, time.Since(began) >= time.Minute && node.hasFile("/web/a"))
	})
}
