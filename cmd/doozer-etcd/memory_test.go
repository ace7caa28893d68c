package main

import (
	"bytes"
	"net/netip"
	"runtime"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/ha/doozer/cmd/doozer-etcd/internal/keyspace"
	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/test/kit/poll"
)

// Leaked watches are refused by their memory, and their client can still write.
func TestWatchesFitTheMemory(t *testing.T) {
	t.Parallel()
	const memory = 1 << 20
	ctx := patientContext(t)
	addr, s := startServerWith(t, startNode(t), &options{dir: "/etcd", limits: portLimits{memory: memory}})
	c := dialClient(t, addr)
	stream, err := pb.NewWatchClient(c.ActiveConnection()).Watch(ctx)
	assert.Equal(t, nil, err)

	key, refusal := strings.Repeat("k", 50_000), ""
	for n := 0; refusal == ""; n++ {
		assert.T(t, n*len(key) < memory, n)
		refusal = createWatch(t, stream, key, "")
	}
	assert.Equal(t, keyspace.ErrPortFull.Error(), refusal)
	_, err = dialClient(t, addr).Put(ctx, "a", "1")
	assert.Equal(t, nil, err)

	c.Close()
	poll.Until(t, "only the second connection is charged", func() bool { return s.port.limits.Ledger.Used() == connBytes })
}

// A response counts until it has been read. A client that leaves too much unread is disconnected.
func TestUnreadRangesFitTheMemory(t *testing.T) {
	t.Parallel()
	ctx := patientContext(t)
	addr, s := startServerWith(t, startNode(t), &options{dir: "/etcd", limits: portLimits{memory: 4 << 20}})
	used := func() int64 { return s.port.limits.Ledger.UsedBy(api.OwnerOf("", netip.MustParseAddr("127.0.0.1"))) }
	reads, value := dialClient(t, addr), bytes.Repeat([]byte("x"), 1_000_000)
	_, err := reads.Put(ctx, "a", string(value))
	assert.Equal(t, nil, err)
	got, err := reads.Get(ctx, "a")
	assert.T(t, err == nil && bytes.Equal(got.Kvs[0].Value, value), err)
	poll.Until(t, "the response is free", func() bool { return used() == connBytes })

	deaf, err := grpc.NewClient(addr, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithStaticStreamWindowSize(64<<10))
	assert.Equal(t, nil, err)
	defer deaf.Close()
	for n := int64(1); n <= 3; n++ {
		call, err := deaf.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, pb.KV_Range_FullMethodName)
		assert.Equal(t, nil, err)
		assert.Equal(t, nil, call.SendMsg(&pb.RangeRequest{Key: []byte("a")}))
		poll.Until(t, "the response is charged", func() bool { return used() > n*int64(len(value)) })
	}
	poll.Until(t, "the client is disconnected", func() bool { return used() == connBytes })
	_, err = reads.Get(ctx, "a")
	assert.Equal(t, nil, err)
}

// A response is charged once, and only until gRPC frees it or forgets it.
func TestForgottenResponseIsNotCharged(t *testing.T) {
	t.Parallel()
	conn := &portConn{port: new(port)}
	answer := &pb.RangeResponse{Kvs: []*mvccpb.KeyValue{{Value: make([]byte, largeAnswer)}}}
	for _, frees := range []bool{true, false} {
		data, err := newChargingCodec().Marshal(&sender{conn: conn, answer: answer})
		assert.Equal(t, nil, err)
		charged := conn.addUnsent(0)
		assert.Equal(t, data.Len(), charged)
		if frees {
			data.Free()
		}
	}
	poll.Until(t, "the charge has ended", func() bool {
		runtime.GC()
		return conn.addUnsent(0) == 0
	})
}
