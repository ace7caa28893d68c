package main

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/ha/doozer/cmd/doozer-etcd/internal/reads"
	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/test/extremes"
	"github.com/ha/doozer/internal/test/kit/virtual"
)

// These tests use the clients of extremes_crowds_test.go, with fixed choices.

// runWithLargeKeys runs a test in virtual time, with 2 MB of keys.
func runWithLargeKeys(t *testing.T, test func(*crowdPlay)) {
	virtual.Run(t, func(t *testing.T) {
		p := startCrowdPlay(t, extremes.Start(t, 1), 0)
		p.keys, p.valueBytes = 4, 500_000
		p.writeKeys()
		test(p)
	})
}

// startBurst makes 40 clients send a request, and read at the given rate.
func (p *crowdPlay) startBurst(method string, q proto.Message, isJSON bool, rate int) *crowd {
	calls := crowdCalls()
	cr := &crowd{
		crowdPlay: p, call: calls[slices.IndexFunc(calls, func(c crowdCall) bool { return c.method == method })],
		request: func([]byte, int64) proto.Message { return q }, isJSON: isJSON, width: 40, perConn: 1, names: 1, rate: rate,
	}
	assert.Equal(p.t, nil, cr.start())
	time.Sleep(100 * time.Millisecond)
	return cr
}

func wholeRange() *pb.RangeRequest {
	return &pb.RangeRequest{Key: crowdKey(0), RangeEnd: crowdKey(100)}
}

// The reads of a burst wait for their turns, while the cheap calls of the same user pass. Afterwards no memory stays reserved.
func TestBurstsOfReadsTakeTurns(t *testing.T) {
	t.Parallel()
	runWithLargeKeys(t, func(p *crowdPlay) {
		t, ledger := p.t, &p.gateway.port.limits.Ledger
		put, err := pb.NewKVClient(p.heavy).Put(p.heavy.ctx, &pb.PutRequest{Key: []byte("leader/1"), Value: make([]byte, 1_000_000)})
		assert.Equal(t, nil, err)
		read := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: wholeRange()}}
		past := &pb.WatchCreateRequest{Key: []byte("leader/1"), StartRevision: put.Header.Revision}
		for _, burst := range []struct {
			method string
			q      proto.Message
			isJSON bool
		}{
			{pb.Watch_Watch_FullMethodName, &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: past}}, false},
			{pb.KV_Range_FullMethodName, wholeRange(), false},
			{pb.KV_Range_FullMethodName, wholeRange(), true},
			{pb.KV_RangeStream_FullMethodName, wholeRange(), false},
			{pb.KV_Txn_FullMethodName, &pb.TxnRequest{Success: []*pb.RequestOp{read}}, false},
			{v3electionpb.Election_Observe_FullMethodName, &v3electionpb.LeaderRequest{Name: []byte("leader")}, false},
		} {
			before := ledger.Used()
			cr := p.startBurst(burst.method, burst.q, burst.isJSON, stopped)
			assert.T(t, ledger.WaitingReads() > cr.width/2, burst.method, ledger.WaitingReads())
			assert.T(t, ledger.Used() < crowdMemory/2, burst.method, ledger.Used())
			assert.Equal(t, nil, p.heavy.runErrands("cheap"), burst.method)
			cr.close()
			time.Sleep(time.Second)
			assert.Equal(t, before, ledger.Used(), burst.method)
		}
	})
}

// Slow readers take longer than a stalled one may, and all finish.
func TestSlowReadersOfRangesFinish(t *testing.T) {
	t.Parallel()
	runWithLargeKeys(t, func(p *crowdPlay) {
		cr := p.startBurst(pb.KV_Range_FullMethodName, &pb.RangeRequest{Key: crowdKey(0), RangeEnd: crowdKey(2)}, false, 60<<10)
		defer cr.close()
		for slices.ContainsFunc(cr.members, func(m *member) bool { return m.open.Load() > 0 }) && cr.failure.Load() == nil {
			time.Sleep(time.Second)
		}
		assert.Equal(p.t, nil, cr.awaitAnswers())
		assert.T(p.t, cr.received.Load() > 40*1_000_000, cr.received.Load())
	})
}

// Clients that read nothing are disconnected, so that the other reads of their user get a turn.
func TestStalledReadersMakeRoom(t *testing.T) {
	t.Parallel()
	runWithLargeKeys(t, func(p *crowdPlay) {
		defer p.startBurst(pb.KV_Range_FullMethodName, wholeRange(), false, stopped).close()
		begun := time.Now()
		got, err := pb.NewKVClient(p.heavy).Range(p.heavy.ctx, wholeRange())
		assert.Equal(p.t, []any{4, nil, int64(1)}, []any{len(got.GetKvs()), err, p.heavy.dials.Load()})
		assert.T(p.t, time.Since(begun) >= api.StallTime, time.Since(begun))
	})
}

// A call that has written nothing does not depend on the history while it waits for its turn.
func TestWaitingReadsOutlastTheHistory(t *testing.T) {
	t.Parallel()
	runWithLargeKeys(t, func(p *crowdPlay) {
		defer p.startBurst(pb.KV_Range_FullMethodName, wholeRange(), false, stopped).close()
		var (
			reading          sync.WaitGroup
			got              *pb.RangeResponse
			txn              *pb.TxnResponse
			rangeErr, txnErr error
		)
		reading.Go(func() { got, rangeErr = pb.NewKVClient(p.heavy).Range(p.heavy.ctx, wholeRange()) })
		reading.Go(func() {
			txn, txnErr = pb.NewKVClient(p.heavy).Txn(p.heavy.ctx, &pb.TxnRequest{
				Compare: []*pb.Compare{{Key: crowdKey(0), Target: pb.Compare_MOD, TargetUnion: &pb.Compare_ModRevision{}}},
				Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: crowdKey(0)}}}},
				Failure: []*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{RequestRange: wholeRange()}}},
			})
		})
		time.Sleep(100 * time.Millisecond)
		for range 3 {
			p.writeKeys()
		}
		reading.Wait()
		assert.Equal(p.t, nil, errors.Join(rangeErr, txnErr))
		for _, kvs := range [][]*mvccpb.KeyValue{got.Kvs, txn.Responses[0].GetResponseRange().Kvs} {
			assert.T(p.t, len(kvs) == p.keys && kvs[0].ModRevision == p.firstRev, len(kvs))
		}
	})
}

func TestTransactionCannotMultiplyItsResponse(t *testing.T) {
	t.Parallel()
	runWithLargeKeys(t, func(p *crowdPlay) {
		for _, differ := range []bool{false, true} {
			q := new(pb.TxnRequest)
			for i := range 20 {
				r := wholeRange()
				if differ {
					r.RangeEnd = fmt.Append(r.RangeEnd, i)
				}
				q.Success = append(q.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: r}})
			}
			_, err := pb.NewKVClient(p.heavy).Txn(p.heavy.ctx, q)
			assert.Equal(p.t, status.Convert(reads.ErrTooLarge).Message(), status.Convert(err).Message())
		}
	})
}
