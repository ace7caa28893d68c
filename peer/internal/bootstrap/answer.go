package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/text/hostport"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/snapshot"
	"github.com/ha/doozer/proto"
)

// This file answers other nodes while this one has no tree.

// maxAsking limits the connections to a node that has no tree yet. See askers.
const maxAsking = 256

// Limits on each connection to a node that has no tree yet.
const (
	askingTimeout = 10 * time.Second // maximum duration of a connection
	askingFrame   = 64 << 10         // bytes of a request
	acceptPause   = 50 * time.Millisecond
)

// answerOthers serves connections at l until ctx ends.
func (s *seeker) answerOthers(ctx context.Context, l *proto.HandoffListener) {
	var answering sync.WaitGroup
	defer answering.Wait()
	var all askers
	for {
		nc, err := l.Next(ctx)
		switch {
		case ctx.Err() != nil || errors.Is(err, net.ErrClosed):
			if nc != nil {
				nc.Close()
			}
			return
		case err != nil:
			s.rateLimitedLog.Warn("cannot accept connections, trying again", "err", err)
			time.Sleep(acceptPause)
			continue
		}

		serving, end := context.WithCancel(ctx)
		a := all.admit(end)
		if a == nil {
			end()
			nc.Close()
			continue
		}
		answering.Go(func() {
			defer close(a.ended)
			defer end()
			s.serveConn(serving, nc, a)
		})
	}
}

// refusalDelay is how long a node that can only join an existing cluster keeps clients waiting after a
// failed attempt, before it refuses them. When a script starts nodes and clients together, the first
// attempt often fails, and the next succeeds.
const refusalDelay = 2 * time.Second

// refuseClientsOnWait is for a node that can only join an existing cluster. From refusalDelay after its
// first reportWait until stop is called, the node refuses clients at l, and says why it waits. Before
// that, connections wait for the tree, which usually comes at once.
func (cfg *Config) refuseClientsOnWait(
	ctx context.Context, me *handshake.Identity, l *proto.HandoffListener,
) (stop func()) {
	s := &seeker{cfg: cfg, rateLimitedLog: handshake.LimitedLog{To: cfg.Log}}
	s.me.Store(me)
	s.journal.Store(new(""))

	ctx, end := context.WithCancel(ctx)
	var answering sync.WaitGroup
	cfg.beginRefusing = sync.OnceFunc(func() {
		answering.Go(func() {
			if wait.Sleep(ctx, refusalDelay) {
				s.answerOthers(ctx, l)
			}
		})
	})
	return func() {
		cfg.beginRefusing = nil
		end()
		answering.Wait()
	}
}

// serveConn answers the hello of a node, and tells clients to use another node.
func (s *seeker) serveConn(ctx context.Context, nc net.Conn, a *asker) {
	ended := ctx
	ctx, cancel := context.WithTimeout(ctx, askingTimeout)
	defer cancel()
	conn := proto.NewConn(nc, proto.ConnConfig{MaxFrame: askingFrame})
	defer conn.Close()

	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer func() { stop() }()
	for {
		var req proto.Request
		if handshake.ReadMessage(conn, &req) != nil {
			return
		}
		a.noteRequest(&req)

		answer := proto.NewRefusal(proto.Response_READONLY, proto.ReasonNoTree, proto.DetailNoTree)
		switch {
		case req.Verb == nil:
		case *req.Verb == proto.Request_PEER && s.callers == nil:
			return // this node can only join a cluster, so it does not answer other nodes
		case *req.Verb == proto.Request_PEER:
			if hello, wantsOffered := s.answerPeer(conn, &req); wantsOffered {
				stop() // sending a tree can take longer than askingTimeout
				stop = context.AfterFunc(ended, func() { conn.Close() })
				s.sendOffered(conn, hello.Base)
			}
			return
		case s.cfg.WhyWaiting != nil && mayLearnReason(s.me.Load().Secrets, &req):
			answer = proto.NewRefusal(proto.Response_READONLY, s.latestWait().Cause, s.cfg.WhyWaiting())
		case *req.Verb == proto.Request_SELF:
			answer = &proto.Response{Value: []byte(s.me.Load().ID)}
			if req.GetFull() {
				answer.Len = new(int32(proto.APILevel))
			}
			if journal := s.journal.Load(); req.Journal != nil && *journal != "" {
				// The request comes from doozer-backup, which asks for the id of this node's journal.
				answer.Path = journal
			}
		}
		if handshake.Respond(conn, &req, answer) != nil {
			return
		}
	}
}

// mayLearnReason reports whether the refusal of a request may say why the node waits. It may if the
// request presents a secret that allows reads, or asks for the status while reads need no secret. ACCESS
// is refused like all requests, so that clients go on to another node. Other verbs get
// proto.ReasonNoTree.
func mayLearnReason(secrets *access.Secrets, req *proto.Request) bool {
	level := secrets.Everybody()
	switch req.GetVerb() {
	case proto.Request_ACCESS:
		granted, _ := secrets.Grant(req.Value)
		return max(level, granted) >= access.Read
	case proto.Request_STATUS:
		return level >= access.Read
	}
	return false
}

// answerPeer answers a node's hello, unless that node wants a consensus link, which it will retry later.
// answerPeer returns the hello, and whether the node asks for the tree that this one offers.
func (s *seeker) answerPeer(conn *proto.Conn, req *proto.Request) (said *proto.Hello, wantsOffered bool) {
	me := s.me.Load()
	var hello proto.Hello
	if hello.UnmarshalVT(req.Value) == nil && hello.Want == me.ID {
		return nil, false
	}
	said, err := handshake.Answer(conn, req, me)
	switch {
	case err == nil:
		s.callers.note(said)
		s.noteDecision(said.Decision)
	case !me.IsExpected(said, err):
		s.rateLimitedLog.Warn("refused a peer", "from", conn.RemoteAddr(), "err", err)
	}
	return said, err == nil && said.Snapshot && said.Offered
}

// sendOffered sends the tree that this node offers, if it still has it.
func (s *seeker) sendOffered(conn *proto.Conn, base *proto.Base) {
	st := s.offered.Load()
	if st == nil || s.copies.Begin() != nil {
		return // the other node tries again
	}
	defer s.copies.End()
	begun := time.Now()
	err := snapshot.SendOffered(conn, st, base, s.copies)
	s.cfg.Log.Info("sent the previous tree to the node that recovers the cluster",
		"to", conn.RemoteAddr(), "took", time.Since(begun), "err", err)
}

// callers are the nodes that have sent a hello to this node while it has no tree. This node asks them in
// addition to the seeds, since neither a node with a tree nor the members of an old cluster need be
// among the seeds.
type callers struct {
	mu    sync.Mutex
	addrs map[string]time.Time // when each address was last heard of
	seen  map[string]bool      // each combination of id, stage and journal heard so far
	wake  chan struct{}        // signalled when a caller is new, or its state has changed
}

const (
	maxCallers    = 64
	callerExpires = 10 * time.Second
)

func newCallers() *callers {
	return &callers{addrs: make(map[string]time.Time), seen: make(map[string]bool), wake: make(chan struct{}, 1)}
}

// note records the sender of a hello that asks for no link, if the sender has a tree or a journal.
func (c *callers) note(h *proto.Hello) {
	host, err := hostport.HostOf(h.Addr)
	if h.Want != handshake.NoLink || h.Stage != proto.Stage_TREE && h.Journal == "" {
		return
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if _, known := c.addrs[h.Addr]; err == nil && !hostport.IsWildcard(host) && (known || len(c.addrs) < maxCallers) {
		c.addrs[h.Addr] = time.Now()
	}

	state := fmt.Sprint(h.Id, h.Stage, h.Journal)
	if c.seen[state] {
		return
	}
	if len(c.seen) >= maxCallers {
		clear(c.seen)
	}

	c.seen[state] = true
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// others returns the addresses that were heard of recently, without those in known.
func (c *callers) others(known []string) (addrs []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for addr, at := range c.addrs {
		if time.Since(at) > callerExpires {
			delete(c.addrs, addr)
		} else if !slices.Contains(known, addr) {
			addrs = append(addrs, addr)
		}
	}
	slices.Sort(addrs)
	return addrs
}
