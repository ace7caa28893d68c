package keyspace

import (
	"testing"

	"github.com/bmizerany/assert"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// A transaction that the gateway evaluates also deletes the keys that are put between its evaluation and its
// commit, as its response says.
func TestEvaluatedDeletionOfLateKeys(t *testing.T) {
	t.Parallel()
	ctx := patientContext(t)
	addr, s := serveKeys(t, startNode(t))
	c := dialClient(t, addr)
	deletion := func(key, end string) *pb.RequestOp {
		q := &pb.DeleteRangeRequest{Key: []byte(key), RangeEnd: []byte(end)}
		return &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: q}}
	}
	q := &pb.TxnRequest{Success: []*pb.RequestOp{
		{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte("/other")}}},
		deletion("/late/key", ""),
		deletion("/late/range/", "/late/range0"),
		deletion("/late/range/key", ""),
		deletion("/late/key", ""),
	}}
	e := &evaluation{before: s.Store.Latest(ctx), outcomes: make(outcomes)}
	assert.Equal(t, nil, e.compare(q))
	_, err := e.answer(q)
	assert.Equal(t, nil, err)

	commitOps(ctx, t, c, clientv3.OpPut("/late/key", "x"), clientv3.OpPut("/late/range/key", "x"))
	rev, err := s.Store.commit(ctx, &e.newProposal().Txn)
	assert.Equal(t, nil, err)
	answer, err := s.Store.answerApplied(ctx, rev, q, e.outcomes)
	assert.Equal(t, nil, err)
	var deleted []int64
	for _, op := range answer.Responses[1:] {
		deleted = append(deleted, op.GetResponseDeleteRange().GetDeleted())
	}
	assert.Equal(t, []int64{1, 1, 0, 0}, deleted)

	left, err := c.Get(ctx, "/late/", clientv3.WithPrefix(), clientv3.WithCountOnly())
	assert.Equal(t, nil, err)
	assert.Equal(t, int64(0), left.Count)
}
