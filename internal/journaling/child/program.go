package child

import "github.com/ha/doozer/internal/sys/proc"

// ProgramName is the name of the program that the children run.
const ProgramName = "doozer-backup"

// Program says how to start doozer-backup.
type Program struct {
	Find      func() (string, error) // returns its path
	Env       []string               // its environment
	Children  *proc.Children         // starts it, and waits for it
	ExitUsage int                    // its exit status if the command line is wrong
	StandIn   StandIn                // if not nil, it runs in place of a process
}
