package client

import (
	"errors"
	"fmt"

	"github.com/ha/doozer/client/internal/conn"
	"github.com/ha/doozer/proto"
)

// Error is a node's refusal. Compare errors with errors.Is: see [Error.Is].
type Error struct {
	Code   proto.Response_Err
	Reason proto.Reason // the cause, if the code has several; often empty
	Detail string       // more information for people; often empty

	at          int64  // the revision that the node sent with its refusal: see FirstKept and FailedAt
	user        string // the user that was denied, or ""
	wrongSecret bool   // the node refused the secret itself, not just the request
	// root is the id that the refusing cluster had before any recovery. It is set only if wrongSecret is
	// true, and is "" if unknown.
	root string
}

// Refusals of a node. After all of them except ErrOutcomeUnknown and ErrNotDurable, nothing was
// written. Test for ErrOutcomeUnknown first: such an error can match others, too.
var (
	// the write may have happened, or may still happen: see Client.Settle
	ErrOutcomeUnknown = otherRefusal(proto.ReasonOutcomeUnknown, proto.DetailOutcomeUnknown)
	// the write was applied, but is not known to be on disk: see Client.Durable
	ErrNotDurable = otherRefusal(proto.ReasonNotDurable, proto.DetailNotDurable)

	// Later, or at another node, the same request may succeed.
	// the node reaches no majority, is stopping, or has too much to do
	ErrReadonly = &Error{Code: proto.Response_READONLY}
	ErrNoQuorum = otherRefusal(proto.ReasonNoQuorum, proto.DetailNoQuorum) // the node reaches no majority
	ErrFull     = otherRefusal(proto.ReasonNodeFull, proto.DetailNodeFull) // too many clients or watches
	// a quota is used up, which the detail names: make space first
	ErrQuota = otherRefusal(proto.ReasonOverQuota, proto.DetailOverQuota)
	// the request needs release 1.12.0, and no node that answers has it: upgrade the nodes first
	ErrOldNodes = &Error{Code: proto.Response_OTHER, Reason: proto.ReasonOldNodes}

	// The state of the tree does not allow the request: read again.
	ErrRevMismatch = &Error{Code: proto.Response_REV_MISMATCH} // the file has changed, or a check failed
	ErrTooLate     = &Error{Code: proto.Response_TOO_LATE}     // the node no longer has that revision
	ErrNoEnt       = &Error{Code: proto.Response_NOENT}        // there is no such file
	ErrNotDir      = &Error{Code: proto.Response_NOTDIR}       // a file is where a directory has to be
	ErrIsDir       = &Error{Code: proto.Response_ISDIR}        // a directory is where a file has to be
	// the write would take a lock from a program that may still run: see Holder
	ErrLockHeld = &Error{Code: proto.Response_OTHER, Reason: proto.ReasonLockHeld}

	// The request is wrong, or not allowed.
	ErrPermission = otherRefusal(proto.ReasonDenied, proto.DetailDenied) // the secret is missing or insufficient
	// a durable write needs journals, and the cluster has none
	ErrNoJournals    = otherRefusal(proto.ReasonNoJournals, proto.DetailNoJournals)
	ErrValueTooLarge = otherRefusal(proto.ReasonValueTooLarge, proto.DetailValueTooLarge)
	// no caller could connect to the address of a registration
	ErrUnusable    = otherRefusal(proto.ReasonUnusable, "the address is unusable")
	ErrBadPath     = &Error{Code: proto.Response_BAD_PATH}
	ErrMissingArg  = &Error{Code: proto.Response_MISSING_ARG}
	ErrRange       = &Error{Code: proto.Response_RANGE}        // a number is out of range
	ErrTagInUse    = &Error{Code: proto.Response_TAG_IN_USE}   // two open requests of a connection have the same tag
	ErrUnknownVerb = &Error{Code: proto.Response_UNKNOWN_VERB} // the node does not know the request

	ErrOther = &Error{Code: proto.Response_OTHER} // matches all errors that have no code of their own: see their text
)

// ErrWrongSecret matches an [ErrPermission] by which a node has refused the secret itself, and not
// a request that the secret does not allow.
var ErrWrongSecret = errors.New("wrong secret")

func otherRefusal(reason proto.Reason, detail string) *Error {
	return &Error{Code: proto.Response_OTHER, Reason: reason, Detail: detail}
}

// errStaleStamp is a node's answer if it cannot tell whether an earlier attempt has happened. This
// attempt has written nothing.
var errStaleStamp = &Error{Code: proto.Response_OTHER, Reason: proto.ReasonStaleStamp}

// errRecovered means that a watch cannot continue across a recovery of the cluster. Every node would
// refuse it.
var errRecovered = &Error{
	Code: proto.Response_TOO_LATE, Reason: proto.ReasonRecovered, Detail: proto.DetailRecovered,
}

// ErrRightsChanged ends a watch when its user may read other files among those that it watches than before.
// Every node would refuse to continue the watch. The error also matches [ErrTooLate].
var ErrRightsChanged = &Error{
	Code: proto.Response_TOO_LATE, Reason: proto.ReasonRightsChanged, Detail: proto.DetailRightsChanged,
}

// Errors of connections.
var (
	ErrUnreachable = conn.ErrUnreachable // no node can be reached
	ErrLost        = conn.ErrLost        // connection lost; if a write may have happened, ErrOutcomeUnknown matches too
	ErrClosed      = conn.ErrClosed      // the client, watch, mirror or registration was closed
)

// ErrOtherCluster means that the client has moved to another cluster since a request began, or
// since it received the revision in the request. For example, all nodes were down, and an empty
// cluster was started at their addresses. Or the address list of the client names nodes of two
// clusters. The error also matches [ErrTooLate], or [ErrRevMismatch] for a write. The write was not
// sent.
var ErrOtherCluster = conn.ErrOtherCluster

// Error returns the code in words, and the detail.
func (e *Error) Error() string {
	text, known := codeTexts[e.Code]
	if !known {
		text = fmt.Sprintf("error %d", int32(e.Code))
	}
	switch {
	case e.Detail == "":
		return text
	case e.Is(ErrValueTooLarge):
		return e.Detail + " (2 MiB at most)"
	case e.user != "":
		return e.Detail + " for the user " + e.user
	case e.Code == proto.Response_OTHER:
		return e.Detail
	}
	return text + ": " + e.Detail
}

// Is reports whether target is an *Error with the same code and cause. For the variables of this
// package, and for a target without a detail, the reason decides. Any other target, and an error
// without a reason, is compared by its detail: see [proto.HasDetail].
// The refusal of a watch from before a recovery also matches [ErrOtherCluster].
func (e *Error) Is(target error) bool {
	switch target {
	case ErrWrongSecret:
		return e.wrongSecret
	case ErrOtherCluster:
		target = errRecovered
	}

	t, ok := target.(*Error)
	switch {
	case !ok || t.Code != e.Code:
		return false
	case t.Detail != "" && (e.Reason == "" || !t.standsForReason()):
		return proto.HasDetail(e.Detail, t.Detail)
	case t.Reason == proto.ReasonOutcomeUnknown && e.Reason == proto.ReasonNotDurable:
		return true
	}
	return t.Reason == "" || t.Reason == e.Reason
}

// standsForReason reports whether e is one of the package's sentinel errors that match every error with
// the same Reason.
func (e *Error) standsForReason() bool {
	switch e {
	case ErrOutcomeUnknown, ErrNotDurable, ErrNoQuorum, ErrFull, ErrQuota, ErrPermission, ErrNoJournals,
		ErrValueTooLarge, ErrUnusable, errRecovered, ErrRightsChanged:
		return true
	}
	return false
}

// FirstKept returns the lowest revision that the node could have read, or that a watch could have
// begun with, if err is [ErrTooLate]. ok is false for other errors, and if the refusal names no
// revision.
func FirstKept(err error) (rev int64, ok bool) { return revisionOf(err, true) }

// FailedAt returns the revision of the tree whose state caused a write to be refused, for example with
// [ErrRevMismatch]. A program can then read that same state. ok is false for other errors, and if the
// refusal names no revision.
func FailedAt(err error) (rev int64, ok bool) { return revisionOf(err, false) }

// revisionOf returns the revision that came with a refusal. If tooLate is set, it accepts only
// ErrTooLate. Otherwise it accepts any other refusal.
func revisionOf(err error, tooLate bool) (rev int64, ok bool) {
	e, ok := errors.AsType[*Error](err)
	if !ok || (e.Code == ErrTooLate.Code) != tooLate {
		return 0, false
	}
	return e.at, e.at > 0
}

// codeTexts has the codes of refusals in words.
var codeTexts = map[proto.Response_Err]string{
	proto.Response_TAG_IN_USE:   "tag in use",
	proto.Response_UNKNOWN_VERB: "unknown verb",
	proto.Response_READONLY:     "read only",
	proto.Response_TOO_LATE:     "too late: the node no longer has that revision",
	proto.Response_REV_MISMATCH: "revision mismatch",
	proto.Response_BAD_PATH:     "bad path",
	proto.Response_MISSING_ARG:  "missing argument",
	proto.Response_RANGE:        "out of range",
	proto.Response_NOTDIR:       "not a directory",
	proto.Response_ISDIR:        "is a directory",
	proto.Response_NOENT:        "no such file or directory",
	proto.Response_OTHER:        "other error",
}

func init() {
	conn.SetRefusals(conn.Refusals{
		New: newError, Find: findRefusal,

		BadPath: ErrBadPath, Full: ErrFull, NoJournals: ErrNoJournals, NoQuorum: ErrNoQuorum, NotDurable: ErrNotDurable,
		OldNodes: ErrOldNodes, Other: ErrOther, OutcomeUnknown: ErrOutcomeUnknown, Permission: ErrPermission,
		Readonly: ErrReadonly, Recovered: errRecovered, RevMismatch: ErrRevMismatch, RightsChanged: ErrRightsChanged,
		StaleStamp: errStaleStamp, TooLate: ErrTooLate, ValueTooLarge: ErrValueTooLarge,
	})
}

// newError returns the [*Error] for a refusal that the connection has received. Only a denial names the user.
func newError(r conn.Refusal) error {
	e := &Error{Code: r.Code, Reason: r.Reason, Detail: r.Detail, at: r.At, wrongSecret: r.WrongSecret, root: r.Root}
	if e.Is(ErrPermission) {
		e.user = r.User
	}
	return e
}

// findRefusal returns the content of the first [*Error] that err is or wraps.
func findRefusal(err error) (_ conn.Refusal, ok bool) {
	e, ok := errors.AsType[*Error](err)
	if !ok {
		return conn.Refusal{}, false
	}
	return conn.Refusal{
		Code: e.Code, Reason: e.Reason, Detail: e.Detail, At: e.at, User: e.user, WrongSecret: e.wrongSecret, Root: e.root,
	}, true
}
