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

// askToEnd kills the command, because this system has no signal for a graceful stop.
func askToEnd(leader *os.Process, _ syscall.Signal) error { return leader.Kill() }

// killGroup kills only the command's own process, because this system has no process groups.
func killGroup(leader *os.Process) error { return leader.Kill() }

// passOn sends a signal to a command.
func passOn(leader *os.Process, sig os.Signal) error { return leader.Signal(sig) }

// lendTerminal does nothing here: all processes share the terminal.
func lendTerminal(int, bool, func() error) (takeBack func(*os.ProcessState) os.Signal) {
	return func(*os.ProcessState) os.Signal { return nil }
}

// passedSignals returns nil: this system has no further signals to forward to a command.
func passedSignals() []os.Signal { return nil }

func endRest(int, time.Time) {}

// endSignal returns nil: on this system, processes are not terminated by signals.
func endSignal(*os.ProcessState) os.Signal { return nil }

// StopSignals returns the choices for Runner.StopSignal, by name. On this system, each choice kills the
// command at once.
func StopSignals() map[string]syscall.Signal {
	return map[string]syscall.Signal{"TERM": syscall.SIGTERM, "KILL": syscall.SIGKILL}
}

// SignalName returns the name of a signal.
func SignalName(sig os.Signal) string { return sig.String() }
