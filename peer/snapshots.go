package peer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/peer/internal/snapshot"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// A node sends its tree to other nodes, and replaces it by that of another one if it has fallen
// behind, or has lost its cluster.

// sendSnapshot sends a snapshot to the node that has sent hello.
func (n *node) sendSnapshot(conn *proto.Conn, hello *proto.Hello) {
	// A tree that was offered for a recovery is always sent, since there is no other source.
	if !hello.Offered && n.trees.Withholds(hello.Id) {
		n.remoteErrors.Warn("refused a snapshot for now: this node's tree differs from the majority's", "to", hello.Addr)
		return
	}
	switch err := n.copies.Begin(); {
	case errors.Is(err, snapshot.ErrTooMany):
		n.remoteErrors.Warn("refused a snapshot: too many are being sent", "to", conn.RemoteAddr())
		return
	case err != nil:
		return
	}
	defer n.copies.End()

	m, ok := askLoop(n.life.ctx, n, (*loop).snapshotMoment)
	if !ok {
		return
	}
	if m.FirstCommit > 0 && !hello.Offered && !slices.Contains(registry.Members(m.View), hello.Id) {
		return // the node may try again when the cluster has begun
	}

	m.Urgent, m.Offered = n.isCopyUrgent, hello.Offered
	m.StartFrom(n.st, hello.Base)
	begun := time.Now()
	if err := snapshot.Send(conn, m, n.learnedSince, n.copies); err != nil {
		n.linkLog.Info("a snapshot transfer was aborted", "by", conn.RemoteAddr(), "err", err)
		return
	}
	if !m.IsWhole() {
		n.linkLog.Info("sent the changes that a node has missed", "to", conn.RemoteAddr(), "after", hello.Base.Rev,
			"rev", m.View.Applied(), "took", time.Since(begun))
		return
	}
	n.counts.Snapshots.Add(1)
	n.linkLog.Info("sent a snapshot", "to", conn.RemoteAddr(), "rev", m.View.Applied(), "took", time.Since(begun))
}

// isCopyUrgent reports whether a copy of the tree matters more than the speed of clients: this is
// the only member that is up, this node waits for the copy before it ends, or the cluster waits for
// it before it serves clients.
func (n *node) isCopyUrgent() bool {
	return n.isAlone.Load() || n.life.reached(phaseLeaving) || !n.isServing()
}

func (l *loop) snapshotMoment() snapshot.Moment {
	m := snapshot.Moment{View: l.st.View(), Configs: l.machine.Configs()}
	if l.node.isFounding() {
		m.FirstCommit = l.node.firstCommit
	}
	return m
}

// learnedSince returns the entries that follow a snapshot: see snapshot.Learned.
func (n *node) learnedSince(after int64) (*proto.Learned, error) {
	entries, ok := askLoop(n.life.ctx, n, func(l *loop) *proto.Learned {
		return snapshot.LearnedSince(l.machine, l.st.View().Applied(), after)
	})
	if !ok {
		return nil, context.Cause(n.life.ctx)
	}
	return entries, nil
}

// refetchPause is the time between two attempts to fetch a snapshot.
const refetchPause = 500 * time.Millisecond

// wantSnapshot starts to fetch a snapshot from a node that no longer keeps the log entries which this
// node lacks. Only one fetch runs at a time.
func (l *loop) wantSnapshot(from consensus.ID) {
	if l.fetching || l.now < l.fetchAt {
		return
	}
	addr := l.snapshotAddress(from)
	if addr == "" {
		return
	}

	l.fetching = true
	applied := l.st.View().Applied()
	l.cfg.Log.Info("fell behind the others' history, fetching a snapshot", "from", addr, "applied", applied)
	l.node.life.spawn(func() {
		s, err := snapshot.Fetch(l.life.ctx, addr, l.me, applied, nil, func(t *snapshot.Tree) (*store.Store, error) {
			return l.st.Successor(t.Applied, t.Rev, t.Files())
		})
		l.inbox.call(func(l *loop) {
			l.fetching, l.fetchAt = false, l.now+int64(refetchPause)
			l.continueFrom(s, err)
		})
	})
}

// snapshotAddress returns the address at which to fetch a snapshot of a node, or "". A node that is
// not registered in this node's tree is trusted only while no registered node has a link: all of
// them may have been replaced while this node was paused.
func (l *loop) snapshotAddress(from consensus.ID) string {
	addr := registry.Addr(l.st.View(), from)
	if r := l.remotes[from]; addr == "" && r != nil && len(l.linkedAddrs()) == 0 {
		return r.addr
	}
	return addr
}

// continueFrom replaces this node's tree by a snapshot that is ahead, or logs why there is none.
func (l *loop) continueFrom(s *snapshot.State, err error) {
	if err == nil && s.Consensus.Applied > l.st.View().Applied() {
		err = l.installTree(s)
	}
	if err != nil {
		l.cfg.Log.Warn("cannot take a snapshot", "err", err)
	}
}

func (l *loop) installTree(s *snapshot.State) error {
	var err error
	l.applier.changeUsers(nil, func() { err = l.st.Replace(s.Store) })
	if err != nil {
		return err
	}
	l.applier.readMembers()

	if err := l.machine.Restore(l.now, s.Consensus); err != nil {
		return fmt.Errorf("the tree was replaced, but the snapshot's consensus state cannot be restored: %w", err)
	}
	l.upkept = 0
	l.cfg.Log.Info("took a snapshot", "rev", s.Consensus.Applied)
	return nil
}

// reattachWhenLost attaches this node to its cluster again when it hears no majority of the
// members.
func (n *node) reattachWhenLost(ctx context.Context) {
	n.members.ReattachWhenLost(ctx, maxSilence(n.cfg), n.reattach)
}

// reattach copies a snapshot from the first address at which a node of this cluster is ahead. This node
// keeps its id, because it forgets none of its Paxos promises.
func (n *node) reattach(ctx context.Context) {
	addrs, _ := askLoop(ctx, n, (*loop).knownAddresses)
	for _, addr := range addrs {
		s, err := n.fetchNewer(ctx, addr)
		switch {
		case err == nil:
			n.cfg.Log.Warn("rejoining the cluster",
				"to", addr, "applied", n.st.View().Applied(), "rev", s.Consensus.Applied)
			n.inbox.call(func(l *loop) { l.continueFrom(s, nil) })
			return
		case errors.Is(err, errLinkSuffices):
			return
		case errors.Is(err, handshake.ErrRefused), errors.Is(err, snapshot.ErrOtherTree),
			errors.Is(err, handshake.ErrOtherCluster), errors.Is(err, snapshot.ErrMalformed):
			n.remoteErrors.Warn("cannot rejoin the cluster", "to", addr, "err", err)
			// The node may be of a recovered cluster that uses none of the old members' addresses.
			n.contacts.note(addr, false)
		default:
			n.cfg.Log.Debug("cannot rejoin the cluster", "to", addr, "err", err)
		}
	}
}

var (
	errLinkSuffices = errors.New("no snapshot is needed: the missing log entries arrive over a peer link")
	errIsAhead      = errors.New("the snapshot's sender has applied more of the log than this node")
)

// fetchNewer returns a later state of this node's tree, or errLinkSuffices. A copy is the last
// resort, because it costs this node its history and its watches. When any node answers again, the
// links to the members are probably about to return, so they get the time for that first.
func (n *node) fetchNewer(ctx context.Context, addr string) (*snapshot.State, error) {
	applied, begun := n.st.View().Applied(), time.Now()
	var sender consensus.ID
	_, err := snapshot.Fetch(ctx, addr, n.me, applied, nil, func(t *snapshot.Tree) (*store.Store, error) {
		sender = t.Sender
		return nil, errIsAhead
	})
	if !errors.Is(err, errIsAhead) {
		return nil, err
	}

	// A link needs time to return: a failed dial has to time out, and a pause and a handshake follow.
	relinkTime := handshake.Timeout + maxRedial + time.Since(begun)
	for end := time.Now().Add(relinkTime); time.Now().Before(end) && wait.Sleep(ctx, upkeepEvery); {
		if suffices, _ := askLoop(ctx, n, func(l *loop) bool { return l.catchesUpByLink(sender, applied) }); suffices {
			return nil, errLinkSuffices
		}
	}

	return snapshot.Fetch(ctx, addr, n.me, n.st.View().Applied(), nil, func(t *snapshot.Tree) (*store.Store, error) {
		if err := t.CheckContinues(n.st.View()); err != nil {
			return nil, err
		}
		return n.st.Successor(t.Applied, t.Rev, t.Files())
	})
}

// catchesUpByLink reports whether this node can get the log entries that it lacks over a link, without a
// snapshot. The argument ahead is a node that has them, and after is the last seqn that was applied
// here. If the linked nodes no longer keep the entries, consensus calls wantSnapshot.
func (l *loop) catchesUpByLink(ahead consensus.ID, after int64) bool {
	v := l.st.View()
	isSource := l.isLinked(ahead) && registry.Addr(v, ahead) != ""
	return isSource || v.Applied() > after || l.hearsQuorum()
}

// knownAddresses returns the addresses at which this node may attach again: those in its configuration,
// and those of all members and nodes that it knows, since another node of the cluster may have taken
// over an address. Registered nodes with a link are left out, because they send their log entries by
// that link.
func (l *loop) knownAddresses() []string {
	addrs := slices.Clone(l.cfg.Attach)
	for _, id := range l.otherMembers() {
		if r := l.remotes[id]; r != nil {
			addrs = append(addrs, r.addr)
		}
	}

	v := l.st.View()
	for id := range registry.Nodes(v) {
		addrs = append(addrs, registry.Addr(v, id))
	}

	seen := map[string]bool{"": true, l.me.Addr: true}
	for _, addr := range l.linkedAddrs() {
		seen[addr] = true
	}

	return slices.DeleteFunc(addrs, func(addr string) bool {
		known := seen[addr]
		seen[addr] = true
		return known
	})
}
