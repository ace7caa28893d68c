package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer-etcd/internal/keyspace"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// dialClient returns etcd's own client for some servers.
func dialClient(t *testing.T, addrs ...string) *clientv3.Client {
	t.Helper()
	c, err := clientv3.New(clientv3.Config{Endpoints: addrs, DialTimeout: patience, Logger: zap.NewNop()})
	assert.Equal(t, nil, err)
	t.Cleanup(func() { c.Close() })
	return c
}

func newSession(ctx context.Context, t *testing.T, c *clientv3.Client) *concurrency.Session {
	t.Helper()
	s, err := concurrency.NewSession(c, concurrency.WithTTL(600), concurrency.WithContext(ctx))
	assert.Equal(t, nil, err)
	return s
}

// TestMutex lets clients of two servers count in one file under a lock.
func TestMutex(t *testing.T) {
	t.Parallel()
	ctx, node := patientContext(t), startNode(t)
	clients := []*clientv3.Client{dialClient(t, startServer(t, node)), dialClient(t, startServer(t, node))}
	const workers, rounds = 4, 5
	var wg sync.WaitGroup
	for i := range workers {
		c := clients[i%len(clients)]
		s := newSession(ctx, t, c)
		wg.Go(func() {
			for range rounds {
				if err := countLocked(ctx, c, concurrency.NewMutex(s, "/lock")); err != nil {
					t.Error(err)
				}
			}
			if err := s.Close(); err != nil {
				t.Error(err)
			}
		})
	}

	wg.Wait()
	a, err := clients[0].Get(ctx, "/count")
	assert.Equal(t, nil, err)
	assert.Equal(t, int64(workers*rounds), a.Kvs[0].Version)
	assert.Equal(t, strings.Repeat("x", workers*rounds), string(a.Kvs[0].Value))
}

// countLocked adds a character to a key in two steps, which only a lock makes safe.
func countLocked(ctx context.Context, c *clientv3.Client, m *concurrency.Mutex) error {
	if err := m.Lock(ctx); err != nil {
		return err
	}
	a, err := c.Get(ctx, "/count")
	if err != nil {
		return err
	}
	value := "x"
	if len(a.Kvs) > 0 {
		value += string(a.Kvs[0].Value)
	}
	_, err = c.Put(ctx, "/count", value)
	return errors.Join(err, m.Unlock(ctx))
}

func TestElection(t *testing.T) {
	t.Parallel()
	ctx := patientContext(t)
	c := dialClient(t, startServer(t, startNode(t)))
	first, second := newSession(ctx, t, c), newSession(ctx, t, c)
	a, b := concurrency.NewElection(first, "/leader"), concurrency.NewElection(second, "/leader")
	assert.Equal(t, nil, a.Campaign(ctx, "a"))
	won := make(chan error, 1)
	go func() { won <- b.Campaign(ctx, "b") }()
	leader, err := b.Leader(ctx)
	assert.Equal(t, nil, err)
	assert.Equal(t, "a", string(leader.Kvs[0].Value))
	assert.Equal(t, nil, first.Close()) // it revokes the lease
	assert.Equal(t, nil, <-won)
	leader, err = b.Leader(ctx)
	assert.Equal(t, nil, err)
	assert.Equal(t, "b", string(leader.Kvs[0].Value))
}

// TestTransactionalMemory moves money between accounts from many clients at once. The sum must stay
// the same.
func TestTransactionalMemory(t *testing.T) {
	t.Parallel()
	ctx, node := patientContext(t), startNode(t)
	clients := []*clientv3.Client{dialClient(t, startServer(t, node)), dialClient(t, startServer(t, node))}
	const accounts, workers, rounds = 3, 6, 10
	for i := range accounts {
		_, err := clients[0].Put(ctx, fmt.Sprint("/account/", i), strings.Repeat("$", 50))
		assert.Equal(t, nil, err)
	}

	var wg sync.WaitGroup
	for i := range workers {
		wg.Go(func() {
			for k := range rounds {
				from, to := fmt.Sprint("/account/", (i+k)%accounts), fmt.Sprint("/account/", (i+k+1)%accounts)
				_, err := concurrency.NewSTM(clients[i%len(clients)], func(s concurrency.STM) error {
					s.Put(from, strings.TrimSuffix(s.Get(from), "$"))
					s.Put(to, s.Get(to)+"$")
					return nil
				}, concurrency.WithAbortContext(ctx))
				if err != nil {
					t.Error(err)
				}
			}
		})
	}

	wg.Wait()
	a, err := clients[0].Get(ctx, "/account/", clientv3.WithPrefix())
	assert.Equal(t, nil, err)
	sum := 0
	for _, kv := range a.Kvs {
		sum += len(kv.Value)
	}
	assert.Equal(t, 50*accounts, sum)
}

// TestShortestLease checks that a lease which is too short gets the shortest time, and then ends.
func TestShortestLease(t *testing.T) {
	t.Parallel()
	ctx := patientContext(t)
	c := dialClient(t, startServer(t, startNode(t)))
	begun := time.Now()
	lease, err := c.Grant(ctx, 1)
	assert.Equal(t, nil, err)
	assert.Equal(t, int64(keyspace.MinTTL), lease.TTL)

	for left := lease.TTL; left >= 0; time.Sleep(20 * time.Millisecond) {
		state, err := c.TimeToLive(ctx, lease.ID)
		assert.Equal(t, nil, err)
		left = state.TTL
		assert.Tf(t, left < 0 || state.GrantedTTL == keyspace.MinTTL, "the lease has %d s, want %d", state.GrantedTTL,
			keyspace.MinTTL)
	}
	lived := time.Since(begun)
	assert.Tf(t, lived >= keyspace.MinTTL*time.Second, "the lease ended after %v, want %d s or more", lived,
		keyspace.MinTTL)
}

// shortenLease gives a lease the shortest time to live. A lease that was granted with that time
// could end before a test has put its keys.
func shortenLease(t *testing.T, node string, id clientv3.LeaseID) {
	t.Helper()
	ctx := patientContext(t)
	cluster, err := client.Config{Patient: true}.Dial(ctx, node)
	assert.Equal(t, nil, err)
	defer cluster.Close()
	file := ctl.SessionLease(keyspace.Dir("/etcd").Session(int64(id)))
	_, err = cluster.Set(ctx, file, client.Clobber, ctl.FormatLifetime(keyspace.MinTTL*time.Second))
	assert.Equal(t, nil, err)
}

// TestLeaseEnds checks that the cluster deletes the keys of an expired lease, and no others.
func TestLeaseEnds(t *testing.T) {
	t.Parallel()
	ctx, node := patientContext(t), startNode(t)
	c := dialClient(t, startServer(t, node))
	const ttl = 1000
	lease, err := c.Grant(ctx, ttl)
	assert.Equal(t, nil, err)
	for _, key := range []string{"/leased", "/kept"} {
		_, err = c.Put(ctx, key, "x", clientv3.WithLease(lease.ID))
		assert.Equal(t, nil, err)
	}

	state, err := c.TimeToLive(ctx, lease.ID, clientv3.WithAttachedKeys())
	assert.Equal(t, nil, err)
	assert.Equal(t, "/kept /leased", string(state.Keys[0])+" "+string(state.Keys[1]))
	assert.T(t, state.TTL <= ttl && state.GrantedTTL == ttl, state)

	kept, err := c.Put(ctx, "/kept", "without a lease")
	assert.Equal(t, nil, err)
	shortenLease(t, node, lease.ID)
	for a := range c.Watch(ctx, "/leased", clientv3.WithRev(kept.Header.Revision+1)) {
		assert.Equal(t, nil, a.Err())
		if len(a.Events) > 0 {
			assert.Equal(t, clientv3.EventTypeDelete, a.Events[0].Type)
			break
		}
	}

	a, err := c.Get(ctx, "/", clientv3.WithPrefix())
	assert.Equal(t, nil, err)
	assert.Equal(t, int64(1), a.Count)
	assert.Equal(t, "without a lease", string(a.Kvs[0].Value))
	state, err = c.TimeToLive(ctx, lease.ID)
	assert.Equal(t, nil, err)
	assert.Equal(t, int64(-1), state.TTL)
	_, err = c.KeepAliveOnce(ctx, lease.ID)
	assert.Equal(t, rpctypes.ErrLeaseNotFound, err)
	_, err = c.Put(ctx, "/late", "x", clientv3.WithLease(lease.ID))
	assert.Equal(t, rpctypes.ErrLeaseNotFound, err)
}

// TestRevokeManyKeys revokes a lease with more keys than a transaction of Doozer can delete.
func TestRevokeManyKeys(t *testing.T) {
	t.Parallel()
	ctx := patientContext(t)
	c := dialClient(t, startServer(t, startNode(t)))
	lease, err := c.Grant(ctx, 100)
	assert.Equal(t, nil, err)
	for i := range 100 {
		_, err = c.Put(ctx, fmt.Sprint("/many/", i), "x", clientv3.WithLease(lease.ID))
		assert.Equal(t, nil, err)
	}

	leases, err := c.Leases(ctx)
	assert.Equal(t, nil, err)
	assert.Equal(t, []clientv3.LeaseStatus{{ID: lease.ID}}, leases.Leases)
	_, err = c.Revoke(ctx, lease.ID)
	assert.Equal(t, nil, err)
	a, err := c.Get(ctx, "/many/", clientv3.WithPrefix(), clientv3.WithCountOnly())
	assert.Equal(t, nil, err)
	assert.Equal(t, int64(0), a.Count)
	_, err = c.Revoke(ctx, lease.ID)
	assert.Equal(t, rpctypes.ErrLeaseNotFound, err)
}

// TestWatchChangesServers ends the server of a watch. The watch must continue at another one,
// without a gap.
func TestWatchChangesServers(t *testing.T) {
	testenv.SkipIfRace(t)
	t.Parallel()
	ctx, node := patientContext(t), startNode(t)
	addr, stop := startStoppable(t, node)
	second := startServer(t, node)
	writer, reader := dialClient(t, second), dialClient(t, addr, second)
	events := reader.Watch(ctx, "/n/", clientv3.WithPrefix())
	const writes = 300
	wrote := make(chan error, 1)
	go func() {
		for i := range writes {
			if _, err := writer.Put(ctx, fmt.Sprintf("/n/%03d", i), "x"); err != nil {
				wrote <- err
				return
			}
			if i == writes/2 {
				stop()
			}
		}
		wrote <- nil
	}()

	for next := 0; next < writes; {
		a, ok := <-events
		assert.T(t, ok && a.Err() == nil, a.Err())
		for _, ev := range a.Events {
			assert.Equal(t, fmt.Sprintf("/n/%03d", next), string(ev.Kv.Key))
			next++
		}
	}
	assert.Equal(t, nil, <-wrote)
}

// TestWatchProgress checks that a quiet watch reports the revision of another key's change.
func TestWatchProgress(t *testing.T) {
	t.Parallel()
	ctx := patientContext(t)
	c := dialClient(t, startServer(t, startNode(t)))
	events := c.Watch(ctx, "/quiet", clientv3.WithCreatedNotify())
	assert.T(t, (<-events).Created)
	put, err := c.Put(ctx, "/other", "x")
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, c.RequestProgress(ctx))
	a := <-events
	assert.T(t, a.IsProgressNotify() && a.Header.Revision >= put.Header.Revision, a)
}

func TestWatchOfCompactedRevision(t *testing.T) {
	t.Parallel()
	ctx := patientContext(t)
	c := dialClient(t, startServer(t, startNode(t)))
	first, err := c.Put(ctx, "/a", "1")
	assert.Equal(t, nil, err)
	second, err := c.Put(ctx, "/a", "2")
	assert.Equal(t, nil, err)
	_, err = c.Compact(ctx, second.Header.Revision)
	assert.Equal(t, nil, err)
	a := <-c.Watch(ctx, "/a", clientv3.WithRev(first.Header.Revision))
	assert.Equal(t, rpctypes.ErrCompacted, a.Err())
	assert.Equal(t, second.Header.Revision, a.CompactRevision)
	a = <-c.Watch(ctx, "/a", clientv3.WithRev(a.CompactRevision))
	assert.Equal(t, "2", string(a.Events[0].Kv.Value))
}

// TestNoKeySlipsIn checks that a transaction fails, and does not write, if a key has appeared in a
// range that it found empty.
func TestNoKeySlipsIn(t *testing.T) {
	t.Parallel()
	ctx, node := patientContext(t), startNode(t)
	servers := []*clientv3.Client{dialClient(t, startServer(t, node)), dialClient(t, startServer(t, node))}
	for round := range 20 {
		dir := fmt.Sprintf("/round/%d/", round)
		empty := clientv3.Compare(clientv3.CreateRevision(dir).WithPrefix(), "=", 0)
		won := make(chan bool, 8)
		for i := range cap(won) {
			go func() {
				a, err := servers[i%2].Txn(ctx).If(empty).Then(clientv3.OpPut(fmt.Sprint(dir, i), "x")).Commit()
				if err != nil {
					t.Error(err)
				}
				won <- err == nil && a.Succeeded
			}()
		}

		winners := 0
		for range cap(won) {
			if <-won {
				winners++
			}
		}
		assert.Equal(t, 1, winners)
	}
}

// TestMissingCalls checks that calls which are not implemented say why.
func TestMissingCalls(t *testing.T) {
	t.Parallel()
	ctx := patientContext(t)
	c := dialClient(t, startServer(t, startNode(t)))
	_, err := c.AuthEnable(ctx)
	assert.T(t, status.Code(err) == codes.Unimplemented && strings.Contains(err.Error(), "doozer user"), err)
	_, err = c.MemberAdd(ctx, []string{"http://127.0.0.1:1"})
	assert.T(t, status.Code(err) == codes.Unimplemented && strings.Contains(err.Error(), "doozer members"), err)
	members, err := c.MemberList(ctx)
	assert.Equal(t, nil, err)
	assert.Equal(t, c.Endpoints(), []string{strings.TrimPrefix(members.Members[0].ClientURLs[0], "http://")})
}

// TestPlainFile checks that other programs can read the value of a new key as it is.
func TestPlainFile(t *testing.T) {
	t.Parallel()
	ctx, node := patientContext(t), startNode(t)
	c := dialClient(t, startServer(t, node))
	_, err := c.Put(ctx, "/registry/web-1", "hello")
	assert.Equal(t, nil, err)
	d, err := client.Dial(ctx, node)
	assert.Equal(t, nil, err)
	defer d.Close()
	value, _, err := d.Get(ctx, "/etcd/.registry.web-1")
	assert.Equal(t, nil, err)
	assert.Equal(t, "hello", string(value))
}

// TestReadBeforeHistory reads at a revision from before the cluster's history. Clients must not
// repeat such a read.
func TestReadBeforeHistory(t *testing.T) {
	t.Parallel()
	ctx := patientContext(t)
	c := dialClient(t, startServer(t, startNode(t)))
	_, err := c.Put(ctx, "/a", "x")
	assert.Equal(t, nil, err)
	for _, ops := range [][]clientv3.OpOption{
		nil,
		{clientv3.WithPrefix()},
		{clientv3.WithPrefix(), clientv3.WithCountOnly()},
	} {
		_, err = c.Get(ctx, "/a", append(ops, clientv3.WithRev(keyspace.NoChange+1))...)
		assert.Equal(t, rpctypes.ErrCompacted, err)
	}
	_, err = c.HashKV(ctx, c.Endpoints()[0], keyspace.NoChange+1)
	assert.Equal(t, rpctypes.ErrCompacted, err)
}

// TestCompactChangesNoKey checks that answers have the revision of the latest change of a key.
func TestCompactChangesNoKey(t *testing.T) {
	t.Parallel()
	ctx := patientContext(t)
	c := dialClient(t, startServer(t, startNode(t)))
	put, err := c.Put(ctx, "/a", "x")
	assert.Equal(t, nil, err)
	compacted, err := c.Compact(ctx, put.Header.Revision)
	assert.Equal(t, nil, err)
	assert.Equal(t, put.Header.Revision, compacted.Header.Revision)
	a, err := c.Get(ctx, "/", clientv3.WithPrefix())
	assert.Equal(t, nil, err)
	assert.Equal(t, put.Header.Revision, a.Header.Revision)
	assert.Equal(t, int64(1), a.Count)
}

// TestCompactKeepsLatestChange compacts at a revision without a change of a key. Clients must still
// be able to read at the latest change, and to watch from there.
func TestCompactKeepsLatestChange(t *testing.T) {
	t.Parallel()
	ctx := patientContext(t)
	c := dialClient(t, startServer(t, startNode(t)))
	put, err := c.Put(ctx, "/a", "1")
	assert.Equal(t, nil, err)
	for range 3 { // these change no key
		_, err = c.Grant(ctx, 100)
		assert.Equal(t, nil, err)
	}

	now, err := c.Status(ctx, c.Endpoints()[0])
	assert.Equal(t, nil, err)
	assert.T(t, int64(now.RaftIndex) > put.Header.Revision+1)
	_, err = c.Compact(ctx, int64(now.RaftIndex))
	assert.Equal(t, nil, err)
	a, err := c.Get(ctx, "/a", clientv3.WithRev(put.Header.Revision))
	assert.Equal(t, nil, err)
	assert.Equal(t, "1", string(a.Kvs[0].Value))
	events := c.Watch(ctx, "/a", clientv3.WithRev(put.Header.Revision+1))
	_, err = c.Put(ctx, "/a", "2")
	assert.Equal(t, nil, err)
	changed := <-events
	assert.Equal(t, nil, changed.Err())
	assert.Equal(t, "2", string(changed.Events[0].Kv.Value))
}

// TestLargeLimits reads keys with limits that clients use for "all keys".
func TestLargeLimits(t *testing.T) {
	t.Parallel()
	ctx := patientContext(t)
	c := dialClient(t, startServer(t, startNode(t)))
	for _, key := range []string{"/a", "/b", "/c"} {
		_, err := c.Put(ctx, key, "x")
		assert.Equal(t, nil, err)
	}
	for _, limit := range []int64{math.MaxInt32 - 1, math.MaxInt32, 1 << 32, math.MaxInt64} {
		a, err := c.Get(ctx, "/", clientv3.WithPrefix(), clientv3.WithLimit(limit))
		assert.Equal(t, nil, err)
		assert.Equal(t, 3, len(a.Kvs), limit)
		assert.Equal(t, int64(3), a.Count, limit)
	}
}
