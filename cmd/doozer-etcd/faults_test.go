package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"

	"github.com/bmizerany/assert"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ha/doozer/cmd/doozer-etcd/internal/keyspace"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// TestNodesEnd kills a node while clients write through two servers. Each key must be created once,
// although clients repeat requests whose outcome they do not know, and a watch must return it once.
func TestNodesEnd(t *testing.T) {
	testenv.SkipIfRace(t)
	t.Parallel()
	ctx, nodes := patientContext(t), startCluster(t)
	servers := []string{startServer(t, nodes[0].Addr), startServer(t, nodes[1].Addr)}
	events := dialClient(t, servers...).Watch(ctx, "/n/", clientv3.WithPrefix(), clientv3.WithCreatedNotify())
	assert.T(t, (<-events).Created)
	const writers, keys = 4, 150
	var wg sync.WaitGroup

	for i := range writers {
		c := dialClient(t, servers[i%2], servers[1-i%2])
		wg.Go(func() {
			for k := range keys {
				if i == 0 && k == keys/3 {
					nodes[0].Kill()
				}
				if err := createOnce(ctx, c, fmt.Sprintf("/n/%d/%d", i, k)); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}

	seen := make(map[string]bool)
	for len(seen) < writers*keys {
		a := <-events
		assert.Equal(t, nil, a.Err())
		for _, ev := range a.Events {
			assert.T(t, ev.IsCreate() && !seen[string(ev.Kv.Key)], ev)
			seen[string(ev.Kv.Key)] = true
		}
	}

	wg.Wait()
	a, err := dialClient(t, servers...).Get(ctx, "/n/", clientv3.WithPrefix())
	assert.Equal(t, nil, err)
	assert.Equal(t, writers*keys, len(a.Kvs))
}

// createOnce creates a key, and repeats that until there is an answer.
func createOnce(ctx context.Context, c *clientv3.Client, key string) error {
	missing := clientv3.Compare(clientv3.CreateRevision(key), "=", 0)
	for {
		_, err := c.Txn(ctx).If(missing).Then(clientv3.OpPut(key, "x")).Commit()
		if err == nil || ctx.Err() != nil {
			return errors.Join(err, ctx.Err())
		}
	}
}

// TestManyWatches opens 10,000 watches, and changes a key of each.
func TestManyWatches(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	ctx := patientContext(t)
	addr := startServer(t, startNode(t))
	const clients, each = 10, 1000
	var wg sync.WaitGroup
	for i := range clients {
		c := dialClient(t, addr)
		wg.Go(func() {
			watches := make([]clientv3.WatchChan, each)
			for k := range watches {
				watches[k] = c.Watch(ctx, fmt.Sprintf("/%d/%d", i, k), clientv3.WithCreatedNotify())
			}

			for k, w := range watches {
				if a := <-w; !a.Created {
					t.Error(i, k, a)
					return
				}
			}

			for first := 0; first < each; first += keyspace.MaxOps {
				var puts []clientv3.Op
				for k := first; k < min(first+keyspace.MaxOps, each); k++ {
					puts = append(puts, clientv3.OpPut(fmt.Sprintf("/%d/%d", i, k), fmt.Sprint(k)))
				}
				if _, err := c.Txn(ctx).Then(puts...).Commit(); err != nil {
					t.Error(err)
					return
				}
			}

			for k, w := range watches {
				if a := <-w; len(a.Events) != 1 || string(a.Events[0].Kv.Value) != fmt.Sprint(k) {
					t.Error(i, k, a)
					return
				}
			}
		})
	}
	wg.Wait()
}
