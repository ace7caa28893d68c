//go:build !unix

package child

import (
	"os"
	"os/exec"
	"syscall"
	"time"
)

// useOwnGroup does nothing: there are no process groups here.
func useOwnGroup(*exec.Cmd) {}

// askToEnd kills: a command cannot be asked here.
func askToEnd(leader *os.Process, _ syscall.Signal) error { return leader.Kill() }

// killGroup kills a command alone.
func killGroup(leader *os.Process) error { return leader.Kill() }

// passOn sends a signal to a command.
func passOn(leader *os.Process, sig os.Signal) error { return leader.Signal(sig) }

// lendTerminal does nothing here: all processes share the terminal.
func lendTerminal(int, bool, func() error) (takeBack func(*os.ProcessState) os.Signal) {
	return func(*os.ProcessState) os.Signal { return nil }
}

// passedSignals is empty: a process receives no such signals here.
func passedSignals() []os.Signal { return nil }

func endRest(int, time.Time) {}

// endSignal is nil: a signal ends no process here.
func endSignal(*os.ProcessState) os.Signal { return nil }

// StopSignals returns the choices for Runner.StopSignal, by name. Each one kills here.
func StopSignals() map[string]syscall.Signal {
	return map[string]syscall.Signal{"TERM": syscall.SIGTERM, "KILL": syscall.SIGKILL}
}
