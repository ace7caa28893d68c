package conn

import (
	"context"
	"errors"

	"github.com/ha/doozer/proto"
)

// quorumProof is the linearizable read by which a handshake checks that the node has quorum. The client
// may start using the node before the answer arrives. The answer then still updates Conn.cutOff.
type quorumProof struct {
	conn   *Conn
	result chan bool // receives whether the node has quorum; capacity 1
}

// queueProof queues a linearizable read to check that the node has quorum. The caller must flush cn. For a
// Pinned client it queues nothing, and reports success.
func (d *dialer) queueProof(cn *Conn) *quorumProof {
	p := &quorumProof{cn, make(chan bool, 1)}
	if d.cfg.Pinned {
		p.result <- true
		return p
	}
	// Assume no quorum until the answer arrives. Without keepalive checks the flag might never be
	// cleared, so it stays false then.
	cn.cutOff.Store(d.cfg.Keepalive > 0)
	cn.mu.Lock()
	defer cn.mu.Unlock()
	cn.queueRequest(&NewCall(proto.Request_REV).Request, p)
	return p
}

// takeReply implements sink.
func (p *quorumProof) takeReply(r Reply) {
	if r.Err == nil {
		p.conn.cutOff.Store(false)
	}
	p.result <- r.Err == nil
}

// await reports whether the node proves its quorum before ctx ends.
func (p *quorumProof) await(ctx context.Context) bool {
	select {
	case hasQuorum := <-p.result:
		return hasQuorum
	case <-ctx.Done():
		return false
	}
}

// quorumCheck is the regular question whether the current node has quorum.
type quorumCheck struct {
	conns *Manager
	conn  *Conn
}

// checkQuorum asks the node whether it has quorum, unless such a check is still unanswered. If timed is
// set, a slow answer counts as a late call, so the client tries another node. A timed check is sent in
// spite of an unanswered one, as long as no call is late yet.
func (cm *Manager) checkQuorum(cn *Conn, timed bool) {
	if !cn.quorumAsked.Swap(true) || timed && !cn.late.Load() {
		check := NewCall(proto.Request_REV).askForStamp()
		check.hedges, check.isCheck = timed, true
		cn.postRequest(&check.Request, quorumCheck{cm, cn})
	}
}

// takeReply implements sink.
func (q quorumCheck) takeReply(r Reply) {
	q.conn.cutOff.Store(IsAny(r.Err, errs.NoQuorum, errs.Readonly))
	q.conn.quorumAsked.Store(false)
	if errors.Is(r.Err, errs.NoQuorum) {
		q.conns.SuggestMove(q.conn)
	}
}

// NoteQuorum records that the node has answered a request that needs a majority.
func (c *Conn) NoteQuorum() { c.cutOff.Store(false) }

// QuorumError returns an error if the node did not reach a majority when it was asked last.
func (c *Conn) QuorumError() error {
	if c.cutOff.Load() {
		return c.wrapError(errs.NoQuorum)
	}
	return nil
}
