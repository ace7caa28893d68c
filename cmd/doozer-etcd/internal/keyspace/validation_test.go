package keyspace

import (
	"fmt"
	"math/rand/v2"
	"slices"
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

// The joined ranges of a transaction's deletions have the same keys as the single ones.
func TestJoinedDeletions(t *testing.T) {
	rng, keys := rand.New(rand.NewPCG(1, 2)), []string{"", "a", "a\x00", "ab", "b", "c", "d", "e"}
	for range 2000 {
		w, all := &writes{puts: map[string]bool{}}, []Range(nil)
		for range rng.IntN(5) {
			r := Range{keys[1+rng.IntN(len(keys)-1)], keys[rng.IntN(len(keys))]}
			all = append(all, r)
			w.add(&writes{deleted: []Range{r}})
		}
		for _, key := range keys {
			assert.Equal(t, slices.ContainsFunc(all, func(r Range) bool { return r.Contains(key) }), w.deletes(key), all, key)
		}
	}
}
