package peer

import (
	"context"
	"math"
	"time"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/server"
)

// Status returns the state of this node, and of the members as this node sees them.
func (n *node) Status(ctx context.Context) (*proto.Status, error) {
	type look struct {
		consensus.Info
		waiting, proposed int
	}

	info, ok := askLoop(ctx, n, func(l *loop) look {
		return look{l.machine.Info(), l.clients.queue.n, l.clients.open.n}
	})
	if !ok {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		return nil, server.ErrReadonly // the node has ended
	}

	s := &proto.Status{
		ID:       n.me.ID,
		Cluster:  n.me.Cluster,
		Addr:     n.me.Addr,
		Version:  n.cfg.Version,
		Member:   info.Member,
		Writable: info.Writable,
		Leaving:  n.life.reached(phaseLeaving),
		Joining:  n.members.IsJoining(),
		Quorum:   info.Quorum,
		LeaseMS:  leaseLeft(n.lease.Load(), n.now()),
		Waiting:  info.waiting,
		Proposed: info.proposed,
		Recovery: n.recovery.Status(),
	}
	if !info.Member {
		s.Recovery.Spare = n.members.Reason()
	}

	for _, m := range info.Members {
		s.Members = append(s.Members, memberStatus(info.Now, &m))
	}
	return s, nil
}

// leaseLeft returns the milliseconds from now to until, rounded up: 0 means that there is no read
// lease.
func leaseLeft(until, now int64) int64 {
	if until == math.MaxInt64 {
		return -1 // it is the only member
	}
	return (max(0, until-now) + int64(time.Millisecond) - 1) / int64(time.Millisecond)
}

func memberStatus(now int64, m *consensus.MemberInfo) proto.MemberStatus {
	heard := int64(-1)
	if m.Heard > 0 {
		heard = max(0, now-m.Heard) / int64(time.Millisecond)
	}
	return proto.MemberStatus{
		ID: m.ID, HeardMS: heard, Links: m.Links, Suspect: m.Suspect, Applied: m.Applied,
		Slow: m.Slow, AnswerUS: (m.Answer + int64(time.Microsecond) - 1) / int64(time.Microsecond),
	}
}
