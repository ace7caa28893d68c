package subcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"syscall"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/child"
	"github.com/ha/doozer/cmd/doozer/internal/validate"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/sys/proc"
	"github.com/ha/doozer/proto"
)

// Exit statuses besides those of package cli and the protocol's error codes (1 to 22, and 127).
const (
	ExitData        = 65  // invalid input
	ExitRefused     = 73  // a membership change was refused, as when it would cost the quorum
	ExitLost        = 75  // the session was lost, or the lock, leadership or registration
	ExitLocked      = 76  // another process has the lock, or is the leader
	ExitNotDurable  = 77  // the write was applied, but is not known to be on disk
	ExitRejected    = 78  // -wait: a mirror rejects the files
	ExitBehind      = 79  // -wait: the time is up
	ExitUnconfirmed = 80  // -wait: nobody follows the files, or not all followers can confirm them
	ExitLate        = 124 // the time limit passed
	ExitNoRun       = 126 // a command cannot be run
	exitNoCommand   = 127 // there is no such command
	ExitOther       = 127 // any other error
)

// UsageError says what is wrong with the command line.
type UsageError = cli.UsageError

// ExitError is an error with an exit status of its own. If it has no text, nothing is printed.
type ExitError struct {
	Status int
	Err    error
}

func (e ExitError) Error() string { return e.Err.Error() }

func (e ExitError) Unwrap() error { return e.Err }

// advised is an error that names a command to try, so it needs no further hint.
type advised interface{ Advice() string }

// LateError returns the error for an expired -t. It keeps the text of err, without "context deadline
// exceeded".
func LateError(err error) error {
	what := strings.TrimSuffix(": "+err.Error(), ": "+context.DeadlineExceeded.Error())
	return ExitError{ExitLate, errors.New("the time limit passed" + what)}
}

// InTime returns "the time limit passed", with the exit status ExitLate, if the deadline of ctx caused
// err. Otherwise it returns err.
func InTime(ctx context.Context, err error) error {
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() != nil {
		return LateError(err)
	}
	return err
}

// ReportError prints err as one line, unless it has no text, and returns its exit status.
func ReportError(stderr io.Writer, err error) int {
	if err == nil {
		return 0
	}

	refused, ok := errors.AsType[*client.Error](err)
	isBareBadPath := ok && refused.Is(client.ErrBadPath) && refused.Detail == ""
	if isBareBadPath && !errors.As(err, new(advised)) {
		err = fmt.Errorf(`%w (a path begins with "/", ends with a name, and each name has one or more letters, digits or . - _ : @ %% + ,)`,
			err)
	}
	cli.Report(stderr, "doozer", err)
	return ExitStatus(err)
}

// ReportError is like the function ReportError. But with -o json, the line of a refusal is a JSON object.
func (inv *Invocation) ReportError(err error) int {
	if err == nil || inv.Format != InJSON || err.Error() == "" {
		return ReportError(inv.Errs, err)
	}
	switch status := ExitStatus(err); status {
	case int(client.ErrRevMismatch.Code), cli.ExitUsage, ExitData:
		cli.ReportAsJSON(inv.Errs, err, status)
		return status
	}
	return ReportError(inv.Errs, err)
}

// ExitStatus returns the exit status for an error that is not nil.
func ExitStatus(err error) int {
	var refused *client.Error
	var own ExitError
	var ended child.EndedError
	var unstarted child.StartError
	switch {
	case errors.As(err, &ended):
		return ended.Status
	case errors.As(err, &unstarted) && unstarted.IsNotFound():
		return exitNoCommand
	case errors.As(err, &unstarted):
		return ExitNoRun
	case errors.As(err, &own):
		return own.Status
	case errors.As(err, new(UsageError)):
		return cli.ExitUsage

	case errors.As(err, new(validate.Error)):
		return ExitData
	case errors.Is(err, context.DeadlineExceeded):
		return ExitLate
	case errors.Is(err, cli.ErrInterrupted), errors.Is(err, context.Canceled):
		return cli.ExitInterrupted
	case errors.Is(err, client.ErrNotDurable):
		return ExitNotDurable
	case errors.As(err, &refused):
		return int(refused.Code)
	case errors.Is(err, client.ErrUnreachable), errors.Is(err, client.ErrLost), errors.Is(err, client.ErrNoCluster):
		return cli.ExitUnreachable
	case errors.Is(err, client.ErrSessionLost), errors.Is(err, client.ErrLockLost), errors.Is(err, client.ErrReplaced):
		return ExitLost
	case isIO(err):
		return cli.ExitIO
	}
	return ExitOther
}

// EndedBy returns the signal by which doozer has to end after err: the one that interrupted it, or
// that ended the command that it was given. It is nil if there was none.
func (inv *Invocation) EndedBy(err error) os.Signal {
	var command child.EndedError
	if errors.As(err, &command) && command.IsGiven && command.Signal != nil {
		return command.Signal
	}
	var doozer proc.Interrupted
	if err != nil && ExitStatus(err) == cli.ExitInterrupted && errors.As(context.Cause(inv.Life), &doozer) {
		return doozer.Signal
	}
	return nil
}

// isIO reports whether a file, or standard input or output, failed.
func isIO(err error) bool {
	for _, e := range []error{io.ErrShortWrite, io.ErrUnexpectedEOF, io.ErrClosedPipe, fs.ErrClosed} {
		if errors.Is(err, e) {
			return true
		}
	}
	return errors.As(err, new(*fs.PathError)) || errors.As(err, new(*os.LinkError)) ||
		errors.As(err, new(syscall.Errno))
}

// NameRequest replaces the prefixes of a node's error with the command that the user typed, such as "ls
// /a". The client's own prefixes name internal requests, which the user may not recognize.
func NameRequest(what string, err error) error {
	for inner := errors.Unwrap(err); inner != nil &&
		strings.HasSuffix(err.Error(), ": "+inner.Error()); inner = errors.Unwrap(inner) {
		if refused, ok := inner.(*client.Error); ok {
			return fmt.Errorf("%s: %w", what, refused)
		}
	}
	return err
}

// NameVerb puts the verb that the user has typed in the place of the request that has failed: "set /a:
// no quorum" becomes "put /a: no quorum". It also removes the number of a transaction step, unless the
// verb is txn.
func NameVerb(verb string, err error) error {
	err = nameRequestOf(verb, err)
	if verb != "txn" {
		return cli.WithoutStep(err)
	}
	return err
}

func nameRequestOf(verb string, err error) error {
	for call := err; call != nil; call = firstCause(call) {
		args, cause := cutRequest(call)
		if cause == nil {
			continue
		}
		// Skip nested requests, as in "mirror /a: watch /a: ...".
		for inner := cause; inner != nil; _, inner = cutRequest(inner) {
			cause = inner
		}
		return rewordedError{strings.Replace(err.Error(), call.Error(), verb+args+": "+cause.Error(), 1), err}
	}
	return err
}

// firstCause is errors.Unwrap, also for an error that wraps several.
func firstCause(err error) error {
	if several, ok := err.(interface{ Unwrap() []error }); ok && len(several.Unwrap()) > 0 {
		return several.Unwrap()[0]
	}
	return errors.Unwrap(err)
}

// cutRequest splits an error of the client, "<request><args>: <cause>". For others, cause is nil.
func cutRequest(err error) (args string, cause error) {
	cause = errors.Unwrap(err)
	if _, isLocal := err.(*fs.PathError); isLocal || cause == nil { // a local "stat conf: ..." only looks like a request
		return "", nil
	}
	call, isPrefix := strings.CutSuffix(err.Error(), ": "+cause.Error())
	request, _, _ := strings.Cut(call, " ")
	_, isRequest := proto.Request_Verb_value[strings.ToUpper(request)]
	isRequest = isRequest || request == "mirror" || request == "election"
	if !isPrefix || !isRequest || request == "access" { // "access" is the login, whose error is not specific to a verb
		return "", nil
	}
	return call[len(request):], cause
}

// rewordedError is an error with another text.
type rewordedError struct {
	text string
	err  error
}

func (e rewordedError) Error() string { return e.text }

func (e rewordedError) Unwrap() error { return e.err }

// ErrorLike returns an error with the exit status of a node's refusal, and a text of its own.
func ErrorLike(refusal *client.Error, format string, args ...any) error {
	return ExitError{int(refusal.Code), fmt.Errorf(format, args...)}
}

// Mismatchf returns an error with a formatted text, and the exit status of a revision mismatch.
func Mismatchf(format string, args ...any) error {
	return ErrorLike(client.ErrRevMismatch, format, args...)
}

// OrInterrupted returns cli.ErrInterrupted if a signal has ended doozer, and otherwise err.
func (inv *Invocation) OrInterrupted(err error) error {
	if inv.Life.Err() != nil {
		return cli.ErrInterrupted
	}
	return err
}

// InterruptionError returns the reason why ctx has ended, or nil.
func InterruptionError(ctx context.Context) error {
	if ctx.Err() == context.Canceled {
		return cli.ErrInterrupted
	}
	return ctx.Err()
}
