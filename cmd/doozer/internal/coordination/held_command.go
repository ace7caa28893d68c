package coordination

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/cli"
)

// heldCommand is a command that runs only while something is held in the cluster, such as a session
// or a lock.
type heldCommand struct {
	inv     *subcmd.Invocation
	session *client.Session // set by withSession; nil for register
	life    context.Context // canceled by a signal, or with an ExitError if the lock or session is lost
	end     context.CancelCauseFunc
	env     []string
	began   bool // runCommand has been called
}

func newHeld(inv *subcmd.Invocation) *heldCommand {
	h := &heldCommand{inv: inv}
	h.life, h.end = context.WithCancelCause(inv.Life)
	return h
}

// withSession creates a session, passes it to the function use, and ends it. ctx limits the time until
// the command runs. If wait is true, it waits for a quorum, and tries again with a new session if one is
// lost before the command runs.
func withSession(ctx context.Context, inv *subcmd.Invocation, wait bool, use func(h *heldCommand) error) error {
	for {
		h := newHeld(inv)
		err := inv.StartWithQuorum(ctx, wait, func(ctx context.Context) (err error) {
			h.session, err = inv.Client.NewSession(ctx)
			return err
		})
		if err == nil {
			h.env = subcmd.SessionEnviron(h.session.Name())
			stop := reportDoubts(inv, h.session)
			err = h.whileHeld(h.session, func() error { return use(h) })
			stop()
			err = h.release(err, h.session.Close)
		}
		h.end(nil)

		if !wait || h.began || !errors.Is(err, client.ErrSessionLost) || ctx.Err() != nil {
			return err
		}
		inv.Report("the session was lost before the command could run; trying again with another one")
	}
}

// stateful is a session or a registration.
type stateful interface {
	AwaitChange(ctx context.Context, from client.SessionState) (client.SessionState, error)
}

// reportDoubts prints when a session goes into doubt and comes back, until stop is called.
func reportDoubts(inv *subcmd.Invocation, s stateful) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var reporting sync.WaitGroup
	reporting.Go(func() { printDoubts(ctx, inv, s) })
	return func() { cancel(); reporting.Wait() }
}

// printDoubts prints each time that a live session goes into doubt or recovers, until the session or ctx
// ends.
func printDoubts(ctx context.Context, inv *subcmd.Invocation, s stateful) {
	wasRefused := false
	for state := client.SessionAlive; ; {
		var err error
		state, err = s.AwaitChange(ctx, state)
		switch {
		case err != nil, state == client.SessionEnded:
			return
		case state == client.SessionInDoubt:
			if wasRefused = isRefused(s); !wasRefused { // the client's log reports a refusal
				inv.Report("the session is in doubt: the cluster has not renewed it")
			}
		case wasRefused:
			inv.Report("the service is registered")
		default:
			inv.Report("the session is alive again")
		}
	}
}

// isRefused reports whether s is a registration whose file the cluster refuses.
func isRefused(s stateful) bool {
	r, ok := s.(*client.Registration)
	if !ok {
		return false
	}
	problem := r.Problem()
	return errors.Is(problem, client.ErrQuota) || errors.Is(problem, client.ErrPermission)
}

// hold is a session or a lock.
type hold interface {
	Done() <-chan struct{} // closed when the session or lock is lost
	Err() error
}

// whileHeld calls use, and ends the command if held is lost meanwhile.
func (h *heldCommand) whileHeld(held hold, use func() error) error {
	h.inv.Runner.Held = held.Err
	returned := make(chan struct{})
	var watching sync.WaitGroup
	watching.Go(func() {
		select {
		case <-held.Done():
			h.end(subcmd.ExitError{Status: subcmd.ExitLost, Err: held.Err()})
		case <-returned:
		}
	})
	defer watching.Wait() // stop watching first, so that a later release is not mistaken for a loss
	defer close(returned)
	return use()
}

// runCommand runs the command, unless the lock or session is already lost, or a signal has arrived.
func (h *heldCommand) runCommand() error {
	h.began = true
	if h.life.Err() != nil {
		return h.life.Err()
	}
	return h.inv.RunGiven(h.life, h.env)
}

// release closes the session or registration. err is the error of the command. The result is the
// error of the verb.
func (h *heldCommand) release(err error, giveUp func(context.Context) error) error {
	ctx, cancel := h.inv.WithQuorumLimit(context.WithoutCancel(h.life), h.inv.Timeouts.Closing,
		context.DeadlineExceeded)
	defer cancel()
	lost, isLost := context.Cause(h.life).(subcmd.ExitError)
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
		h.inv.Report("the session's locks and files are released when its lease expires: %s", cli.OneLine(closeErr))
	}
	if errors.Is(err, context.Canceled) {
		return h.inv.OrInterrupted(err)
	}
	return err
}

// runWhile runs the command. When the given context ends, it stops the command as if the lock were lost.
func (h *heldCommand) runWhile(well context.Context) error {
	defer context.AfterFunc(well, func() {
		h.end(subcmd.ExitError{Status: subcmd.ExitLost, Err: context.Cause(well)})
	})()
	return h.runCommand()
}

// runLocked takes a lock, calls run while it holds that, and releases it.
func (h *heldCommand) runLocked(ctx context.Context, c contender, run func(*heldCommand) error) (err error) {
	var l *client.Lock
	dir, elects := c.args[0], len(c.args) > 1
	defer h.leaveAfterEnd(dir)
	stop := explainWait(ctx, h.inv, dir)
	switch {
	case elects:
		l, err = campaign(ctx, h.inv, h.session, dir, c.args[1], c.waits)
	case c.waits:
		l, err = h.session.Semaphore(ctx, dir, c.holders)
	default:
		l, err = h.session.TrySemaphore(ctx, dir, c.holders)
	}
	stop()

	switch err = subcmd.NameRequest(h.inv.Verb.Name+" "+dir, err); {
	case errors.Is(err, client.ErrLocked):
		return subcmd.ExitError{Status: subcmd.ExitLocked, Err: err}
	// Exit with a usage error, so that a script does not mistake this for a busy lock or an outage.
	case errors.Is(err, client.ErrHoldersDiffer), errors.Is(err, client.ErrStrayFile):
		return subcmd.ExitError{Status: cli.ExitUsage, Err: err}
	case errors.Is(err, client.ErrNotDir):
		return fmt.Errorf("%w: the path has a file where a directory is needed", err)
	case err != nil:
		return err
	}

	err = h.delayExpiry(ctx, l)
	if err != nil {
		return err
	}

	h.env = append(h.env, fmt.Sprint("DOOZER_LOCK_TOKEN=", l.Token()), "DOOZER_LOCK_FILE="+l.Path())
	err = h.whileHeld(l, func() error { return run(h) })
	if l.Err() == nil { // a lost lock needs no Unlock
		ctx, cancel := h.inv.WithQuorumLimit(context.WithoutCancel(h.life), h.inv.Timeouts.Closing,
			context.DeadlineExceeded)
		defer cancel()
		_ = l.Unlock(ctx) // if this fails, the end of the session releases the lock
	}
	return err
}

// leaveLimit is how long leaveAfterEnd waits for the cluster, whose outage may have ended the session.
const leaveLimit = 2 * time.Second

// leaveAfterEnd deletes the session's place in the queue at dir if the session has ended. The command must
// have stopped. If another client has ended the session, the place would otherwise block the queue for a whole
// lease, and it does so if this fails.
func (h *heldCommand) leaveAfterEnd(dir string) {
	if h.session.Err() == nil {
		return
	}
	ctx, cancel := context.WithTimeout(client.WithHolder(context.Background(), client.HolderStopped), leaveLimit)
	defer cancel()
	for place, err := range h.inv.Client.Walk(ctx, dir+"/"+h.session.Name()+"-*") {
		if err == nil {
			_ = h.inv.Client.Del(ctx, place.Path, place.Rev)
		}
	}
}

// delayExpiry extends the session's expiry by -grace. So if this process is partitioned, its command is
// killed before the next holder starts. It returns an error if the lock is already lost.
func (h *heldCommand) delayExpiry(ctx context.Context, l *client.Lock) error {
	err := h.session.DelayExpiry(ctx, h.inv.Runner.Grace)
	if l.Err() != nil {
		return subcmd.ExitError{Status: subcmd.ExitLost, Err: l.Err()}
	}
	return err
}
