//go:build unix

package child

import (
	"cmp"
	"os"
	"os/exec"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// useOwnGroup makes a command start in a new process group, which its descendants inherit.
func useOwnGroup(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	dieWithParent(cmd.SysProcAttr)
}

// StopSignals returns the choices for Runner.StopSignal, by name.
func StopSignals() map[string]syscall.Signal {
	return map[string]syscall.Signal{
		"TERM": syscall.SIGTERM, "INT": syscall.SIGINT, "QUIT": syscall.SIGQUIT, "HUP": syscall.SIGHUP,
		"USR1": syscall.SIGUSR1, "USR2": syscall.SIGUSR2, "WINCH": syscall.SIGWINCH, "KILL": syscall.SIGKILL,
		"ABRT": syscall.SIGABRT,
	}
}

// askToEnd sends a signal to all processes in a command's group. It also continues stopped processes, so
// that they receive the signal.
func askToEnd(leader *os.Process, sig syscall.Signal) error {
	adoptOrphans(true)
	if err := syscall.Kill(-leader.Pid, sig); err != nil {
		return err
	}
	return syscall.Kill(-leader.Pid, syscall.SIGCONT)
}

// killGroup kills a command and all processes in its group. An error means that no process is left.
func killGroup(leader *os.Process) error { return syscall.Kill(-leader.Pid, syscall.SIGKILL) }

// passOn sends a signal to a command. SIGINT also goes to the rest of the command's process group, as
// Ctrl-C does: a shell waits for its children before it ends.
func passOn(leader *os.Process, sig os.Signal) error {
	if sig == syscall.SIGINT {
		return syscall.Kill(-leader.Pid, syscall.SIGINT)
	}
	return leader.Signal(sig)
}

// endRest waits until all processes in the group of a command have ended, and kills them after the
// deadline.
func endRest(group int, deadline time.Time) {
	defer adoptOrphans(false)
	for !isGone(group) && time.Now().Before(deadline.Add(killing)) {
		if time.Now().After(deadline) {
			_ = syscall.Kill(-group, syscall.SIGKILL) // an error means that no process is left
		}
		time.Sleep(restPoll)
	}
}

const (
	restPoll = 10 * time.Millisecond
	killing  = time.Second // how long to wait for processes to disappear after SIGKILL
)

// isGone reports whether a process group, whose leader has exited, is empty. It first reaps the exited
// processes that doozer has adopted, since zombies still count as members of the group.
func isGone(group int) bool {
	for pid := 1; pid > 0; {
		pid, _ = syscall.Wait4(-group, nil, syscall.WNOHANG, nil)
	}
	return syscall.Kill(-group, 0) != nil
}

// endSignal returns the signal that ended a command, or nil.
func endSignal(st *os.ProcessState) os.Signal {
	if ws, ok := st.Sys().(syscall.WaitStatus); ok && ws.Signaled() {
		return ws.Signal()
	}
	return nil
}

// passedSignals returns the signals that doozer only forwards to its command. SIGTSTP and SIGCONT are
// not included: terminal_unix.go handles them.
func passedSignals() []os.Signal {
	return append([]os.Signal{syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGWINCH, syscall.SIGALRM, syscall.SIGIO},
		passedHere()...)
}

// SignalName returns the name of a signal, such as SIGKILL.
func SignalName(sig os.Signal) string {
	number, _ := sig.(syscall.Signal)
	return cmp.Or(unix.SignalName(number), sig.String())
}
