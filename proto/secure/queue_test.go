package secure_test

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/sys/netenv"
	"github.com/ha/doozer/internal/test/kit/memnet"
	"github.com/ha/doozer/proto/secure"
	"github.com/ha/doozer/proto/secure/securetest"
)

// port is one of the two ports of a node in virtual time.
type port struct {
	t         *testing.T
	node      *memnet.Process
	keys      *secure.Keys
	tcp, addr string
	clients   context.Context
	trust     *tls.Config
}

func atBothPorts(t *testing.T, test func(*testing.T, *port)) {
	for _, name := range []string{"tcp", "http"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ca, host := securetest.New(t, "ca"), new(memnet.Network).AddHost("127.0.0.1")
				roots, err := secure.ReadAuthorities(ca.File())
				assert.Equal(t, nil, err)
				p := &port{t: t, node: host.Start(), clients: netenv.With(t.Context(), host.Start()),
					trust: &tls.Config{RootCAs: roots, ServerName: "127.0.0.1"}}
				e := listenIn(netenv.With(t.Context(), p.node), t, ca.Node(t), false)
				p.keys, p.tcp, p.addr = e.keys, e.addr, e.addr
				if name == "http" {
					p.listenPage()
				}
				test(t, p)
			})
		})
	}
}

func (p *port) listenPage() {
	l, err := p.node.Listen("127.0.0.1:0")
	assert.Equal(p.t, nil, err)
	p.t.Cleanup(func() { l.Close() })
	p.addr = l.Addr().String()
	go func() {
		for nc, err := l.Accept(); err == nil; nc, err = l.Accept() {
			conn, handshake := p.keys.AcceptPage(nc, false, 5*time.Second)
			go func() {
				handshake()
				io.Copy(conn, conn)
			}()
		}
	}()
}

// caller waits for its handshake on a channel: the mutex of tls.Conn would stop virtual time.
type caller struct {
	*tls.Conn
	done chan struct{}
}

func (c caller) Write(b []byte) (int, error) {
	<-c.done
	return c.Conn.Write(b)
}

// hellos begins n handshakes.
func (p *port) hellos(n int) (conns []caller) {
	for range n {
		c := caller{tls.Client(dialIn(p.clients, p.t, p.addr), p.trust), make(chan struct{})}
		go func() {
			c.Handshake()
			close(c.done)
		}()
		conns = append(conns, c)
	}
	return conns
}

func leave(conns []caller) {
	for _, c := range conns {
		c.NetConn().Close()
	}
}

// A handshake waits for its turn without a time limit, and is not computed if its client has left.
func TestQueuedHandshakes(t *testing.T) {
	atBothPorts(t, func(t *testing.T, p *port) {
		release := p.keys.TakePermits()
		conns := p.hellos(40)
		time.Sleep(40 * time.Second)
		assert.T(t, p.keys.IsOverloaded())

		leave(conns[2:])
		release()
		echoes(t, conns[0], "hello")
		echoes(t, conns[1], "hello")
		assert.Equal(t, secure.HandshakeCounts{Completed: 2, Skipped: 38}, p.keys.Handshakes())
		assert.Equal(t, int64(0), p.keys.Refused())
		assert.T(t, !p.keys.IsOverloaded())
	})
}

// After a pause, open connections and other nodes are served first. Clients have time to leave.
func TestHandshakesAfterPause(t *testing.T) {
	atBothPorts(t, func(t *testing.T, p *port) {
		open := p.hellos(1)[0]
		echoes(t, open, "hello")
		p.node.SetPaused(true)
		conns, link := p.hellos(40), dialIn(p.clients, t, p.tcp)
		time.AfterFunc(4*time.Second, func() { p.node.SetPaused(false) })

		link, err := p.keys.Call(t.Context(), link, p.tcp)
		assert.Equal(t, nil, err)
		echoes(t, link, "hello")
		echoes(t, open, "hello")
		time.Sleep(20 * time.Millisecond)
		leave(conns[1:])
		echoes(t, conns[0], "hello")
		time.Sleep(time.Second)
		assert.Equal(t, secure.HandshakeCounts{Completed: 3, Skipped: 39}, p.keys.Handshakes())
	})
}

// A client that stalls after its turn gets no more time than one that never had to wait.
func TestStallAfterQueue(t *testing.T) {
	atBothPorts(t, func(t *testing.T, p *port) {
		time.AfterFunc(20*time.Second, p.keys.TakePermits())
		nc := dialIn(p.clients, t, p.addr)
		began := time.Now()
		assert.NotEqual(t, nil, tls.Client(discarder{nc}, p.trust).Handshake())
		took := time.Since(began)
		assert.T(t, took > 49*time.Second && took <= 50*time.Second, took)
		synctest.Wait()
		assert.Equal(t, secure.HandshakeCounts{Failed: 1}, p.keys.Handshakes())
	})
}

// discarder is a connection that ignores its input.
type discarder struct{ net.Conn }

func (d discarder) Read([]byte) (int, error) {
	io.Copy(io.Discard, d.Conn)
	return 0, io.EOF
}
