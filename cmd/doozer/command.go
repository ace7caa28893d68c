package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/sys/proc"
)

// childGrace is how long a command has to end, once it was asked to, by default.
const childGrace = 10 * time.Second

// runCommand runs a command until it ends. When ctx ends, it asks the command and all processes
// that it has started to end, and kills them after inv.grace. Its error has the exit status of the
// command.
func (inv *invocation) runCommand(ctx context.Context, argv, env []string, stdin io.Reader) error {
	if err := inv.out.Flush(); err != nil {
		return err
	}
	cmd := inv.newCommand(ctx, argv, env)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = stdin, inv.stdout, inv.errs
	cmd.WaitDelay = inv.grace
	useOwnGroup(cmd)
	var deadline time.Time
	cmd.Cancel = sync.OnceValue(func() error {
		deadline = time.Now().Add(inv.grace)
		inv.signals.askedToEnd()
		return askToEnd(cmd.Process)
	})

	err := inv.runAttended(cmd)
	if cmd.Process != nil && (ctx.Err() != nil || inv.signals.wasStopped()) {
		_ = cmd.Cancel() // if the command ended by itself or by a signal, its other processes have not been asked yet
		endRest(cmd.Process.Pid, deadline)
	}
	return commandError(argv, cmd, err)
}

// newCommand returns a command with its environment: that of doozer, the address of the cluster,
// and env.
func (inv *invocation) newCommand(ctx context.Context, argv, env []string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Env = append(os.Environ(), "DOOZER_URI="+inv.addr)
	if inv.tls != (client.Files{}) {
		cmd.Env = append(cmd.Env, inv.tls.Environ()...)
	}
	cmd.Env = append(cmd.Env, env...)
	return cmd
}

// runGiven runs the command that doozer was asked to run. If the command fails, doozer prints
// nothing, and ends in the same way.
func (inv *invocation) runGiven(ctx context.Context, env []string) error {
	err := inv.runCommand(ctx, inv.command, env, inv.in)
	if ended, ok := err.(endedError); ok {
		ended.isGiven = true
		return ended
	}
	return err
}

// endedError says that a command ended with an exit status other than 0.
type endedError struct {
	name    string
	status  int
	signal  os.Signal // that ended it, or nil
	isGiven bool      // see runGiven
}

func (e endedError) Error() string {
	if e.isGiven {
		return ""
	}
	return fmt.Sprintf("%.200s: exit status %d", e.name, e.status)
}

// runAttended runs a command, and gives it the terminal. The command that doozer was asked to run
// also receives signals.
func (inv *invocation) runAttended(cmd *exec.Cmd) (err error) {
	runtime.LockOSThread() // see dieWithParent
	defer runtime.UnlockOSThread()

	given := cmd.Stdin == inv.in // the others have an input of their own
	if given {
		err = inv.signals.startGiven(cmd, inv.children.Start)
	} else {
		err = inv.children.Start(cmd)
	}
	if err != nil {
		return err
	}
	takeBack := lendTerminal(cmd.Process.Pid, given, inv.held)
	err = inv.children.Wait(cmd)
	inv.signals.commandEnded()
	if sig := takeBack(cmd.ProcessState); sig != nil {
		inv.signals.handleSignal(sig)
	}
	return err
}

// commandError returns an error if a command did not start, or did not end with status 0.
func commandError(argv []string, cmd *exec.Cmd, err error) error {
	name := strings.Join(argv, " ")
	switch {
	case err == nil:
		return nil
	case cmd.ProcessState != nil && !cmd.ProcessState.Success():
		return endedError{name: name, status: endStatus(cmd.ProcessState), signal: endSignal(cmd.ProcessState)}
	case cmd.ProcessState != nil:
		return nil // it ended well, though it was asked to
	case errors.Is(err, exec.ErrNotFound), errors.Is(err, fs.ErrNotExist):
		return exitError{exitNoCommand, err}
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("%.200s: %w", name, err)
	}
	return exitError{exitNoRun, err}
}

// heldCommand is a command that runs only while something is held in the cluster, such as a session
// or a lock.
type heldCommand struct {
	inv     *invocation
	session *client.Session // of withSession
	life    context.Context // ends by a signal, or with an exitError when something is lost
	end     context.CancelCauseFunc
	env     []string
	began   bool // the command began, or could not
}

func (inv *invocation) newHeld() *heldCommand {
	h := &heldCommand{inv: inv}
	h.life, h.end = context.WithCancelCause(inv.life)
	return h
}

// closing is the time to release something in the cluster. If that fails, it expires.
const closing = 2 * time.Second

// withSession creates a session, calls use with it, and ends it. ctx limits the time until the
// command runs. Without wait it waits neither for a node nor for a quorum. With wait it tries again
// with a new session if the first one is lost before the command runs.
func (inv *invocation) withSession(ctx context.Context, wait bool, use func(h *heldCommand) error) error {
	if err := inv.connect(ctx, wait); err != nil {
		return err
	}

	for {
		h := inv.newHeld()
		err := inv.startWithQuorum(ctx, wait, func(ctx context.Context) (err error) {
			h.session, err = inv.client.NewSession(ctx)
			return err
		})
		if err == nil {
			h.env = []string{"DOOZER_SESSION=" + h.session.Name()}
			err = h.release(h.whileHeld(h.session, func() error { return use(h) }), h.session.Close)
		}
		h.end(nil)

		if !wait || h.began || !errors.Is(err, client.ErrSessionLost) || ctx.Err() != nil {
			return err
		}
		inv.report("the session was lost before the command could run; trying again with another one")
	}
}

// hold is a session, a lock or a registration.
type hold interface {
	Done() <-chan struct{} // closed when it is lost
	Err() error
}

// whileHeld calls use, and ends the command if something is lost meanwhile.
func (h *heldCommand) whileHeld(held hold, use func() error) error {
	h.inv.held = held.Err
	returned := make(chan struct{})
	var watching sync.WaitGroup
	watching.Go(func() {
		select {
		case <-held.Done():
			h.end(exitError{exitLost, held.Err()})
		case <-returned:
		}
	})
	defer watching.Wait() // something that is released after that is not lost
	defer close(returned)
	return use()
}

// runCommand runs the command, unless something was already lost.
func (h *heldCommand) runCommand() error {
	h.began = true
	if h.life.Err() != nil {
		return h.life.Err()
	}
	return h.inv.runGiven(h.life, h.env)
}

// release closes the session or registration. err is the error of the command. The result is the
// error of the verb.
func (h *heldCommand) release(err error, giveUp func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(h.life), closing)
	defer cancel()
	lost, isLost := context.Cause(h.life).(exitError)
	closeErr := giveUp(ctx)
	if isLost {
		return lost
	}

	if closeErr != nil {
		h.inv.report("what was held is released when its time is up: %s", cli.OneLine(closeErr))
	}
	if errors.Is(err, context.Canceled) {
		return h.inv.orInterrupted(err)
	}
	return err
}

// endStatus returns a command's exit status as a shell reports it.
func endStatus(st *os.ProcessState) int {
	if sig := endSignal(st); sig != nil {
		return proc.Status(sig)
	}
	return st.ExitCode()
}
