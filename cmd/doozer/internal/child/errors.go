package child

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"strings"

	"github.com/ha/doozer/internal/sys/proc"
)

// EndedError says that a command ended with an exit status other than 0.
type EndedError struct {
	Status int       // the exit status, as a shell reports it
	Signal os.Signal // the signal that killed the command, or nil
	// IsGiven is true for the user's main command, as opposed to a hook. The error then has no text,
	// because the command prints its own errors.
	IsGiven bool

	name string
}

func (e EndedError) Error() string {
	if e.IsGiven {
		return ""
	}
	return fmt.Sprintf("%.200s: exit status %d", e.name, e.Status)
}

// StartError says that a command did not start.
type StartError struct{ error }

// Unwrap returns the error of package exec.
func (e StartError) Unwrap() error { return e.error }

// IsNotFound reports whether there is no such command. Otherwise it exists, and cannot be run.
func (e StartError) IsNotFound() bool {
	return errors.Is(e.error, exec.ErrNotFound) || errors.Is(e.error, fs.ErrNotExist)
}

// commandError returns an error if a command did not start, or did not end with status 0.
func commandError(cmd *exec.Cmd, given bool, err error) error {
	name, st := strings.Join(cmd.Args, " "), cmd.ProcessState
	switch {
	case err == nil:
		return nil
	case st != nil && !st.Success():
		return EndedError{Status: endStatus(st), Signal: endSignal(st), IsGiven: given, name: name}
	case st != nil:
		return nil // exec reports an error after a cancellation, even if the exit status is 0
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("%.200s: %w", name, err)
	}
	return StartError{err}
}

// endStatus returns a command's exit status as a shell reports it.
func endStatus(st *os.ProcessState) int {
	if sig := endSignal(st); sig != nil {
		return proc.Status(sig)
	}
	return st.ExitCode()
}
