package conn

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// Errors of connections. Package client exports and documents them under the same names.
var (
	ErrUnreachable  = errors.New("no node can be reached")
	ErrLost         = errors.New("connection lost")
	ErrClosed       = errors.New("closed")
	ErrOtherCluster = errors.New("the revision is from a cluster that another cluster has replaced")
	ErrOtherJournal = errors.New("the node does not use this journal")
)

var errMoved = fmt.Errorf("%w: moved to a better node", ErrLost)

// Refusal is the content of a node's refusal.
type Refusal struct {
	Code   proto.Response_Err
	Reason proto.Reason
	Detail string
	At     int64  // the revision that the node sent with the refusal
	User   string // the user whose request was refused, or ""

	WrongSecret bool   // the node refused the secret itself, not just the request
	Root        string // with WrongSecret, the id that the node's cluster had before any recovery
}

// Refusals lets this package create and recognize values of client.Error. That type is declared in package
// client, because programs name it, print it and look up its methods there.
type Refusals struct {
	New  func(Refusal) error
	Find func(error) (_ Refusal, ok bool) // returns the first refusal that an error is or wraps

	// The targets for errors.Is. Each is the variable of package client with the same name after "Err" or "err".
	BadPath, Full, NoJournals, NoQuorum, NotDurable, OldNodes, Other, OutcomeUnknown                error
	Permission, Readonly, Recovered, RevMismatch, RightsChanged, StaleStamp, TooLate, ValueTooLarge error
}

// errs does not change after the initialization of package client.
var errs Refusals

// SetRefusals must be called before anything else in this package. Package client calls it from its init.
func SetRefusals(r Refusals) { errs = r }

// decodeRefusal returns the error in the answer to a request of user.
func decodeRefusal(a *proto.Answer, user string) error {
	return errs.New(Refusal{Code: a.ErrCode, Reason: proto.Reason(a.Reason), Detail: string(a.Detail), At: a.At, User: user})
}

// IsAnswer reports whether err is an answer of a node.
func IsAnswer(err error) bool {
	_, ok := errs.Find(err)
	return ok
}

// IsAny reports whether err matches one of the targets.
func IsAny(err error, targets ...error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}

// IsUnknown reports whether a write may have happened, or may still happen.
func IsUnknown(err error) bool { return errors.Is(err, errs.OutcomeUnknown) }

// UnknownOutcome marks err as the error of a write that may have happened.
func UnknownOutcome(err error) error { return fmt.Errorf("%w: %w", errs.OutcomeUnknown, err) }

// CallError adds the verb and path of a request to its error.
func CallError(verb proto.Request_Verb, path string, err error) error {
	if verb == proto.Request_LIST {
		verb = proto.Request_WALK // the name of the method
	}
	what := strings.ToLower(verb.String())
	if path != "" {
		what += " " + path
		isGlob := verb == proto.Request_WALK || verb == proto.Request_WAIT || verb == proto.Request_WATCH
		if verb != proto.Request_CHECKIN { // its path is only a name
			err = ExplainBadPath(err, path, isGlob)
		}
	}
	return fmt.Errorf("%s: %w", what, err)
}

// ExplainBadPath adds the cause to a node's refusal of a path or a glob, which has only the code.
func ExplainBadPath(err error, path string, isGlob bool) error {
	if refusal, ok := errs.Find(err); !ok || refusal.Code != proto.Response_BAD_PATH {
		return err
	}
	cause := store.CheckPath(path)
	if isGlob {
		_, cause = store.CompileGlob(path)
	}
	if bad, ok := errors.AsType[*store.PathError](cause); ok {
		return fmt.Errorf("%w: %s", err, bad.Why)
	}
	return err
}
