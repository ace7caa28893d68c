package peer

import (
	"context"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/server"
	"github.com/ha/doozer/store"
)

// A cluster that was recovered from the fast mode, or that had nodes of an older release, may lack the file of a lock that was taken
// last, while its holder still believes in the lock. So no new ephemeral file is created until the lease of all such holders has passed.
// The node that takes such a write parks it, so that clients of all releases only wait longer.

// awaitGrants parks a write that creates an ephemeral file while the cluster grants no locks.
func (n *node) awaitGrants(p *server.Proposal) error {
	if n.granting.Load() {
		return nil
	}
	v := n.st.View()
	if recovery.MayGrant(v) || !createsEphemeral(v, p.Mutation) {
		return nil
	}
	switch _, ok := n.grants.park(*p); {
	case ok:
		return errParked
	case n.granting.Load(): // since a moment ago
		return nil
	}
	return server.ErrReadonly
}

// createsEphemeral reports whether a mutation creates a file that ends with a session: one with a link, or a lock as clients
// made it in 2011.
func createsEphemeral(v store.View, mutation []byte) bool {
	steps, err := store.DecodeSteps(mutation)
	return err == nil && slices.ContainsFunc(steps, func(s store.Step) bool {
		path, linked := strings.CutPrefix(s.Path, ctl.Links)
		if s.Kind != store.Set || !linked && !isOldLock(v, &s) {
			return false
		}
		_, rev := v.Get(path)
		return rev == store.Missing
	})
}

func isOldLock(v store.View, s *store.Step) bool {
	if !strings.HasPrefix(s.Path, store.OldLockDir+"/") {
		return false
	}
	_, rev := v.Get(ctl.Sessions + "/" + string(s.Value))
	return rev > 0
}

// releaseGrants passes on the parked writes as soon as the cluster grants locks. It refuses them when the node begins
// to leave, so that their clients try another one.
func (n *node) releaseGrants(context.Context) {
	ctx := n.life.serving
	n.awaitTree(ctx, ctl.Recovery+"/*", func() bool { return recovery.MayGrant(n.st.View()) })
	if ctx.Err() != nil {
		refuse(n.grants.end())
		return
	}
	n.granting.Store(true)
	if ps := n.grants.end(); len(ps) > 0 {
		n.passGates(gateLocks, ps)
		n.Hurry()
	}
}
