package main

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
	exitData       = 65  // invalid input
	exitRefused    = 73  // it would cost the quorum
	exitLost       = 75  // the session was lost, or the lock, leadership or registration
	exitLocked     = 76  // another process has the lock, or is the leader
	exitNotDurable = 77  // the write was applied, but is not known to be on disk
	exitLate       = 124 // the time limit passed
	exitNoRun      = 126 // a command cannot be run
	exitNoCommand  = 127 // there is no such command
	exitOther      = 127 // none of these
)

// usageError says what is wrong with the command line.
type usageError = cli.UsageError

// exitError is an error with an exit status of its own. If it has no text, nothing is printed.
type exitError struct {
	status int
	error
}

func (e exitError) Unwrap() error { return e.error }

// lateError says that the time limit of -t has passed, and what took so long, without Go's words
// for a deadline.
func lateError(err error) error {
	what := strings.TrimSuffix(": "+err.Error(), ": "+context.DeadlineExceeded.Error())
	return exitError{exitLate, errors.New("the time limit passed" + what)}
}

// inTime marks err if the time limit caused it.
func inTime(ctx context.Context, err error) error {
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() != nil {
		return lateError(err)
	}
	return err
}

// reportError prints err as one line, unless it has no text, and returns its exit status.
func reportError(stderr io.Writer, err error) int {
	if err == nil {
		return 0
	}

	refused, ok := errors.AsType[*client.Error](err)
	isBareBadPath := ok && refused.Is(client.ErrBadPath) && refused.Detail == ""
	if isBareBadPath && !errors.As(err, new(advisedError)) {
		err = fmt.Errorf(`%w (a path begins with "/", ends with a name, and each name has one or more letters, digits or . - _ : @ %% + ,)`,
			err)
	}
	cli.Report(stderr, "doozer", err)
	return exitStatus(err)
}

func exitStatus(err error) int {
	var refused *client.Error
	var own exitError
	var ended child.EndedError
	var unstarted child.StartError
	switch {
	case errors.As(err, &ended):
		return ended.Status
	case errors.As(err, &unstarted) && unstarted.IsNotFound():
		return exitNoCommand
	case errors.As(err, &unstarted):
		return exitNoRun
	case errors.As(err, &own):
		return own.status
	case errors.As(err, new(usageError)):
		return cli.ExitUsage

	case errors.As(err, new(validate.Error)):
		return exitData
	case errors.Is(err, context.DeadlineExceeded):
		return exitLate
	case errors.Is(err, cli.ErrInterrupted), errors.Is(err, context.Canceled):
		return cli.ExitInterrupted
	case errors.Is(err, client.ErrNotDurable):
		return exitNotDurable
	case errors.As(err, &refused):
		return int(refused.Code)
	case errors.Is(err, client.ErrUnreachable), errors.Is(err, client.ErrLost), errors.Is(err, client.ErrNoCluster):
		return cli.ExitUnreachable
	case errors.Is(err, client.ErrSessionLost), errors.Is(err, client.ErrLockLost), errors.Is(err, client.ErrReplaced):
		return exitLost
	case isIO(err):
		return cli.ExitIO
	}
	return exitOther
}

// endedBy returns the signal by which doozer has to end after err: the one that interrupted it, or
// that ended the command that it was given. It is nil if there was none.
func (inv *invocation) endedBy(err error) os.Signal {
	var command child.EndedError
	if errors.As(err, &command) && command.IsGiven && command.Signal != nil {
		return command.Signal
	}
	var doozer proc.Interrupted
	if err != nil && exitStatus(err) == cli.ExitInterrupted && errors.As(context.Cause(inv.life), &doozer) {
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

// nameRequest replaces the request in a refusal by the one that the user has made. The client names
// the request that it has sent, and for a lock what that request was for.
func nameRequest(what string, err error) error {
	for inner := errors.Unwrap(err); inner != nil &&
		strings.HasSuffix(err.Error(), ": "+inner.Error()); inner = errors.Unwrap(inner) {
		if refused, ok := inner.(*client.Error); ok {
			return fmt.Errorf("%s: %w", what, refused)
		}
	}
	return err
}

// nameVerb puts the verb that the user has typed in the place of the request that has failed:
// "set /a: no quorum" becomes "put /a: no quorum".
func nameVerb(verb string, err error) error {
	for call := err; call != nil; call = firstCause(call) {
		args, cause := cutRequest(call)
		if cause == nil {
			continue
		}
		for inner := cause; inner != nil; _, inner = cutRequest(inner) { // "mirror /a: watch /a: ..."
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
	if _, isLocal := err.(*fs.PathError); isLocal || cause == nil { // such as "stat conf: ..."
		return "", nil
	}
	call, isPrefix := strings.CutSuffix(err.Error(), ": "+cause.Error())
	request, _, _ := strings.Cut(call, " ")
	_, isRequest := proto.Request_Verb_value[strings.ToUpper(request)]
	isRequest = isRequest || request == "mirror" || request == "election"
	if !isPrefix || !isRequest || request == "access" { // a failed login is the same for all verbs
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

// errorLike returns an error with the exit status of a node's refusal, and a text of its own.
func errorLike(refusal *client.Error, format string, args ...any) error {
	return exitError{int(refusal.Code), fmt.Errorf(format, args...)}
}

// mismatchf returns an error with the exit status of a revision mismatch. Its text says what
// exists.
func mismatchf(format string, args ...any) error {
	return errorLike(client.ErrRevMismatch, format, args...)
}

// orInterrupted returns cli.ErrInterrupted if a signal has ended doozer, and otherwise err.
func (inv *invocation) orInterrupted(err error) error {
	if inv.life.Err() != nil {
		return cli.ErrInterrupted
	}
	return err
}

// interruptionError returns the reason why ctx has ended, or nil.
func interruptionError(ctx context.Context) error {
	if ctx.Err() == context.Canceled {
		return cli.ErrInterrupted
	}
	return ctx.Err()
}
