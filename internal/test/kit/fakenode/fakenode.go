// Package fakenode serves a store without consensus, for tests of the programs that save and
// restore a cluster.
package fakenode

import (
	"context"
	"log/slog"
	"net"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/apitest"
	"github.com/ha/doozer/server"
	"github.com/ha/doozer/store"
)

// Node is a cluster of one, which applies each write at once and can misbehave. Set Faults and Rush
// only through Do.
type Node struct {
	*apitest.Node
	Store  *store.Store
	work   chan func()
	writes int // so far
	Faults Faults
	Rush   int // by the time that a read is answered so many writes have followed
}

// Faults says which writes, counted from 1, have no proper answer; 0: none.
type Faults struct {
	Forget int // each n-th write is not done, and its outcome unknown
	Hide   int // each n-th write is done, and its outcome unknown
	Refuse int // each n-th write is refused, as by a node that has too much to do
	Cancel int // before this one is done, Stop is called
	Stop   func()
}

func every(n, count int) bool { return n > 0 && count%n == 0 }

// Propose implements api.Node.
func (n *Node) Propose(ps []api.Proposal) {
	ps = append([]api.Proposal(nil), ps...)
	n.work <- func() { apitest.Answer(ps, n.propose) }
}

func (n *Node) propose(p *api.Proposal) (int64, error) {
	n.writes++
	if n.writes == n.Faults.Cancel {
		n.Faults.Stop()
	}

	switch {
	case every(n.Faults.Forget, n.writes):
		return 0, api.ErrOutcomeUnknown
	case every(n.Faults.Refuse, n.writes):
		return 0, api.ErrReadonly
	}
	n.RaiseFormatFor(p.Mutation)
	rev, err := n.Commit(p)
	if every(n.Faults.Hide, n.writes) {
		return 0, api.ErrOutcomeUnknown
	}
	return rev, err
}

// Read waits until the answer is flushed. Otherwise the connection could send the answer before the
// writes that have to follow.
func (n *Node) Read(r api.Reader) {
	n.Do(func() {
		r.ReadReady(nil)
		for range n.Rush {
			n.Write("/rush", "x")
		}
		r.Flush()
	})
}

// Write sets a file. It belongs to the node's goroutine.
func (n *Node) Write(path, value string) error {
	m, err := store.EncodeSet(path, []byte(value), store.Clobber)
	if err != nil {
		return err
	}
	_, results := n.Append(m)
	return results[0]
}

// Serve starts a node with an empty store. It returns the node's address, and a function that ends
// it.
func Serve() (n *Node, addr string, end func(), err error) { return ServeWith(store.Config{}) }

// ServeWith is like Serve, for a store with other settings.
func ServeWith(cfg store.Config) (n *Node, addr string, end func(), err error) {
	st, err := store.New(cfg)
	if err != nil {
		return nil, "", nil, err
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, "", nil, err
	}
	n, end, err = ServeAt(l, server.Config{Store: st})
	return n, l.Addr().String(), end, err
}

// ServeAt starts a node with a store at a listener. cfg.Node is nil, or an *apitest.Node with further
// settings, whose Tree ServeAt sets.
func ServeAt(l net.Listener, cfg server.Config) (n *Node, end func(), err error) {
	base, ok := cfg.Node.(*apitest.Node)
	if !ok {
		base = new(apitest.Node)
	}
	base.Tree = cfg.Store
	base.Append() // reads the users
	n = &Node{Node: base, Store: cfg.Store, work: make(chan func(), 1024)}
	go func() {
		for f := range n.work {
			f()
		}
	}()

	cfg.Node, cfg.Log = n, slog.New(slog.DiscardHandler)
	s, err := server.New(cfg)
	if err != nil {
		return nil, nil, err
	}

	go s.Serve(l)
	return n, func() {
		s.Shutdown(context.Background())
		close(n.work)
	}, nil
}

// Do calls act in the node's goroutine, and waits for it.
func (n *Node) Do(act func()) {
	done := make(chan struct{})
	n.DoLater(func() {
		act()
		close(done)
	})
	<-done
}

// DoLater is like Do, but does not wait. The node answers no write and no linearizable read while
// act runs.
func (n *Node) DoLater(act func()) { n.work <- act }

// Writes returns the number of writes so far, as Faults counts them. It belongs to the node's goroutine.
func (n *Node) Writes() int { return n.writes }
