package dnsserver

import (
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/ha/doozer/internal/api"
)

// maxConns returns how many TCP connections a server may have. That bounds its memory and its files.
func maxConns() int { return max(128, api.PageFiles(api.OpenFiles())) }

// connLimit limits the TCP connections, and refuses none. Beyond three quarters of the limit, each new
// connection evicts the least recently used one of the address that has the most. So one address can only
// displace its own connections. An evicted connection ends without waiting for a query, and has its slot
// until then.
type connLimit struct {
	slots chan struct{} // has an element for each connection, including the evicted ones

	mu      sync.Mutex
	kept    []*tcpConn         // the connections that are not evicted, the least recently used first
	clients map[netip.Addr]int // the number of connections in kept, by address
}

// tcpConn is a connection that a connLimit has admitted.
type tcpConn struct {
	net.Conn
	client netip.Addr
}

func newConnLimit(conns int) *connLimit {
	return &connLimit{slots: make(chan struct{}, conns), clients: make(map[netip.Addr]int)}
}

// admit adds a connection. If all slots are taken, it waits until an evicted connection has ended.
func (l *connLimit) admit(conn net.Conn) *tcpConn {
	l.slots <- struct{}{}
	c := &tcpConn{conn, addrOf(conn.RemoteAddr())}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.kept = append(l.kept, c)
	l.clients[c.client]++
	if len(l.kept) > cap(l.slots)/4*3 {
		l.evictLocked(slices.MaxFunc(l.kept, func(a, b *tcpConn) int { return l.clients[a.client] - l.clients[b.client] }))
	}
	return c
}

// evictLocked makes a connection end soon. Its reads return the queries that have arrived, and then io.EOF.
func (l *connLimit) evictLocked(c *tcpConn) {
	l.dropLocked(c)
	half, ok := c.Conn.(interface{ CloseRead() error })
	if !ok || half.CloseRead() != nil || c.SetWriteDeadline(time.Now().Add(lastWriteTimeout)) != nil {
		c.Close()
	}
}

// dropLocked removes a connection from kept, if it is there.
func (l *connLimit) dropLocked(c *tcpConn) {
	i := slices.Index(l.kept, c)
	if i < 0 {
		return
	}
	l.kept = slices.Delete(l.kept, i, i+1)
	if l.clients[c.client]--; l.clients[c.client] == 0 {
		delete(l.clients, c.client)
	}
}

// beginAnswer marks a connection as the most recently used, and sets the deadline of its next write.
func (l *connLimit) beginAnswer(c *tcpConn) (isEvicted bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	timeout, i := lastWriteTimeout, slices.Index(l.kept, c)
	if i >= 0 {
		timeout, l.kept = writeTimeout, append(slices.Delete(l.kept, i, i+1), c)
	}
	_ = c.SetWriteDeadline(time.Now().Add(timeout)) // the write reports a closed connection
	return i < 0
}

// remove frees the slot of a connection that has ended.
func (l *connLimit) remove(c *tcpConn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.dropLocked(c)
	<-l.slots
}
