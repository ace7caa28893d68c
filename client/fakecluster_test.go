package client

import (
	"context"
	"errors"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/ha/doozer/proto"
)

// fakeCluster is a network of nodes that a test plays, in virtual time.
type fakeCluster struct {
	t       testing.TB
	serving sync.WaitGroup // until all connections to nodes have ended

	mu    sync.Mutex
	nodes map[string]*fakeMember // by address
	dials []time.Time
}

// fakeMember is a node that a test plays. Its fields are changed by way of world.do.
type fakeMember struct {
	id     string                                   // its address, too
	refuse bool                                     // refuse connections
	mute   bool                                     // it reads, and answers nothing
	isOld  bool                                     // it runs release 1.11.0
	sick   bool                                     // it marks its answers
	answer func(q *proto.Request) []*proto.Response // nil: answers as a healthy, empty node
	got    map[proto.Request_Verb]int
	conns  []net.Conn
}

func newWorld(t testing.TB, addrs ...string) *fakeCluster {
	w := &fakeCluster{t: t, nodes: make(map[string]*fakeMember)}
	for _, addr := range addrs {
		w.nodes[addr] = &fakeMember{id: addr, got: make(map[proto.Request_Verb]int)}
	}
	return w
}

// do changes a node, or looks at it.
func (w *fakeCluster) do(addr string, f func(a *fakeMember)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f(w.nodes[addr])
}

// got is how often a node was asked for a verb.
func (w *fakeCluster) got(addr string, verb proto.Request_Verb) (n int) {
	w.do(addr, func(a *fakeMember) { n = a.got[verb] })
	return n
}

// cut ends the connections to a node.
func (w *fakeCluster) cut(addr string) {
	w.do(addr, func(a *fakeMember) {
		for _, nc := range a.conns {
			nc.Close()
		}
	})
}

// config is that of a client of this world.
func (w *fakeCluster) config() Config { return Config{DialContext: w.dial} }

// client dials the nodes at addrs, of which one is healthy.
func (w *fakeCluster) client(cfg Config, addrs ...string) *Client {
	uri := "doozer:?"
	for _, addr := range addrs {
		uri += "&ca=" + addr
	}
	c, err := cfg.Dial(w.t.Context(), uri)
	if err != nil {
		w.t.Fatal(err)
	}
	return c
}

func (w *fakeCluster) dial(_ context.Context, _, addr string) (net.Conn, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.dials = append(w.dials, time.Now())
	a := w.nodes[addr]
	if a == nil || a.refuse {
		return nil, errors.New(addr + ": refused")
	}
	ours, theirs := net.Pipe()
	a.conns = append(a.conns, theirs)
	w.serving.Go(func() { w.serve(a, &fakeNode{t: w.t, nc: theirs}) })
	return ours, nil
}

func (w *fakeCluster) serve(a *fakeMember, p *fakeNode) {
	defer p.nc.Close()
	for q := p.recv(); q != nil; q = p.recv() {
		w.mu.Lock()
		a.got[q.GetVerb()]++
		rs := a.answers(q)
		for _, r := range rs {
			r.Sick = new(a.sick)
		}
		w.mu.Unlock()
		for _, r := range rs {
			if _, err := p.nc.Write(proto.AppendFrame(nil, r)); err != nil {
				return
			}
		}
	}
}

func (a *fakeMember) answers(q *proto.Request) []*proto.Response {
	if a.mute {
		return nil
	}
	if q.GetVerb() == proto.Request_FOLLOW {
		return a.answersToFollow(q)
	}
	if a.answer != nil {
		if rs := a.answer(q); rs != nil {
			return rs
		}
	}

	switch q.GetVerb() {
	case proto.Request_WATCH, proto.Request_WAIT:
		return nil
	}

	r := answerTo(q, 3)
	if q.GetVerb() == proto.Request_SELF {
		if r.Value = []byte(a.id); !a.isOld {
			r.Len = new(int32(proto.APILevel))
		}
	}
	return []*proto.Response{r}
}

// answersToFollow answers a FOLLOW as the node answers a WAIT, or a REV and a WATCH.
func (a *fakeMember) answersToFollow(q *proto.Request) []*proto.Response {
	as := func(verb proto.Request_Verb, rev *int64) []*proto.Response {
		return a.answers(&proto.Request{Tag: q.Tag, Verb: &verb, Path: q.Path, Rev: rev, Until: q.Until})
	}
	if q.GetLimit() == 1 {
		return as(proto.Request_WAIT, q.Rev)
	}
	start := answerTo(q, int32(proto.Response_VALID))
	if start.Rev = new(q.GetRev() - 1); q.GetRev() == 0 {
		now := as(proto.Request_REV, nil)
		if len(now) == 0 || now[0].ErrCode != nil {
			return now
		}
		start.Rev = new(now[0].GetRev())
	}
	changes := as(proto.Request_WATCH, new(start.GetRev()+1))
	if len(changes) > 0 && changes[0].ErrCode != nil {
		return changes
	}
	return append([]*proto.Response{start}, changes...)
}

// refuseVerb has a node refuse a verb, but for requests of its own copy.
func refuseVerb(verb proto.Request_Verb, code proto.Response_Err, detail string) func(*fakeMember) {
	return func(a *fakeMember) {
		a.answer = func(q *proto.Request) []*proto.Response {
			if q.GetVerb() != verb || q.GetLocal() {
				return nil
			}
			return []*proto.Response{refusalOf(q, code, detail)}
		}
	}
}

// ignoreVerb has a node not answer a verb.
func ignoreVerb(verb proto.Request_Verb) func(*fakeMember) {
	return func(a *fakeMember) {
		a.answer = func(q *proto.Request) []*proto.Response {
			if q.GetVerb() != verb {
				return nil
			}
			return []*proto.Response{}
		}
	}
}
