package web

import (
	"context"
	"crypto/tls"
	"log/slog"
	"math"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/audit"
	"github.com/ha/doozer/internal/api/balance"
	"github.com/ha/doozer/internal/api/load"
)

// limitsWithoutNode returns the limits of a server whose node has no tree yet. No request waits there.
func limitsWithoutNode() *api.Limits {
	files := api.OpenFiles()
	return api.NewLimits(api.LimitsConfig{
		HostClients: math.MaxInt, Requests: api.PageFiles(files), Spare: api.SpareFiles(files),
	})
}

// connSet has the connections of a server, and reports them to api.Limits. When the limits need room,
// they close the connection that has been idle longest; its client reconnects when it needs to. So a
// client that only connects cannot lock out others.
type connSet struct {
	limits  *api.Limits
	load    *load.Table // the connections' load meters; nil while the node has no tree (type Waiting)
	audit   *audit.Log  // logs failed TLS handshakes; nil while the node has no tree (type Waiting)
	began   time.Time
	changed chan struct{} // cap 1: a connection has ended
	evicted atomic.Int64  // how many connections were closed to make room
	closing atomic.Bool   // shutdown has begun

	mu  sync.Mutex
	all map[net.Conn]*conn
}

func newConnSet(limits *api.Limits) *connSet {
	return &connSet{limits: limits, began: time.Now(), changed: make(chan struct{}, 1), all: make(map[net.Conn]*conn)}
}

// conn is a connection of a client.
type conn struct {
	set     *connSet
	nc      net.Conn
	counted load.Meter // the load that this connection causes
	memory  api.Holder // what the connection makes the node keep, for the user of its latest request

	balanced      balance.Client // the connection's entry in the balancer of clients
	joinsBalancer sync.Once
	joinsHandOver sync.Once // adds the connection to the handover at the first renewal of a session

	mu        sync.Mutex // held while dismissIn closes the connection
	state     http.ConnState
	dismissed atomic.Bool // a shutdown has closed the connection: see dismissIn
	endsBare  atomic.Bool // a shutdown closes it without status 408: see wantsDismissal

	// These fields describe the answer that is being written: see slow_readers.go.
	unread atomic.Int64 // the bytes that stay in memory until the client has read them
	// source is the address of the answer's first byte. Connections with the same source share that
	// memory.
	source    atomic.Pointer[byte]
	partBegan atomic.Int64 // when the write of the answer's current chunk began, in nanoseconds since connSet.began

	sendsContent atomic.Bool // the unread bytes take no memory of their own: see contentWriter

	acked   atomic.Uint64 // the bytes that the client had acknowledged at the latest check
	ackedAt atomic.Int64  // when a check last saw acked grow, in nanoseconds since connSet.began
}

// holder returns the record of the connection's memory, or nil if c is nil.
func (c *conn) holder() *api.Holder {
	if c == nil {
		return nil
	}
	return &c.memory
}

// Evict implements api.Pending.
func (c *conn) Evict() {
	c.set.evicted.Add(1)
	c.cut()
}

// cut closes the connection without TLS's close_notify alert, whose write could block on the client. The
// goroutine that serves the connection then gets an error.
func (c *conn) cut() { c.withoutTLS().Close() }

func (c *conn) withoutTLS() net.Conn {
	if secured, ok := c.nc.(*tls.Conn); ok {
		return secured.NetConn()
	}
	return c.nc
}

// connKey is the key of the *conn in the context of a request.
type connKey struct{}

// connOf returns the connection of a request, or nil if another server has accepted it.
func connOf(r *http.Request) *conn {
	c, _ := r.Context().Value(connKey{}).(*conn)
	return c
}

// newServer returns a server whose connections are in this set, with the limits on one request.
func (s *connSet) newServer(h http.Handler, log *slog.Logger) *http.Server {
	return &http.Server{
		Handler:        unlessDismissed(h),
		ReadTimeout:    readTimeout,
		WriteTimeout:   writeTimeout,
		IdleTimeout:    idleTimeout,
		MaxHeaderBytes: maxHeaderBytes,
		ErrorLog:       slog.NewLogLogger(log.Handler(), slog.LevelDebug),
		ConnContext: func(ctx context.Context, nc net.Conn) context.Context {
			return context.WithValue(ctx, connKey{}, s.add(nc))
		},
		ConnState: func(nc net.Conn, state http.ConnState) {
			if state == http.StateClosed {
				s.auditHandshake(nc)
				s.remove(nc)
			} else {
				s.noteState(nc, state)
			}
		},
	}
}

// auditHandshake logs why the TLS handshake of a closed connection has failed, if it has.
func (s *connSet) auditHandshake(nc net.Conn) {
	secured, ok := nc.(*tls.Conn)
	if !ok || s.audit == nil {
		return
	}
	err := secured.Handshake() // A second call only returns the result of the first handshake.
	if err != nil {
		s.audit.FailedHandshake(audit.Client{Addr: nc.RemoteAddr().String(), Port: load.HTTP}, err)
	}
}

// add adds a connection as a pending one, unless it was added before its TLS handshake.
func (s *connSet) add(nc net.Conn) *conn {
	s.mu.Lock()
	c := s.all[nc]
	s.mu.Unlock()
	if c != nil {
		return c
	}

	// StateActive keeps a shutdown from closing the connection before the HTTP server has it.
	c = &conn{set: s, nc: nc, state: http.StateActive}
	if s.load != nil {
		s.load.Add(&c.counted, nc.RemoteAddr().String())
	}
	s.mu.Lock()
	s.all[nc] = c
	s.mu.Unlock()
	s.limits.AddPending(api.HTTP, c)
	return c
}

// remove removes a connection that is closed, and whose request has ended.
func (s *connSet) remove(nc net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.limits.RemovePending(api.HTTP, s.all[nc])
	s.limits.Ledger.Close(s.all[nc].holder())
	s.all[nc].leaveBalancer()
	s.all[nc].leaveHandOver()
	if s.load != nil {
		s.load.Remove(s.all[nc].meter())
	}
	delete(s.all, nc)
	select {
	case s.changed <- struct{}{}:
	default:
	}
}

// list returns the connections for which keep is true.
func (s *connSet) list(keep func(*conn) bool) (conns []*conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.all {
		if keep(c) {
			conns = append(conns, c)
		}
	}
	return conns
}

func (s *connSet) count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.all)
}
