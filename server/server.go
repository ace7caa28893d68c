package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/verbs"
	"github.com/ha/doozer/internal/audit"
	"github.com/ha/doozer/internal/durable"
	"github.com/ha/doozer/internal/lockqueue"
	"github.com/ha/doozer/internal/origin"
	"github.com/ha/doozer/internal/past"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/proto/access"
	"github.com/ha/doozer/server/tally"
	"github.com/ha/doozer/store"
)

// ErrServerClosed is returned by Serve after Retire or Shutdown.
var ErrServerClosed = errors.New("server closed")

// The default limits of a node. doc/dev/bench-appendix.md has the memory of an idle connection.
const (
	DefaultMaxClients = 50_000
	DefaultMaxStreams = 200_000 // watches and other streams
)

// Config is the configuration of a Server. Zero values are replaced by the defaults.
type Config struct {
	Node  Node         // agrees on changes; required
	Store *store.Store // answers reads; required
	Log   *slog.Logger // required

	// Warn logs why the server ended a connection. Clients cause these messages, so Warn should
	// drop some of them when there are many. nil: Log.Warn.
	Warn func(msg string, args ...any)

	// Audit logs failed logins and refused requests. nil: they go to Warn.
	Audit *audit.Log

	// Clients returns the busiest clients of all nodes. nil: CLIENTS is an unknown verb.
	Clients func(ctx context.Context) *proto.Load

	// Peer takes over a connection whose first request is PEER, together with its buffered input.
	// If reads need a secret, the connection accepts frames of up to 64 KiB until Peer sets another
	// limit. Peer calls known once it is sure that the other end is a node. Until then the
	// connection may be closed to make room for others. nil: PEER is an unknown verb.
	Peer func(c *proto.Conn, hello *proto.Request, known func())

	// Status returns what the node knows about itself and the members. The server adds what it and
	// the store know. nil: STATUS is an unknown verb.
	Status func(ctx context.Context) (*proto.Status, error)

	// Sync returns once the store is recent enough for linearizable reads that began before the call.
	// STATUS (see StatusAfterRead), LOG and a REV about the past call it. It may be nil.
	Sync func(ctx context.Context) error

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

	// Durable tracks which writes are on disk at a majority of the journals. nil: no write can be
	// durable.
	Durable *durable.Tracker

	// Past answers reads with Request.past, and finds the revision of a time. nil: from the history
	// alone.
	Past *past.Reader

	// Wall gives changes their times. nil: the machine's clock.
	Wall origin.Clock

	// HasTLS says that clients connect with TLS. They then get more time to move: see Spread.
	HasTLS bool

	// Sick is true while a majority of the members calls the node sick, or the node has lost quorum.
	// Each response says so then. nil: the node is never sick.
	Sick *atomic.Bool

	// Congested is true while uploads compete with the traffic between the members. A connection from
	// another machine is then read only as quickly as its writes are answered: see congestedWriting. nil:
	// never.
	Congested *atomic.Bool

	// TakesIDs says that Node uses Proposal.ID to apply a repeated write only once. Otherwise responses
	// omit the store.Stamp that a client needs to give a write an id, so clients repeat no write.
	TakesIDs bool

	// Pollers read the connections, which are spread over them evenly. The function that a poller runs
	// after each round of input must do what Node.Hurry does. Without pollers, each connection has a
	// goroutine that reads it.
	Pollers []*proto.Poller

	// Secrets decides what clients may do; nil: everything.
	Secrets *access.Secrets

	// Users is the table of the tree's users, who may present secrets of their own; nil: there are
	// none.
	Users *rights.Users

	// Counts receives the counts of requests and responses; nil: counters of the server's own.
	Counts *tally.Counters

	// The following limits apply to each connection.
	//
	// MaxFrame limits the bytes of a request; a longer request ends the connection. The default is 4 MiB.
	// Clients without read access get at most 64 KiB.
	MaxFrame       int
	MaxValue       int // bytes of a file's value. Default, and at most, 2 MiB
	MaxOutput      int // bytes of unread responses; beyond it the connection is ended. Default 64 MiB
	MaxOutstanding int // requests that are not answered; at the limit the connection is not read. Default 4096
	// MaxStreams limits the outstanding watches and other long waits. Further ones fail with "too many
	// streams". The default is 1024.
	MaxStreams int
	MaxWriting int // bytes of writes that are not answered; at the limit the connection is not read. Default 16 MiB

	// Limits of all connections. Those on clients, streams and unread responses also count HTTP, if
	// its server shares Server.Limits.
	//
	// MaxClients limits the clients, without nodes. Further ones get "node full", except for a small
	// reserve: see api.Standing. The default is DefaultMaxClients.
	MaxClients     int
	MaxHostClients int // clients from one address; beyond it "node full". Default: no limit
	// MaxStrangers limits the pending connections, which may also use the unused part of MaxClients. At
	// the limit, the oldest is closed. The default is 1024.
	MaxStrangers int
	// MaxAllStreams limits the watches and other long waits. Further ones get "node full", except for
	// CHECKINs and those of the node's tools. The default is DefaultMaxStreams.
	MaxAllStreams int
	// MaxBulk limits the total bytes of incomplete requests longer than 64 KiB. At the limit, the
	// connection with the oldest such request is closed. The default is 512 MiB.
	MaxBulk   int
	MaxUnread int // bytes of unread responses; beyond it slow readers are ended. Default 512 MiB

	// FirstRequest is how long a new connection may take for its first request, before it is ended.
	// Default 1 min.
	FirstRequest time.Duration
}

func (cfg *Config) setDefaults() error {
	cfg.Secrets = cmp.Or(cfg.Secrets, access.Open())
	cfg.Users = cmp.Or(cfg.Users, new(rights.Users))
	cfg.Past = cmp.Or(cfg.Past, past.New(cfg.Store, nil))
	cfg.Counts = cmp.Or(cfg.Counts, new(tally.Counters))
	cfg.FirstRequest = cmp.Or(cfg.FirstRequest, time.Minute)

	for _, limit := range []struct {
		name  string
		value *int
		or    int
	}{
		{"MaxFrame", &cfg.MaxFrame, proto.MaxFrame},
		{"MaxValue", &cfg.MaxValue, proto.LargestValue},
		{"MaxOutput", &cfg.MaxOutput, 64 << 20},
		{"MaxOutstanding", &cfg.MaxOutstanding, 4096},
		{"MaxStreams", &cfg.MaxStreams, 1024},
		{"MaxWriting", &cfg.MaxWriting, 16 << 20},
		{"MaxClients", &cfg.MaxClients, DefaultMaxClients},
		{"MaxHostClients", &cfg.MaxHostClients, math.MaxInt},
		{"MaxStrangers", &cfg.MaxStrangers, 1024},
		{"MaxBulk", &cfg.MaxBulk, 512 << 20},
		{"MaxUnread", &cfg.MaxUnread, 512 << 20},
		{"MaxAllStreams", &cfg.MaxAllStreams, DefaultMaxStreams},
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
	case cfg.MaxStreams >= cfg.MaxOutstanding:
		return fmt.Errorf("server: MaxStreams is %d, and must be less than MaxOutstanding (%d), or streams could block a connection",
			cfg.MaxStreams, cfg.MaxOutstanding)
	case cfg.MaxValue > store.MaxValue:
		return fmt.Errorf("server: MaxValue is %d, but the store accepts at most %d", cfg.MaxValue, store.MaxValue)
	}
	if cfg.Warn == nil {
		cfg.Warn = cfg.Log.Warn
	}
	cfg.Audit = cmp.Or(cfg.Audit, &audit.Log{Warn: cfg.Warn})
	return nil
}

// Server serves clients. Its methods may be called from any goroutine.
type Server struct {
	cfg   Config
	verbs *verbTable

	mu         sync.Mutex
	closed     bool // Retire or Shutdown was called
	ended      bool // Shutdown was called
	listeners  map[net.Listener]bool
	conns      map[*conn]bool
	nextPoller int
	live       sync.WaitGroup // counts each connection of Serve until its goroutines have ended
	private    sync.WaitGroup // counts each connection of ServePrivate until its goroutines have ended

	limits *api.Limits            // the limits that all connections share
	bulk   proto.ReadBufferBudget // memory for large requests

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
		limits:    newLimits(&cfg),
		bulk:      proto.ReadBufferBudget{Most: cfg.MaxBulk},
	}, nil
}

// Bulk returns the budget of memory for large requests, to share it with other servers of the node.
func (s *Server) Bulk() *proto.ReadBufferBudget { return &s.bulk }

// Serve accepts connections from l until Retire or Shutdown, and then returns ErrServerClosed. It closes
// l. While the machine is short of file descriptors or memory, Serve tries again. It returns all other
// errors of l.
func (s *Server) Serve(l net.Listener) error { return s.serve(l, false) }

// ServePrivate is like Serve, for a listener that only the node's own tools reach. Their connections may
// do everything without a secret, and do not count toward MaxClients.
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
	s.conns[c] = true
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
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, c)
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
	defer s.cfg.Audit.Flush()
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
