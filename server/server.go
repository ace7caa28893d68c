package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/audit"
	"github.com/ha/doozer/internal/api/durable"
	"github.com/ha/doozer/internal/api/tally"
	"github.com/ha/doozer/internal/meta/lockqueue"
	"github.com/ha/doozer/internal/past"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/proto/verbs"
	"github.com/ha/doozer/store"
)

// ErrServerClosed is returned by Serve after Retire or Shutdown.
var ErrServerClosed = errors.New("server closed")

// Config is the configuration of a Server. Zero values are replaced by the defaults.
type Config struct {
	Node  api.Node     // required
	Store *store.Store // answers reads; required
	Log   *slog.Logger // required

	// Warn logs why the server ended a connection. Clients cause these messages, so Warn should
	// drop some of them when there are many. nil: Log.Warn.
	Warn func(msg string, args ...any)

	// Peer takes over a connection whose first request is PEER, together with its buffered input.
	// If reads need a secret, the connection accepts frames of up to 64 KiB until Peer sets another
	// limit. Peer calls known once it is sure that the other end is a node. Until then the
	// connection may be closed to make room for others. nil: PEER is an unknown verb.
	Peer func(c *proto.Conn, hello *proto.Request, known func())

	// Closed returns why the node does not serve clients yet, or "" from the moment on that it
	// does. Until then the server refuses all requests but SELF and ACCESS with READONLY and this
	// reason. nil: the node always serves.
	Closed func() string

	// Journal is the id of the journal next to the node. A client that sends the same id with SELF
	// writes that journal, and is served while the node is closed for others. "": there is none.
	Journal string

	// JournalWrongUpTo is sent to the journal writer. A journal that ends at or before this revision has
	// a tree that differs from the cluster's. 0 means that no difference is known.
	JournalWrongUpTo int64

	// JournalDiscards tells the journal writer that the node has abandoned the tree in the journal. It is
	// the revision at which that tree's cluster began, or 0 if the node keeps the tree.
	JournalDiscards int64

	// Saved receives the reports of the tool that writes the journal: the tree of a cluster is on
	// disk up to a revision. It must not block. nil: SAVED is refused.
	Saved func(rev int64, cluster string)

	// Feed sends changes to the journal writer. The node has to call Feed.Send after each change of the
	// store. If Feed is nil, a goroutine watches the store instead.
	Feed *JournalFeed

	// Past answers reads with Request.past, and finds the revision of a time. nil: from the history
	// alone.
	Past *past.Reader

	// Congested is true while uploads compete with the traffic between the members. A connection from
	// another machine is then read only as quickly as its writes are answered: see congestedWriting. nil:
	// never.
	Congested *atomic.Bool

	// Pollers read the connections, which are spread over them evenly. The function that a poller runs
	// after each round of input must do what Node.Hurry does. Without pollers, each connection has a
	// goroutine that reads it.
	Pollers []*proto.Poller

	// Secrets decides what clients may do; nil: everything.
	Secrets *access.Secrets

	// Counts receives the counts of requests and responses; nil: counters of the server's own.
	Counts *tally.Counters

	// The following limits apply to each connection. Node.Limits has those of all connections together.
	//
	// MaxFrame limits the bytes of a request; a longer request ends the connection. The default is 4 MiB.
	// Clients without read access get at most 64 KiB.
	MaxFrame       int
	MaxOutput      int // bytes of unread responses; beyond it the connection is ended. Default 64 MiB
	MaxOutstanding int // requests that are not answered; at the limit the connection is not read. Default 4096
	MaxWriting     int // bytes of writes that are not answered; at the limit the connection is not read. Default 16 MiB

	// FirstRequest is how long a new connection may take for its first request, before it is ended.
	// Default 1 min.
	FirstRequest time.Duration
}

func (cfg *Config) setDefaults() error {
	cfg.Secrets = cmp.Or(cfg.Secrets, access.Open())
	cfg.Past = cmp.Or(cfg.Past, past.New(cfg.Store, nil))
	cfg.Counts = cmp.Or(cfg.Counts, new(tally.Counters))
	cfg.FirstRequest = cmp.Or(cfg.FirstRequest, time.Minute)

	for _, limit := range []struct {
		name  string
		value *int
		or    int
	}{
		{"MaxFrame", &cfg.MaxFrame, proto.MaxFrame},
		{"MaxOutput", &cfg.MaxOutput, 64 << 20},
		{"MaxOutstanding", &cfg.MaxOutstanding, 4096},
		{"MaxWriting", &cfg.MaxWriting, 16 << 20},
	} {
		if *limit.value < 0 {
			return fmt.Errorf("server: %s is %d, and must not be negative", limit.name, *limit.value)
		}
		*limit.value = cmp.Or(*limit.value, limit.or)
	}

	switch {
	case cfg.Node == nil || cfg.Store == nil || cfg.Log == nil:
		return errors.New("server: Node, Store and Log are required")
	case cfg.FirstRequest < 0:
		return fmt.Errorf("server: FirstRequest is %v, and must not be negative", cfg.FirstRequest)
	case cfg.Node.Limits().Most().ConnWatches >= cfg.MaxOutstanding:
		return fmt.Errorf("server: MaxOutstanding is %d, and must be above the limit on the watches of a connection (%d), or these could block it",
			cfg.MaxOutstanding, cfg.Node.Limits().Most().ConnWatches)
	}
	if cfg.Warn == nil {
		cfg.Warn = cfg.Log.Warn
	}
	return nil
}

// Server serves clients. Its methods may be called from any goroutine.
type Server struct {
	cfg   Config
	verbs *verbTable

	// The node shares these with its other ports.
	limits  *api.Limits
	durable *durable.Tracker
	audit   *audit.Log

	mu         sync.Mutex
	closed     bool // Retire or Shutdown was called
	ended      bool // Shutdown was called
	listeners  map[net.Listener]bool
	conns      map[*conn]bool
	nextPoller int
	live       sync.WaitGroup // counts each connection of Serve until its goroutines have ended
	private    sync.WaitGroup // counts each connection of ServePrivate until its goroutines have ended

	workers     streamWorkers
	lockWaiters lockqueue.Waiters
}

// New returns a Server. Its error names the wrong field of cfg.
func New(cfg Config) (*Server, error) {
	if err := cfg.setDefaults(); err != nil {
		return nil, err
	}
	return &Server{
		cfg:       cfg,
		verbs:     newVerbTable(verbs.Protocol(), handlers()),
		listeners: make(map[net.Listener]bool),
		conns:     make(map[*conn]bool),
		limits:    cfg.Node.Limits(),
		durable:   cfg.Node.Durable(),
		audit:     cfg.Node.Audit(),
	}, nil
}

// Serve accepts connections from l until Retire or Shutdown, and then returns ErrServerClosed. It closes
// l. While the machine is short of file descriptors or memory, Serve tries again. It returns all other
// errors of l.
func (s *Server) Serve(l net.Listener) error { return s.serve(l, false) }

// ServePrivate is like Serve, for a listener that only the node's own tools reach. Their connections may
// do everything without a secret, and do not count toward the limit on clients.
func (s *Server) ServePrivate(l net.Listener) error { return s.serve(l, true) }

func (s *Server) serve(l net.Listener, private bool) error {
	defer l.Close()
	if !s.addListener(l) {
		return ErrServerClosed
	}
	defer s.removeListener(l)
	ended := make(chan struct{})
	defer close(ended)
	go s.runReapers(ended)

	wait := time.Duration(0)
	for {
		nc, err := l.Accept()
		if err == nil {
			wait = 0
			s.startConn(nc, private)
			continue
		}
		if s.isClosed() {
			return ErrServerClosed
		}
		if !isTemporary(err) {
			return fmt.Errorf("accept: %w", err)
		}
		wait = min(max(2*wait, 5*time.Millisecond), time.Second)
		s.cfg.Log.Warn("cannot accept connections, trying again", "in", wait, "err", err)
		time.Sleep(wait)
	}
}

// isTemporary reports whether a later Accept may succeed after this error.
func isTemporary(err error) bool {
	var t interface{ Temporary() bool }
	return errors.As(err, &t) && t.Temporary()
}

// addListener returns false if the server is closed.
func (s *Server) addListener(l net.Listener) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.closed {
		s.listeners[l] = true
	}
	return !s.closed
}

func (s *Server) removeListener(l net.Listener) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.listeners, l)
}

func (s *Server) isClosed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.closed
}

// startConn serves a new connection in a goroutine of its own, until a poller takes over.
func (s *Server) startConn(nc net.Conn, private bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := newConn(s, nc)
	if pollers := s.cfg.Pollers; len(pollers) > 0 { // Assign the pollers round-robin.
		s.nextPoller++
		c.poller = pollers[s.nextPoller%len(pollers)]
	}
	if private {
		c.setClient(nil)
		c.first, c.pending, c.live = false, false, &s.private
	}
	if s.ended || s.closed && !private {
		c.close()
		return
	}

	if c.pending {
		s.limits.AddPending(api.TCP, c)
	}
	if s.conns[c] = true; len(s.conns) == 1 {
		s.workers.keepIdle(true)
	}
	c.live.Add(1)
	go func() {
		if hello := c.serve(); hello != nil {
			s.removeConn(c)
			defer s.removePending(c)
			s.cfg.Peer(c.pc, hello, func() { s.removePending(c) })
		}
	}()
}

// removeConn removes a connection that has ended, or that Config.Peer takes over.
func (s *Server) removeConn(c *conn) {
	s.cfg.Counts.TCP.Remove(&c.meter)
	c.who.Release()
	s.mu.Lock()
	defer s.mu.Unlock()
	if delete(s.conns, c); len(s.conns) == 0 {
		s.workers.keepIdle(false)
	}
	if c.hello == nil {
		s.removeClientLocked(c)
	}
	c.live.Done()
}

// Retire closes the listeners, and continues to serve the clients that are connected. It returns
// when all of them have left, or when ctx ends, with its error. It does not wait for connections of
// ServePrivate.
func (s *Server) Retire(ctx context.Context) error {
	s.StopAccepting()
	return awaitEnd(ctx, &s.live)
}

// Shutdown closes the listeners and all connections of clients. It returns when their goroutines
// have ended, or when ctx ends, with its error. Writes that were agreed on remain. Shutdown does
// not close connections that Config.Peer has taken over.
func (s *Server) Shutdown(ctx context.Context) error {
	defer s.audit.Flush()
	s.StopAccepting()
	s.mu.Lock()
	s.ended = true
	for c := range s.conns {
		c.close()
	}
	s.mu.Unlock()
	return awaitEnd(ctx, &s.live, &s.private)
}

// StopAccepting closes the listeners, as Retire does, but does not wait for the clients.
func (s *Server) StopAccepting() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	for l := range s.listeners {
		l.Close()
	}
}

func awaitEnd(ctx context.Context, live ...*sync.WaitGroup) error {
	ended := make(chan struct{})
	go func() {
		for _, conns := range live {
			conns.Wait()
		}
		close(ended)
	}()
	select {
	case <-ended:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
