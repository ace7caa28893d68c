package keyspace

import (
	"context"
	"errors"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/sys/wait"
)

// IsTemporary reports whether a request to the cluster may succeed later.
func IsTemporary(err error) bool {
	return errors.Is(err, client.ErrOutcomeUnknown) || errors.Is(err, client.ErrReadonly) ||
		errors.Is(err, client.ErrFull) ||
		errors.Is(err, client.ErrNoQuorum) ||
		errors.Is(err, client.ErrUnreachable)
}

// ErrPortFull is the answer for api.ErrFull.
var ErrPortFull = status.Error(codes.Unavailable,
	"node full: this port has too many clients or watches; see doozer help doc/etcd-api.md#limits")

// PastError returns the error of a read at a revision that the client has chosen. The nodes no
// longer have all revisions.
func PastError(err error) error {
	if errors.Is(err, client.ErrTooLate) {
		return rpctypes.ErrGRPCCompacted
	}
	return err
}

// GRPCError returns the error that etcd's clients expect for an error of the cluster. It returns
// errors of gRPC unchanged.
func GRPCError(err error) error {
	if _, ok := status.FromError(err); ok {
		return err
	}
	for _, e := range answers {
		if errors.Is(err, e.cause) {
			return e.answer
		}
	}

	switch {
	case errors.Is(err, client.ErrBadPath):
		return status.Errorf(codes.InvalidArgument, "the key is too long: %v", err)
	case IsTemporary(err), errors.Is(err, client.ErrTooLate): // the latest revision is gone: clients can repeat this
		return status.Errorf(codes.Unavailable, "%v", err)
	}
	return status.Errorf(codes.Unknown, "%v", err)
}

// answers are the errors of etcd for those of the cluster.
var answers = []struct{ cause, answer error }{
	{context.Canceled, rpctypes.ErrGRPCCanceled},
	{context.DeadlineExceeded, rpctypes.ErrGRPCDeadlineExceeded},
	{client.ErrPermission, rpctypes.ErrGRPCPermissionDenied},
	{api.ErrFull, ErrPortFull},
	{client.ErrQuota, rpctypes.ErrGRPCNoSpace},
	{client.ErrValueTooLarge, rpctypes.ErrGRPCRequestTooLarge},
	{client.ErrOutcomeUnknown, rpctypes.ErrGRPCTimeoutDueToConnectionLost},
}

// The reads for the answer to a request that was applied are repeated for this time, and with this
// pause.
const (
	answerWithin = 10 * time.Second
	answerPause  = 50 * time.Millisecond
)

// readAfter reads what the answer to a request needs that was applied at revision rev, and repeats
// that after temporary errors. Clients repeat requests that fail with Unavailable. Therefore no
// error here has that code, and each begins with a text that says what was applied.
func readAfter(ctx context.Context, applied string, rev int64, read func() error) error {
	for end := time.Now().Add(answerWithin); ; {
		err := read()
		switch {
		case err == nil:
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		case status.Code(GRPCError(err)) != codes.Unavailable, time.Now().After(end):
			return status.Errorf(codes.Unknown, applied+": %v", rev, err)
		}
		wait.Sleep(ctx, answerPause)
	}
}
