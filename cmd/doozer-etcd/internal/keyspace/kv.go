package keyspace

import (
	"context"
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer-etcd/internal/reads"
)

// kvServer implements etcd's KV service.
type kvServer struct {
	pb.UnimplementedKVServer
	*Store
	maxOps int // the limit on operations in a transaction
	guard  *leaseGuard
}

func (s *kvServer) Range(ctx context.Context, q *pb.RangeRequest) (*pb.RangeResponse, error) {
	if err := checkRange(q); err != nil {
		return nil, err
	}
	return build(ctx, func() (*pb.RangeResponse, error) {
		v := s.viewFor(ctx, q)
		answer, err := (&evaluation{before: v}).doRange(q)
		if err != nil {
			return nil, err
		}
		answer.Header = v.Header(answer.Header.Revision)
		return answer, nil
	})
}

// viewFor returns the view from which a request reads.
func (s *kvServer) viewFor(ctx context.Context, q *pb.RangeRequest) *View {
	if q.Serializable {
		return s.Local(ctx)
	}
	return s.Latest(ctx)
}

func (s *kvServer) Put(ctx context.Context, q *pb.PutRequest) (*pb.PutResponse, error) {
	if err := checkPut(q); err != nil {
		return nil, err
	}
	isBlind := !q.PrevKv && !q.IgnoreValue && !q.IgnoreLease
	if granted := s.guard.grantRev(q.Lease); granted != 0 && isBlind {
		unchanged := new(client.Txn).Check(s.Dir.SessionFile(q.Lease), granted)
		if answer, err := s.putBlindly(ctx, unchanged, q); !errors.Is(err, client.ErrRevMismatch) {
			return answer, err
		}
		s.guard.forgetGrant(q.Lease)
	}
	if err := s.guard.checkAttach(ctx, q.Lease); err != nil {
		return nil, err
	}
	if isBlind {
		var t client.Txn
		if q.Lease != 0 {
			s.Dir.requireUnsealed(&t, q.Lease)
		}
		if answer, err := s.putBlindly(ctx, &t, q); !errors.Is(err, client.ErrRevMismatch) {
			return answer, err
		}
	}

	op := &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: q}}
	answer, err := s.Execute(ctx, &pb.TxnRequest{Success: []*pb.RequestOp{op}})
	if err != nil {
		return nil, err
	}
	put := answer.Responses[0].GetResponsePut()
	put.Header = answer.Header
	return put, nil
}

// putBlindly writes a key without reading its previous state. t has the check of the lease, if there is one.
// The error is client.ErrRevMismatch if that check fails.
func (s *kvServer) putBlindly(ctx context.Context, t *client.Txn, q *pb.PutRequest) (*pb.PutResponse, error) {
	s.Dir.AddPut(t, string(q.Key), q.Value, q.Lease)
	rev, err := s.commit(ctx, t)
	return &pb.PutResponse{Header: s.Header(rev)}, err
}

func (s *kvServer) DeleteRange(ctx context.Context, q *pb.DeleteRangeRequest) (*pb.DeleteRangeResponse, error) {
	if err := checkDelete(q); err != nil {
		return nil, err
	}
	execute := s.deleteBlindly
	if q.PrevKv || s.Dir.isAlwaysEmpty(RangeOf(q.Key, q.RangeEnd)) {
		execute = s.Execute
	}

	op := &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: q}}
	answer, err := execute(ctx, &pb.TxnRequest{Success: []*pb.RequestOp{op}})
	if err != nil {
		return nil, err
	}
	deleted := answer.Responses[0].GetResponseDeleteRange()
	deleted.Header = answer.Header
	return deleted, nil
}

// deleteBlindly is Execute for a single deletion without PrevKv. It reads nothing if the node tells how many
// keys it has deleted.
func (s *kvServer) deleteBlindly(ctx context.Context, q *pb.TxnRequest) (*pb.TxnResponse, error) {
	rev, deleted, err := s.commitDeletion(ctx, &newProposal(s.Dir, q, nil).Txn)
	if err != nil {
		return nil, err
	}
	if deleted == 0 {
		return s.answerApplied(ctx, rev, q, nil)
	}
	op := &pb.ResponseOp_ResponseDeleteRange{ResponseDeleteRange: &pb.DeleteRangeResponse{Deleted: int64(deleted)}}
	return &pb.TxnResponse{Header: s.Header(rev), Responses: []*pb.ResponseOp{{Response: op}}}, nil
}

func (s *kvServer) Txn(ctx context.Context, q *pb.TxnRequest) (*pb.TxnResponse, error) {
	if err := checkOps(q, s.maxOps); err != nil {
		return nil, err
	}
	if _, err := WritesOf(q); err != nil {
		return nil, err
	}
	if err := s.guard.checkTxn(ctx, q); err != nil {
		return nil, err
	}
	return s.Execute(ctx, q)
}

func (s *kvServer) Compact(ctx context.Context, q *pb.CompactionRequest) (*pb.CompactionResponse, error) {
	rev, err := s.Store.Compact(ctx, q.Revision)
	return &pb.CompactionResponse{Header: s.Header(rev)}, err
}

// maxAttempts limits how often a transaction starts again because others changed the keys on which
// its outcome depends.
const maxAttempts = 1000

// Execute runs an etcd transaction optimistically. It assumes that all comparisons succeed, and commits
// them together with the success branch. If the cluster finds that a comparison fails, Execute commits
// the negated comparison together with the failure branch. So concurrent writes of keys can delay a
// transaction only if they reverse the result of a comparison each time.
//
// The few transactions that cannot be expressed in this way are evaluated in the gateway first. They
// commit if the keys that they read have not changed since. Execute fails after maxAttempts attempts.
func (s *Store) Execute(ctx context.Context, q *pb.TxnRequest) (*pb.TxnResponse, error) {
	expected := make(outcomes)
	for range maxAttempts {
		p := newProposal(s.Dir, q, expected)
		if !p.writes {
			answer, changes, err := s.evaluate(ctx, q, expected)
			if changes == nil {
				return answer, err
			}
			p = changes
		}
		if p.Len() > client.MostSteps {
			return nil, status.Errorf(codes.InvalidArgument,
				"%s: the transaction needs %d steps in Doozer, and the limit is %d",
				rpctypes.ErrorDesc(rpctypes.ErrGRPCTooManyOps), p.Len(), client.MostSteps)
		}

		rev, err := s.commit(ctx, &p.Txn)
		if err == nil {
			return s.answerApplied(ctx, rev, q, expected)
		}
		if !errors.Is(err, client.ErrRevMismatch) {
			return nil, err
		}

		step, _ := client.FailedStep(err)
		switch {
		case step >= p.checks:
			if err := s.unseal(ctx, p.leases[step]); err != nil {
				return nil, err
			}
			continue
		case p.evaluated: // a key that the evaluation read has changed; evaluate again
			continue
		case expected[q] != allHold: // the comparison that was expected to fail has succeeded
			expected[q] = allHold
		default:
			expected[q] = step + 1
		}

		if at, ok := client.FailedAt(err); ok && expected.onlyReads(q) {
			// Answer from the revision at which the comparison failed. That revision can leave the history while
			// the read waits for its turn. Nothing is written yet, so the transaction then starts again.
			if answer, err := s.answerFrom(ctx, at, 0, q, expected); !errors.Is(err, client.ErrTooLate) {
				return answer, err
			}
		}
	}

	return nil, status.Errorf(codes.Unavailable,
		"other clients changed the keys of this request %d times before it could be applied: try again", maxAttempts)
}

// evaluate evaluates a transaction at the latest revision, and stores its comparisons' results in o. It returns the
// response if the transaction changes nothing, and otherwise the proposal for its changes.
func (s *Store) evaluate(ctx context.Context, q *pb.TxnRequest, o outcomes) (answer *pb.TxnResponse, p *proposal, err error) {
	answer, err = build(ctx, func() (*pb.TxnResponse, error) {
		reads.Of(ctx).LimitRanges()
		e := &evaluation{before: s.Latest(ctx), outcomes: o}
		if err := e.compare(q); err != nil {
			return nil, err
		}
		answer, err := e.answer(q)
		if err != nil || !e.hasChanges() {
			return answer, err
		}
		p = e.newProposal()
		return nil, nil
	})
	return answer, p, err
}

// answerFrom builds the response to a transaction from the keys at revision before. committed is the revision of the
// transaction, or 0.
func (s *Store) answerFrom(ctx context.Context, before, committed int64, q *pb.TxnRequest, o outcomes) (*pb.TxnResponse, error) {
	return build(ctx, func() (*pb.TxnResponse, error) {
		reads.Of(ctx).LimitRanges()
		return (&evaluation{before: s.asOf(ctx, before), rev: committed, outcomes: o}).answer(q)
	})
}

// answerApplied builds the response to a transaction that was committed at revision rev. It runs after
// the commit, and reads from the history at rev-1, so it needs no lock.
func (s *Store) answerApplied(ctx context.Context, rev int64, q *pb.TxnRequest, o outcomes,
) (answer *pb.TxnResponse, err error) {
	const applied = "the request was applied at revision %d, but the data for its response cannot be read"
	err = readAfter(ctx, applied, rev, func() (err error) {
		answer, err = s.answerFrom(ctx, rev-1, rev, q, o)
		return PastError(err)
	})
	return answer, err
}
