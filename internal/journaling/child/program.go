package child

import (
	"errors"
	"os/exec"

	"github.com/ha/doozer/internal/sys/proc"
)

// ProgramName is the name of the program that the children run.
const ProgramName = "doozer-backup"

// Program says how to start doozer-backup.
type Program struct {
	Find      func() (string, error) // returns the program's path
	Env       []string               // the environment of each child
	Children  *proc.Children         // starts the children, and waits for them
	ExitUsage int                    // the program's exit status for a wrong command line
	StandIn   StandIn                // if not nil, it runs in place of a process
}

// isOtherRelease reports whether a child has ended with err because it is of another release than
// the node. Such a program refuses the command line.
func (p Program) isOtherRelease(err error) bool {
	exit, ok := errors.AsType[*exec.ExitError](err)
	return ok && exit.ExitCode() == p.ExitUsage
}
