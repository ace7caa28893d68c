package main

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
)

// TestRangeStreamInParts reads more than a client accepts in one message, with a compressed call.
func TestRangeStreamInParts(t *testing.T) {
	t.Parallel()
	ctx, addr := patientContext(t), startServer(t, startNode(t))
	c := dialClient(t, addr)
	for i := range 12 {
		_, err := c.Put(ctx, fmt.Sprint("a", i), strings.Repeat("x", 450_000))
		assert.Equal(t, nil, err)
	}
	want, err := c.Get(ctx, "a", clientv3.WithPrefix(), clientv3.WithLimit(11))
	assert.Equal(t, nil, err)

	q := &pb.RangeRequest{Key: []byte("a"), RangeEnd: []byte("b"), Limit: 11}
	stream, err := dialTwin(t, addr).kv.RangeStream(ctx, q, grpc.UseCompressor("gzip"))
	assert.Equal(t, nil, err)
	got := new(pb.RangeResponse)
	for part, err := stream.Recv(); !errors.Is(err, io.EOF); part, err = stream.Recv() {
		assert.Equal(t, nil, err)
		assert.T(t, got.Header == nil, "only the last part has a header")
		proto.Merge(got, part.RangeResponse)
	}
	assert.T(t, proto.Equal((*pb.RangeResponse)(want), got), len(got.Kvs), got.Count, got.More)
}

// TestReadAtFirstRevision reads at the revision of a store without keys, until that is compacted.
func TestReadAtFirstRevision(t *testing.T) {
	t.Parallel()
	ctx, c := patientContext(t), dialClient(t, startServer(t, startNode(t)))
	put, err := c.Put(ctx, "/a", "1")
	assert.Equal(t, nil, err)
	for _, opts := range [][]clientv3.OpOption{nil, {clientv3.WithPrefix()}} {
		got, err := c.Get(ctx, "/a", append(opts, clientv3.WithRev(1))...)
		assert.T(t, err == nil && got.Count == 0 && got.Header.Revision == put.Header.Revision, got, err)
	}
	_, err = c.Compact(ctx, put.Header.Revision)
	assert.Equal(t, nil, err)
	_, err = c.Get(ctx, "/a", clientv3.WithRev(1))
	assert.Equal(t, rpctypes.ErrCompacted, err)
}

func TestBearerToken(t *testing.T) {
	for _, value := range []string{"abc", "Bearer abc"} {
		ctx := metadata.NewIncomingContext(t.Context(), metadata.Pairs("authorization", value))
		assert.Equal(t, "abc", tokenOf(ctx))
	}
}

// TestKeyTooLongIsMissing uses keys that no file can have. Only a put is an error.
func TestKeyTooLongIsMissing(t *testing.T) {
	t.Parallel()
	ctx, c := patientContext(t), dialClient(t, startServer(t, startNode(t)))
	for _, key := range []string{"a", "\xff"} {
		_, err := c.Put(ctx, key, "1")
		assert.Equal(t, nil, err)
	}

	wide := strings.Repeat("ü", 600)
	for _, long := range []string{strings.Repeat("k", 5000), wide, "k" + wide} {
		for i, read := range []struct {
			op    clientv3.Op
			count int64
		}{
			{clientv3.OpGet(long), 0},
			{clientv3.OpGet(long, clientv3.WithPrefix()), 0},
			{clientv3.OpGet(long, clientv3.WithFromKey()), 1},
			{clientv3.OpGet("a", clientv3.WithRange(long)), 1},
		} {
			got, err := c.Do(ctx, read.op)
			assert.Equal(t, nil, err, i)
			assert.Equal(t, read.count, got.Get().Count, i)
		}

		ops := []clientv3.Op{
			clientv3.OpGet(long), clientv3.OpDelete(long), clientv3.OpDelete(long, clientv3.WithPrefix()),
			clientv3.OpPut("a", "2"),
		}
		for _, missing := range [][]clientv3.Cmp{nil, {clientv3.Compare(clientv3.Version(long), "=", 0)}} {
			done, err := c.Txn(ctx).If(missing...).Then(ops...).Commit()
			assert.T(t, err == nil && done.Succeeded, err)
		}
		_, err := c.Put(ctx, long, "1")
		assert.T(t, strings.Contains(fmt.Sprint(err), "the key is too long"), err)
	}
}

// TestMaxTxnOps raises the limit of a transaction, up to that of the cluster.
func TestMaxTxnOps(t *testing.T) {
	t.Parallel()
	addr, _ := startWith(t, startNode(t), &options{dir: "/etcd", maxOps: 1000})
	ctx, c := patientContext(t), dialClient(t, addr)
	for n, want := range map[int]string{500: "<nil>", 1000: "needs 1000 steps", 1001: "too many operations"} {
		var puts []clientv3.Op
		for i := range n {
			puts = append(puts, clientv3.OpPut(fmt.Sprint(i), ""))
		}
		_, err := c.Txn(ctx).Then(puts...).Commit()
		assert.T(t, strings.Contains(fmt.Sprint(err), want), n, err)
	}
}
