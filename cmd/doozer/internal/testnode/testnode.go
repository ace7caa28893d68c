// Package testnode is a node without consensus for the tests of doozer, which can make it fail.
package testnode

import (
	"context"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/apitest"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/server"
	"github.com/ha/doozer/store"
)

// Write makes an empty file.
func Write(t *testing.T, addr, path string) {
	t.Helper()
	c, err := client.Dial(t.Context(), addr)
	assert.Equal(t, nil, err)
	defer c.Close()
	_, err = c.Set(t.Context(), path, client.Missing, nil)
	assert.Equal(t, nil, err)
}

// Node is a single-node cluster that applies writes without consensus.
type Node struct {
	*apitest.Node
	Ahead atomic.Int64 // the offset of the clock in the node's status, in nanoseconds
	Store *store.Store
	work  chan func()
	Alone atomic.Bool  // simulates the loss of quorum
	Takes atomic.Int64 // if set to n > 0, the node accepts n-1 writes, and then simulates the loss of quorum
	Rival atomic.Bool  // another client writes /rival before each write
	Stall atomic.Bool  // reads fail with "no quorum", as they can while the journals stall
}

// ID implements api.Node.
func (n *Node) ID() string { return "5e5f0ac1bd7a7ea4" }

// Status implements api.Node.
func (n *Node) Status(ctx context.Context) (*proto.Status, error) {
	st, err := n.Node.Status(ctx)
	st.ID, st.Time = n.ID(), time.Now().Add(time.Duration(n.Ahead.Load()))
	return st, err
}

// Propose implements api.Node.
func (n *Node) Propose(ps []api.Proposal) {
	ps = append([]api.Proposal(nil), ps...)
	n.work <- func() {
		for _, p := range ps {
			if n.Takes.Add(-1) == 0 {
				n.Alone.Store(true)
			}
			if n.Alone.Load() {
				p.To.Complete(p.Tag, 0, api.ErrOutcomeUnknown)
				p.To.Flush()
				continue
			}
			n.RaiseFormatFor(p.Mutation)
			if n.Rival.Load() {
				m, _ := store.EncodeSet("/rival", []byte("theirs"), store.Clobber)
				n.Append(m)
			}
			rev, err := n.Commit(&p)
			p.To.Complete(p.Tag, rev, err)
			p.To.Flush()
			n.clearSessions()
		}
	}
}

// clearSessions deletes the files of the sessions that have ended, and then their entries in ctl.Ended.
// Otherwise doozer would wait for that each time it closes a session.
func (n *Node) clearSessions() {
	var paths, notes []string
	v := n.Store.View()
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
		n.Append(m)
	}
}

// Read implements api.Node.
func (n *Node) Read(r api.Reader) {
	n.work <- func() {
		if n.Alone.Load() || n.Stall.Load() {
			r.ReadReady(api.ErrNoQuorum)
		} else {
			r.ReadReady(nil)
		}
		r.Flush()
	}
}

// Serve starts a node with an empty store. It returns the node's address, and a function that ends
// it.
func Serve() (n *Node, addr string, end func(), err error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, "", nil, err
	}
	n, end, err = ServeOn(l, "")
	return n, l.Addr().String(), end, err
}

// ServeOn is like Serve, with a listener. If id is not "", the cluster has it before the first
// client connects.
func ServeOn(l net.Listener, id string) (n *Node, end func(), err error) {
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

	n = &Node{Node: &apitest.Node{Tree: st}, Store: st, work: make(chan func(), 1024)}
	go func() {
		for f := range n.work {
			f()
		}
	}()

	s, err := server.New(server.Config{Node: n, Store: st, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		return nil, nil, err
	}

	go s.Serve(l)
	return n, func() {
		s.Shutdown(context.Background())
		close(n.work)
	}, nil
}

// MustServe is like Serve, but fails the test on an error.
func MustServe(t *testing.T) (addr string) {
	_, addr, end, err := Serve()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(end)
	return addr
}
