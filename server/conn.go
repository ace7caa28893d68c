package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/load"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/proto"
)

const (
	maxBatch    = 1024 // requests that are taken before the reader checks whether the client reads its responses
	inputRounds = 4    // batches that a polled connection takes before the poller turns to others

	// maxPendingFrame is the largest frame from a client without read access. A secret and a node's
	// hello fit into it. A longer frame ends the connection.
	maxPendingFrame = 64 << 10
)

// conn serves one client.
type conn struct {
	srv    *Server
	cfg    *Config // points to srv.cfg
	pc     *proto.Conn
	ctx    context.Context // ends with the connection
	end    context.CancelFunc
	poller *proto.Poller // reads the connection after its first requests; nil: a goroutine does

	// Only the goroutine that reads the connection uses this group of fields. The first three hold the
	// current request, and the writes and reads of the current batch.
	call       proto.Call
	proposals  []api.Proposal
	reads      *readBatch
	counted    verbRun
	first      bool           // nothing was read yet
	pending    bool           // The connection is new, and has not been admitted as a client yet.
	hello      *proto.Request // the PEER request with which another node has introduced itself
	halfClosed bool           // the client sends nothing more
	debug      bool           // requests are logged
	who        *rights.Login  // the client's identity and permissions
	level      access.Level   // level decides which verbs the client may use, unless it is a named user: see allows.
	open       bool           // Config.Closed, which refuses clients until the node is ready, no longer applies.
	author     string         // the author recorded with the client's changes
	fields     []byte         // a reusable buffer for the fields of changes
	frameBytes int            // the size of the current request
	endsBatch  bool           // the current request keeps much memory, so the limits are checked before the next one
	renewed    time.Time      // when the latest renewal of a session arrived

	live *sync.WaitGroup // counts the connection until it has ended

	// The server's mutex protects admitted.
	admitted bool // The connection counts toward the limit on clients.

	mu       sync.Mutex
	room     sync.Cond // signaled when the requests may be below the limits again, and on close
	closed   bool
	isLocal  bool // the client is on this machine, and so uses no network bandwidth
	leaving  bool // the client has closed its sending half: see beginRead
	paused   bool // the poller does not read until the requests are below the limits
	requests requestTable
	scratch  scratch
	batches  []*readBatch // empty batches for reuse
	delayed  delayedWrites
	streams  int
	// Expensive reads have their own workers, so that no cheap read waits for their turns.
	cheapJobs, expensiveJobs jobQueue

	held heldWrites // the writes that wait until the store is up to date

	// memory is what the connection makes the node keep: see memory.go.
	memory  api.Holder
	blocked atomic.Int32 // the goroutines that wait until the client reads

	// watchesAll counts the open watches of /**. While there is one, the journals do not sync early just
	// because this client learns a revision: see tellsRev.
	watchesAll atomic.Int32

	program   string      // the name that the client has sent with its latest watch; only the reader uses it
	savesTree atomic.Bool // the client writes the node's journal: it sees each change at once, durable or not

	running sync.WaitGroup // workers and streams; none is added once closed

	// meter measures this client's load. The first request adds it to Counts.TCP, except for connections
	// of nodes and of the node's own tools.
	meter load.Meter
}

func newConn(srv *Server, nc net.Conn) *conn {
	cfg := &srv.cfg
	c := &conn{
		srv:     srv,
		cfg:     cfg,
		scratch: scratch{store: cfg.Store, node: cfg.Node},
		first:   true, pending: true, open: cfg.Closed == nil, live: &srv.live,
		debug: cfg.Log.Enabled(context.Background(), slog.LevelDebug),
	}

	c.pc = proto.NewConn(nc, proto.ConnConfig{
		MaxOutput: cfg.MaxOutput,
		Budget:    &c.memory,
		Bulk:      &srv.limits.Bulk,
		Traffic:   &cfg.Counts.Clients,
		Own:       &c.meter.Traffic,
	})
	c.ctx, c.end = context.WithCancel(context.Background())
	c.room.L = &c.mu
	remote := hostAddr(nc.RemoteAddr())
	c.isLocal = remote.IsLoopback() || remote.IsValid() && remote == hostAddr(nc.LocalAddr())
	c.scratch.failover.srv = c.srv
	c.setClient(cfg.Secrets.Anybody(cfg.Node.Users()))
	return c
}

// setClient sets who sends the following requests. Only clients with read access get memory for
// large requests.
func (c *conn) setClient(who *rights.Login) {
	who.Hold()
	c.who.Release()
	c.who, c.level, c.author = who, access.LevelOf(who.User()), who.Author(hostAddr(c.pc.RemoteAddr()))
	c.cfg.Counts.TCP.SetUser(&c.meter, who.Name())
	if !c.pending {
		c.chargeTo(who)
	}
	limit := c.cfg.MaxFrame
	if c.level < access.Read {
		limit = min(limit, maxPendingFrame)
	}
	c.pc.SetMaxFrame(limit)
}

// serve reads the first requests in the caller's goroutine. Then the poller takes over. If the
// connection cannot be polled, serve reads it until it ends. A connection that turns out to be a
// node's is returned as its PEER request.
func (c *conn) serve() *proto.Request {
	err := c.readLoop()
	switch {
	case c.hello != nil:
		c.end()
		return c.hello
	case err != errPolled:
		c.readEnded(err)
	}
	return nil
}

// readLoop serves batches of requests until the connection ends or a poller takes over.
func (c *conn) readLoop() error {
	for {
		served, err := c.serveBatch()
		if served {
			c.cfg.Node.Hurry()
		}
		if err != nil {
			return err
		}
		if c.poller == nil {
			continue
		}
		c.pc.Flush()
		if c.poller.Add(c.pc, c) == nil {
			return errPolled
		}
	}
}

// Input serves the batches of requests that have arrived. The poller calls it, and then does what
// Node.Hurry does.
func (c *conn) Input() (again bool, err error) {
	for range inputRounds {
		if again, err = c.serveBatch(); !again || err != nil {
			break
		}
	}
	c.pc.Flush()
	if err != nil {
		return false, c.pollEnded(err)
	}
	return again, nil
}

// pollEnded ends a polled connection, once. If the client has only closed its sending half, it still
// gets its responses. In that case pollEnded returns nil, so the poller keeps the connection until the
// next error.
func (c *conn) pollEnded(err error) error {
	if !c.halfClosed {
		go c.readEnded(err)
	}
	c.halfClosed = err == io.EOF
	if c.halfClosed {
		return nil
	}
	return err
}

// serveBatch takes the requests that have arrived, and starts to serve them. It does not read while the
// client has too many requests outstanding, or leaves its responses unread. The three readiness checks
// block if the connection has its own goroutine. With a poller they return false instead, and the poller
// calls Input again later. served is false if there was nothing to serve.
func (c *conn) serveBatch() (served bool, err error) {
	if ok, err := c.pc.OutputReady(); !ok {
		c.chargeRequests()
		return false, err
	}
	if !c.roomReady() {
		return false, nil
	}
	if ok, err := c.inputReady(); !ok {
		return false, err
	}
	err = c.takeRequests()
	c.submitBatch()
	return true, err
}

var (
	errFrame  = errors.New("the frame is not a valid request")
	errPeer   = errors.New("the connection was handed over to the peer protocol")
	errPolled = errors.New("the connection was handed over to the poller")
)

// takeRequests serves the requests in the input buffer, as far as there is room for them.
func (c *conn) takeRequests() error {
	defer c.flushCounts()
	defer c.call.Forget()
	for range min(maxBatch, c.freeRequests()) {
		frame, ok := c.pc.Next()
		if !ok {
			return nil
		}
		if err := c.call.Decode(frame); err != nil {
			return fmt.Errorf("%w: %w", errFrame, err)
		}
		if c.debug {
			c.logRequest(frame)
		}
		if c.pending {
			if err := c.identify(frame); err != nil {
				return err
			}
		}
		c.countRequest()
		c.frameBytes, c.endsBatch = len(frame), false
		if c.serveRequest(); c.endsBatch {
			return nil
		}
	}
	return nil
}

// submitBatch hands the writes and the linearizable reads of a batch to the node.
func (c *conn) submitBatch() {
	if len(c.proposals) > 0 {
		c.cfg.Node.Propose(c.proposals)
		clear(c.proposals) // the node owns the mutations now
		c.proposals = c.proposals[:0]
	}
	if len(c.held.batch) > 0 {
		c.submitHeld()
	}
	if b := c.reads; b != nil {
		c.reads = nil
		b.seal()
		c.cfg.Node.Read(b)
	}
}

// logRequest logs a request in its readable form, with the size of its values instead of the
// values.
func (c *conn) logRequest(frame []byte) {
	m := new(proto.Request)
	if err := m.UnmarshalVT(frame); err != nil {
		return // Call.Decode has accepted the frame, but the two decoders differ for numbers that are out of range.
	}
	size := len(m.Value)
	m.Value = nil
	if m.GetPath() == rights.FilePath("*") {
		// Do not log m.Page, the range of paths: doozer-etcd uses it to look up the user name of a failed
		// login, which may be a secret.
		m.Page = nil
	}
	for _, st := range m.Steps {
		size += len(st.Value)
		st.Value = nil
	}
	c.cfg.Log.Debug("request", "client", c.pc.RemoteAddr(), "is", proto.Text(m), "bytes", size)
}
