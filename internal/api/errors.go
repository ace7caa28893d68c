package api

import (
	"errors"
	"fmt"
	"net/http"

	"github.com/ha/doozer/internal/api/durable"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/services"
	"github.com/ha/doozer/internal/past"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// The errors that a node returns for proposals and reads, in addition to those of the store.
var (
	// ErrReadonly: nothing was proposed or forwarded, so the client can repeat the write at another
	// node.
	ErrReadonly = errors.New("read-only")
	// ErrNotProposed says that a write has timed out waiting for a quorum, and that nothing was written.
	// It matches ErrReadonly.
	ErrNotProposed = fmt.Errorf("%w: %s", ErrReadonly, detailNotProposed)
	// ErrOutcomeUnknown: the write may have happened, or may still happen.
	ErrOutcomeUnknown = errors.New(proto.DetailOutcomeUnknown)
	// ErrNoQuorum: no quorum confirmed the read in time.
	ErrNoQuorum = errors.New(proto.DetailNoQuorum)
)

const (
	detailNotProposed = "no quorum in time, so nothing was written"
	detailStaleStamp  = "the stamp is missing, too old or of another cluster, so this attempt wrote nothing"
)

// ErrNoSession is the error for a request that needs a session which does not exist.
var ErrNoSession = services.ErrNoSession

// ErrFull refuses a client or a watch, because the node has too many. Another node may have room.
var ErrFull = errors.New(proto.DetailNodeFull)

// Problem is how a response reports an error. A *Problem is an error that is reported as it is.
type Problem struct {
	Code   proto.Response_Err
	Detail string
	Status int // the HTTP status code
}

func (p *Problem) Error() string { return p.Code.String() + ": " + p.Detail }

// ownText is a placeholder in the problems table. It means that the response's detail is err.Error().
const ownText = "<the text of the error>"

// problems has one row for each error of the store, of a node and of access control. Without a detail,
// the code says enough. An error without a row has the code OTHER, its own text, and status 400.
//
// An error that arises when the store applies a write also needs a number in store/result_codes.go, to
// reach other nodes. A new code begins in proto/client.proto, and clients learn it in client/errors.go
// and web/static/openapi.json. An error that clients have to distinguish from other errors with the same
// code needs a reason in proto/reasons.go. Errors that only TCP has are in server/errors.go, and those
// that only HTTP has in web/errors.go.
var problems = []struct {
	err    error
	code   proto.Response_Err
	reason proto.Reason
	detail string
	status int
}{
	{errNotUnlisted, proto.Response_OTHER, proto.ReasonNotUnlisted, ownText, http.StatusConflict}, // it wraps others
	{services.ErrReplaced, proto.Response_OTHER, proto.ReasonReplaced, ownText, http.StatusConflict},
	{services.ErrUnusable, proto.Response_OTHER, proto.ReasonUnusable, ownText, http.StatusBadRequest},
	{errDeleted, proto.Response_REV_MISMATCH, "", detailDeleted, http.StatusPreconditionFailed},
	{errForgotten, proto.Response_REV_MISMATCH, "", detailForgotten, http.StatusPreconditionFailed},
	{errSessionChanged, proto.Response_REV_MISMATCH, "", detailSessionChanged, http.StatusPreconditionFailed},
	{ErrLockHeld, proto.Response_OTHER, proto.ReasonLockHeld, ownText, http.StatusLocked},
	{services.ErrLastInstance, proto.Response_OTHER, proto.ReasonLastInstance, ownText, http.StatusConflict},
	{services.ErrUnknownInstance, proto.Response_OTHER, proto.ReasonUnknownInstance, ownText, http.StatusConflict},
	{services.ErrNotDrainable, proto.Response_OTHER, proto.ReasonNotDrainable, ownText, http.StatusConflict},
	{store.ErrRevMismatch, proto.Response_REV_MISMATCH, "", "", http.StatusPreconditionFailed},
	{store.ErrIsDir, proto.Response_ISDIR, "", "", http.StatusConflict},
	{store.ErrNotDir, proto.Response_NOTDIR, "", "", http.StatusConflict},
	{store.ErrNoEnt, proto.Response_NOENT, "", "", http.StatusNotFound},
	{ErrNoSession, proto.Response_NOENT, "", "", http.StatusNotFound},
	{store.ErrRange, proto.Response_RANGE, "", "", http.StatusNotFound},
	{rights.ErrChanged, proto.Response_TOO_LATE, proto.ReasonRightsChanged, proto.DetailRightsChanged, http.StatusGone},
	{errRecovered, proto.Response_TOO_LATE, proto.ReasonRecovered, "", http.StatusGone},
	{store.ErrTooLate, proto.Response_TOO_LATE, "", "", http.StatusGone},
	{store.ErrBadPath, proto.Response_BAD_PATH, "", "", http.StatusBadRequest},
	{ErrNotProposed, proto.Response_READONLY, "", detailNotProposed, http.StatusServiceUnavailable},
	{ErrReadonly, proto.Response_READONLY, "", "", http.StatusServiceUnavailable},
	{store.ErrValueTooLarge, proto.Response_OTHER, proto.ReasonValueTooLarge, proto.DetailValueTooLarge,
		http.StatusRequestEntityTooLarge},
	{store.ErrTxnSteps, proto.Response_OTHER, "", store.ErrTxnSteps.Error(), http.StatusBadRequest},
	{ErrOutcomeUnknown, proto.Response_OTHER, proto.ReasonOutcomeUnknown, proto.DetailOutcomeUnknown,
		http.StatusGatewayTimeout},
	{store.ErrStaleStamp, proto.Response_OTHER, proto.ReasonStaleStamp, detailStaleStamp, http.StatusConflict},
	{ErrNoQuorum, proto.Response_OTHER, proto.ReasonNoQuorum, proto.DetailNoQuorum, http.StatusServiceUnavailable},
	{durable.ErrNoState, proto.Response_OTHER, proto.ReasonNoQuorum, proto.DetailNoQuorum,
		http.StatusServiceUnavailable},
	{errMemory, proto.Response_OTHER, proto.ReasonNodeFull, errMemory.Error(), http.StatusServiceUnavailable},
	{ErrFull, proto.Response_OTHER, proto.ReasonNodeFull, proto.DetailNodeFull, http.StatusServiceUnavailable},
	{errHTTPWatches, proto.Response_OTHER, proto.ReasonNodeFull, errHTTPWatches.Error(), http.StatusServiceUnavailable},
	{past.ErrLarge, proto.Response_OTHER, "", past.ErrLarge.Error(), http.StatusRequestEntityTooLarge},
	{store.ErrQuota, proto.Response_OTHER, proto.ReasonOverQuota, ownText, http.StatusInsufficientStorage},
	{durable.ErrNoJournals, proto.Response_OTHER, proto.ReasonNoJournals, ownText, http.StatusNotImplemented},
	{durable.ErrLate, proto.Response_OTHER, proto.ReasonNotDurable, ownText, http.StatusGatewayTimeout},
	{rights.ErrDenied, proto.Response_OTHER, proto.ReasonDenied, ownText, http.StatusForbidden},
}

// ProblemOf returns the error code, the detail and the HTTP status with which a response reports err.
func ProblemOf(err error) Problem {
	p, _ := Describe(err)
	return p
}

// Describe returns how a response reports an error. If a step of a transaction failed, the detail has
// its number, counted from 1. The reason is empty if the code says all that a program needs.
func Describe(err error) (Problem, proto.Reason) {
	at, ok := errors.AsType[*store.StepError](err)
	if !ok {
		return describeCause(err)
	}
	p, reason := describeCause(at.Err)
	if p.Detail != "" {
		p.Detail = ": " + p.Detail
	}
	p.Detail = fmt.Sprintf("%s%d%s", proto.DetailStep, at.Step+1, p.Detail)
	return p, reason
}

// describeCause is Describe for an error that names no step of a transaction.
func describeCause(err error) (Problem, proto.Reason) {
	for _, row := range problems {
		if !errors.Is(err, row.err) {
			continue
		}
		if letters, ok := errors.AsType[*store.LettersError](err); ok {
			row.detail = letters.Why
		} else if early, ok := errors.AsType[*past.TooLateError](err); ok {
			row.detail = early.Error()
		} else if recovered, ok := errors.AsType[*RecoveryError](err); ok {
			row.detail = recovered.Error()
		} else if place, ok := errors.AsType[*ctl.PlaceError](err); ok {
			row.detail = place.Error()
		} else if row.detail == ownText {
			row.detail = err.Error()
		}
		return Problem{row.code, row.detail, row.status}, row.reason
	}

	if r, ok := errors.AsType[*reasonedProblem](err); ok {
		return *r.Problem, r.reason
	}
	if p, ok := errors.AsType[*Problem](err); ok {
		return *p, ""
	}
	return Problem{proto.Response_OTHER, err.Error(), http.StatusBadRequest}, ""
}

// WithReason returns an error that is reported as p with a reason. It is for the errors that only
// TCP or only HTTP has.
func WithReason(reason proto.Reason, p *Problem) error { return &reasonedProblem{p, reason} }

type reasonedProblem struct {
	*Problem
	reason proto.Reason
}

// IsRefusal reports whether a request has failed because of its client's permissions, a quota, or a
// limit on clients or watches.
func IsRefusal(err error) bool {
	return errors.Is(err, rights.ErrDenied) || errors.Is(err, store.ErrQuota) || errors.Is(err, ErrFull) ||
		errors.Is(err, errConnWatches) || errors.Is(err, errHTTPWatches)
}

// TryAgain returns the Problem for a temporary condition. Its code makes clients retry.
func TryAgain(why string) *Problem {
	return &Problem{proto.Response_READONLY, why, http.StatusServiceUnavailable}
}
