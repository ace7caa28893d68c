package web

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"
)

// dismissal is the response that a server sends on idle connections when it shuts down. A write request
// may be on its way, and after a bare close its client could not know that the write was not carried
// out. Status 408 says so. A connection that has had a request gets the dismissal only if wantsDismissal
// was true for that request.
const dismissal = "HTTP/1.1 408 Request Timeout\r\nConnection: close\r\nContent-Length: 0\r\n\r\n"

// dismissTimeout limits the write of status 408 to a connection that a shutdown closes.
const dismissTimeout = 200 * time.Millisecond

// shutdown ends each connection of server after its present request. If ctx ends first, it closes
// the rest. (Shutdown of http.Server does not answer a request that has not arrived completely.)
func (s *connSet) shutdown(ctx context.Context, server *http.Server) error {
	defer server.Close()
	s.closing.Store(true)
	s.dismissAllIn(http.StateIdle)
	server.SetKeepAlivesEnabled(false)
	for s.count() > 0 {
		select {
		case <-s.changed:
		case <-ctx.Done():
			s.dismissAllIn(http.StateNew)
			for _, c := range s.list(func(*conn) bool { return true }) {
				c.cut() // server.Close would miss the connections that watches have hijacked.
			}
			return ctx.Err()
		}
	}
	return nil
}

func (s *connSet) dismissAllIn(state http.ConnState) {
	var all sync.WaitGroup
	for _, c := range s.list(func(*conn) bool { return true }) {
		all.Go(func() { c.dismissIn(state) })
	}
	all.Wait()
}

// noteState records the state of an open connection, so that a shutdown can close idle ones. net/http
// reports a connection as active before it calls the handler. So the shutdown has either closed the
// connection by then, or waits for the answer.
func (s *connSet) noteState(nc net.Conn, state http.ConnState) {
	s.mu.Lock()
	c := s.all[nc]
	s.mu.Unlock()

	c.mu.Lock()
	c.state = state
	c.mu.Unlock()
	if s.closing.Load() {
		c.dismissIn(http.StateIdle)
	}
}

// dismissIn closes the connection for a shutdown, if it is in the given state. It first sends status
// 408, unless the client handles a bare close better: see wantsDismissal.
func (c *conn) dismissIn(state http.ConnState) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.state != state {
		return
	}
	late := time.AfterFunc(dismissTimeout, c.cut)
	defer late.Stop()
	if secured, ok := c.nc.(*tls.Conn); ok && secured.ConnectionState().NegotiatedProtocol == "h2" {
		return // HTTP/2 cannot send a response without a request.
	}
	c.dismissed.Store(true)
	if !c.endsBare.Load() {
		_, _ = io.WriteString(c.nc, dismissal) // the client may be gone
	}
	c.nc.Close()
}

// unlessDismissed wraps a handler, and drops a request that was read while a shutdown closed its
// connection. The client may have received status 408, which says that the request was not carried out.
func unlessDismissed(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if c := connOf(r); c != nil {
			if c.dismissed.Load() {
				return
			}
			c.endsBare.Store(!wantsDismissal(r.Header))
		}
		next.ServeHTTP(w, r)
	})
}

// wantsDismissal reports whether the sender of a request should get status 408 on its idle connection at
// a shutdown, instead of a bare close. net/http, nginx and Java repeat a read only after a bare close.
//
// Doozer's clients send "Connection: keep-alive", and net/http and nginx do not. Java adds it by itself,
// and takes the 408 for the answer to its next request, however much later that is. If a program
// replaces Java's User-Agent, older JDKs still show in their default for Accept.
func wantsDismissal(h http.Header) bool {
	isJava := strings.Contains(h.Get("User-Agent"), "Java/") ||
		strings.HasPrefix(h.Get("Accept"), "text/html, image/gif, image/jpeg,")
	return strings.EqualFold(h.Get("Connection"), "keep-alive") && !isJava
}
