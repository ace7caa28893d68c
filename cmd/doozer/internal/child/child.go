// Package child runs commands for doozer, and treats them as a shell does. Each command has a
// process group of its own, so that all of its processes can be ended. It can use doozer's
// terminal, and stops and continues together with doozer.
//
// There are three kinds of command:
//
//   - RunGiven runs the command that doozer was asked to run, as in "doozer lock /l ./job". It gets
//     the terminal at once, and the signals that doozer receives.
//   - Run runs a step of a verb, such as the command of -reload. It gets the terminal when it asks
//     for it. Signals end the verb, and thereby the command.
//   - RunCheck runs a health check next to the given command. It gets neither.
//
// If doozer is killed, a second process kills the commands: see Runner.UseWatcher.
//
// The package knows no cluster. The files system_*.go have what differs between operating systems.
package child

import (
	"context"
	"os/exec"
	"runtime"
	"sync"
	"syscall"
	"time"

	"github.com/ha/doozer/internal/sys/proc"
)

// defaultGrace is the Grace of a new Runner.
const defaultGrace = 10 * time.Second

// WatcherName is os.Args[0] of the watcher's process. It lacks the word doozer, so that the watcher
// survives when doozer is killed by its name.
const WatcherName = "command-watcher"

// Runner runs commands. HandleSignals must be called before Run or RunGiven. Calls of Run and RunGiven
// must not overlap.
type Runner struct {
	Grace      time.Duration  // how long a command may take to exit before it is killed
	StopSignal syscall.Signal // the signal that asks the command of RunGiven to exit
	Starter    Starter

	// Held, if not nil, returns an error if something that the command needs was lost, such as a
	// lock. A stopped command is not continued then. Held must not block.
	Held func() error
	// Started, if not nil, is called when the command of RunGiven has started. It must not block.
	Started func()

	signals *signals
	watcher *watcher // nil without UseWatcher
}

// Starter starts processes, and waits for them. A program that reaps orphaned processes with a
// proc.Children has to use that as its Starter.
type Starter interface {
	Start(*exec.Cmd) error
	Wait(*exec.Cmd) error
}

// NewRunner returns a Runner that reaps no processes besides its commands.
func NewRunner() *Runner {
	var withoutReaper *proc.Children
	return &Runner{Grace: defaultGrace, StopSignal: syscall.SIGTERM, Starter: withoutReaper}
}

// Run runs a command until it ends. cmd is from exec.CommandContext with ctx. When ctx ends, Run asks
// the processes in the command's group to end, and kills them after r.Grace.
//
// The error is an EndedError, a StartError, or wraps the error of ctx if that ended before the start.
func (r *Runner) Run(ctx context.Context, cmd *exec.Cmd) error { return r.run(ctx, cmd, false) }

// RunGiven runs the user's main command, such as that of "doozer lock", until it ends. Unlike Run, it
// forwards doozer's signals to the command, and stops it with r.StopSignal.
func (r *Runner) RunGiven(ctx context.Context, cmd *exec.Cmd) error { return r.run(ctx, cmd, true) }

func (r *Runner) run(ctx context.Context, cmd *exec.Cmd, given bool) error {
	cmd.WaitDelay = r.Grace
	useOwnGroup(cmd)
	stopSignal := syscall.SIGTERM
	if given {
		stopSignal = r.StopSignal
	}
	var deadline time.Time
	cmd.Cancel = sync.OnceValue(func() error {
		deadline = time.Now().Add(r.Grace)
		r.signals.askedToEnd()
		return askToEnd(cmd.Process, stopSignal)
	})

	defer r.watcher.forgetGroup(cmd)
	err := r.runAttended(cmd, given)
	if cmd.Process != nil && (ctx.Err() != nil || r.signals.wasStopped()) {
		// If the command exited by itself or by a signal, the rest of its group has not been asked to exit
		// yet.
		_ = cmd.Cancel()
		endRest(cmd.Process.Pid, deadline)
	}
	return commandError(cmd, given, err)
}

func (r *Runner) startCommand(cmd *exec.Cmd) error {
	return r.watcher.startWatched(cmd, r.Starter.Start)
}

// runAttended runs a command, and lends it the terminal. The parameter given marks the user's main
// command, as opposed to a hook. That command also receives doozer's signals.
func (r *Runner) runAttended(cmd *exec.Cmd, given bool) (err error) {
	runtime.LockOSThread() // the command dies with the thread that starts it: see dieWithParent
	defer runtime.UnlockOSThread()

	if given {
		err = r.signals.startGiven(cmd, r.startCommand)
	} else {
		err = r.startCommand(cmd)
	}
	if err != nil {
		return err
	}
	takeBack := lendTerminal(cmd.Process.Pid, given, r.Held)
	if given && r.Started != nil {
		r.Started()
	}
	err = r.Starter.Wait(cmd)
	r.signals.commandEnded()
	if sig := takeBack(cmd.ProcessState); sig != nil {
		r.signals.handleSignal(sig)
	}
	return err
}

// RunCheck runs a command from exec.CommandContext, and returns what cmd.Run would. It kills all
// processes in the command's group when the context ends, and those that the command has left
// behind.
func (r *Runner) RunCheck(cmd *exec.Cmd) error {
	useOwnGroup(cmd)
	cmd.Cancel = func() error { return killGroup(cmd.Process) }

	runtime.LockOSThread() // the command dies with the thread that starts it: see dieWithParent
	defer runtime.UnlockOSThread()
	if err := r.startCommand(cmd); err != nil {
		return err
	}
	defer r.watcher.forgetGroup(cmd)
	err := r.Starter.Wait(cmd)
	_ = killGroup(cmd.Process) // an error means that no process is left
	return err
}

// ExecRoom is how much room the kernel has for the arguments and the environment of a program
// (execve(2)).
type ExecRoom struct {
	Each  int // the byte limit for one string, including its terminating zero
	Total int // the byte limit for all strings, including the pointers to them
}
