package keyspace

import (
	"fmt"
	"testing"

	"github.com/bmizerany/assert"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/proto"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

// TestDuplicateAmongManyKeys nests transactions, so that one request has far more keys than maxOps.
// A comparison of each key with all others would take billions of steps.
func TestDuplicateAmongManyKeys(t *testing.T) {
	testenv.SkipIfRace(t)
	keys := 0
	var nest func(depth int) *pb.RequestOp
	nest = func(depth int) *pb.RequestOp {
		if depth == 0 {
			keys++
			put := &pb.PutRequest{Key: fmt.Append(nil, keys)}
			return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}}
		}
		q := new(pb.TxnRequest)
		for range MaxOps / 3 {
			q.Success = append(q.Success, nest(depth-1))
		}
		return &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: q}}
	}

	q := nest(3).GetRequestTxn()
	assert.T(t, proto.Size(q) < MaxRequest)
	assert.Equal(t, nil, checkOps(q, MaxOps))
	_, err := WritesOf(q)
	assert.Equal(t, nil, err)

	keys = 0
	q.Success = append(q.Success, nest(0))
	_, err = WritesOf(q)
	assert.Equal(t, rpctypes.ErrGRPCDuplicateKey, err)
}
