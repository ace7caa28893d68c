package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"time"

	"github.com/ha/doozer/cmd/doozerd/internal/roll"
)

const (
	// sshFailed is the exit status by which ssh reports an error of its own.
	sshFailed = 255

	// outputMarker separates what a login prints from the output of the command.
	outputMarker = "doozerd-roll-output"

	// maxGreeting bounds the text before the marker. Only its end is kept.
	maxGreeting = 4096
)

// runOverSSH is a roll.Shell. A terminal would echo the cluster file, and without keepalives a dead
// host would hold the roll for its whole time limit. The user's configuration decides all else.
func runOverSSH(ctx context.Context, c roll.Command) error {
	line := fmt.Sprintf("sh -c 'echo %s; echo %[1]s >&2'; sudo", outputMarker) // csh has no >&2
	for _, word := range c.Args {
		line += " " + quoteForShell(word)
	}
	out, errs := &afterMarker{to: c.Stdout}, &afterMarker{to: c.Stderr}
	cmd := exec.CommandContext(ctx, "ssh", "-T", "-o", "ServerAliveInterval=15", c.Host, line)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = c.Stdin, out, errs
	cmd.WaitDelay = time.Second // a shared connection outlives ssh, and can keep its output open
	if err := children.Start(cmd); err != nil {
		return fmt.Errorf("%w: %w", roll.ErrUnreachable, err)
	}

	switch err := children.Wait(cmd); {
	case ctx.Err() != nil:
		return fmt.Errorf("%w: %w", roll.ErrUnreachable, context.Cause(ctx))
	case !out.found: // ssh or the login has said why
		fmt.Fprintf(c.Stderr, "%s%s\n", out.greeting, errs.greeting)
		return fmt.Errorf("%w to start the command", roll.ErrUnreachable)
	case cmd.ProcessState.ExitCode() == sshFailed:
		return roll.ErrUnreachable
	case errors.Is(err, exec.ErrWaitDelay):
		return nil
	default:
		return err
	}
}

// afterMarker passes on what follows the first outputMarker.
type afterMarker struct {
	to       io.Writer
	found    bool
	greeting []byte
}

// Write implements io.Writer.
func (w *afterMarker) Write(data []byte) (int, error) {
	rest := data
	if !w.found {
		w.greeting, rest, w.found = bytes.Cut(append(w.greeting, data...), []byte(outputMarker+"\n"))
		w.greeting = w.greeting[max(0, len(w.greeting)-maxGreeting):]
	}
	_, err := w.to.Write(rest)
	return len(data), err
}
