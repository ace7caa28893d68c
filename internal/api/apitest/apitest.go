// Package apitest has a node without consensus, for tests of the ports and of their clients.
package apitest

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/audit"
	"github.com/ha/doozer/internal/api/durable"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/internal/meta/watchers"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// ID is the id of every Node.
const ID = "0123456789abcdef"

// Node is a cluster of one, which applies each write at once. It implements api.Node. A test embeds it, and
// replaces the methods that have to fail or to wait. Set the fields before a port gets the node. Only
// Tree is required.
type Node struct {
	Tree      *store.Store
	Disks     *durable.Tracker // nil: there are no journals
	Clock     origin.Clock     // nil: the machine's clock
	Most      api.LimitsConfig // the sizes of Limits; zero fields have the defaults of a node
	AuditLog  *audit.Log       // nil: nothing is logged
	OwnStatus *proto.Status    // the status without the use of the tree and of the limits; nil: id and time
	Sick      atomic.Bool

	users    rights.Users
	applying sync.Mutex
	makeOnce sync.Once
	limits   *api.Limits
}

// FewStreams returns limits under which HTTP can have only that many streams open.
func FewStreams(streams int) api.LimitsConfig {
	return api.LimitsConfig{Watches: streams, Waits: streams, Pages: -1}
}

// Admit returns why a node would refuse a write before the members agree on it, or nil.
func (n *Node) Admit(p *api.Proposal) error {
	if !p.ID.IsZero() {
		if err := n.Tree.CheckID(&p.ID); err != nil {
			return err
		}
	}
	return p.Guarded.Decide(n.Tree.View(), p.Mutation)
}

// Entry returns the mutation that the log gets for a write that Admit has let pass. It has the write's id,
// and the check that the user's permissions are unchanged.
func Entry(p *api.Proposal) ([]byte, error) {
	switch {
	case p.Guarded != nil:
		return p.Guarded.GuardWithID(&p.ID)
	case p.ID.IsZero():
		return p.Mutation, nil
	}
	return store.Identify(p.Mutation, &p.ID), nil
}

// Append applies mutations at the next revisions. It returns the first of these, and each result.
func (n *Node) Append(mutations ...[]byte) (first int64, results []error) {
	n.applying.Lock()
	defer n.applying.Unlock()
	first = n.Tree.View().Applied() + 1
	entries := make([]store.Entry, len(mutations))
	for i, m := range mutations {
		entries[i] = store.Entry{Seqn: first + int64(i), Mutation: m}
	}
	n.users.Change(nil, func() store.View {
		results = n.Tree.Apply(entries, first+int64(len(entries))-1, nil)
		return n.Tree.View()
	})
	n.Disks.Update()
	return first, results
}

// Commit admits and applies one write, and returns its result.
func (n *Node) Commit(p *api.Proposal) (rev int64, err error) {
	if err := n.Admit(p); err != nil {
		return 0, err
	}
	mutation, err := Entry(p)
	if err != nil {
		return 0, err
	}
	rev, results := n.Append(mutation)
	return rev, p.Guarded.Result(results[0])
}

// Fail completes each proposal with an error.
func Fail(ps []api.Proposal, err error) {
	Answer(ps, func(*api.Proposal) (int64, error) { return 0, err })
}

// Answer completes each proposal with the result that commit returns for it.
func Answer(ps []api.Proposal, commit func(*api.Proposal) (rev int64, err error)) {
	for _, p := range ps {
		rev, err := commit(&p)
		p.To.Complete(p.Tag, rev, err)
		p.To.Flush()
	}
}

// Write proposes a mutation at any node, with all permissions, and waits for the result.
func Write(ctx context.Context, node api.Node, mutation []byte) (rev int64, err error) {
	w := api.NewWaiter()
	node.Propose([]api.Proposal{{Mutation: mutation, To: w}})
	node.Hurry()
	return w.Await(ctx)
}

// ID implements api.Node.
func (n *Node) ID() string { return ID }

// Propose implements api.Node.
func (n *Node) Propose(ps []api.Proposal) { Answer(ps, n.Commit) }

// Read implements api.Node.
func (n *Node) Read(r api.Reader) {
	r.ReadReady(nil)
	r.Flush()
}

// Hurry implements api.Node.
func (n *Node) Hurry() {}

// Sync implements api.Node.
func (n *Node) Sync(context.Context) error { return nil }

// Status implements api.Node.
func (n *Node) Status(context.Context) (*proto.Status, error) {
	st := proto.Status{ID: ID, Time: n.Now()}
	if n.OwnStatus != nil {
		st = *n.OwnStatus
	}
	api.AddUsage(&st, n.Tree, n.Limits())
	return &st, nil
}

// Clients implements api.Node.
func (n *Node) Clients(context.Context) *proto.Load { return new(proto.Load) }

// Watchers implements api.Node.
func (n *Node) Watchers(ctx context.Context, q *proto.WatchersQuery) *proto.Watchers {
	rows, _ := n.Limits().Followers.Look(ctx, n.Tree, q)
	return &proto.Watchers{Rev: q.Rev, Watchers: watchers.Merge(rows)}
}

// ForwardReports implements api.Node. There are no other nodes, so their streams have ended.
func (n *Node) ForwardReports(context.Context, string, []*proto.ForwardedReport) error { return nil }

// Journals implements api.Node.
func (n *Node) Journals() map[string]*proto.OwnJournal { return nil }

// OtherRejections implements api.Node.
func (n *Node) OtherRejections(context.Context) []proto.Rejection { return nil }

// IsSick implements api.Node.
func (n *Node) IsSick() bool { return n.Sick.Load() }

// Spread implements api.Node.
func (n *Node) Spread() time.Duration { return n.Limits().Spread(false) }

// Now implements api.Node.
func (n *Node) Now() time.Time { return n.Clock.Time() }

// Users implements api.Node. It has the users as of the latest Append.
func (n *Node) Users() *rights.Users { return &n.users }

// Durable implements api.Node.
func (n *Node) Durable() *durable.Tracker { return n.Disks }

// Limits implements api.Node.
func (n *Node) Limits() *api.Limits {
	n.makeOnce.Do(func() { n.limits = api.NewLimits(n.Most.WithDefaults()) })
	return n.limits
}

// Audit implements api.Node.
func (n *Node) Audit() *audit.Log {
	if n.AuditLog == nil {
		return &audit.Log{Warn: slog.New(slog.DiscardHandler).Warn}
	}
	return n.AuditLog
}

// RaiseFormatFor raises the format of the tree if a mutation needs that, as a real node does before it
// proposes the mutation.
func (n *Node) RaiseFormatFor(mutation []byte) {
	if format := store.FormatOf(mutation); format > n.Tree.View().Format() {
		m, _ := store.EncodeSet(ctl.Format, []byte(ctl.FormatText(format, format)), store.Clobber) // the path is valid
		n.Append(m)
	}
}
