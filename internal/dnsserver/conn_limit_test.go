package dnsserver

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	"github.com/miekg/dns"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

// fewConns is the limit of a crowded server.
const fewConns = 8

// crowded is a server with room for few connections.
type crowded struct {
	*Server
	t *testing.T
}

func listenCrowded(t *testing.T) crowded {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	assert.Equal(t, nil, err)
	s := &Server{tcp: l, conns: newConnLimit(fewConns), metrics: newMetrics(), log: slog.Default()}
	s.zone.Store(zoneOf("web/a 10.0.0.1:80"))
	return crowded{s, t}
}

// serve accepts connections until the test ends.
func (s crowded) serve() {
	var serving sync.WaitGroup
	serving.Go(func() { s.serveTCP(s.t.Context()) })
	context.AfterFunc(s.t.Context(), func() { s.tcp.Close() })
	s.t.Cleanup(serving.Wait)
}

// dial connects from the address 127.0.0.host.
func (s crowded) dial(host byte) *dns.Conn {
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, host)}}
	conn, err := dialer.Dial("tcp", s.Addr())
	assert.Equal(s.t, nil, err)
	s.t.Cleanup(func() { conn.Close() })
	assert.Equal(s.t, nil, conn.SetDeadline(time.Now().Add(time.Minute)))
	return &dns.Conn{Conn: conn}
}

func (s crowded) ask(conn *dns.Conn) {
	s.t.Helper()
	assert.Equal(s.t, nil, conn.WriteMsg(new(dns.Msg).SetQuestion("web.doozer.", dns.TypeA)))
}

func (s crowded) expectAnswer(conn *dns.Conn) {
	s.t.Helper()
	m, err := conn.ReadMsg()
	assert.Equal(s.t, nil, err)
	assert.Equal(s.t, 1, len(m.Answer))
}

// One address has many more lookups than the server has slots, each with two queries.
func TestBurstOfLookupsIsAnswered(t *testing.T) {
	s := listenCrowded(t)
	conns := make([]*dns.Conn, 12*fewConns)
	for i := range conns {
		conns[i] = s.dial(1)
		s.ask(conns[i])
		s.ask(conns[i])
	}
	s.serve()
	for _, conn := range conns {
		s.expectAnswer(conn)
		s.expectAnswer(conn)
	}
}

// An address with many silent connections loses its oldest ones. Another address keeps its own, and gets a
// further one.
func TestSilentConnectionsDisplaceOnlyTheirOwn(t *testing.T) {
	testenv.NeedsLoopbackRange(t)
	s := listenCrowded(t)
	s.serve()
	other, oldest := s.dial(2), s.dial(1)
	for range 12 * fewConns {
		s.dial(1)
	}
	for _, conn := range []*dns.Conn{s.dial(2), other} {
		s.ask(conn)
		s.expectAnswer(conn)
	}
	_, err := oldest.ReadMsg()
	assert.T(t, errors.Is(err, io.EOF), err)
}
