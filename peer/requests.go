package peer

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/audit"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/durable"
	"github.com/ha/doozer/internal/origin"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/peer/internal/admission"
	"github.com/ha/doozer/peer/internal/membership"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/server"
	"github.com/ha/doozer/store"
)

// waiter receives the results of writes or a read that the node makes for itself. Its buffer holds all
// expected results, so the loop never blocks.
type waiter chan result

// result is the result of a write or a read. Only a write has a revision.
type result struct {
	tag uint64
	rev int64
	err error
}

func newWaiter() waiter { return make(waiter, 1) }

// Complete delivers the result of a write. The loop calls it.
func (w waiter) Complete(tag uint64, seqn int64, err error) { w <- result{tag, seqn, err} }

// ReadReady delivers the result of a read.
func (w waiter) ReadReady(err error) { w <- result{err: err} }

// Flush does nothing, because there is no connection.
func (w waiter) Flush() {}

func (w waiter) await(ctx context.Context) (rev int64, err error) {
	select {
	case o := <-w:
		return o.rev, o.err
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

// untimedWaiter is a waiter whose write the loop leaves out of the latency metric, because the caller
// measures the latency itself.
type untimedWaiter struct{ waiter }

// CompleteTimed implements server.TimedCompleter.
func (w untimedWaiter) CompleteTimed(tag uint64, seqn int64, err error, _ time.Time, _ time.Duration) bool {
	w.Complete(tag, seqn, err)
	return true
}

// Write proposes a mutation, and waits until it is applied here. It returns the revision.
func (n *node) Write(ctx context.Context, mutation []byte) (rev int64, err error) {
	return n.writeFrom(ctx, gateRights, mutation, store.WriteID{})
}

// writeFrom is like Write, but skips the gates before first.
func (n *node) writeFrom(ctx context.Context, first gate, mutation []byte, id store.WriteID) (int64, error) {
	w := newWaiter()
	n.passGates(first, []server.Proposal{{Mutation: mutation, To: w, ID: id, IsOwn: true}})
	n.Hurry()
	return w.await(ctx)
}

// WriteChecked is like Write, for a mutation that the node has checked or made itself. It skips the
// checks of clients' writes up to and including gateMembers.
func (n *node) WriteChecked(ctx context.Context, mutation []byte) (rev int64, err error) {
	return n.writeFrom(ctx, afterMemberGate, mutation, store.WriteID{})
}

// CatchUp waits until this node's store shows all changes that any node has acknowledged.
func (n *node) CatchUp(ctx context.Context) error {
	w := newWaiter()
	n.Read(w)
	n.Hurry()
	_, err := w.await(ctx)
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
	w := make(waiter, len(mutations))
	ps := make([]server.Proposal, len(mutations))
	for i, m := range mutations {
		ps[i] = server.Proposal{Mutation: m, Tag: uint64(i), To: w, IsOwn: true}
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
			errs[r.tag] = r.err
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return errs, nil
}

// Local is the node for other parts of its process, such as the web page. It offers the requests of
// a client, without a connection. It checks no secret: the caller has to. Its methods may be called
// from any goroutine, and return at the latest when their contexts end.
type Local struct {
	node   *node
	server *server.Server
}

// Commit proposes a mutation (from store.EncodeSet and similar functions). It returns the revision
// once the mutation is applied here. The errors are those of the store, which also use up a
// revision; server.ErrReadonly if nothing was written; and server.ErrOutcomeUnknown. If ctx ends
// first, the outcome is unknown as well.
func (l *Local) Commit(ctx context.Context, mutation []byte) (rev int64, err error) {
	w := newWaiter()
	l.node.passGates(gateRights, []server.Proposal{{Mutation: mutation, To: w}})
	l.node.Hurry()
	rev, err = w.await(ctx)
	if errors.Is(err, api.ErrNotProposed) {
		err = api.ErrReadonly // Callers may compare the error with ==.
	}
	return rev, err
}

// CommitAs is Commit for a client that may not write everything. It returns rights.ErrDenied, or a
// *store.StepError with it, if the client may not write this. The caller need not check the rights
// before. The caller counts the latency in Started.Counts, after its wait for the disks.
func (l *Local) CommitAs(ctx context.Context, who *rights.Login, mutation []byte) (rev int64, err error) {
	return l.CommitOnce(ctx, who, mutation, store.WriteID{})
}

// CommitOnce is CommitAs for one attempt of a write with an id. After an error, Store.Outcome may
// have the result of another attempt.
func (l *Local) CommitOnce(
	ctx context.Context, who *rights.Login, mutation []byte, id store.WriteID,
) (rev int64, err error) {
	w := untimedWaiter{newWaiter()}
	l.proposeAs(ctx, who, server.Proposal{Mutation: mutation, To: w, ID: id})
	return w.await(ctx)
}

// CommitGathered is like CommitAs, but may delay the write by up to mayWait, because writes that are
// proposed together cost less. The node records the write's latency in Started.Counts, so the caller
// must not.
func (l *Local) CommitGathered(
	ctx context.Context, who *rights.Login, mutation []byte, mayWait time.Duration,
) (rev int64, err error) {
	w := newWaiter()
	l.proposeAs(ctx, who, server.Proposal{Mutation: mutation, To: w, MayWait: mayWait})
	return w.await(ctx)
}

// proposeAs proposes the write of a client, with the facts that decide its place in the queue.
func (l *Local) proposeAs(ctx context.Context, who *rights.Login, p server.Proposal) {
	p.Guarded, p.Author = rights.NewGuardedWrite(who), cmp.Or(origin.AuthorIn(ctx), who.Name())
	if file := admission.RenewedSession(p.Mutation); file != "" {
		_, rev := l.node.st.View().Get(file)
		p.Renews = rev > 0
	}
	l.node.Propose([]server.Proposal{p})
	l.node.Hurry()
}

// Users returns the table of the users in the tree.
func (l *Local) Users() *rights.Users { return &l.node.users }

// Sync returns once the store shows every change that any node had acknowledged, or shown to a
// reader, before the call. So reads after it are linearizable. It returns server.ErrNoQuorum after
// about 5 s.
func (l *Local) Sync(ctx context.Context) error { return l.node.CatchUp(ctx) }

// Durable returns the tracker of durable writes. Commit does not wait until a write is durable,
// whatever the cluster's default: the caller has to. A nil Local has none.
func (l *Local) Durable() *durable.Tracker {
	if l == nil {
		return nil
	}
	return l.node.durable
}

// Limits returns the node's limits on clients and watches, which its server for HTTP shares. A nil
// Local has none.
func (l *Local) Limits() *api.Limits {
	if l == nil {
		return nil
	}
	return l.server.Limits()
}

// Warn logs an event that other programs can cause. It leaves out lines beyond a limit. A nil Local
// has no log.
func (l *Local) Warn(msg string, args ...any) {
	if l != nil {
		l.node.remoteErrors.Warn(msg, args...)
	}
}

// Audit returns the node's audit log. A nil Local has none.
func (l *Local) Audit() *audit.Log {
	if l == nil {
		return nil
	}
	return &l.node.audit
}

// Clients returns the node's answer to CLIENTS, which is only for administrators.
func (l *Local) Clients(ctx context.Context) *proto.Load { return l.node.clusterLoad(ctx) }

// Status returns the node's answer to STATUS.
func (l *Local) Status(ctx context.Context) (*proto.Status, error) { return l.server.Status(ctx) }

// Now returns the cluster's time, which is used for the timestamps of changes.
func (l *Local) Now() time.Time { return l.node.wall.Time() }
