package keyspace

import (
	"bufio"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/bmizerany/assert"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/proto"
)

// meter stands between a gateway and its node, and counts their traffic.
type meter struct {
	hidesOwner bool         // remove Search.Owner from the requests
	bursts     atomic.Int64 // the groups of requests that arrived together
	received   atomic.Int64 // the bytes from the node

	drops atomic.Pointer[func(*proto.Request) bool] // selects requests that the node does not get; may be nil
}

func (m *meter) Write(b []byte) (int, error) {
	m.received.Add(int64(len(b)))
	return len(b), nil
}

// serveKeysBehind serves the keys of a new node through m, and returns a client.
func serveKeysBehind(t *testing.T, m *meter) *clientv3.Client {
	addr, _ := serveKeysWith(t, client.Config{Patient: true, Pinned: true}, m.startNode(t))
	return dialClient(t, addr)
}

// startNode starts a node, and returns an address at which m relays to it.
func (m *meter) startNode(t *testing.T) string {
	node := startNode(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	assert.Equal(t, nil, err)
	t.Cleanup(func() { l.Close() })
	go func() {
		for gateway, err := l.Accept(); err == nil; gateway, err = l.Accept() {
			go m.relay(gateway, node)
		}
	}()
	return l.Addr().String()
}

// relay passes a connection on, until one side closes it.
func (m *meter) relay(gateway net.Conn, addr string) {
	defer gateway.Close()
	node, err := net.Dial("tcp", addr)
	if err != nil {
		return
	}
	defer node.Close()
	go io.Copy(io.MultiWriter(m, gateway), node)

	var burst []byte
	for in := bufio.NewReaderSize(gateway, 1<<20); ; {
		var size uint32
		if binary.Read(in, binary.BigEndian, &size) != nil {
			return
		}
		frame, q := make([]byte, size), new(proto.Request)
		if _, err := io.ReadFull(in, frame); err != nil || q.UnmarshalVT(frame) != nil {
			return
		}
		if m.hidesOwner && q.Page != nil {
			q.Page.Owner = nil
		}
		if drops := m.drops.Load(); drops == nil || !(*drops)(q) {
			burst = proto.AppendFrame(burst, q)
		}
		if in.Buffered() == 0 {
			m.bursts.Add(1)
			node.Write(burst)
			burst = nil
		}
	}
}

// measure returns the least traffic of a few calls, since the gateway also has some of its own.
func (m *meter) measure(call func(n int)) (bursts, received int64) {
	bursts, received = math.MaxInt64, math.MaxInt64
	for n := range 3 {
		b, r := m.bursts.Load(), m.received.Load()
		call(n)
		bursts, received = min(bursts, m.bursts.Load()-b), min(received, m.received.Load()-r)
	}
	return bursts, received
}

func keyIn(prefix string, i int) string { return fmt.Sprintf("%s%04d", prefix, i) }

// commitOps commits a transaction.
func commitOps(ctx context.Context, t *testing.T, c *clientv3.Client, ops ...clientv3.Op) *clientv3.TxnResponse {
	t.Helper()
	answer, err := c.Txn(ctx).Then(ops...).Commit()
	assert.Equal(t, nil, err)
	return answer
}

// forKeys returns a request for each of the first MaxOps keys with a prefix.
func forKeys(prefix string, op func(key string, opts ...clientv3.OpOption) clientv3.Op) (ops []clientv3.Op) {
	for i := range MaxOps {
		ops = append(ops, op(keyIn(prefix, i)))
	}
	return ops
}

// putKeys puts MaxOps keys with a prefix.
func putKeys(ctx context.Context, t *testing.T, c *clientv3.Client, prefix, value string, opts ...clientv3.OpOption) {
	t.Helper()
	commitOps(ctx, t, c, forKeys(prefix, func(key string, _ ...clientv3.OpOption) clientv3.Op {
		return clientv3.OpPut(key, value, opts...)
	})...)
}

// The round trips of a transaction do not grow with its requests, and it fetches only what its answer has.
func TestCostOfTransactions(t *testing.T) {
	t.Parallel()
	const valueSize = 4000
	ctx, m := patientContext(t), new(meter)
	c, value := serveKeysBehind(t, m), strings.Repeat("v", valueSize)
	for _, prefix := range []string{"/k/", "/d0/", "/d1/", "/d2/", "/p0/", "/p1/", "/p2/"} {
		putKeys(ctx, t, c, prefix, value)
	}
	all, inside := clientv3.WithPrefix(), clientv3.OpPut(keyIn("/k/", 5), "x")

	for name, tc := range map[string]struct {
		ops              func(n int) []clientv3.Op
		bursts, received int64 // at most
		last             int64 // the number of keys that the last request finds or deletes
	}{
		"gets": {func(int) []clientv3.Op { return forKeys("/k/", clientv3.OpGet) }, 1, MaxOps * (valueSize + 100), 1},
		"deletions": {func(n int) []clientv3.Op { return forKeys(fmt.Sprintf("/d%d/", n), clientv3.OpDelete) },
			2, MaxOps * 100, 1},
		"put, and delete a prefix": {func(n int) []clientv3.Op {
			return []clientv3.Op{inside, clientv3.OpDelete(fmt.Sprintf("/p%d/", n), all)}
		}, 2, 500, MaxOps},
		"put, and count": {func(int) []clientv3.Op {
			return []clientv3.Op{inside, clientv3.OpGet("/k/", all, clientv3.WithCountOnly())}
		}, 2, 500, MaxOps},
		"put, and get the first key": {func(int) []clientv3.Op {
			return []clientv3.Op{inside, clientv3.OpGet("/k/", all, clientv3.WithLimit(1))}
		}, 2, 3 * valueSize, MaxOps},
	} {
		bursts, received := m.measure(func(n int) {
			answers := commitOps(ctx, t, c, tc.ops(n)...).Responses
			last := answers[len(answers)-1]
			assert.Equal(t, tc.last, last.GetResponseRange().GetCount()+last.GetResponseDeleteRange().GetDeleted(), name)
		})
		assert.T(t, bursts <= tc.bursts && received <= tc.received, name, bursts, received)
	}
}

// A deletion is one round trip, because the node counts the keys.
func TestCostOfDeletions(t *testing.T) {
	t.Parallel()
	ctx, m := patientContext(t), new(meter)
	c := serveKeysBehind(t, m)
	lease, err := c.Grant(ctx, 1000)
	assert.Equal(t, nil, err)
	putKeys(ctx, t, c, "/k/", "", clientv3.WithLease(lease.ID))
	expect := func(want int64, key string, opts ...clientv3.OpOption) {
		answer, err := c.Delete(ctx, key, opts...)
		assert.Equal(t, nil, err)
		assert.Equal(t, want, answer.Deleted, key)
	}
	ofPrefix, _ := m.measure(func(n int) { expect(10, fmt.Sprint("/k/00", n), clientv3.WithPrefix()) })
	ofKey, _ := m.measure(func(n int) { expect(1, keyIn("/k/", 100+n)) })
	assert.T(t, ofPrefix <= 1 && ofKey <= 1, ofPrefix, ofKey)
	expect(0, "/k/000", clientv3.WithPrefix())
	expect(0, keyIn("/k/", 100))
}

// The summary of deleted keys takes no round trip for each deletion of a busy client.
func TestCostOfSummarizingDeletions(t *testing.T) {
	t.Parallel()
	const deletions = 100
	ctx, m := patientContext(t), new(meter)
	addr, s := serveKeysWith(t, client.Config{Patient: true, Pinned: true}, m.startNode(t))
	c := dialClient(t, addr)
	from := commitOps(ctx, t, c, clientv3.OpPut("/quiet", "")).Header.Revision
	for i := range deletions {
		commitOps(ctx, t, c, clientv3.OpPut(keyIn("/k/", i), ""))
		commitOps(ctx, t, c, clientv3.OpDelete(keyIn("/k/", i)))
	}

	before := m.bursts.Load()
	for key, want := range map[string]bool{"/quiet": true, keyIn("/k/", 0): false, keyIn("/k/", deletions-1): false} {
		got, err := s.Store.noneDeletedSince(ctx, RangeOf([]byte(key), nil), from)
		assert.Equal(t, []any{want, nil}, []any{got, err}, key)
	}
	bursts := m.bursts.Load() - before
	assert.T(t, bursts < deletions/2, bursts)
}

// A read at a past revision takes one round trip, and still notices a Compact and a future revision.
func TestCostOfPastReads(t *testing.T) {
	t.Parallel()
	ctx, m := patientContext(t), new(meter)
	c := serveKeysBehind(t, m)
	then := commitOps(ctx, t, c, clientv3.OpPut("/k/a", "old")).Header.Revision
	now := commitOps(ctx, t, c, clientv3.OpPut("/k/a", "new"), clientv3.OpPut("/k/b", "")).Header.Revision
	for _, end := range []string{"", "/l"} {
		bursts, _ := m.measure(func(int) {
			got, err := c.Get(ctx, "/k/a", clientv3.WithRange(end), clientv3.WithRev(then))
			assert.Equal(t, nil, err)
			assert.Equal(t, []any{int64(1), "old", now}, []any{got.Count, string(got.Kvs[0].Value), got.Header.Revision})
		})
		assert.Equal(t, int64(1), bursts, end)
	}

	_, err := c.Compact(ctx, now)
	assert.Equal(t, nil, err)
	for rev, want := range map[int64]error{then: rpctypes.ErrCompacted, now + 1e6: rpctypes.ErrFutureRev} {
		_, err = c.Get(ctx, "/k/a", clientv3.WithRev(rev))
		assert.Equal(t, want, err)
	}
}

// A user's put with a lease that it has just granted takes one round trip. After a change of the lease, the
// put checks the lease again.
func TestCostOfPutAfterGrant(t *testing.T) {
	t.Parallel()
	ctx, m := patientContext(t), new(meter)
	_, own := serveKeysWith(t, client.Config{Patient: true, Pinned: true}, m.startNode(t))
	user := NewShared(own.Store, Config{}).NewServices(User{Client: own.Store.Client, Name: "app"})
	put := func(id int64) error {
		_, err := user.KV.Put(ctx, &pb.PutRequest{Key: []byte("/k"), Lease: id})
		return err
	}
	for id := range int64(3) {
		_, err := user.Leases.LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: id + 1, TTL: 1000})
		assert.Equal(t, nil, err)
	}
	bursts, _ := m.measure(func(n int) { assert.Equal(t, nil, put(int64(n+1))) })
	assert.Equal(t, int64(1), bursts)

	_, err := own.Store.renew(ctx, 1)
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, put(1))
	assert.Equal(t, int64(0), user.Leases.guard.grantRev(1))
	_, err = own.Leases.LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: 2})
	assert.Equal(t, nil, err)
	assert.Equal(t, rpctypes.ErrGRPCLeaseNotFound, put(2))
}

// The calls for a lease take few round trips, and fetch nothing about the keys of other leases.
func TestCostOfLeases(t *testing.T) {
	t.Parallel()
	ctx, m := patientContext(t), new(meter)
	c := serveKeysBehind(t, m)
	var ids []clientv3.LeaseID
	for i := range 4 {
		lease, err := c.Grant(ctx, 1000)
		assert.Equal(t, nil, err)
		commitOps(ctx, t, c, clientv3.OpPut(keyIn("/own/", i), "", clientv3.WithLease(lease.ID)))
		ids = append(ids, lease.ID)
	}
	for i := range 4 {
		putKeys(ctx, t, c, keyIn("/other/", i), "", clientv3.WithLease(ids[3]))
	}

	for _, tc := range []struct {
		name   string
		bursts int64 // at most
		call   func(id clientv3.LeaseID) error
	}{
		{"renew", 2, func(id clientv3.LeaseID) error { _, err := c.KeepAliveOnce(ctx, id); return err }},
		{"keys", 1, func(id clientv3.LeaseID) error {
			answer, err := c.TimeToLive(ctx, id, clientv3.WithAttachedKeys())
			assert.T(t, err != nil || len(answer.Keys) == 1, answer)
			return err
		}},
		{"revoke", 5, func(id clientv3.LeaseID) error { _, err := c.Revoke(ctx, id); return err }},
	} {
		bursts, received := m.measure(func(n int) { assert.Equal(t, nil, tc.call(ids[n])) })
		assert.T(t, bursts <= tc.bursts && received <= 1000, tc.name, bursts, received)
	}
}

// If a node answers a search for the keys of one lease with those of all leases, a revoke still deletes no key
// of another lease.
func TestLeasedKeysAtNodeThatIgnoresOwner(t *testing.T) {
	t.Parallel()
	ctx, m := patientContext(t), &meter{hidesOwner: true}
	c := serveKeysBehind(t, m)
	var ids []clientv3.LeaseID
	for _, prefixes := range [][]string{{"/a/", "/b/", "/c/", "/x/"}, {"/d/"}, {"/e/", "/f/", "/g/"}} {
		lease, err := c.Grant(ctx, 1000)
		assert.Equal(t, nil, err)
		for _, prefix := range prefixes {
			putKeys(ctx, t, c, prefix, "", clientv3.WithLease(lease.ID))
		}
		ids = append(ids, lease.ID)
	}
	for i, want := range []int{4 * MaxOps, MaxOps, 3 * MaxOps} {
		answer, err := c.TimeToLive(ctx, ids[i], clientv3.WithAttachedKeys())
		assert.Equal(t, nil, err)
		assert.Equal(t, want, len(answer.Keys))
	}
	_, err := c.Revoke(ctx, ids[1])
	assert.Equal(t, nil, err)
	left, err := c.Get(ctx, "/", clientv3.WithPrefix(), clientv3.WithCountOnly())
	assert.Equal(t, nil, err)
	assert.Equal(t, int64(7*MaxOps), left.Count)
}

// A list without values takes far fewer allocations than it has keys.
func TestCostOfListingKeys(t *testing.T) {
	const keys = 8 * MaxOps
	ctx := patientContext(t)
	addr, s := serveKeys(t, startNode(t))
	c := dialClient(t, addr)
	for i := range keys / MaxOps {
		putKeys(ctx, t, c, keyIn("/k/", i), "value")
	}
	allocs := testing.AllocsPerRun(3, func() {
		kvs, _, err := s.Store.Latest(ctx).Read(PrefixRange("/k/"), Part{noValues: true})
		assert.T(t, err == nil && len(kvs) == keys && string(kvs[keys-1].Key) == "/k/00070127", err, len(kvs))
	})
	assert.T(t, allocs < keys/4, allocs)
}

// Converting files to keys takes no allocation for each of them.
func TestKeyValuesShareAllocations(t *testing.T) {
	d, files := Dir("/etcd"), make([]client.File, 1000)
	for i := range files {
		files[i].Path = d.Path(keyIn("/k.=/", i))
	}
	assert.Equal(t, "/k.=/0999", string(d.keyValues(files)[999].Key))
	allocs := testing.AllocsPerRun(3, func() { d.keyValues(files) })
	assert.T(t, allocs <= 5, allocs)
}

// If the client of a call that reads many keys leaves, the gateway cancels its search at the node.
func TestSearchesEndWithTheirCalls(t *testing.T) {
	t.Parallel()
	all := clientv3.WithPrefix()
	inTxn := func(ifs []clientv3.Cmp, ops ...clientv3.Op) clientv3.Op { return clientv3.OpTxn(ifs, ops, nil) }
	for name, op := range map[string]clientv3.Op{
		"list":       clientv3.OpGet("/k/", all),
		"count":      clientv3.OpGet("/k/", all, clientv3.WithCountOnly()),
		"oldest key": clientv3.OpGet("/k/", clientv3.WithFirstCreate()...),
		"last key":   clientv3.OpGet("/k/", clientv3.WithLastKey()...),
		"deletion":   clientv3.OpDelete("/k/", all, clientv3.WithPrevKV()),
		"put, list":  inTxn(nil, clientv3.OpPut("/k/x", ""), clientv3.OpGet("/k/", all)),
		"comparison": inTxn([]clientv3.Cmp{clientv3.Compare(clientv3.Value("/k/").WithPrefix(), "=", "")}),
	} {
		m := new(meter)
		c := serveKeysBehind(t, m)
		putKeys(patientContext(t), t, c, "/k/", "")

		ctx, leave := context.WithCancel(patientContext(t))
		var search atomic.Pointer[int32]
		var isCancelled atomic.Bool
		m.drops.Store(new(func(q *proto.Request) bool {
			if q.Page != nil && q.Page.From != nil && search.CompareAndSwap(nil, new(q.GetTag())) {
				leave()
				return true
			}
			if tag := search.Load(); tag != nil && q.GetVerb() == proto.Request_CANCEL && q.GetOtherTag() == *tag {
				isCancelled.Store(true)
			}
			return false
		}))
		_, err := c.Do(ctx, op)
		leave()
		assert.Equal(t, context.Canceled, err, name)
		poll.Until(t, name+" is cancelled at the node", isCancelled.Load)
	}
}
