package main

import (
	"context"
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer-etcd/internal/keyspace"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/longlease"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// TestRevokeWithoutHistory revokes leases at a node that forgets each change at once. So the wait
// for the end of the keys fails again and again, and must not end with an error after which clients
// repeat the request: the lease is gone.
func TestRevokeWithoutHistory(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	ctx, addr := patientContext(t), startServer(t, startNode(t, "-hist", "1"))
	c := dialClient(t, addr)
	writing, stop := context.WithCancel(ctx)
	defer stop()

	for i := range 4 {
		other := dialClient(t, addr)
		go func() {
			for writing.Err() == nil {
				_, _ = other.Put(writing, fmt.Sprint("/other/", i), "x")
			}
		}()
	}

	for range 100 {
		lease, err := c.Grant(ctx, 1000)
		assert.Equal(t, nil, err)
		_, err = c.Put(ctx, "/a", "", clientv3.WithLease(lease.ID))
		assert.Equal(t, nil, err)
		_, err = c.Revoke(ctx, lease.ID)
		assert.Equal(t, nil, err)
		a, err := c.Get(ctx, "/a")
		assert.Equal(t, nil, err)
		assert.Equal(t, int64(0), a.Count)
	}
}

// TestLongLeases checks that a lease gets all of its time, or is refused.
func TestLongLeases(t *testing.T) {
	t.Parallel()
	ctx, c := patientContext(t), dialClient(t, startServer(t, startNode(t)))
	for _, ttl := range []int64{7 * 24 * 3600, 315_360_000, 9_000_000_000} {
		lease, err := c.Grant(ctx, ttl)
		assert.T(t, err == nil && lease.TTL == ttl, lease, err)
		renewed, err := c.KeepAliveOnce(ctx, lease.ID)
		assert.T(t, err == nil && renewed.TTL == ttl, renewed, err)
		left, err := c.TimeToLive(ctx, lease.ID)
		assert.T(t, err == nil && left.GrantedTTL == ttl && left.TTL > ttl-3600, left, err)
		_, err = c.Put(ctx, "key", "", clientv3.WithLease(lease.ID))
		assert.Equal(t, nil, err)
		_, err = c.Revoke(ctx, lease.ID)
		assert.Equal(t, nil, err)
	}
	_, err := c.Grant(ctx, keyspace.MaxTTL+1)
	assert.Equal(t, rpctypes.ErrLeaseTTLTooLarge, err)
}

// TestImportOfLongLease checks that an import keeps a lease of ten years.
func TestImportOfLongLease(t *testing.T) {
	t.Parallel()
	ctx, etcd, node := patientContext(t), startEtcd(t), startNode(t)
	lease, err := dialClient(t, etcd).Grant(ctx, 315_360_000)
	assert.Equal(t, nil, err)
	out, err := importAll(t, "-endpoints", etcd, "-a", node, "-finish")
	assert.Equal(t, nil, err, out)
	left, err := dialClient(t, startServer(t, node)).TimeToLive(ctx, lease.ID)
	assert.T(t, err == nil && left.GrantedTTL == lease.TTL, left, err)
}

func TestRenewalIsLongerInPlannedOutage(t *testing.T) {
	ctx := patientContext(t)
	addr, s := startServerWith(t, startNode(t), &options{dir: "/etcd"})
	c := dialClient(t, addr)
	lease, err := c.Grant(ctx, 100)
	assert.Equal(t, nil, err)
	expectTTL := func(want int64) {
		t.Helper()
		renewed, err := c.KeepAliveOnce(ctx, lease.ID)
		assert.Equal(t, nil, err)
		assert.Equal(t, want, renewed.TTL)
	}

	_, err = longlease.Begin(ctx, s.keys.Client)
	assert.Equal(t, nil, err)
	expectTTL(300)
	_, err = longlease.End(ctx, s.keys.Client)
	assert.Equal(t, nil, err)
	expectTTL(100)
}

// TestLeaseOfOtherClock renews a lease as a doozer-etcd does whose clock is wrong.
func TestLeaseOfOtherClock(t *testing.T) {
	t.Parallel()
	begun := time.Now()
	ctx, node := patientContext(t), startNode(t)
	addr, s := startServerWith(t, node, &options{dir: "/etcd"})
	c := dialClient(t, addr)
	other, err := client.Dial(ctx, node)
	assert.Equal(t, nil, err)
	defer other.Close()

	const ttl = 10_000 // seconds
	lease, err := c.Grant(ctx, ttl)
	assert.Equal(t, nil, err)
	// The server can limit the age only of changes after a revision that it has asked for.
	for {
		if _, most := s.times.Bounds(math.MaxInt64, time.Now()); most < math.MaxInt64 {
			break
		}
		assert.T(t, wait.Sleep(ctx, 10*time.Millisecond), "the server does not ask for the revision")
	}

	for _, wrong := range []time.Duration{-10 * ttl * time.Second, 10 * ttl * time.Second} {
		file := keyspace.Dir("/etcd").SessionFile(int64(lease.ID))
		text := (&ctl.Session{Deadline: time.Now().Add(wrong + ttl*time.Second)}).Text()
		_, err := other.Set(ctx, file, client.Clobber, text)
		assert.Equal(t, nil, err)
		a, err := c.TimeToLive(ctx, lease.ID)
		assert.Equal(t, nil, err)
		least := ttl - int64(time.Since(begun)/time.Second) - 1
		assert.Tf(t, a.TTL >= least && a.TTL <= ttl, "%d s are left, want %d to %d", a.TTL, least, ttl)
	}
	_, err = c.Revoke(ctx, clientv3.LeaseID(lease.ID))
	assert.Equal(t, nil, err)
}
