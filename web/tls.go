package web

import (
	"net"
	"net/http"
)

// tlsListener does the TLS handshakes of an http.Server. net/http would compute all of them at
// once, and count a wait for the node against the client.
//
// Each connection goes to the server through a listener of its own. So a handshake that is in
// progress when the port is closed still gets its request answered.
type tlsListener struct {
	net.Listener
	cfg    *Config
	conns  *connSet
	server *http.Server
}

// withTLS returns the listener for server, whose connections are in this set. That is l if cfg has
// no keys.
func (s *connSet) withTLS(l net.Listener, cfg *Config, server *http.Server) net.Listener {
	if cfg.Keys == nil {
		return l
	}
	return &tlsListener{Listener: l, cfg: cfg, conns: s, server: server}
}

// Accept accepts connections in a loop, and starts their handshakes. It never returns a connection, only
// the listener's errors, so that http.Server can back off and retry.
func (l *tlsListener) Accept() (net.Conn, error) {
	for {
		nc, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		secured, handshake := l.cfg.Keys.AcceptPage(nc, l.cfg.ClientKeys, readTimeout)
		c := l.conns.add(secured)
		go func() {
			handshake()
			l.serveConn(c) // The HTTP server also answers and logs a failed handshake.
		}()
	}
}

// serveConn passes a connection to the server, or closes it if the server has ended.
func (l *tlsListener) serveConn(c *conn) {
	single := &singleListener{conn: c.nc, addr: l.Addr()}
	_ = l.server.Serve(single) // Serve returns when its second Accept fails.
	if single.conn != nil {
		c.cut()
		l.conns.remove(c.nc)
	}
}

// singleListener is a listener with one connection.
type singleListener struct {
	conn net.Conn // nil once it is accepted
	addr net.Addr
}

// Accept implements net.Listener.
func (l *singleListener) Accept() (nc net.Conn, err error) {
	if nc, l.conn = l.conn, nil; nc == nil {
		return nil, net.ErrClosed
	}
	return nc, nil
}

// Addr implements net.Listener.
func (l *singleListener) Addr() net.Addr { return l.addr }

// Close implements net.Listener.
func (l *singleListener) Close() error { return nil }
