package dnsserver

import (
	"context"
	"net/netip"
	"sync"
	"time"

	"github.com/miekg/dns"
)

const (
	idleTimeout  = 10 * time.Second // a client may keep a connection open for its next queries
	writeTimeout = 2 * time.Second

	// An evicted connection still answers the queries that have arrived. A lookup can have two, for A and
	// AAAA. Their answers go to the socket's buffer, so only a client that does not read makes them wait.
	lastAnswers      = 2
	lastWriteTimeout = 100 * time.Millisecond
)

// serveTCP accepts connections. Each has a goroutine, so a slow client delays no other. In a burst,
// further connections wait in the listener's backlog.
func (s *Server) serveTCP(ctx context.Context) {
	var serving sync.WaitGroup
	defer serving.Wait()
	for {
		conn, err := s.tcp.Accept()
		if err != nil {
			if !s.pauseAfter(ctx, err) {
				return
			}
			continue
		}
		c := s.conns.admit(conn)
		serving.Go(func() {
			defer s.conns.remove(c)
			defer context.AfterFunc(ctx, func() { conn.Close() })()
			s.serveConn(c)
		})
	}
}

// serveConn answers the queries of a connection until it is evicted, or the client is silent for too
// long, or does not read its answers.
func (s *Server) serveConn(c *tcpConn) {
	defer c.Close()
	framed := &dns.Conn{Conn: c.Conn}
	query, answer := make([]byte, maxUDP), make([]byte, maxUDP)
	for left := lastAnswers; left > 0; {
		if c.SetReadDeadline(time.Now().Add(idleTimeout)) != nil {
			return
		}
		n, err := framed.Read(query)
		if err != nil {
			return
		}

		wire := s.answer(answer, query[:n], maxTCP, func() netip.Addr { return addrOf(c.LocalAddr()) })
		if wire == nil {
			return
		}
		if isEvicted := s.conns.beginAnswer(c); isEvicted {
			left--
		}
		if _, err := framed.Write(wire); err != nil {
			return
		}
	}
}
