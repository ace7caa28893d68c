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
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/proc"
)

// Exit statuses besides the protocol's error codes, which go from 1 to 22,
// and 127.
const (
	exitUsage       = cli.ExitUsage
	exitData        = 65 // invalid input
	exitUnreachable = cli.ExitUnreachable
	exitRefused     = 73 // it would cost the quorum
	exitIO          = cli.ExitIO
	exitLost        = 75  // the session was lost, or the lock, leadership or registration
	exitLocked      = 76  // another process has the lock, or is the leader
	exitNotDurable  = 77  // the write was applied, but is not known to be on disk
	exitLate        = 124 // the time limit passed
	exitNoRun       = 126 // a command cannot be run
	exitNoCommand   = 127 // there is no such command
	exitOther       = 127 // none of these
	exitInterrupted = cli.ExitInterrupted
)

// usageError says what is wrong with the command line.
type usageError = cli.UsageError

// dataError says what is wrong with the input.
type dataError string

func (e dataError) Error() string { return string(e) }

// exitError is an error with an exit status of its own, such as that of a command.
type exitError struct {
	status int
	err    error // nil: nothing is printed
}

func (e exitError) Error() string {
	if e.err == nil {
		return fmt.Sprint("exit status ", e.status)
	}
	return e.err.Error()
}

func (e exitError) Unwrap() error { return e.err }

// signalError says that a signal has ended the command that doozer was asked to run. Doozer ends by the same signal.
type signalError struct{ os.Signal }

func (e signalError) Error() string { return fmt.Sprint("exit status ", proc.Status(e.Signal)) }

// lateError says that the time limit of -t has passed.
type lateError struct{ err error }

// Error says what took so long, without Go's words for a deadline.
func (e lateError) Error() string {
	what := strings.TrimSuffix(": "+e.err.Error(), ": "+context.DeadlineExceeded.Error())
	return "the time limit passed" + what
}

// inTime marks err if the time limit caused it.
func inTime(ctx context.Context, err error) error {
	if err != nil && errors.Is(err, context.DeadlineExceeded) && ctx.Err() != nil {
		return lateError{err}
	}
	return err
}

// reportError prints err as one line, unless it has no text, and returns its exit status.
func reportError(stderr io.Writer, err error) int {
	if err == nil {
		return 0
	}
	if own, ok := err.(exitError); ok && own.err == nil {
		return own.status
	}
	if own, ok := err.(signalError); ok {
		return proc.Status(own.Signal)
	}
	if refused := (*client.Error)(nil); errors.As(err, &refused) && refused.Is(client.ErrBadPath) && refused.Detail == "" {
		err = fmt.Errorf(`%w (a path begins with "/", and its names have letters, digits and . - _ : @ %% + ,)`, err)
	}
	cli.Report(stderr, "doozer", err)
	return exitStatus(err)
}

func exitStatus(err error) int {
	var refused *client.Error
	var own exitError
	switch {
	case errors.As(err, &own):
		return own.status
	case errors.As(err, new(usageError)):
		return exitUsage
	case errors.Is(err, errRefused):
		return exitRefused
	case errors.As(err, new(dataError)):
		return exitData
	case errors.As(err, new(lateError)), errors.Is(err, context.DeadlineExceeded):
		return exitLate
	case errors.Is(err, cli.ErrInterrupted), errors.Is(err, context.Canceled):
		return exitInterrupted
	case errors.Is(err, client.ErrNotDurable):
		return exitNotDurable
	case errors.As(err, &refused):
		return int(refused.Code)
	case errors.Is(err, client.ErrUnreachable), errors.Is(err, client.ErrLost), errors.Is(err, client.ErrNoCluster):
		return exitUnreachable
	case errors.Is(err, client.ErrSessionLost), errors.Is(err, client.ErrLockLost), errors.Is(err, client.ErrReplaced):
		return exitLost
	case isIO(err):
		return exitIO
	}
	return exitOther
}

// isIO reports whether a file, or standard input or output, failed.
func isIO(err error) bool {
	for _, e := range []error{io.ErrShortWrite, io.ErrUnexpectedEOF, io.ErrClosedPipe, fs.ErrClosed} {
		if errors.Is(err, e) {
			return true
		}
	}
	return errors.As(err, new(*fs.PathError)) || errors.As(err, new(*os.LinkError)) || errors.As(err, new(syscall.Errno))
}

// nameRequest replaces the request in a refusal by the one that the user has made. The client names the request that it
// has sent, and for a lock what that request was for.
func nameRequest(what string, err error) error {
	for inner := errors.Unwrap(err); inner != nil && strings.HasSuffix(err.Error(), ": "+inner.Error()); inner = errors.Unwrap(inner) {
		if refused, ok := inner.(*client.Error); ok {
			return fmt.Errorf("%s: %w", what, refused)
		}
	}
	return err
}

// badName returns an error with the exit status of a bad path. It is for names that are valid in the tree, but not for
// a file in a folder or for a slot.
func badName(text string) error {
	return exitError{int(client.ErrBadPath.Code), errors.New(text)}
}

// mismatchError returns an error with the exit status of a revision mismatch. The text says what exists.
func mismatchError(text string) error {
	return exitError{int(client.ErrRevMismatch.Code), errors.New(text)}
}

// tooLateError returns an error with the exit status of a revision that no node has any longer.
func tooLateError(text string) error {
	return exitError{int(client.ErrTooLate.Code), errors.New(text)}
}

// mostProblems is the number of errors that are printed.
const mostProblems = 10

// problems collects the errors of several files. The first one decides the exit status.
type problems struct {
	told []error
	more int // how many there are beside those
}

// add adds a problem, if there is one.
func (p *problems) add(err error) {
	switch {
	case err == nil:
	case len(p.told) < mostProblems:
		p.told = append(p.told, err)
	default:
		p.more++
	}
}

// err returns all problems as one error, or nil.
func (p *problems) err() error {
	if len(p.told) == 0 {
		return nil
	}
	return p
}

func (p *problems) Error() string {
	texts := make([]string, len(p.told))
	for i, err := range p.told {
		texts[i] = err.Error()
	}
	if p.more > 0 {
		texts = append(texts, fmt.Sprintf("and %d more", p.more))
	}
	return strings.Join(texts, "; ")
}

func (p *problems) Unwrap() error { return p.told[0] }

// interruptionError returns the reason why ctx has ended, or nil.
func interruptionError(ctx context.Context) error {
	if ctx.Err() == context.Canceled {
		return cli.ErrInterrupted
	}
	return ctx.Err()
}
