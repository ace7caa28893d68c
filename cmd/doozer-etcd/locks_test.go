package main

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc/status"
)

// callers uses the services Lock and Election of one server, and notes what happens.
type callers struct {
	*testing.T
	ctx       context.Context
	etcd      *clientv3.Client
	locks     v3lockpb.LockClient
	elections v3electionpb.ElectionClient
	notes     []string
}

func newCallers(t *testing.T, addr string) *callers {
	t.Helper()
	c := dialClient(t, addr)
	conn := c.ActiveConnection()
	return &callers{
		T:         t,
		ctx:       patientContext(t),
		etcd:      c,
		locks:     v3lockpb.NewLockClient(conn),
		elections: v3electionpb.NewElectionClient(conn),
	}
}

func (c *callers) note(what string, result any, err error) {
	if err != nil {
		result = fmt.Sprint(status.Code(err), ": ", status.Convert(err).Message())
	}
	c.notes = append(c.notes, fmt.Sprintf("%s: %v", what, result))
}

func (c *callers) grant(id int64) {
	c.Helper()
	_, err := pb.NewLeaseClient(c.etcd.ActiveConnection()).LeaseGrant(c.ctx, &pb.LeaseGrantRequest{ID: id, TTL: 1000})
	assert.Equal(c.T, nil, err)
}

func (c *callers) lock(name string, lease int64) {
	a, err := c.locks.Lock(c.ctx, &v3lockpb.LockRequest{Name: []byte(name), Lease: lease})
	c.note(fmt.Sprint("lock ", name, " by ", lease), string(a.GetKey()), err)
}

func (c *callers) unlock(key string) {
	_, err := c.locks.Unlock(c.ctx, &v3lockpb.UnlockRequest{Key: []byte(key)})
	c.note("unlock "+key, "done", err)
}

// awaitKeys waits until there is this number of keys with a prefix.
func (c *callers) awaitKeys(prefix string, number int64) {
	c.Helper()
	ctx, cancel := context.WithCancel(c.ctx)
	defer cancel()
	events := c.etcd.Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithCreatedNotify())
	for a := range events {
		assert.Equal(c.T, nil, a.Err())
		keys, err := c.etcd.Get(ctx, prefix, clientv3.WithPrefix(), clientv3.WithCountOnly())
		assert.Equal(c.T, nil, err)
		if keys.Count == number {
			return
		}
	}
	c.Fatal("the watch has ended: ", c.ctx.Err())
}

// lockLater begins to wait for a lock. The function that it returns waits for the lock.
func (c *callers) lockLater(ctx context.Context, name string, lease int64) (wait func()) {
	key, failed := make(chan string, 1), make(chan error, 1)
	go func() {
		a, err := c.locks.Lock(ctx, &v3lockpb.LockRequest{Name: []byte(name), Lease: lease})
		failed <- err
		key <- string(a.GetKey())
	}()
	return func() { err := <-failed; c.note(fmt.Sprint("lock ", name, " at last by ", lease), <-key, err) }
}

// TestLockService compares the service with etcd's: with holders that unlock, whose lease ends, or
// that stop waiting, and with programs that use package concurrency.
func TestLockService(t *testing.T) {
	t.Parallel()
	var notes [][]string
	for _, addr := range []string{startEtcd(t), startServer(t, startNode(t))} {
		c := newCallers(t, addr)
		for id := range int64(4) {
			c.grant(100 + id)
		}

		c.lock("l", 100)
		c.lock("l", 100) // again, by its holder
		c.lock("l", 99)  // no such lease
		c.lock("", 101)
		first := c.lockLater(c.ctx, "l", 101)
		c.awaitKeys("l/", 2)
		impatient, stop := context.WithCancel(c.ctx)
		second := c.lockLater(impatient, "l", 102)
		c.awaitKeys("l/", 3)
		stop()
		second()

		// if the call ended before it began to wait, its key remains as long as its lease
		_, err := c.etcd.Revoke(c.ctx, 102)
		assert.Equal(t, nil, err)
		c.awaitKeys("l/", 2)
		c.unlock("l/64")
		first()
		session, err := concurrency.NewSession(c.etcd, concurrency.WithLease(103))
		assert.Equal(t, nil, err)
		m := concurrency.NewMutex(session, "l")
		c.note("TryLock", nil, m.TryLock(c.ctx))
		_, err = c.etcd.Revoke(c.ctx, 101)
		assert.Equal(t, nil, err)
		c.note("Lock", "done", m.Lock(c.ctx))
		c.lock("other", 0)
		c.unlock("none")
		notes = append(notes, c.notes)
	}

	withoutNewLease := func(notes []string) []string {
		for i, n := range notes {
			if strings.HasPrefix(n, "lock other by 0: other/") {
				notes[i] = "lock other by 0: other/"
			}
		}
		return notes
	}
	assert.Equal(t, strings.Join(withoutNewLease(notes[0]), "\n"), strings.Join(withoutNewLease(notes[1]), "\n"))
}
