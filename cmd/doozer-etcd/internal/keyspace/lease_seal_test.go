package keyspace

import (
	"errors"
	"fmt"
	"testing"

	"github.com/bmizerany/assert"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ha/doozer/client"
)

// TestPutOvertakesRevoke attaches a key in each way after a revoke has sealed its lease. The put
// must succeed, since the revoke may never continue. If it continues, it must begin again.
func TestPutOvertakesRevoke(t *testing.T) {
	t.Parallel()
	ctx := patientContext(t)
	addr, s := serveKeys(t, startNode(t))
	c, leases := dialClient(t, addr), &LeaseServer{Store: s.Store}
	other, err := c.Grant(ctx, 1000)
	assert.Equal(t, nil, err)

	for name, attach := range map[string]func(clientv3.OpOption) clientv3.Op{
		"put": func(lease clientv3.OpOption) clientv3.Op { return clientv3.OpPut("/a", "", lease) },
		"transaction": func(lease clientv3.OpOption) clientv3.Op {
			return clientv3.OpTxn([]clientv3.Cmp{clientv3.Compare(clientv3.Version("/a"), "=", 0)}, []clientv3.Op{
				clientv3.OpPut("/other", "", clientv3.WithLease(other.ID)), clientv3.OpPut("/a", "", lease),
			}, nil)
		},
		"nested transaction": func(lease clientv3.OpOption) clientv3.Op {
			inner := clientv3.OpTxn(nil, []clientv3.Op{clientv3.OpPut("/a", "", lease)}, nil)
			return clientv3.OpTxn(nil, []clientv3.Op{inner}, nil)
		},
	} {
		lease, err := c.Grant(ctx, 1000)
		assert.Equal(t, nil, err)
		sealed, err := leases.seal(ctx, int64(lease.ID))
		assert.Equal(t, nil, err)
		_, err = c.Do(ctx, attach(clientv3.WithLease(lease.ID)))
		assert.Equal(t, nil, err, name)
		_, _, err = leases.deleteLease(ctx, int64(lease.ID), sealed)
		assert.T(t, errors.Is(err, client.ErrRevMismatch), name, err)

		_, keys, err := leases.revoke(ctx, int64(lease.ID))
		assert.T(t, err == nil && keys == 1, name, keys, err)
		_, err = c.Do(ctx, attach(clientv3.WithLease(lease.ID)))
		assert.Equal(t, rpctypes.ErrLeaseNotFound, err, name)
	}
}

// TestRevokeDuringPuts checks that all keys of a lease disappear at the revision in the answer,
// while another server attaches more. There are too few puts to use up maxSeals.
func TestRevokeDuringPuts(t *testing.T) {
	t.Parallel()
	ctx, node := patientContext(t), startNode(t)
	c, other := dialClient(t, startServer(t, node)), dialClient(t, startServer(t, node))
	for round := range 20 {
		prefix := fmt.Sprintf("/%d/", round)
		lease, err := c.Grant(ctx, 1000)
		assert.Equal(t, nil, err)
		first, err := c.Put(ctx, prefix, "", clientv3.WithLease(lease.ID))
		assert.Equal(t, nil, err)

		attached := make(chan int)
		go func() {
			n := 1
			for ; n <= maxSeals/3; n++ {
				if _, err := other.Put(ctx, fmt.Sprint(prefix, n), "", clientv3.WithLease(lease.ID)); err != nil {
					break
				}
			}
			attached <- n
		}()
		revoked, err := c.Revoke(ctx, lease.ID)
		left := <-attached
		assert.Equal(t, nil, err)

		changes := c.Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithRev(first.Header.Revision))
		for left > 0 {
			a, ok := <-changes
			assert.T(t, ok && a.Err() == nil, a.Err())
			for _, ev := range a.Events {
				if ev.Type == mvccpb.Event_DELETE {
					assert.Equal(t, revoked.Header.Revision, ev.Kv.ModRevision)
					left--
				}
			}
		}
	}
}
