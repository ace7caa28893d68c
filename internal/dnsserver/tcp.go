package dnsserver

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/miekg/dns"

	"github.com/ha/doozer/internal/sys/bounded"
)

// Limits on TCP connections. A client may keep one open for its next queries.
const (
	maxConns       = 128
	maxClientConns = 16
	idleTimeout    = 10 * time.Second
	writeTimeout   = 2 * time.Second
)

// serveTCP accepts connections. Each has a goroutine, so a slow client delays no other.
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
		if !s.conns.admit(conn) {
			conn.Close()
			continue
		}
		serving.Go(func() {
			defer s.conns.remove(conn)
			defer context.AfterFunc(ctx, func() { conn.Close() })()
			s.serveConn(conn)
		})
	}
}

// serveConn answers the queries of a connection until the client is silent for too long, or does
// not read its answers.
func (s *Server) serveConn(conn net.Conn) {
	defer conn.Close()
	framed := &dns.Conn{Conn: conn}
	query, answer := make([]byte, maxUDP), make([]byte, maxUDP)
	for {
		if conn.SetReadDeadline(time.Now().Add(idleTimeout)) != nil {
			return
		}
		n, err := framed.Read(query)
		if err != nil {
			return
		}

		wire := s.answer(answer, query[:n], maxTCP, func() netip.Addr { return addrOf(conn.LocalAddr()) })
		if wire == nil || conn.SetWriteDeadline(time.Now().Add(writeTimeout)) != nil {
			return
		}

		if _, err := framed.Write(wire); err != nil {
			return
		}
		s.conns.renew(conn)
	}
}

// connLimit limits the connections. When there are too many, the one that has asked nothing for
// longest is closed. So a client that only connects cannot lock out others.
type connLimit struct {
	mu      sync.Mutex
	open    bounded.Set[net.Conn]
	clients map[netip.Addr]int // the number of open connections per client
}

func newConnLimit() *connLimit { return &connLimit{clients: make(map[netip.Addr]int)} }

// admit adds a connection, unless its client has too many.
func (l *connLimit) admit(conn net.Conn) bool {
	client := addrOf(conn.RemoteAddr())
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.clients[client] == maxClientConns {
		return false
	}
	l.clients[client]++
	l.put(conn)
	return true
}

// renew marks a connection as the most recently used, so that it is evicted last.
func (l *connLimit) renew(conn net.Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.open.Remove(conn)
	l.put(conn)
}

func (l *connLimit) put(conn net.Conn) {
	for _, oldest := range l.open.Put(conn, 1, maxConns) {
		oldest.Close() // its goroutine then fails, and cleans up
	}
}

// remove removes a connection that has ended.
func (l *connLimit) remove(conn net.Conn) {
	client := addrOf(conn.RemoteAddr())
	l.mu.Lock()
	defer l.mu.Unlock()
	l.open.Remove(conn)
	if l.clients[client]--; l.clients[client] == 0 {
		delete(l.clients, client)
	}
}
