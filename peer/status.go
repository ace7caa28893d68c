package peer

import (
	"cmp"
	"context"
	"math"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/health"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// Status returns the state of this node, and of the members as this node sees them.
func (n *node) Status(ctx context.Context) (*proto.Status, error) {
	recovery := n.recovery.Status()
	s, ok := askLoop(ctx, n, func(l *loop) *proto.Status { return l.status(recovery) })
	if !ok {
		return nil, cmp.Or(ctx.Err(), api.ErrReadonly) // If ctx is alive, the node has ended.
	}
	s.LeaseMS = leaseLeft(n.lease.Load(), n.now())
	s.Time, s.ClockAheadMS = n.wall.Time().UTC(), n.me.Clock.Ahead().Milliseconds()
	s.Certificates, s.Rotations = n.members.Certificates(), n.members.Rotations()
	s.Timing = n.members.DifferingTiming()
	if f := n.faults.Load(); f != nil {
		s.Uncallable, s.Restarting, s.Unresolved = f.Uncallable, f.Restarting, f.Unresolved
	}
	s.HTTPPort, s.CAs = n.cfg.HTTPPort, n.cfg.Keys.TrustedCAs()
	if n.cfg.Etcd != nil {
		s.Etcd = n.cfg.Etcd()
	}
	if n.cfg.Settings != nil {
		s.Settings = n.cfg.Settings()
	}
	n.addMemoryShortage(s)
	s.SessionUse = n.sessionUse(ctx)
	if !s.Member {
		s.Recovery.Spare = n.members.Reason()
	}
	api.AddUsage(s, n.st, n.limits)
	return s, nil
}

// addMemoryShortage completes a status if the tree is too large for the node's memory. A raised
// memory limit then counts as a pending setting, so that "doozerd roll" restarts the node.
func (n *node) addMemoryShortage(s *proto.Status) {
	if n.cfg.MemoryShortage != nil {
		s.Memory = n.cfg.MemoryShortage(bytesToFit(n.st.Sizes()))
	}
	if s.Memory == nil {
		return
	}
	// A default limit keeps the tree within the memory, so members with a higher limit probably have more
	// memory. An operator's own limit allows no such conclusion, and must not stop an upgrade.
	s.Memory.OthersHaveMore = registry.OthersHaveMoreRoom(n.st.View(), n.me.ID, n.cfg.TreeRoom, n.cfg.MaxBytesFits)
	if s.Memory.Raised && s.Settings != nil {
		s.Settings.Pending = append(s.Settings.Pending, "memory")
	}
}

// bytesToFit returns the size of the tree for which a node needs memory. Concurrent writes and the
// reserve take a full tree a little beyond its limit, and the limit allows for that.
func bytesToFit(s store.Sizes) int64 {
	if s.Bytes-s.MaxBytes > s.MaxBytes/8 {
		return s.Bytes
	}
	return min(s.Bytes, s.MaxBytes)
}

const (
	// Sessions are a cause of a full store if they take at least 1/minSessionShare of it.
	minSessionShare = 10
	// censusWait limits how long a status waits for a count of the sessions. A later status has the result.
	censusWait = 300 * time.Millisecond
)

// sessionUse returns proto.Status.SessionUse.
func (n *node) sessionUse(ctx context.Context) *proto.SessionUse {
	used := n.st.Sizes().Bytes
	if !health.IsNearlyFull(used, n.census.Limit()) || n.st.Overhead() < used/minSessionShare {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, censusWait)
	defer cancel()
	if use := n.census.Use(ctx); use.Bytes >= used/minSessionShare {
		return &use
	}
	return nil
}

// status returns what the loop knows of the status. It completes the part about recovery.
func (l *loop) status(recovery *proto.RecoveryStatus) *proto.Status {
	recovery.Awaits, recovery.Conflicts = l.survivor.awaits, l.contacts.listConflicts()
	info := l.machine.Info()
	s := &proto.Status{
		ID:       l.me.ID,
		Cluster:  l.me.Cluster,
		Addr:     l.me.Addr,
		Version:  l.cfg.Version,
		Member:   info.Member,
		Writable: info.Writable,
		Leaving:  l.life.reached(phaseLeaving),
		Joining:  l.members.IsJoining(),
		Quorum:   info.Quorum,
		Waiting:  l.writes.Waiting(),
		Proposed: l.writes.Proposed(),
		Recovery: recovery,
		Hears:    l.machine.Hearing(),
		Trees:    l.treeStatus(info.Contradictions),

		SlowNetwork: info.SlowNetwork && !l.writes.HaveFilledLinks(l.now),
		Forwarded:   info.Forwarded,
		LagMS:       time.Duration(info.Lag).Milliseconds(),
	}

	for _, m := range info.Members {
		heard := int64(-1)
		if m.Heard > 0 {
			heard = max(0, info.Now-m.Heard) / int64(time.Millisecond)
		}
		s.Members = append(s.Members, proto.MemberStatus{
			ID: m.ID, HeardMS: heard, Links: m.Links, Suspect: m.Suspect, Applied: m.Applied,
			Slow: m.Slow, AnswerUS: (m.Answer + int64(time.Microsecond) - 1) / int64(time.Microsecond),
			LagMS: time.Duration(m.Lag).Milliseconds(), Behind: m.Behind,
		})
	}
	return s
}

// leaseLeft returns the milliseconds from now to until, rounded up: 0 means that there is no read
// lease.
func leaseLeft(until, now int64) int64 {
	if until == math.MaxInt64 {
		return -1 // The lease of a single member never ends.
	}
	return (max(0, until-now) + int64(time.Millisecond) - 1) / int64(time.Millisecond)
}
