package keyspace

import (
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
)

// leaseGuard restricts a user's access to other users' leases, by etcd's rule: the user needs permission
// for all keys attached to the lease. The cluster cannot check that, because it hides unreadable keys
// from the user. A nil guard, for clients without a user, allows everything.
type leaseGuard struct {
	name string       // the user's name
	user *LeaseServer // acts with the user's permissions
	all  *LeaseServer // acts with the gateway's own permissions

	grants [64]atomic.Pointer[grant] // the user's latest grants, by their ID modulo the length
}

// grant says that the user wrote the session file of the lease id at revision rev. The lease is the user's own
// while that file is unchanged. So a put can check the revision in its transaction, and needs no checkAttach.
type grant struct{ id, rev int64 }

func (g *leaseGuard) grantSlot(id int64) *atomic.Pointer[grant] {
	return &g.grants[uint64(id)%uint64(len(g.grants))]
}

// noteGrant records that the user has granted a lease at revision rev.
func (g *leaseGuard) noteGrant(id, rev int64) {
	if g != nil {
		g.grantSlot(id).Store(&grant{id, rev})
	}
}

// grantRev returns the revision of a recorded grant, or 0.
func (g *leaseGuard) grantRev(id int64) int64 {
	if g != nil {
		if known := g.grantSlot(id).Load(); known != nil && known.id == id {
			return known.rev
		}
	}
	return 0
}

// forgetGrant drops the record of a grant whose session file has changed, or is about to.
func (g *leaseGuard) forgetGrant(id int64) {
	if g.grantRev(id) != 0 {
		g.grantSlot(id).Store(nil)
	}
}

// checkAttach returns client.ErrPermission if a lease of another user has keys that the user may
// not write.
func (g *leaseGuard) checkAttach(ctx context.Context, id int64) error {
	if g == nil || id == 0 {
		return nil
	}
	v := g.all.Latest(ctx)
	session, err := v.file(v.Dir.SessionFile(id))
	if err != nil || session.Rev == client.Missing {
		return err
	}
	if _, author := session.Origin(); strings.HasPrefix(author, g.name+"@") {
		return nil
	}

	links, err := build(ctx, func() ([]client.File, error) { return g.all.keysOf(g.all.Latest(ctx), id, math.MaxInt) })
	if err != nil {
		return err
	}
	for part := range slices.Chunk(links, revokedAtOnce) {
		// This transaction only tests permissions. The cluster checks them for all steps, and then fails
		// the first step, since ctl.ID always exists.
		t := new(client.Txn).Check(ctl.ID, client.Missing)
		for _, link := range part {
			t.Del(strings.TrimPrefix(link.Path, ctl.Links), client.Missing)
		}
		if _, err := g.user.Client.Commit(WithEtcdLocks(ctx), t); !errors.Is(err, client.ErrRevMismatch) {
			return err
		}
	}
	return nil
}

// checkTxn returns client.ErrPermission if a put in either branch of q uses another user's lease, and
// that lease has keys that the user may not write.
func (g *leaseGuard) checkTxn(ctx context.Context, q *pb.TxnRequest) error {
	if g == nil {
		return nil
	}
	ids := leasesIn(q, nil)
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		if err := g.checkAttach(ctx, id); err != nil {
			return err
		}
	}
	return nil
}

// leasesIn appends the leases of all puts in a transaction.
func leasesIn(q *pb.TxnRequest, ids []int64) []int64 {
	for _, op := range slices.Concat(q.GetSuccess(), q.GetFailure()) {
		ids = leasesIn(op.GetRequestTxn(), append(ids, op.GetRequestPut().GetLease()))
	}
	return ids
}

// checkList returns client.ErrPermission if a lease has keys that the user may not read. visible is how many
// the user has found in v.
func (g *leaseGuard) checkList(v *View, id int64, visible int) error {
	if g == nil {
		return nil
	}
	links, err := g.all.keysOf(g.all.asOf(v.ctx, v.Is.Rev), id, visible+1)
	if err == nil && len(links) > visible {
		return client.ErrPermission
	}
	return err
}
