package server

import (
	"context"
	"errors"
	"flag"
	"log/slog"
	"os"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/apitest"
	"github.com/ha/doozer/internal/api/audit"
	"github.com/ha/doozer/internal/sys/netenv"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// testNode is a node that applies the proposals in batches, in a goroutine of its own.
type testNode struct {
	*apitest.Node
	store *store.Store
	ended chan struct{}

	mu        sync.Mutex
	wake      sync.Cond
	proposals []api.Proposal
	reads     []api.Reader
	proposed  int  // number of all proposals so far
	hold      bool // the node agrees on nothing for now
	failWith  error
	closed    bool
}

func newTestNode(tb testing.TB, cfg store.Config) *testNode {
	st, err := store.New(cfg)
	if err != nil {
		tb.Fatal(err)
	}
	n := &testNode{Node: &apitest.Node{Tree: st}, store: st, ended: make(chan struct{})}
	n.wake.L = &n.mu
	go n.loop()
	tb.Cleanup(func() {
		n.set(func() { n.closed = true })
		<-n.ended
	})
	return n
}

// Propose decides about the writes of users as package peer does.
func (n *testNode) Propose(ps []api.Proposal) {
	ps = slices.DeleteFunc(slices.Clone(ps), func(p api.Proposal) bool {
		err := n.Admit(&p)
		if err != nil {
			p.To.Complete(p.Tag, 0, err)
			p.To.Flush()
		}
		return err != nil
	})
	n.set(func() {
		n.proposals = append(n.proposals, ps...)
		n.proposed += len(ps)
	})
}

func (n *testNode) Read(r api.Reader) { n.set(func() { n.reads = append(n.reads, r) }) }

// set changes the node's fields and wakes its loop.
func (n *testNode) set(change func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	change()
	n.wake.Broadcast()
}

func (n *testNode) loop() {
	defer close(n.ended)
	var ps []api.Proposal
	var rs []api.Reader
	var fail error
	for {
		n.mu.Lock()
		for !n.closed && (n.hold || len(n.proposals)+len(n.reads) == 0) {
			n.wake.Wait()
		}
		if n.closed {
			n.mu.Unlock()
			return
		}
		n.mu.Unlock()
		runtime.Gosched() // so that more proposals arrive
		n.mu.Lock()
		ps, n.proposals = n.proposals, ps[:0]
		rs, n.reads = n.reads, rs[:0]
		fail = n.failWith
		n.mu.Unlock()
		n.agree(ps, rs, fail)
	}
}

func (n *testNode) agree(ps []api.Proposal, rs []api.Reader, fail error) {
	var mutations [][]byte
	for i := range ps {
		if fail == nil {
			m, _ := apitest.Entry(&ps[i]) // an invalid mutation fails in the store
			mutations = append(mutations, m)
		}
	}
	first, results := n.Append(mutations...)

	var last api.Completer
	for i, p := range ps {
		if last != nil && p.To != last {
			last.Flush()
		}
		if last = p.To; fail != nil {
			p.To.Complete(p.Tag, 0, fail)
		} else {
			p.To.Complete(p.Tag, first+int64(i), p.Guarded.Result(results[i]))
		}
	}

	if last != nil {
		last.Flush()
	}
	for _, r := range rs {
		if fail != nil && !errors.Is(fail, api.ErrNoQuorum) {
			fail = nil
		}
		r.ReadReady(fail)
		r.Flush()
	}
}

// write applies mutations without the server, each at the next revision.
func (n *testNode) write(tb testing.TB, mutations ...[]byte) {
	done := make(chan error, len(mutations))
	var ps []api.Proposal
	for _, m := range mutations {
		ps = append(ps, api.Proposal{Mutation: m, To: completion(done)})
	}

	n.Propose(ps)
	late := time.After(patience)
	for range mutations {
		select {
		case err := <-done:
			if err != nil {
				tb.Fatal(err)
			}
		case <-late:
			tb.Fatal("a write was not applied")
		}
	}
}

type completion chan error

func (c completion) Complete(_ uint64, _ int64, err error) { c <- err }
func (c completion) Flush()                                {}

func set(tb testing.TB, path, value string) []byte {
	m, err := store.EncodeSet(path, []byte(value), store.Clobber)
	if err != nil {
		tb.Fatal(err)
	}
	return m
}

func del(tb testing.TB, path string) []byte {
	m, err := store.EncodeDel(path, store.Clobber)
	if err != nil {
		tb.Fatal(err)
	}
	return m
}

// testServer is a server that listens, with its node.
type testServer struct {
	node  *testNode
	srv   *Server
	verbs *verbTable // nil: those of the protocol
	addr  string
	log   *logLines
}

// newTestServer returns a testServer that does not listen yet.
func newTestServer(tb testing.TB) *testServer {
	return &testServer{node: newTestNode(tb, store.Config{}), log: new(logLines)}
}

// nodeOf returns the node of a testServer's configuration.
func nodeOf(cfg *Config) *testNode { return cfg.Node.(*testNode) }

// start starts a testServer. change, if not nil, changes its configuration.
func start(tb testing.TB, change func(*Config)) *testServer {
	h := newTestServer(tb)
	h.listen(tb, change)
	return h
}

func (h *testServer) listen(tb testing.TB, change func(*Config)) {
	cfg := Config{Node: h.node, Store: h.node.store, Log: slog.New(slog.NewTextHandler(h.log, nil))}
	cfg.Pollers, h.node.AuditLog = pollers(tb), &audit.Log{Warn: cfg.Log.Warn}
	if change != nil {
		change(&cfg)
	}

	var err error
	if h.srv, err = New(cfg); err != nil {
		tb.Fatal(err)
	}
	if h.verbs != nil {
		h.srv.verbs = h.verbs
	}

	l, err := netenv.Listen(virtual.Context(tb), "127.0.0.1:0")
	if err != nil {
		tb.Fatal(err)
	}

	h.addr = l.Addr().String()
	served := make(chan error, 1)
	go func() { served <- h.srv.Serve(l) }()
	tb.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		if err := h.srv.Shutdown(ctx); err != nil {
			tb.Errorf("shutdown: %v", err)
		}
		if err := <-served; !errors.Is(err, ErrServerClosed) {
			tb.Errorf("Serve returned %v", err)
		}
	})
}

// polling reports whether pollers read the connections.
var polling = true

// TestMain runs the tests twice: with pollers, and with a goroutine for each connection. With
// -short, only the first.
func TestMain(m *testing.M) {
	code := m.Run()
	if polling = false; flag.Lookup("test.bench").Value.String() == "" && !testing.Short() {
		code = max(code, m.Run())
	}
	os.Exit(code)
}

// runOnce skips the second run of a long test about the content of answers, which does not depend
// on what reads the connections.
func runOnce(t *testing.T) {
	if !polling {
		t.Skip("it has run with pollers")
	}
}

// pollers returns pollers that end with the test, or none if the system does not support them.
func pollers(tb testing.TB) []*proto.Poller {
	var ps []*proto.Poller
	for range 2 {
		if !polling || virtual.Network(tb) != nil {
			break
		}
		p, err := proto.NewPoller(func() bool { return false })
		if errors.Is(err, proto.ErrNotPolled) {
			break
		}
		if err != nil {
			tb.Fatal(err)
		}

		ended := make(chan struct{})
		go func() {
			p.Run()
			close(ended)
		}()

		tb.Cleanup(func() {
			p.Close()
			<-ended
		})
		ps = append(ps, p)
	}
	return ps
}

// logLines keeps what was logged.
type logLines struct {
	mu    sync.Mutex
	lines []string
}

func (l *logLines) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = append(l.lines, string(b))
	return len(b), nil
}

func (l *logLines) all() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return append([]string(nil), l.lines...)
}

// patience is how long a test waits for an expected event.
const patience = time.Minute

var _ proto.Marshaler = (*proto.Request)(nil)
