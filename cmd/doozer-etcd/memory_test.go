package main

import (
	"net/netip"
	"runtime"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/ha/doozer/cmd/doozer-etcd/internal/keyspace"
	"github.com/ha/doozer/cmd/doozer-etcd/internal/reads"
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

// A response is charged once, and only until gRPC frees it or forgets it.
func TestForgottenResponseIsNotCharged(t *testing.T) {
	t.Parallel()
	limits, memory := api.NewLimits(api.LimitsConfig{}), new(api.Holder)
	limits.Ledger.Assign(memory, api.OwnerOf("user", netip.Addr{}))
	conn := reads.NewConn(memory, 1<<30, func(bool) {})
	from := &sender{server: &server{codec: newEncodedCodec()}, conn: new(portConn), read: conn.NewRead(1)}
	answer := &pb.RangeResponse{Kvs: []*mvccpb.KeyValue{{Value: make([]byte, 1_000_000)}}}
	for _, frees := range []bool{true, false} {
		data, err := from.encode(answer)
		assert.Equal(t, nil, err)
		charged := int(limits.Ledger.Used())
		assert.T(t, charged > data.Len()*9/10 && charged < data.Len()*3/2, charged)
		runtime.KeepAlive(data)
		if frees {
			data.Free()
		}
	}
	poll.Until(t, "the charge has ended", func() bool {
		runtime.GC()
		conn.ReleaseForgotten()
		return limits.Ledger.Used() == 0
	})
}
