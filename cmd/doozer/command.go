package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/child"
	"github.com/ha/doozer/cmd/internal/cli"
)

// newCommand returns a command with its environment: that of doozer, the address of the cluster,
// and env.
func (inv *invocation) newCommand(ctx context.Context, argv, env []string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Env = append(os.Environ(), "DOOZER_URI="+inv.file.LatestAddr(inv.addr))
	cmd.Env = append(cmd.Env, inv.file.Environ()...)
	if inv.tls != (client.Files{}) {
		cmd.Env = append(cmd.Env, inv.tls.Environ()...)
	}
	cmd.Env = append(cmd.Env, env...)
	return cmd
}

// runCommand runs the command of a hook until it ends.
func (inv *invocation) runCommand(ctx context.Context, h hook, argv, env []string, stdin io.Reader) error {
	if err := inv.out.Flush(); err != nil {
		return err
	}
	return inv.runHook(ctx, h, func(ctx context.Context) error {
		cmd := inv.newCommand(ctx, argv, env)
		cmd.Stdin, cmd.Stdout, cmd.Stderr = stdin, inv.stdout, inv.errs
		return inv.runner.Run(ctx, cmd)
	})
}

// runGiven runs the command that doozer was asked to run. If the command fails, doozer prints
// nothing, and ends in the same way.
func (inv *invocation) runGiven(ctx context.Context, env []string) error {
	if err := inv.out.Flush(); err != nil {
		return err
	}
	cmd := inv.newCommand(ctx, inv.command, env)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = inv.in, inv.stdout, inv.errs
	return inv.runner.RunGiven(ctx, cmd)
}

// signalFlag returns the flag for the signal that stops a command: INT, SIGINT, int or 2.
func signalFlag(chosen *syscall.Signal) wordFlag {
	signals := child.StopSignals()
	names := slices.Sorted(maps.Keys(signals))
	set := func(text string) error {
		for name, sig := range signals {
			if strings.TrimPrefix(strings.ToUpper(text), "SIG") == name || text == strconv.Itoa(int(sig)) {
				*chosen = sig
				return nil
			}
		}
		return fmt.Errorf("%.40q is not one of %s", text, strings.Join(names, ", "))
	}
	return wordFlag{set, names, "TERM"}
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

// withSession creates a session, calls use with it, and ends it. ctx limits the time until the
// command runs. Without wait it does not wait for a quorum. With wait it tries again
// with a new session if the first one is lost before the command runs.
func (inv *invocation) withSession(ctx context.Context, wait bool, use func(h *heldCommand) error) error {
	for {
		h := inv.newHeld()
		err := inv.startWithQuorum(ctx, wait, func(ctx context.Context) (err error) {
			h.session, err = inv.client.NewSession(ctx)
			return err
		})
		if err == nil {
			h.env = []string{"DOOZER_SESSION=" + h.session.Name()}
			stop := inv.reportDoubts(h.session)
			err = h.whileHeld(h.session, func() error { return use(h) })
			stop()
			err = h.release(err, h.session.Close)
		}
		h.end(nil)

		if !wait || h.began || !errors.Is(err, client.ErrSessionLost) || ctx.Err() != nil {
			return err
		}
		inv.report("the session was lost before the command could run; trying again with another one")
	}
}

// stateful is a session or a registration.
type stateful interface {
	AwaitChange(ctx context.Context, from client.SessionState) (client.SessionState, error)
}

// reportDoubts prints when a session goes into doubt and comes back, until stop is called.
func (inv *invocation) reportDoubts(s stateful) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var reporting sync.WaitGroup
	reporting.Go(func() { inv.printDoubts(ctx, s) })
	return func() { cancel(); reporting.Wait() }
}

// printDoubts prints the changes of a session that was alive, until it or ctx ends.
func (inv *invocation) printDoubts(ctx context.Context, s stateful) {
	for state := client.SessionAlive; ; {
		var err error
		state, err = s.AwaitChange(ctx, state)
		switch {
		case err != nil, state == client.SessionEnded:
			return
		case state == client.SessionInDoubt:
			inv.report("the session is in doubt: the cluster has not renewed it")
		default:
			inv.report("the session is alive again")
		}
	}
}

// hold is a session or a lock.
type hold interface {
	Done() <-chan struct{} // closed when it is lost
	Err() error
}

// whileHeld calls use, and ends the command if something is lost meanwhile.
func (h *heldCommand) whileHeld(held hold, use func() error) error {
	h.inv.runner.Held = held.Err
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
	ctx, cancel := h.inv.withQuorumLimit(context.WithoutCancel(h.life), h.inv.timeouts.closing, context.DeadlineExceeded)
	defer cancel()
	lost, isLost := context.Cause(h.life).(exitError)
	if isLost && h.session != nil && h.session.State() == client.SessionInDoubt {
		cancel() // the cluster does not answer, so the session is left to expire
	}
	closeErr := giveUp(ctx)
	if closeErr != nil && ctx.Err() != nil {
		closeErr = context.Cause(ctx)
	}
	if isLost {
		return lost
	}

	if closeErr != nil {
		h.inv.report("the session's locks and files are released when its lease expires: %s", cli.OneLine(closeErr))
	}
	if errors.Is(err, context.Canceled) {
		return h.inv.orInterrupted(err)
	}
	return err
}
