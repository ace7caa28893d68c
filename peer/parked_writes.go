package peer

import (
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/services"
	"github.com/ha/doozer/peer/internal/admission"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/store"
)

// Two gates park writes until an event of the cluster: gateMembers and gateLocks.

// maxParkedWrites limits the writes that wait for one event of the cluster, and maxParkedBytes
// their bytes.
const (
	maxParkedWrites = admission.MaxWaiting
	maxParkedBytes  = admission.MaxWaitingBytes / 4
)

// parkedWrites has the writes that one gate has parked. Its methods may be called from any
// goroutine.
type parkedWrites struct {
	mu      sync.Mutex
	waiting []api.Proposal
	bytes   int
	ended   bool // no further write is parked
}

// park takes a write, and returns false if there is no room, or after end.
func (w *parkedWrites) park(p api.Proposal) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.ended || len(w.waiting) >= maxParkedWrites || w.bytes+len(p.Mutation) > maxParkedBytes {
		return false
	}
	w.waiting = append(w.waiting, p)
	w.bytes += len(p.Mutation)
	return true
}

// end returns all writes, and takes no further ones.
func (w *parkedWrites) end() (waiting []api.Proposal) {
	w.mu.Lock()
	defer w.mu.Unlock()
	waiting, w.waiting, w.bytes, w.ended = w.waiting, nil, 0, true
	return waiting
}

// takeMemberChange carries out a write that package membership refuses or adds steps to, such as a
// change of the lease, or of the members while recovery is on. That happens in a goroutine, because the
// change may have to wait for the journals.
func (n *node) takeMemberChange(p *api.Proposal) error {
	if !n.members.IsGuarded(p.Mutation) {
		return nil
	}
	if err := n.refuseBeforeEnd(p); err != nil { // later, the change counts as this node's own write
		return err
	}
	change := *p
	begun := n.life.spawn(func() {
		rev, err := n.changeMembers(&change)
		complete := func() { completeNow(&change, rev, err) }
		if !n.inbox.call(func(*loop) { complete() }) {
			complete()
		}
	})
	if !begun {
		return api.ErrReadonly
	}
	return errParked
}

// changeMembers carries out one change of the members. gateRights has allowed it. It can take seconds,
// and the client can lose its permissions meanwhile. So each attempt begins with the check of the user's
// file, as all writes of users do.
func (n *node) changeMembers(p *api.Proposal) (rev int64, err error) {
	mutation := p.Mutation
	if p.Guarded != nil {
		// Guard does not add the write's id. The id records which steps of the transaction are the client's
		// own, and the loop below sets that range for each attempt.
		if mutation, err = p.Guarded.Guard(); err != nil {
			return 0, err
		}
	}
	for {
		// ChangeMembers reports any decoding error. It appends its own checks after these steps.
		steps, _ := store.DecodeSteps(mutation)
		p.ID.FirstStep, p.ID.EndStep = p.Guarded.Checks(), uint16(len(steps))
		rev, err = n.members.ChangeMembers(n.life.ctx, mutation, func(ctx context.Context, checked []byte) (int64, error) {
			if err := n.refuseBeforeEnd(p); err != nil { // the node may have begun to exit meanwhile
				return 0, err
			}
			return n.writeFrom(ctx, afterMemberGate, checked, p.ID)
		})
		next, denied := p.Guarded.Again(n.st.View(), err)
		switch {
		case denied != nil:
			return 0, denied
		case next == nil:
			return rev, p.Guarded.Result(err)
		}
		mutation = next
	}
}

// A recovered cluster may lack the file of a recent lock whose holder still relies on it: for example
// after a forced quorum, or if the stored tree is from a time when locks did not wait for the disks.
// Unless the tree is known to have all locks (recovery.HasAllLocks), no new ephemeral file is created
// until the lease of all such holders has passed. The node that takes such a write parks it, so that its
// client only waits longer. Registrations of servers do not wait: see services.Registers.

// awaitGrants parks a write that may take a lock while the cluster grants no locks.
func (n *node) awaitGrants(p *api.Proposal) error {
	if n.granting.Load() {
		return nil
	}
	v := n.st.View()
	if recovery.MayGrant(v) || !mayTakeLock(v, p.Mutation) {
		return nil
	}

	switch {
	case n.parkedForLocks.park(*p):
		return errParked
	case n.granting.Load(): // Granting has begun since the check above.
		return nil
	}
	return api.ErrReadonly
}

// mayTakeLock reports whether a mutation creates a file that its client can treat as a lock: a file with an
// entry in ctl.Links that is no registration, or a lock as clients made it in 2011.
func mayTakeLock(v store.View, mutation []byte) bool {
	steps, err := store.DecodeSteps(mutation)
	return err == nil && slices.ContainsFunc(steps, func(s store.Step) bool {
		path, linked := strings.CutPrefix(s.Path, ctl.Links)
		if s.Kind != store.Set || !linked && !isOldLock(v, &s) {
			return false
		}
		_, rev := v.Get(path)
		return rev == store.Missing && !(linked && services.Registers(steps, path, string(s.Value)))
	})
}

// isOldLock reports whether a step takes a lock as clients did in 2011.
func isOldLock(v store.View, s *store.Step) bool {
	if !strings.HasPrefix(s.Path, store.OldLockDir+"/") {
		return false
	}
	_, rev := v.Get(ctl.Sessions + "/" + string(s.Value))
	return rev > 0
}

// releaseGrants passes on the parked writes as soon as the cluster grants locks. It refuses them
// when the node begins to leave, so that their clients try another one.
func (n *node) releaseGrants(context.Context) {
	ctx := n.life.serving
	n.awaitTree(ctx, ctl.Recovery+"/*", func() bool { return recovery.MayGrant(n.st.View()) })
	if ctx.Err() != nil {
		refuse(n.parkedForLocks.end())
		return
	}
	n.granting.Store(true)
	if ps := n.parkedForLocks.end(); len(ps) > 0 {
		n.passGates(gateLocks, ps)
		n.Hurry()
	}
}
