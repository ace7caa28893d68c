package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

// The keys of the table "etcdcalls". All lie below one prefix of the restricted user.
const (
	callsPrefix  = filesDir + "/calls/"
	storedKeys   = callsPrefix + "stored/"  // the keys of a fill; their number is etcdCaller.keys
	leasedKeys   = callsPrefix + "leased/"  // as many keys as in storedKeys, all with one lease
	batchKeys    = callsPrefix + "batch/"   // the keys of the large transactions
	singleKeys   = callsPrefix + "single/"  // the keys of plain puts
	ownKeys      = callsPrefix + "own/"     // keys that each have a lease of their own
	expiringKeys = callsPrefix + "expires/" // keys that each have a short lease
	quietKey     = callsPrefix + "quiet"    // written once, before the fill
	busyKey      = callsPrefix + "busy"     // written again and again
	mutexKey     = callsPrefix + "mutex"
)

const (
	txnOps    = 128 // the requests in a large transaction, which is etcd's limit
	listPage  = 500 // the keys in a page, as in Kubernetes
	groupKeys = 10  // the keys with a short prefix
	longTTL   = 600 // seconds
	shortTTL  = 5
)

// etcdCaller makes the calls of the table at one system.
type etcdCaller struct {
	*clientv3.Client
	root       *clientv3.Client // an administrator
	servers    *system
	keys       int   // how many keys a fill puts; a multiple of 100
	beforeFill int64 // a revision before the first fill
	afterFill  int64 // a revision after it, but not the latest
	leases     []clientv3.LeaseID
	sharedID   clientv3.LeaseID              // the lease of leasedKeys
	renewals   pb.Lease_LeaseKeepAliveClient // nil before the first renewal
}

type etcdCall = func(c *etcdCaller, ctx context.Context, n int) error

// etcdCallSteps returns all steps in their order.
func etcdCallSteps() []etcdCallStep { return selectEtcdCallSteps(func(string) bool { return true }) }

// selectEtcdCallSteps returns the steps that the selected rows need. The steps form two independent series.
// Within a series, a step can depend on all steps before it.
func selectEtcdCallSteps(selects func(row string) bool) (steps []etcdCallStep) {
	for _, series := range [][]etcdCallStep{slices.Concat(readSteps(), transactionSteps(), writeSteps()), leaseSteps()} {
		for i, step := range slices.Backward(series) {
			if step.row != "" && selects(step.row) {
				steps = append(steps, series[:i+1]...)
				break
			}
		}
	}
	return steps
}

func readSteps() []etcdCallStep {
	prefix, one, count := clientv3.WithPrefix(), clientv3.WithLimit(1), clientv3.WithCountOnly()
	return []etcdCallStep{
		{"put 100,000 keys, in transactions of 100", 1, (*etcdCaller).fillStored},
		{},
		{"get a key", 500, func(c *etcdCaller, ctx context.Context, n int) error {
			return c.expectKeys(ctx, 1, 1, numberedKey(storedKeys, n))
		}},
		{"get a key, at a revision before the fill", 500, func(c *etcdCaller, ctx context.Context, _ int) error {
			return c.expectKeys(ctx, 1, 1, quietKey, clientv3.WithRev(c.beforeFill))
		}},
		{"get a prefix of 10 keys", 300, getGroup(false)},
		{"get a prefix of 10 keys, at a past revision", 300, getGroup(true)},
		{"count all keys", 30, getStored(0, false, prefix, count)},
		{"count all keys, at a past revision", 30, getStored(0, true, prefix, count)},
		{"get the first key", 30, getStored(1, false, prefix, one)},
		{"get the first key, at a past revision", 30, getStored(1, true, prefix, one)},
		{"get the last key", 5, getStored(1, false, clientv3.WithLastKey()...)},
		{"get the oldest key", 5, getStored(1, false, clientv3.WithFirstCreate()...)},
		{"list all keys", 5, getStored(everyKey, false, prefix)},
		{"list all keys, without values", 5, getStored(everyKey, false, prefix, clientv3.WithKeysOnly())},
		{"list all keys in pages of 500, at a past revision", 1, (*etcdCaller).listInPages},
	}
}

func transactionSteps() []etcdCallStep {
	prefix := clientv3.WithPrefix()
	return []etcdCallStep{
		{"a transaction of 128 gets", 100, func(c *etcdCaller, ctx context.Context, _ int) error {
			return c.expectTxn(ctx, txnOps, nil, eachKey(storedKeys, 0, txnOps, clientv3.OpGet)...)
		}},
		{"a transaction of 128 comparisons and puts", 50, (*etcdCaller).createBatch},
		{"a transaction of 128 deletions", 50, func(c *etcdCaller, ctx context.Context, n int) error {
			return c.expectTxn(ctx, txnOps, nil, eachKey(batchKeys, n*txnOps, txnOps, clientv3.OpDelete)...)
		}},
		{"a transaction that puts a key, and counts all", 20, putAnd(clientv3.OpGet(storedKeys, prefix, clientv3.WithCountOnly()))},
		{"a transaction that puts a key, and gets the first", 20, putAnd(clientv3.OpGet(storedKeys, prefix, clientv3.WithLimit(1)))},
		{"a transaction that compares all keys, and puts one", 5, func(c *etcdCaller, ctx context.Context, _ int) error {
			unchanged := clientv3.Compare(clientv3.ModRevision(storedKeys), "<", c.afterFill).WithPrefix()
			return c.expectTxn(ctx, 0, []clientv3.Cmp{unchanged}, clientv3.OpPut(busyKey, ""))
		}},
	}
}

func writeSteps() []etcdCallStep {
	return []etcdCallStep{
		{"put a key", 300, func(c *etcdCaller, ctx context.Context, n int) error {
			_, err := c.Put(ctx, numberedKey(singleKeys, n), callValue())
			return err
		}},
		{"delete a key", 300, func(c *etcdCaller, ctx context.Context, n int) error {
			return c.expectDeleted(ctx, 1, numberedKey(singleKeys, n))
		}},
		{"delete a missing key", 300, func(c *etcdCaller, ctx context.Context, n int) error {
			return c.expectDeleted(ctx, 0, numberedKey(singleKeys, n))
		}},
		{"watch from a revision before the fill", 10, (*etcdCaller).watchBusyKey},
		{"50 sessions take a mutex 4 times each", 3, (*etcdCaller).contend},
		{"delete a prefix of 10 keys", deletedGroups, func(c *etcdCaller, ctx context.Context, n int) error {
			return c.expectDeleted(ctx, groupKeys, groupPrefix(n), clientv3.WithPrefix())
		}},
		{"delete all keys", 1, func(c *etcdCaller, ctx context.Context, _ int) error {
			return c.expectDeleted(ctx, c.keys-deletedGroups*groupKeys, storedKeys, clientv3.WithPrefix())
		}},
		{"", 1, func(c *etcdCaller, ctx context.Context, _ int) error { return c.fill(ctx, storedKeys) }},
		{"a transaction that puts a key, and deletes all others", 1, putAnd(clientv3.OpDelete(storedKeys, clientv3.WithPrefix()))},
	}
}

// deletedGroups is how many short prefixes are deleted one by one.
const deletedGroups = 200

func leaseSteps() []etcdCallStep {
	return []etcdCallStep{
		{"", 1, (*etcdCaller).fillLeased},
		{},
		{"grant a lease, and put a key with it", 300, func(c *etcdCaller, ctx context.Context, n int) error {
			id, err := c.putWithLease(ctx, numberedKey(ownKeys, n), longTTL)
			c.leases = append(c.leases, id)
			return err
		}},
		{"renew a lease", 900, (*etcdCaller).renew},
		{"get the TTL and the keys of a lease", 300, func(c *etcdCaller, ctx context.Context, n int) error {
			got, err := c.TimeToLive(ctx, c.leases[n], clientv3.WithAttachedKeys())
			if err != nil {
				return err
			}
			return expectNumber("keys", 1, len(got.Keys))
		}},
		{"revoke a lease with one key", 300, func(c *etcdCaller, ctx context.Context, n int) error {
			_, err := c.Revoke(ctx, c.leases[n])
			return err
		}},
		{"", 1, func(c *etcdCaller, ctx context.Context, _ int) error { return c.servers.verifyJournals(ctx) }},
		{},
		{"200 leases with one key each expire", 1, func(c *etcdCaller, ctx context.Context, _ int) error {
			return c.letExpire(ctx, 200)
		}},
		{"2,000 leases with one key each expire", 1, func(c *etcdCaller, ctx context.Context, _ int) error {
			return c.letExpire(ctx, 2000)
		}},
		{"revoke a lease with 100,000 keys", 1, func(c *etcdCaller, ctx context.Context, _ int) error {
			_, err := c.Revoke(ctx, c.sharedID)
			return errors.Join(err, c.expectKeys(ctx, 0, 0, leasedKeys, clientv3.WithPrefix()),
				c.expectKeys(ctx, 0, 0, ownKeys, clientv3.WithPrefix()))
		}},
	}
}

func numberedKey(prefix string, n int) string { return fmt.Sprintf("%s%07d", prefix, n) }

// groupPrefix returns the prefix of the stored keys from number n*groupKeys on.
func groupPrefix(n int) string { return fmt.Sprintf("%s%06d", storedKeys, n) }

// callValue returns a value of 100 bytes.
func callValue() string { return fmt.Sprintf("%0100d", 0) }

// eachKey returns a request for each of count numbered keys, from the number first on.
func eachKey(prefix string, first, count int, op func(string, ...clientv3.OpOption) clientv3.Op) []clientv3.Op {
	ops := make([]clientv3.Op, count)
	for i := range ops {
		ops[i] = op(numberedKey(prefix, first+i))
	}
	return ops
}

// putWith returns a function for eachKey that puts a key with these options.
func putWith(opts ...clientv3.OpOption) func(string, ...clientv3.OpOption) clientv3.Op {
	value := callValue()
	return func(key string, _ ...clientv3.OpOption) clientv3.Op { return clientv3.OpPut(key, value, opts...) }
}

func expectNumber(of string, want, got int) error {
	if got != want {
		return fmt.Errorf("%w: %d %s instead of %d", errWrong, got, of, want)
	}
	return nil
}

// expectKeys reads a range of count keys, of which the answer must have some.
func (c *etcdCaller) expectKeys(ctx context.Context, some, count int, key string, opts ...clientv3.OpOption) error {
	got, err := c.Get(ctx, key, opts...)
	if err != nil {
		return err
	}
	return errors.Join(expectNumber("keys", some, len(got.Kvs)), expectNumber("counted keys", count, int(got.Count)))
}

func (c *etcdCaller) expectDeleted(ctx context.Context, count int, key string, opts ...clientv3.OpOption) error {
	got, err := c.Delete(ctx, key, opts...)
	if err != nil {
		return err
	}
	return expectNumber("deleted keys", count, int(got.Deleted))
}

// expectTxn commits a transaction that must succeed, and find or delete count keys in all.
func (c *etcdCaller) expectTxn(ctx context.Context, count int, conditions []clientv3.Cmp, ops ...clientv3.Op) error {
	got, err := c.Txn(ctx).If(conditions...).Then(ops...).Commit()
	if err != nil {
		return err
	}
	var sum int64
	for _, r := range got.Responses {
		sum += r.GetResponseRange().GetCount() + r.GetResponseDeleteRange().GetDeleted()
	}
	return errors.Join(expectNumber("responses", len(ops), len(got.Responses)), expectNumber("keys", count, int(sum)))
}

// everyKey stands for etcdCaller.keys.
const everyKey = -1

// getStored reads all stored keys, of which the answer must have some.
func getStored(some int, isPast bool, opts ...clientv3.OpOption) etcdCall {
	return func(c *etcdCaller, ctx context.Context, _ int) error {
		want := some
		if some == everyKey {
			want = c.keys
		}
		return c.expectKeys(ctx, want, c.keys, storedKeys, append(slices.Clip(opts), c.revision(isPast))...)
	}
}

func getGroup(isPast bool) etcdCall {
	return func(c *etcdCaller, ctx context.Context, n int) error {
		return c.expectKeys(ctx, groupKeys, groupKeys, groupPrefix(n), clientv3.WithPrefix(), c.revision(isPast))
	}
}

func (c *etcdCaller) revision(isPast bool) clientv3.OpOption {
	if isPast {
		return clientv3.WithRev(c.afterFill)
	}
	return clientv3.WithRev(0)
}

// putAnd commits a put, followed by a request for all stored keys.
func putAnd(op clientv3.Op) etcdCall {
	return func(c *etcdCaller, ctx context.Context, _ int) error {
		return c.expectTxn(ctx, c.keys, nil, clientv3.OpPut(busyKey, ""), op)
	}
}

// fill puts c.keys keys with a prefix, from four goroutines.
func (c *etcdCaller) fill(ctx context.Context, prefix string, opts ...clientv3.OpOption) error {
	const writers, together = 4, 100
	g := newGroup(ctx)
	for w := range writers {
		g.start(func(ctx context.Context) (err error) {
			for first := w * together; first < c.keys && err == nil; first += writers * together {
				err = c.expectTxn(ctx, 0, nil, eachKey(prefix, first, together, putWith(opts...))...)
			}
			return err
		})
	}
	return g.wait()
}

// fillStored puts the stored keys, and notes the revisions around them.
func (c *etcdCaller) fillStored(ctx context.Context, _ int) error {
	before, err := c.Put(ctx, quietKey, "")
	if err != nil {
		return err
	}
	if err := c.fill(ctx, storedKeys); err != nil {
		return err
	}
	after, err := c.Put(ctx, busyKey, "")
	if err != nil {
		return err
	}
	c.beforeFill, c.afterFill = before.Header.Revision, after.Header.Revision
	_, err = c.Put(ctx, busyKey, "")
	return err
}

// fillLeased grants a lease, and lets the administrator put its keys. For each put of a user, etcd would check
// the permissions for all keys of the lease.
func (c *etcdCaller) fillLeased(ctx context.Context, _ int) error {
	lease, err := c.Grant(ctx, longTTL)
	if err != nil {
		return err
	}
	c.sharedID = lease.ID
	return (&etcdCaller{Client: c.root, keys: c.keys}).fill(ctx, leasedKeys, clientv3.WithLease(lease.ID))
}

func (c *etcdCaller) listInPages(ctx context.Context, _ int) error {
	end := clientv3.WithRange(clientv3.GetPrefixRangeEnd(storedKeys))
	for first := 0; first < c.keys; first += listPage {
		left := c.keys - first
		err := c.expectKeys(ctx, min(listPage, left), left, numberedKey(storedKeys, first), end, clientv3.WithLimit(listPage), c.revision(true))
		if err != nil {
			return err
		}
	}
	return nil
}

// createBatch puts txnOps keys if none of them exists.
func (c *etcdCaller) createBatch(ctx context.Context, n int) error {
	puts, missing := eachKey(batchKeys, n*txnOps, txnOps, putWith()), make([]clientv3.Cmp, txnOps)
	for i, put := range puts {
		missing[i] = clientv3.Compare(clientv3.ModRevision(string(put.KeyBytes())), "=", 0)
	}
	return c.expectTxn(ctx, 0, missing, puts...)
}

// watchBusyKey waits for the first change of busyKey since before the fill.
func (c *etcdCaller) watchBusyKey(ctx context.Context, _ int) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	got := <-c.Watch(ctx, busyKey, clientv3.WithRev(c.beforeFill))
	if len(got.Events) == 0 || got.Events[0].Kv.ModRevision != c.afterFill {
		return errors.Join(fmt.Errorf("%w: the watch lacks its first change", errWrong), got.Err())
	}
	return nil
}

func (c *etcdCaller) contend(ctx context.Context, _ int) error {
	const sessions, locks = 50, 4
	g := newGroup(ctx)
	for range sessions {
		g.start(func(ctx context.Context) error {
			session, err := concurrency.NewSession(c.Client, concurrency.WithContext(ctx))
			if err != nil {
				return err
			}
			mutex := concurrency.NewMutex(session, mutexKey)
			for n := 0; n < locks && err == nil; n++ {
				err = errors.Join(mutex.Lock(ctx), mutex.Unlock(ctx))
			}
			return errors.Join(err, session.Close())
		})
	}
	return g.wait()
}

func (c *etcdCaller) putWithLease(ctx context.Context, key string, ttl int64) (clientv3.LeaseID, error) {
	lease, err := c.Grant(ctx, ttl)
	if err != nil {
		return 0, err
	}
	_, err = c.Put(ctx, key, callValue(), clientv3.WithLease(lease.ID))
	return lease.ID, err
}

// renew renews a lease. All renewals share a stream, as those of the client's KeepAlive do. For each new stream
// the client would log in again, but only at Doozer: at etcd it has a certificate instead of a password.
func (c *etcdCaller) renew(ctx context.Context, n int) (err error) {
	if c.renewals == nil {
		if c.renewals, err = pb.NewLeaseClient(c.ActiveConnection()).LeaseKeepAlive(ctx); err != nil {
			return err
		}
	}
	if err := c.renewals.Send(&pb.LeaseKeepAliveRequest{ID: int64(c.leases[n%len(c.leases)])}); err != nil {
		return err
	}
	got, err := c.renewals.Recv()
	if err != nil {
		return err
	}
	return expectNumber("seconds", longTTL, int(got.TTL))
}

// letExpire puts one key for each of some short leases, and waits until all are gone. With few leases,
// the CPU time of the waiting servers is a large part of the cost.
func (c *etcdCaller) letExpire(ctx context.Context, leases int) error {
	err := forEach(ctx, leases, func(n int) error {
		_, err := c.putWithLease(ctx, numberedKey(expiringKeys, n), shortTTL)
		return err
	})
	if err != nil {
		return err
	}
	for {
		left, err := c.Get(ctx, expiringKeys, clientv3.WithPrefix(), clientv3.WithCountOnly())
		if err != nil || left.Count == 0 {
			return err
		}
		if err := pauseFor(ctx, time.Second/2); err != nil {
			return err
		}
	}
}
