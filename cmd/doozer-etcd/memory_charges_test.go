//go:build !race && !msan && !asan

package main

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/bmizerany/assert"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
)

// heapAndStacks returns the bytes of live objects and of stacks.
func heapAndStacks() int64 {
	runtime.GC() // a pool keeps its items through one collection
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc + m.StackInuse)
}

// The charges for connections and watches cover their heap and stacks.
func TestChargesCoverTheMemory(t *testing.T) {
	ctx := patientContext(t)
	addr, s := startServerWith(t, startNode(t), &options{dir: "/etcd"})
	// ofClient is the least memory that the client, which is in this process too, needs for each of the n things.
	expectCharge := func(what string, n, ofClient int64, create func(i int64)) {
		create(n) // the first one also starts what all of them share
		before, charged := heapAndStacks(), s.port.limits.Ledger.Used()
		for i := range n {
			create(i)
		}
		each, charge := (heapAndStacks()-before)/n-ofClient, (s.port.limits.Ledger.Used()-charged)/n
		t.Logf("%s takes %d bytes, and counts as %d", what, each, charge)
		assert.T(t, each <= charge, what, each, charge)
	}

	var conn *grpc.ClientConn
	expectCharge("a connection", 100, 16<<10, func(int64) {
		c, err := grpc.NewClient(addr, grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithReadBufferSize(0), grpc.WithWriteBufferSize(0))
		assert.Equal(t, nil, err)
		t.Cleanup(func() { c.Close() })
		_, err = pb.NewKVClient(c).Range(ctx, &pb.RangeRequest{Key: []byte("a")})
		assert.Equal(t, nil, err)
		conn = c
	})
	stream, err := pb.NewWatchClient(conn).Watch(ctx)
	assert.Equal(t, nil, err)
	expectCharge("a watch", 2000, 0, func(i int64) { assert.Equal(t, "", createWatch(t, stream, fmt.Sprint("key", i), "")) })
}
