package keyspace

import (
	"context"
	"errors"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer-etcd/internal/reads"
	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/supported"
	"github.com/ha/doozer/internal/sys/wait"
)

// IsTemporary reports whether a request to the cluster may succeed later.
func IsTemporary(err error) bool {
	return errors.Is(err, client.ErrOutcomeUnknown) || errors.Is(err, client.ErrReadonly) ||
		errors.Is(err, client.ErrFull) ||
		errors.Is(err, client.ErrNoQuorum) ||
		errors.Is(err, client.ErrUnreachable)
}

// ErrPortFull is the gRPC error that clients get if the gateway has reached its limit on clients or
// watches (api.ErrFull).
var ErrPortFull = status.Error(codes.Unavailable,
	"node full: this port has too many clients or watches; see doozer help doc/limits.md#etcds-api")

// PastError converts the error of a read at a past revision: client.ErrTooLate becomes etcd's
// "compacted" error. Other errors are returned unchanged.
func PastError(err error) error {
	if errors.Is(err, client.ErrTooLate) {
		return rpctypes.ErrGRPCCompacted
	}
	return err
}

// GRPCError returns the error that etcd's clients expect for an error of the cluster. It returns
// errors of gRPC unchanged.
func GRPCError(err error) error {
	if errors.Is(err, reads.ErrTooLarge) { // without the context that the client library adds
		return reads.ErrTooLarge
	}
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
	// Here ErrTooLate means that the latest revision left the history during the request, so the client
	// can retry. After a TooOldError, another gateway may use a supported node.
	case IsTemporary(err), errors.Is(err, client.ErrTooLate), errors.As(err, new(*supported.TooOldError)):
		return status.Errorf(codes.Unavailable, "%v", err)
	}
	return status.Errorf(codes.Unknown, "%v", err)
}

// answers maps Doozer's errors to the etcd errors that clients receive.
var answers = []struct{ cause, answer error }{
	{context.Canceled, rpctypes.ErrGRPCCanceled},
	{context.DeadlineExceeded, rpctypes.ErrGRPCDeadlineExceeded},
	{client.ErrPermission, rpctypes.ErrGRPCPermissionDenied},
	{api.ErrFull, ErrPortFull},
	{client.ErrQuota, rpctypes.ErrGRPCNoSpace},
	{client.ErrValueTooLarge, rpctypes.ErrGRPCRequestTooLarge},
	{client.ErrOutcomeUnknown, rpctypes.ErrGRPCTimeoutDueToConnectionLost},
}

// answerWithin is how long readAfter retries the reads for the response to a committed write.
// answerPause is the delay between attempts.
const (
	answerWithin = 10 * time.Second
	answerPause  = 50 * time.Millisecond
)

// readAfter calls read to build the response to a write that was committed at revision rev, and retries
// after temporary errors. It never returns the code Unavailable, since clients would then repeat the
// write. Unless ctx has ended, its error begins with applied, a format string for rev that says what was
// committed.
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
