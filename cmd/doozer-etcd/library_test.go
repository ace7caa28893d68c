package main

import (
	"context"
	"errors"
	"maps"
	"strconv"
	"sync"
	"testing"

	"github.com/bmizerany/assert"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/leasing"
	"go.etcd.io/etcd/client/v3/mirror"
	"go.etcd.io/etcd/client/v3/namespace"
	"go.etcd.io/etcd/client/v3/naming/endpoints"
	"go.etcd.io/etcd/client/v3/naming/resolver"
	"go.etcd.io/etcd/client/v3/ordering"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health/grpc_health_v1"
)

// The packages of etcd's client library that add something to it work.

func TestNamespace(t *testing.T) {
	t.Parallel()
	ctx := patientContext(t)
	c := dialClient(t, startServer(t, startNode(t)))
	kv, watcher := namespace.NewKV(c, "space/"), namespace.NewWatcher(c, "space/")
	events := watcher.Watch(ctx, "", clientv3.WithPrefix())
	_, err := kv.Put(ctx, "a", "1")
	assert.Equal(t, nil, err)
	_, err = kv.Txn(ctx).If(clientv3.Compare(clientv3.Value("a"), "=", "1")).Then(clientv3.OpPut("b", "2")).Commit()
	assert.Equal(t, nil, err)
	var changed []string

	for len(changed) < 2 { // one answer may hold both events
		a, ok := <-events
		assert.T(t, ok && a.Err() == nil, a.Err())
		for _, ev := range a.Events {
			changed = append(changed, string(ev.Kv.Key))
		}
	}

	assert.Equal(t, []string{"a", "b"}, changed)
	a, err := c.Get(ctx, "space/b")
	assert.Equal(t, nil, err)
	assert.Equal(t, "2", string(a.Kvs[0].Value))
	_, err = kv.Delete(ctx, "", clientv3.WithFromKey())
	assert.Equal(t, nil, err)
	a, err = c.Get(ctx, "", clientv3.WithPrefix())
	assert.Equal(t, nil, err)
	assert.Equal(t, int64(0), a.Count)
}

// TestOrdering reads from several servers without waiting for the latest state. No answer may be
// older than the one before.
func TestOrdering(t *testing.T) {
	t.Parallel()
	ctx, node := patientContext(t), startNode(t)
	c := dialClient(t, startServer(t, node), startServer(t, node))
	kv := ordering.NewKV(c.KV, ordering.NewOrderViolationSwitchEndpointClosure(c))
	latest := int64(0)
	for i := range 50 {
		_, err := kv.Put(ctx, "/ordered", strconv.Itoa(i))
		assert.Equal(t, nil, err)
		a, err := kv.Get(ctx, "/ordered", clientv3.WithSerializable())
		assert.Equal(t, nil, err)
		assert.Equal(t, strconv.Itoa(i), string(a.Kvs[0].Value))
		assert.T(t, a.Header.Revision > latest, a.Header, latest)
		latest = a.Header.Revision
	}
}

// TestLeasing lets clients that cache keys count in one of them.
func TestLeasing(t *testing.T) {
	t.Parallel()
	ctx, node := patientContext(t), startNode(t)
	const workers, rounds = 3, 10
	var wg sync.WaitGroup
	for range workers {
		kv, stop, err := leasing.NewKV(dialClient(t, startServer(t, node)), "leases/")
		assert.Equal(t, nil, err)
		t.Cleanup(stop)
		wg.Go(func() {
			for range rounds {
				if err := increment(ctx, kv, "/count"); err != nil {
					t.Error(err)
				}
			}
		})
	}

	wg.Wait()
	a, err := dialClient(t, startServer(t, node)).Get(ctx, "/count")
	assert.Equal(t, nil, err)
	assert.Equal(t, strconv.Itoa(workers*rounds), string(a.Kvs[0].Value))
}

// increment adds one to the number in a key, unless ctx ends.
func increment(ctx context.Context, kv clientv3.KV, key string) error {
	for ctx.Err() == nil {
		a, err := kv.Get(ctx, key)
		if err != nil {
			return err
		}
		number, rev := 0, int64(0)
		if len(a.Kvs) > 0 {
			rev = a.Kvs[0].ModRevision
			if number, err = strconv.Atoi(string(a.Kvs[0].Value)); err != nil {
				return err
			}
		}
		set, err := kv.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(key), "=",
			rev)).Then(clientv3.OpPut(key, strconv.Itoa(number+1))).Commit()
		if err != nil || set.Succeeded {
			return err
		}
	}
	return errors.New("the key changed each time")
}

// TestMirrorLibrary copies keys while they change.
func TestMirrorLibrary(t *testing.T) {
	t.Parallel()
	ctx := patientContext(t)
	c := dialClient(t, startServer(t, startNode(t)))
	want, got := make(map[string]string), make(map[string]string)
	put := func(value string, keys ...string) {
		var puts []clientv3.Op
		for _, key := range keys {
			want["/m/"+key] = value
			puts = append(puts, clientv3.OpPut("/m/"+key, value))
		}
		_, err := c.Txn(ctx).Then(puts...).Commit()
		assert.Equal(t, nil, err)
	}

	for i := range 30 { // the library reads 1000 keys at once
		var keys []string
		for k := range 50 {
			keys = append(keys, strconv.Itoa(50*i+k))
		}
		put("first", keys...)
	}

	syncer := mirror.NewSyncer(c, "/m/", 0)
	pages, errs := syncer.SyncBase(ctx)
	put("second", "7")
	for page := range pages {
		for _, kv := range page.Kvs {
			got[string(kv.Key)] = string(kv.Value)
		}
	}

	assert.Equal(t, nil, <-errs)
	updates := syncer.SyncUpdates(ctx)
	put("third", "8")
	for !maps.Equal(want, got) {
		a, ok := <-updates
		assert.T(t, ok && a.Err() == nil, a.Err())
		for _, ev := range a.Events {
			got[string(ev.Kv.Key)] = string(ev.Kv.Value)
		}
	}
}

// TestNaming finds a gRPC server by its name.
func TestNaming(t *testing.T) {
	t.Parallel()
	ctx, node := patientContext(t), startNode(t)
	addr := startServer(t, node)
	c := dialClient(t, addr)
	manager, err := endpoints.NewManager(c, "health")
	assert.Equal(t, nil, err)
	lease, err := c.Grant(ctx, 60)
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, manager.AddEndpoint(ctx, "health/"+addr, endpoints.Endpoint{Addr: addr},
		clientv3.WithLease(lease.ID)))
	found, err := manager.List(ctx)
	assert.Equal(t, nil, err)
	assert.Equal(t, addr, found["health/"+addr].Addr)

	builder, err := resolver.NewBuilder(c)
	assert.Equal(t, nil, err)
	conn, err := grpc.NewClient("etcd:///health", grpc.WithResolvers(builder),
		grpc.WithTransportCredentials(insecure.NewCredentials()))
	assert.Equal(t, nil, err)
	defer conn.Close()
	health, err := grpc_health_v1.NewHealthClient(conn).Check(ctx, new(grpc_health_v1.HealthCheckRequest),
		grpc.WaitForReady(true))
	assert.Equal(t, nil, err)
	assert.Equal(t, grpc_health_v1.HealthCheckResponse_SERVING, health.Status)
}
