package peer

import (
	"context"
	"time"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/audit"
	"github.com/ha/doozer/internal/api/durable"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/peer/internal/membership"
	"github.com/ha/doozer/store"
)

// Write proposes a mutation, and waits until it is applied here. It returns the revision.
func (n *node) Write(ctx context.Context, mutation []byte) (rev int64, err error) {
	return n.writeFrom(ctx, gateHadUsers, mutation, store.WriteID{})
}

// writeFrom is like Write, but skips the gates before first.
func (n *node) writeFrom(ctx context.Context, first gate, mutation []byte, id store.WriteID) (int64, error) {
	w := api.NewWaiter()
	n.passGates(first, []api.Proposal{{Mutation: mutation, To: w, ID: id, IsOwn: true}})
	n.Hurry()
	return w.Await(ctx)
}

// WriteChecked is like Write, for a mutation that the node has checked or made itself. It skips the
// checks of clients' writes up to and including gateMembers.
func (n *node) WriteChecked(ctx context.Context, mutation []byte) (rev int64, err error) {
	return n.writeFrom(ctx, afterMemberGate, mutation, store.WriteID{})
}

// Sync waits until this node's store shows all changes that any node has acknowledged.
func (n *node) Sync(ctx context.Context) error {
	w := api.NewWaiter()
	n.Read(w)
	n.Hurry()
	_, err := w.Await(ctx)
	return err
}

// Cluster returns what this node sees of its cluster. It is not ok if ctx or the loop has ended.
func (n *node) Cluster(ctx context.Context) (membership.Cluster, bool) {
	return askLoop(ctx, n, func(l *loop) membership.Cluster {
		c := membership.Cluster{Info: l.machine.Info(), Configs: l.machine.Configs(), View: l.st.View()}
		for k := range l.allLinks {
			c.Linked = append(c.Linked, k.id)
		}
		return c
	})
}

// clusterInfo returns the state of consensus.
func (n *node) clusterInfo(ctx context.Context) (consensus.Info, bool) {
	return askLoop(ctx, n, func(l *loop) consensus.Info { return l.machine.Info() })
}

// Turn returns this node's position among the members. It is not ok if this node is not a healthy
// member.
func (n *node) Turn(ctx context.Context) (at membership.Turn, ok bool) {
	info, _ := n.clusterInfo(ctx) // After a failure info has no members, so ok is false.
	at, ok = membership.TurnOf(n.me.ID, &info)
	at.HasSlow = at.HasSlow || n.cfg.Keys != nil && n.cfg.Keys.IsOverloaded()
	return at, ok
}

// askLoop returns a value that the loop computes. ok is false if ctx or the loop has ended.
func askLoop[T any](ctx context.Context, n *node, look func(*loop) T) (seen T, ok bool) {
	answer := make(chan T, 1)
	if !n.inbox.call(func(l *loop) { answer <- look(l) }) {
		return seen, false
	}
	select {
	case seen = <-answer:
		return seen, true
	case <-ctx.Done():
		return seen, false
	}
}

// WriteAll proposes mutations together, and waits until all are applied here. It returns the result
// of each.
func (n *node) WriteAll(ctx context.Context, mutations [][]byte) ([]error, error) {
	if len(mutations) == 0 {
		return nil, nil
	}
	w := make(api.Waiter, len(mutations))
	ps := make([]api.Proposal, len(mutations))
	for i, m := range mutations {
		ps[i] = api.Proposal{Mutation: m, Tag: uint64(i), To: w, IsOwn: true}
	}
	if store.MayChange(mutations[0], ctl.Ended) {
		// Such a batch only deletes the records of ended sessions, which gateMembers would refuse.
		n.passGates(afterMemberGate, ps)
	} else {
		n.Propose(ps)
	}
	n.Hurry()

	errs := make([]error, len(mutations))
	for range mutations {
		select {
		case r := <-w:
			errs[r.Tag] = r.Err
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return errs, nil
}

// Users implements api.Node.
func (n *node) Users() *rights.Users { return &n.users }

// Durable implements api.Node.
func (n *node) Durable() *durable.Tracker { return n.durable }

// Limits implements api.Node.
func (n *node) Limits() *api.Limits { return n.limits }

// Audit implements api.Node.
func (n *node) Audit() *audit.Log { return &n.audit }

// Now implements api.Node.
func (n *node) Now() time.Time { return n.wall.Time() }
