package keyspace

import (
	"context"
	"errors"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
)

// A revoke lists the keys of its lease, and then deletes the lease and these keys at one revision. No
// key may be attached to the lease in between, and no transaction step can check that. So the revoke
// first seals the lease, and the deletion requires that the seal is still there. A put fails on a sealed
// lease. The put then renews the lease, which removes the seal, and tries again. So an interrupted
// revoke blocks nothing, and puts cost nothing extra at other times.
//
// The seal is the deadline 0 in the lease's session file. The cluster ignores these deadlines. Any real
// deadline begins with a higher digit, so comparing the file's value with "1" detects the seal.

// maxSeals limits how many attempts to revoke a lease first seal it, which keeps new keys from being
// attached. A put or a renewal removes the seal, and makes the attempt fail. So later attempts skip the
// seal, or the revoke could be delayed indefinitely.
const maxSeals = 10

// seal marks a lease as being revoked, so that puts with this lease fail. It returns the new revision of
// the lease's session file.
func (s *Store) seal(ctx context.Context, id int64) (rev int64, err error) {
	file, text := s.Dir.SessionFile(id), (&ctl.Session{Deadline: time.Unix(0, 0), Label: leaseLabel}).Text()
	rev, err = s.commit(ctx, new(client.Txn).Check(file, client.Clobber).Set(file, client.Clobber, text))
	if errors.Is(err, client.ErrRevMismatch) {
		return 0, rpctypes.ErrGRPCLeaseNotFound
	}
	return rev, err
}

// requireUnsealed adds a step to t that fails if the lease is missing or sealed, that is, marked as
// being revoked. A sealed lease's file begins with "0", and so sorts before "1".
func (d Dir) requireUnsealed(t *client.Txn, id int64) {
	t.CompareValue(d.SessionFile(id), client.Equal|client.Greater, []byte("1"))
}

// unseal removes the seal that marks a lease as being revoked, so that puts can use the lease again. It
// returns ErrGRPCLeaseNotFound if the lease is missing, or belongs to another user who has begun to
// revoke it.
func (s *Store) unseal(ctx context.Context, id int64) error {
	renewed, err := s.renew(ctx, id)
	if err == nil && renewed.TTL == 0 || errors.Is(err, client.ErrPermission) {
		return rpctypes.ErrGRPCLeaseNotFound
	}
	return err
}
