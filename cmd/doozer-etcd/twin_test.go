package main

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sort"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/ha/doozer/cmd/doozer-etcd/internal/keyspace"
	"github.com/ha/doozer/internal/test/kit/modeltest"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// unknownOrder stands for a revision that no write of the test had.
const unknownOrder = -1

// twin is one of the two stores that get the same requests: a real etcd, and Doozer. Requests and
// answers have the number of a write where the stores have its revision.
type twin struct {
	conns []*grpc.ClientConn // to several servers, which get the requests in turn
	kv    pb.KVClient
	lease pb.LeaseClient
	watch pb.WatchClient
	revs  []int64 // of each write; the first one is that before the test

	first *pb.ResponseHeader // of the first answer
}

func dialTwin(t *testing.T, addrs ...string) *twin {
	t.Helper()
	s := new(twin)
	for _, addr := range addrs {
		conn, err := grpc.NewClient(addr, grpc.WithTransportCredentials(insecure.NewCredentials()))
		assert.Equal(t, nil, err)
		t.Cleanup(func() { conn.Close() })
		s.conns = append(s.conns, conn)
	}
	s.changeServer()
	a, err := s.kv.Range(t.Context(), &pb.RangeRequest{Key: []byte("x")})
	assert.Equal(t, nil, err)
	s.revs, s.first = []int64{a.Header.Revision}, a.Header
	return s
}

// changeServer makes the client use the next server.
func (s *twin) changeServer() {
	conn := s.conns[0]
	s.conns = append(s.conns[1:], conn)
	s.kv, s.lease, s.watch = pb.NewKVClient(conn), pb.NewLeaseClient(conn), pb.NewWatchClient(conn)
}

// revOf returns the revision of a write.
func (s *twin) revOf(write int64) int64 {
	switch {
	case write <= 0:
		return 0
	case write >= int64(len(s.revs)):
		return 1<<60 + write // in the future
	}
	return s.revs[write]
}

// writeAt returns the number of the write with a revision.
func (s *twin) writeAt(rev int64) int64 {
	i := sort.Search(len(s.revs), func(i int) bool { return s.revs[i] > rev }) - 1
	if i < 0 || s.revs[i] != rev {
		return unknownOrder
	}
	return int64(i)
}

// mapRevisions replaces all revisions in a message.
func mapRevisions(m protoreflect.Message, convert func(rev int64) int64) {
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case f.IsList() && f.Message() != nil:
			for i := range v.List().Len() {
				mapRevisions(v.List().Get(i).Message(), convert)
			}
		case f.Message() != nil:
			mapRevisions(v.Message(), convert)
		case f.Kind() == protoreflect.Int64Kind && strings.Contains(string(f.Name()), "revision"):
			m.Set(f, protoreflect.ValueOfInt64(convert(v.Int())))
		}
		return true
	})
}

// requestFor returns a request with the revisions of this store.
func requestFor[Q proto.Message](s *twin, q Q) Q {
	own := proto.Clone(q).(Q)
	mapRevisions(own.ProtoReflect(), s.revOf)
	return own
}

// compared returns an answer as text, in the form in which the stores must agree.
func (s *twin) compared(answer proto.Message, err error) string {
	if err != nil {
		return fmt.Sprint(status.Code(err), ": ", status.Convert(err).Message())
	}
	m := proto.Clone(answer)
	s.relateHeaders(m.ProtoReflect())
	mapRevisions(m.ProtoReflect(), s.writeAt)
	return prototext.MarshalOptions{Multiline: true}.Format(m)
}

// relateHeaders replaces the IDs and the term in all headers. Each becomes 1 if it is the same as in the
// store's first answer, so the stores must agree on which are set, and never change them.
func (s *twin) relateHeaders(m protoreflect.Message) {
	if h, ok := m.Interface().(*pb.ResponseHeader); ok {
		for field, first := range map[*uint64]uint64{
			&h.ClusterId: s.first.ClusterId, &h.MemberId: s.first.MemberId, &h.RaftTerm: s.first.RaftTerm,
		} {
			if *field == first {
				*field = min(first, 1)
			}
		}
		return
	}
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case f.IsList() && f.Message() != nil:
			for i := range v.List().Len() {
				s.relateHeaders(v.List().Get(i).Message())
			}
		case f.Message() != nil:
			s.relateHeaders(v.Message())
		}
		return true
	})
}

// hasChanged reports whether a write has changed a key.
func hasChanged(answer proto.Message) bool {
	switch a := answer.(type) {
	case *pb.PutResponse:
		return true
	case *pb.DeleteRangeResponse:
		return a.Deleted > 0
	case *pb.TxnResponse:
		return slices.ContainsFunc(a.Responses, func(op *pb.ResponseOp) bool {
			return op.GetResponsePut() != nil || op.GetResponseDeleteRange().GetDeleted() > 0 ||
				op.GetResponseTxn() != nil && hasChanged(op.GetResponseTxn())
		})
	}
	return false
}

// ask sends a request, and returns the answer for the comparison.
func (s *twin) ask(ctx context.Context, q proto.Message) string {
	var answer interface {
		proto.Message
		GetHeader() *pb.ResponseHeader
	}

	var err error
	s.changeServer()
	switch q := q.(type) {
	case *pb.RangeRequest:
		answer, err = s.kv.Range(ctx, requestFor(s, q))
	case *pb.PutRequest:
		answer, err = s.kv.Put(ctx, requestFor(s, q))
	case *pb.DeleteRangeRequest:
		answer, err = s.kv.DeleteRange(ctx, requestFor(s, q))
	case *pb.TxnRequest:
		answer, err = s.kv.Txn(ctx, requestFor(s, q))
	case *pb.CompactionRequest:
		answer, err = s.kv.Compact(ctx, requestFor(s, q))
	case *pb.LeaseGrantRequest:
		answer, err = s.lease.LeaseGrant(ctx, q)
	case *pb.LeaseRevokeRequest:
		answer, err = s.lease.LeaseRevoke(ctx, q)
	}

	if err == nil && hasChanged(answer) {
		s.revs = append(s.revs, answer.GetHeader().Revision)
	}
	if _, ok := q.(*pb.TxnRequest); ok && isOfState(err) {
		return "refused" // releases of etcd report different ones of several reasons
	}
	return s.compared(answer, err)
}

// isOfState reports whether the state of the keys is the reason why a request failed.
func isOfState(err error) bool {
	return err != nil && slices.Contains([]error{
		rpctypes.ErrKeyNotFound, rpctypes.ErrLeaseNotFound, rpctypes.ErrFutureRev, rpctypes.ErrCompacted,
	}, rpctypes.Error(err))
}

// requests makes random requests.
type requests struct {
	*rand.Rand
	writes int64 // how many there were, about

	linearizable bool // no reads that may lack the latest writes
}

var someKeys = []string{
	"/a", "/a/", "/a/b", "/a-b", "/a.b", "/a/b/c", "/b", "b", "a\x00", "a b", "\x00", "\xff", "\xff\xff", "ü", "z", "{",
}

func (r *requests) pick(some []string) []byte { return []byte(some[r.IntN(len(some))]) }

// oneIn returns true once in n calls, on average.
func (r *requests) oneIn(n int) bool { return r.IntN(n) == 0 }

// keyRange returns a key and the end of a range: none, a prefix, all that follow, or any other one.
func (r *requests) keyRange() (key, end []byte) {
	key = r.pick(someKeys)
	switch r.IntN(6) {
	case 0:
		return key, []byte(clientv3.GetPrefixRangeEnd(string(key)))
	case 1:
		return key, []byte{0}
	case 2:
		return key, r.pick(someKeys)
	case 3:
		return []byte{0}, []byte{0}
	}
	return key, nil
}

// write returns the number of a write, mostly of a recent one.
func (r *requests) write() int64 { return max(r.writes-r.Int64N(12)+1, 1) }

func (r *requests) rangeRequest() *pb.RangeRequest {
	q := &pb.RangeRequest{KeysOnly: r.oneIn(6), CountOnly: r.oneIn(10), Serializable: r.oneIn(8) && !r.linearizable}
	q.Key, q.RangeEnd = r.keyRange()
	if r.oneIn(3) {
		q.Limit = r.Int64N(5)
	}
	if r.oneIn(3) {
		q.SortOrder, q.SortTarget = pb.RangeRequest_SortOrder(r.IntN(3)), pb.RangeRequest_SortTarget(r.IntN(5))
		if q.SortTarget != pb.RangeRequest_KEY { // etcd returns more than 12 keys with equal values in any order
			q.Key, q.RangeEnd = []byte("/"), []byte("b")
		}
	}
	if r.oneIn(4) {
		q.Revision = r.write()
	}

	for _, limit := range []*int64{&q.MinModRevision, &q.MaxModRevision, &q.MinCreateRevision, &q.MaxCreateRevision} {
		if r.oneIn(12) {
			*limit = r.write()
		}
	}
	return q
}

func (r *requests) putRequest() *pb.PutRequest {
	q := &pb.PutRequest{Key: r.pick(someKeys), Value: []byte(fmt.Sprint("value ", r.IntN(6))), PrevKv: r.oneIn(2)}
	if r.oneIn(4) {
		q.Lease = r.Int64N(5)
	}
	if r.oneIn(8) {
		q.IgnoreValue, q.Value = true, nil
	}
	if q.Lease == 0 && r.oneIn(8) {
		q.IgnoreLease = true
	}
	return q
}

func (r *requests) deleteRequest() *pb.DeleteRangeRequest {
	q := &pb.DeleteRangeRequest{PrevKv: r.oneIn(2)}
	q.Key, q.RangeEnd = r.keyRange()
	return q
}

func (r *requests) comparison() *pb.Compare {
	c := &pb.Compare{Result: pb.Compare_CompareResult(r.IntN(4)), Target: pb.Compare_CompareTarget(r.IntN(5))}
	c.Key, c.RangeEnd = r.keyRange()
	switch c.Target {
	case pb.Compare_VERSION:
		c.TargetUnion = &pb.Compare_Version{Version: r.Int64N(4)}
	case pb.Compare_CREATE:
		c.TargetUnion = &pb.Compare_CreateRevision{CreateRevision: r.write() * r.Int64N(2)}
	case pb.Compare_MOD:
		c.TargetUnion = &pb.Compare_ModRevision{ModRevision: r.write() * r.Int64N(2)}
	case pb.Compare_VALUE:
		c.TargetUnion = &pb.Compare_Value{Value: []byte(fmt.Sprint("value ", r.IntN(6)))}
	case pb.Compare_LEASE:
		c.TargetUnion = &pb.Compare_Lease{Lease: r.Int64N(3)}
	}
	return c
}

func (r *requests) txnRequest(depth int) *pb.TxnRequest {
	q := new(pb.TxnRequest)
	for range r.IntN(3) {
		q.Compare = append(q.Compare, r.comparison())
	}
	for _, branch := range []*[]*pb.RequestOp{&q.Success, &q.Failure} {
		for range r.IntN(4) {
			*branch = append(*branch, r.op(depth))
		}
	}
	return q
}

func (r *requests) op(depth int) *pb.RequestOp {
	switch n := r.IntN(8); {
	case n < 3:
		return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: r.rangeRequest()}}
	case n < 6:
		return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: r.putRequest()}}
	case n == 6 && depth > 0:
		return &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: r.txnRequest(depth - 1)}}
	}
	return &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: r.deleteRequest()}}
}

// etcdRefuses reports whether etcd is sure to refuse a transaction that writes a key twice. It
// accepts some of these, such as a put with a deletion of all keys, and Doozer none.
func etcdRefuses(q *pb.TxnRequest) bool {
	return !slices.ContainsFunc(slices.Concat(q.Success, q.Failure), func(op *pb.RequestOp) bool {
		return op.GetRequestTxn() != nil || bytes.Equal(op.GetRequestDeleteRange().GetRangeEnd(), []byte{0})
	})
}

func (r *requests) next() proto.Message {
	switch n := r.IntN(40); {
	case n < 10:
		return r.rangeRequest()
	case n < 20:
		return r.putRequest()
	case n < 24:
		return r.deleteRequest()
	case n < 37:
		q := r.txnRequest(r.IntN(3))
		for _, err := keyspace.WritesOf(q); err != nil && !etcdRefuses(q); _, err = keyspace.WritesOf(q) {
			q = r.txnRequest(2)
		}
		return q
	case n == 37:
		return &pb.LeaseGrantRequest{ID: 1 + r.Int64N(3), TTL: 1000}
	case n == 38:
		return &pb.LeaseRevokeRequest{ID: 1 + r.Int64N(4)}
	}
	return &pb.CompactionRequest{Revision: max(r.writes-r.Int64N(40), 1)}
}

// TestTwin sends the same random requests to an etcd and to Doozer. All answers must be the same,
// apart from the numbers of the revisions.
func TestTwin(t *testing.T) {
	t.Parallel()
	modeltest.Run(t, 1, func(t *testing.T, seed uint64) { compareTwins(t, seed, startServer(t, startNode(t))) })
}

// TestTwinOfCluster does so with a cluster of three nodes, and a doozer-etcd for each. The client
// changes between them.
func TestTwinOfCluster(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	modeltest.Run(t, 1, func(t *testing.T, seed uint64) {
		var servers []string
		for _, n := range startCluster(t) {
			servers = append(servers, startServer(t, n.Addr))
		}
		compareTwins(t, seed, servers...)
	})
}

// The random test does not compare why a transaction was refused, since there can be several reasons.
// Here each transaction has only one.
func TestTwinRefusesTransactions(t *testing.T) {
	t.Parallel()
	ctx := patientContext(t)
	var reasons [2][]string
	for i, addr := range []string{startEtcd(t), startServer(t, startNode(t))} {
		c := dialClient(t, addr)
		old, err := c.Put(ctx, "a", "1")
		assert.Equal(t, nil, err)
		latest, err := c.Put(ctx, "a", "2")
		assert.Equal(t, nil, err)
		_, err = c.Compact(ctx, latest.Header.Revision)
		assert.Equal(t, nil, err)
		for _, op := range []clientv3.Op{
			clientv3.OpPut("none", "", clientv3.WithIgnoreValue()), clientv3.OpPut("a", "", clientv3.WithLease(7)),
			clientv3.OpGet("a", clientv3.WithRev(1<<60)), clientv3.OpGet("a", clientv3.WithRev(old.Header.Revision)),
		} {
			for _, ops := range [][]clientv3.Op{{op}, {clientv3.OpPut("b", ""), op}} {
				_, err := c.Txn(ctx).Then(ops...).Commit()
				assert.T(t, isOfState(err), err)
				reasons[i] = append(reasons[i], err.Error())
			}
		}
	}
	assert.Equal(t, reasons[0], reasons[1])
}

func compareTwins(t *testing.T, seed uint64, servers ...string) {
	ctx := patientContext(t)
	etcd, doozer := dialTwin(t, startEtcd(t)), dialTwin(t, servers...)
	r := &requests{Rand: rand.New(rand.NewPCG(seed, 24)), linearizable: len(servers) > 1}
	for i := range 2000 {
		q := r.next()
		want, got := etcd.ask(ctx, q), doozer.ask(ctx, q)
		if want != got {
			t.Fatalf("seed %d, request %d:\n%s\netcd:\n%s\nDoozer:\n%s", seed, i, prototext.Format(q), want, got)
		}
		r.writes = int64(len(etcd.revs) - 1)
	}
}
