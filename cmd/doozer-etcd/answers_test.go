package main

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/bmizerany/assert"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// TestRevisionAfterDeletion deletes the newest key. A node that copies the tree after that, without
// its history, has to return the same revision as the others, and must not take its tree for that
// of an earlier revision.
func TestRevisionAfterDeletion(t *testing.T) {
	t.Parallel()
	ctx, first := patientContext(t), startNode(t)
	c := dialClient(t, startServer(t, first))
	_, err := c.Put(ctx, "/a", "1")
	assert.Equal(t, nil, err)
	put, err := c.Put(ctx, "/b", "2")
	assert.Equal(t, nil, err)
	deleted, err := c.Delete(ctx, "/b")
	assert.Equal(t, nil, err)

	for _, node := range []string{first, startNode(t, "-a", first), startNode(t, "-a", first)} {
		c := dialClient(t, startServer(t, node))
		own, err := c.Get(ctx, "/a", clientv3.WithSerializable()) // from this node
		assert.Equal(t, nil, err)
		assert.Equal(t, deleted.Header.Revision, own.Header.Revision, node)
		all, err := c.Get(ctx, "/", clientv3.WithPrefix())
		assert.Equal(t, nil, err)
		assert.Equal(t, deleted.Header.Revision, all.Header.Revision, node)
		past, err := c.Get(ctx, "/b", clientv3.WithRev(put.Header.Revision))
		assert.T(t, err == nil && past.Count == 1, node, past, err)
	}
}

// TestFirstRevision compares the revision of a cluster without keys with that of an etcd without
// keys, at a node that has the history and at one that has copied the tree.
func TestFirstRevision(t *testing.T) {
	t.Parallel()
	ctx, first := patientContext(t), startNode(t)
	c := dialClient(t, startServer(t, first))
	for _, c := range []*clientv3.Client{c, dialClient(t, startServer(t, startNode(t, "-a", first)))} {
		got, err := c.Get(ctx, "/a", clientv3.WithSerializable())
		assert.Equal(t, nil, err)
		assert.Equal(t, int64(1), got.Header.Revision)
	}
}

// TestAnswerIsGone makes requests whose answers need the previous state, to a node that forgets it
// at once. Each error has to say that the request was applied, and at which revision.
func TestAnswerIsGone(t *testing.T) {
	t.Parallel()
	ctx, addr := patientContext(t), startServer(t, startNode(t, "-hist", "1"))
	var ended atomic.Bool
	defer ended.Store(true)

	for i := range 4 {
		other := dialClient(t, addr)
		go func() {
			for !ended.Load() && ctx.Err() == nil {
				_, _ = other.Put(ctx, fmt.Sprint("/other/", i), "x")
			}
		}()
	}

	c := dialClient(t, addr)
	for name, request := range map[string]clientv3.Op{
		"Put":         clientv3.OpPut("/a", "new", clientv3.WithPrevKV()),
		"DeleteRange": clientv3.OpDelete("/a", clientv3.WithPrevKV()),
		"Txn":         clientv3.OpTxn(nil, []clientv3.Op{clientv3.OpGet("/a"), clientv3.OpPut("/a", "new")}, nil),
	} {
		for {
			_, err := c.Put(ctx, "/a", "old")
			assert.Equal(t, nil, err)
			if _, err = c.Do(ctx, request); err == nil {
				continue
			}

			assert.Equal(t, codes.Unknown, status.Code(err), name, err)
			_, after, found := strings.Cut(err.Error(), "was applied at revision ")
			assert.T(t, found, name, err)
			var rev int64
			_, scanned := fmt.Sscan(strings.Replace(after, ",", " ", 1), &rev)
			assert.Equal(t, nil, scanned, name, err)
			is, err := c.Get(ctx, "/a")
			assert.Equal(t, nil, err)
			if request.IsDelete() {
				assert.Equal(t, 0, len(is.Kvs))
			} else {
				assert.T(t, len(is.Kvs) == 1 && string(is.Kvs[0].Value) == "new" && is.Kvs[0].ModRevision == rev, name,
					is, rev)
			}
			break
		}
	}
}
