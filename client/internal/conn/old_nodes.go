package conn

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/ha/doozer/client/internal/retry"
	"github.com/ha/doozer/internal/clientlog"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// This file serves only nodes of release 1.11.0, which a client meets before and during an upgrade. Such a
// node lacks some verbs, and the client never sends it one: the node would answer a user that may only read
// with a denial. The request takes a form that is right at that node too, or goes to another node.

// IsOld reports whether the node runs release 1.11.0.
func (c *Conn) IsOld() bool { return c.isOld.Load() }

// OldNodeError returns the refusal of a request that the node of c is too old for.
func (c *Conn) OldNodeError() error {
	return errs.New(Refusal{
		Code: proto.Response_OTHER, Reason: proto.ReasonOldNodes,
		Detail: "the node at " + c.addr + " runs a release before 1.12.0: upgrade the nodes first, and then the libraries",
	})
}

// rewriteForOldNode gives q a form that an old node serves correctly. It returns false if there is none.
func (q *Request) rewriteForOldNode() bool {
	switch q.Verb {
	case proto.Request_LIST, proto.Request_FOLLOW, proto.Request_REGISTER, proto.Request_DRAIN, proto.Request_WATCHERS,
		proto.Request_RULES:
		return false
	case proto.Request_COMMIT:
		steps := slices.Clip(q.Msg.Steps)
		for _, st := range GuardedSteps(steps) {
			steps = append(steps, &proto.Step{Kind: proto.Step_CHECK.Enum(), Path: st.Path, Rev: new(int64(store.Clobber))})
		}
		if q.NeedsNewNode || len(steps) > proto.MaxSteps {
			return false
		}
		q.Verb, q.Msg.Verb, q.Msg.Steps = proto.Request_TXN, &q.Verb, steps
	}
	return true
}

// GuardedSteps returns the steps that compare and set. For an old node, a COMMIT becomes a TXN with one more
// step for each of them, in this order, which checks that the file exists. A step needs no such guard if the
// transaction has that check already.
func GuardedSteps(steps []*proto.Step) (guarded []*proto.Step) {
	for _, st := range steps {
		requiresFile := func(check *proto.Step) bool {
			return check.GetKind() == proto.Step_CHECK && check.GetRev() != store.Missing && check.GetPath() == st.GetPath()
		}
		if ComparesAndSets(st.GetKind(), st.GetRev()) && !slices.ContainsFunc(steps, requiresFile) {
			guarded = append(guarded, st)
		}
	}
	return guarded
}

// ComparesAndSets reports whether a step has to fail if its file was deleted after the step's revision.
func ComparesAndSets(kind proto.Step_Kind, rev int64) bool {
	return (kind == proto.Step_SET || kind == proto.Step_SET_PERSISTENT || kind == proto.Step_DEL) &&
		rev > store.Missing && rev < math.MaxInt64
}

// leaveOldNode returns the connection on which to send the stream's request, which the node of from is too
// old for. A watch that is running waits for a new node.
func (s *Stream) leaveOldNode(from *Conn) (*Conn, error) {
	w, isWatch := s.cursor.(*WatchCursor)
	s.mu.Lock()
	needsStart := isWatch && w.From == 0 && !w.NeedsNewNode()
	isRunning := isWatch && w.From > 0 && w.Until == nil && s.detach != nil
	s.mu.Unlock()
	switch cfg := s.conns.cfg; {
	case isRunning:
		return s.conns.findNewNode(s.life, from, true, 0)
	case !needsStart:
		return s.conns.findNewNode(s.life, from, cfg.Patient, cfg.GiveUp)
	}

	cluster := s.conns.Cluster()
	now := s.conns.Ask(s.life, NewCall(proto.Request_REV))
	if now.Err != nil {
		return nil, now.Err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	w.From, s.from = now.Rev+1, cluster
	return s.conns.current.Load(), nil
}

// findNewNode moves the client from an old node to a new one, and returns the connection. If there is no such
// node, the error is ErrOldNodes. If waits is true, it first looks again until ctx ends, or the time
// limit has passed unless that is 0.
func (cm *Manager) findNewNode(ctx context.Context, from *Conn, waits bool, limit time.Duration) (*Conn, error) {
	var giveUp <-chan time.Time
	if limit > 0 {
		giveUp = time.After(limit)
	}
	for round := 1; ; round++ {
		refused := from.OldNodeError()
		_, changed, _ := cm.Latest()
		cn, err := cm.awaitMove(ctx, from, cm.requestMove(from, &move{needsNew: true}), refused)
		switch {
		case err != nil && ctx.Err() != nil:
			return nil, fmt.Errorf("%w: %w", refused, ctx.Err())
		case err != nil, cn != nil && !cn.IsOld():
			return cn, err
		case cn != nil: // the client has moved for another reason
			from = cn
			continue
		case cm.cfg.Pinned, !waits:
			return nil, refused
		case !from.isAgeLogged.Swap(true):
			cm.cfg.Warn(clientlog.OldNodes, "err", refused)
		}

		select {
		case <-time.After(retry.Backoff(round, findPeriod)):
		case <-changed:
		case <-giveUp:
			return nil, refused
		case <-ctx.Done():
		}
	}
}
