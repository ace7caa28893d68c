package main

import (
	"context"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/server"
	"github.com/ha/doozer/store"
)

// loner is a cluster of one, that agrees with itself.
type loner struct {
	ahead atomic.Int64 // how far the time in its status is ahead, in nanoseconds
	store *store.Store
	work  chan func()
	alone atomic.Bool  // it has lost the others of its cluster
	takes atomic.Int64 // if not 0, so many writes less one, and then it is alone
	rival atomic.Bool  // another client writes /rival before each write
	stall atomic.Bool  // reads fail, as those of changed files do while the journals stall
}

func (n *loner) ID() string { return "5e5f0ac1bd7a7ea4" }

func (n *loner) Propose(ps []server.Proposal) {
	ps = append([]server.Proposal(nil), ps...)
	n.work <- func() {
		for _, p := range ps {
			if n.takes.Add(-1) == 0 {
				n.alone.Store(true)
			}
			if n.alone.Load() {
				p.To.Complete(p.Tag, 0, server.ErrOutcomeUnknown)
				p.To.Flush()
				continue
			}
			seqn := n.store.View().Applied() + 1
			if n.rival.Load() {
				m, _ := store.EncodeSet("/rival", []byte("theirs"), store.Clobber)
				n.store.Apply([]store.Entry{{Seqn: seqn, Mutation: m}}, seqn, nil)
				seqn++
			}
			errs := n.store.Apply([]store.Entry{{Seqn: seqn, Mutation: p.Mutation}}, seqn, nil)
			p.To.Complete(p.Tag, seqn, errs[0])
			p.To.Flush()
			n.clearSessions()
		}
	}
}

// clearSessions deletes the files of the sessions that have ended, and then the notes about them.
// Otherwise doozer would wait for that each time it closes a session.
func (n *loner) clearSessions() {
	var paths, notes []string
	v := n.store.View()
	v.Walk(store.MustCompileGlob(ctl.Ended+"/*"), func(note string, _ []byte, _ int64) bool {
		notes = append(notes, note)
		return true
	})
	if len(notes) == 0 {
		return
	}
	v.Walk(store.MustCompileGlob(ctl.Links+"/**"), func(link string, session []byte, _ int64) bool {
		if slices.Contains(notes, ctl.Ended+"/"+string(session)) {
			paths = append(paths, strings.TrimPrefix(link, ctl.Links))
		}
		return true
	})

	for _, path := range append(paths, notes...) {
		m, _ := store.EncodeDel(path, store.Clobber)
		seqn := n.store.View().Applied() + 1
		n.store.Apply([]store.Entry{{Seqn: seqn, Mutation: m}}, seqn, nil)
	}
}

// Hurry has nothing to do.
func (n *loner) Hurry() {}

func (n *loner) Read(r server.Reader) {
	n.work <- func() {
		if n.alone.Load() || n.stall.Load() {
			r.ReadReady(server.ErrNoQuorum)
		} else {
			r.ReadReady(nil)
		}
		r.Flush()
	}
}

// serve starts a node with an empty store. It returns the node's address, and a function that ends
// it.
func serve() (n *loner, addr string, end func(), err error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, "", nil, err
	}
	n, end, err = serveOn(l, "")
	return n, l.Addr().String(), end, err
}

// serveOn is like serve, with a listener. If id is not "", the cluster has it before the first
// client connects.
func serveOn(l net.Listener, id string) (n *loner, end func(), err error) {
	st, err := store.New(store.Config{})
	if err != nil {
		return nil, nil, err
	}
	if id != "" {
		m, err := store.EncodeSet(ctl.ID, []byte(id), store.Clobber)
		if err != nil {
			return nil, nil, err
		}
		st.Apply([]store.Entry{{Seqn: 1, Mutation: m}}, 1, nil)
	}

	n = &loner{store: st, work: make(chan func(), 1024)}
	go func() {
		for f := range n.work {
			f()
		}
	}()

	status := func(context.Context) (*proto.Status, error) {
		return &proto.Status{ID: n.ID(), Time: time.Now().Add(time.Duration(n.ahead.Load()))}, nil
	}
	s, err := server.New(server.Config{Node: n, Store: st, Status: status, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		return nil, nil, err
	}

	go s.Serve(l)
	return n, func() {
		s.Shutdown(context.Background())
		close(n.work)
	}, nil
}

// mustServe is serve for a test.
func mustServe(t *testing.T) (addr string) {
	_, addr, end, err := serve()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(end)
	return addr
}

// serveSessions is mustServe for commands that hold a session. Its lease outlasts a stall of the
// machine. The file /up has revision 1.
func serveSessions(t *testing.T) (addr string) {
	addr = mustServe(t)
	write(t, addr, "/up")
	if status := run([]string{"-a", addr, "put", ctl.Lease, "1m"}, nil, io.Discard, t.Output()); status != 0 {
		t.Fatal("the lease was not set: exit status", status)
	}
	status := run([]string{"-a", addr, "put", ctl.Format, "1"}, nil, io.Discard, t.Output()) // for lock-delays
	if status != 0 {
		t.Fatal("the format was not set: exit status", status)
	}
	return addr
}
