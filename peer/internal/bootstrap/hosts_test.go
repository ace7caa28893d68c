package bootstrap

import (
	"context"
	"fmt"
	"iter"
	"log/slog"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/test/kit/freeaddr"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/peer/internal/snapshot"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// Hosts that each run a node, up to the moment when it has a tree, next to a journal without a
// writer. Then a node only answers questions, and sends its tree.

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// filesOf yields the files of a view as the journal takes them.
func filesOf(v store.View) iter.Seq2[store.File, error] {
	return func(yield func(store.File, error) bool) {
		for f := range treeOf(v).files {
			if !yield(f, nil) {
				return
			}
		}
	}
}

// writeJournal makes the journal of a member with a tree, and returns its id.
func writeJournal(b testing.TB, dir string, v store.View) string {
	b.Helper()
	id, err := journal.CreateID(dir, 0o600)
	must(b, err)
	if v.Applied() > 0 {
		h := &journal.Head{Cluster: "c", Id: recovery.StateOf(v).Cluster, Rev: v.Rev(), Time: 1}
		must(b, journal.SaveSnapshot(filepath.Join(dir, fmt.Sprintf("%016d.snap", v.Rev())), h, filesOf(v)))
	}
	return id
}

// hosts are the hosts of a test. All can reach each other.
type hosts struct {
	t    *testing.T
	list []*host

	mu    sync.Mutex
	nodes map[string]*testNode // that run, by id
}

type host struct {
	all     *hosts
	addr    string
	dir     string // of the journal
	journal string // its id
}

func newHosts(t *testing.T, n int) *hosts {
	all := &hosts{t: t, nodes: make(map[string]*testNode)}
	for range n {
		addrs, err := freeaddr.Reserve("127.0.0.1")
		must(t, err)
		h := &host{all: all, addr: addrs[0], dir: t.TempDir()}
		h.journal = writeJournal(t, h.dir, store.View{})
		all.list = append(all.list, h)
	}
	// So the first host founds.
	slices.SortFunc(all.list, func(a, b *host) int { return strings.Compare(a.journal, b.journal) })
	return all
}

func (all *hosts) addrs() (addrs []string) {
	for _, h := range all.list {
		addrs = append(addrs, h.addr)
	}
	return addrs
}

// lastTree returns the tree of a cluster whose members were at the first n hosts.
func (all *hosts) lastTree(n int) *store.Store {
	var members []founder
	for _, h := range all.list[:n] {
		members = append(members, founder{handshake.NewID(), h.addr, h.journal})
	}
	return foundAt(all.t, 1000, members).Store
}

// testNode is a process.
type testNode struct {
	host  *host
	me    *handshake.Identity
	end   context.CancelFunc
	ended chan struct{}

	mu    sync.Mutex
	tree  *snapshot.State // nil: none yet
	err   error
	waits []string
}

// start starts a node with the journal of its host.
func (h *host) start(change ...func(*Config)) *testNode {
	t := h.all.t
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", h.addr)
	must(t, err)
	n := &testNode{host: h, ended: make(chan struct{})}
	cfg := &Config{
		Addr:    h.addr,
		Attach:  h.all.addrs(),
		Members: len(h.all.list),
		Recover: h.dir,
		Log:     slog.New(slog.DiscardHandler),
		Waiting: n.noteWait,
	}

	for _, f := range change {
		f(cfg)
	}
	n.me = &handshake.Identity{ID: handshake.NewID(), Cluster: "c", Alpha: 512, Addr: h.addr, Secrets: access.Open()}
	n.me.Release = "v1"
	ctx, end := context.WithCancel(t.Context())
	n.end = end
	h.all.mu.Lock()
	h.all.nodes[n.me.ID] = n
	h.all.mu.Unlock()
	t.Cleanup(n.kill)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("%s, journal %s, waited for:\n%s", h.addr, h.journal, strings.Join(n.waits, "\n"))
		}
	})

	var from net.Listener = l
	if cfg.MeetsOthers() {
		from = proto.NewHandoffListener(l)
	}
	go n.run(ctx, cfg, from)
	return n
}

func (n *testNode) run(ctx context.Context, cfg *Config, l net.Listener) {
	defer close(n.ended)
	defer l.Close()
	found, err := FindTree(ctx, *cfg, n.me, l)
	o := found.Tree
	if err == nil {
		n.me.Tree = o.Store.View
	}
	if err == nil {
		n.me.Offer = n.offer
	}

	n.mu.Lock()
	n.tree, n.err = o, err
	n.mu.Unlock()
	if handoff, ok := l.(*proto.HandoffListener); ok && err == nil {
		var serving sync.WaitGroup
		for {
			nc, err := handoff.Next(ctx)
			if err != nil {
				break
			}
			serving.Go(func() { n.serve(ctx, nc) })
		}
		serving.Wait()
	}
}

func (n *testNode) kill() {
	n.end()
	<-n.ended
	n.host.all.mu.Lock()
	delete(n.host.all.nodes, n.me.ID)
	n.host.all.mu.Unlock()
}

func (n *testNode) noteWait(why proto.Wait) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.waits = append(n.waits, why.For)
}

// waited reports whether the node waited for a reason that contains all of these texts.
func (n *testNode) waited(texts ...string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.ContainsFunc(n.waits, func(why string) bool {
		return !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(why, text) })
	})
}

// view returns the node's tree. ok is false if it has none yet.
func (n *testNode) view() (v store.View, ok bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.tree == nil {
		return v, false
	}
	return n.tree.Store.View(), true
}

// cluster returns the id of the node's cluster, or "".
func (n *testNode) cluster() string {
	v, ok := n.view()
	if !ok {
		return ""
	}
	return valueOf(v, ctl.ID)
}

// hasQuorum reports whether a majority of the members of the node's cluster runs and has its tree.
func (n *testNode) hasQuorum() bool {
	v, ok := n.view()
	if !ok {
		return false
	}
	all := n.host.all
	all.mu.Lock()
	defer all.mu.Unlock()
	return !MajorityGone(registry.Members(v), func(id string) bool {
		return all.nodes[id] == nil || all.nodes[id].cluster() != n.cluster()
	})
}

func (n *testNode) offer(asker *proto.Hello) *proto.Offer {
	v, _ := n.view()
	return &proto.Offer{
		Quorum:  n.hasQuorum(),
		Member:  slices.Contains(registry.Members(v), asker.Id),
		Highest: v.Applied(),
		State:   handshake.EncodeState(recovery.StateOf(v)),

		FirstKept: n.tree.Store.FirstKept(),
	}
}

func (n *testNode) serve(ctx context.Context, nc net.Conn) {
	conn := proto.NewConn(nc, proto.ConnConfig{})
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	b, err := handshake.ReadFrame(conn)
	var req proto.Request
	if err != nil || req.UnmarshalVT(b) != nil || req.GetVerb() != proto.Request_PEER {
		return
	}

	v, _ := n.view()
	hello, err := handshake.Answer(conn, &req, n.me)
	if err != nil || !hello.Snapshot ||
		!hello.Offered && !n.hasQuorum() && !slices.Contains(registry.Members(v), hello.Id) {
		return
	}

	m := snapshot.Moment{
		View:        v,
		Configs:     n.tree.Consensus.Configs,
		FirstCommit: n.tree.FirstCommit,
	}
	m.StartFrom(n.tree.Store, hello.Base)

	nothing := func(after int64) (*proto.Learned, error) {
		return &proto.Learned{
			Applied: after,
			Configs: []*proto.Membership{{From: m.Configs[0].From, Members: m.Configs[0].Members}},
		}, nil
	}
	_ = snapshot.Send(conn, m, nothing, snapshot.NewCopies(func() int64 { return 1 }))
}

// untilTogether waits until all nodes are in one cluster that works, and returns its tree.
func untilTogether(t *testing.T, nodes ...*testNode) store.View {
	t.Helper()
	poll.Until(t, "all are in one cluster", func() bool {
		return !slices.ContainsFunc(nodes, func(n *testNode) bool {
			return !n.hasQuorum() || n.cluster() != nodes[0].cluster()
		})
	})
	v, _ := nodes[0].view()
	return v
}
