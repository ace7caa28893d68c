package child

import (
	"errors"
	"os/exec"
)

// isOtherRelease reports whether a child has ended with err because it is of another release than
// the node. Such a program refuses the command line.
func (p Program) isOtherRelease(err error) bool {
	exit, ok := errors.AsType[*exec.ExitError](err)
	return ok && exit.ExitCode() == p.ExitUsage
}
