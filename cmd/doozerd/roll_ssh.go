package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"sync"
	"time"

	"github.com/ha/doozer/cmd/doozerd/internal/roll"
	"github.com/ha/doozer/cmd/internal/cli"
)

const (
	// sshFailed is the exit status by which ssh reports an error of its own.
	sshFailed = 255

	// outputMarker separates what a login prints from the output of the command.
	outputMarker = "doozerd-roll-output"

	// maxGreeting is how many bytes of a login's output before outputMarker are kept, counted from the
	// end.
	maxGreeting = 4096
)

// errNoMarker says that a login has worked, but has not run the whole command line.
var errNoMarker = fmt.Errorf("%w: the login worked, but the account did not run the command", roll.ErrUnreachable)

// sshShell runs commands with ssh and sudo.
type sshShell struct {
	printsMarker sync.Map // host -> bool: whether the host can print outputMarker
}

// runCommand implements roll.Shell. It echoes outputMarker before the command, to separate the output
// from a login banner. An account that may run only sudo cannot do that, so its first command is
// repeated without the marker, and later ones omit it. The repeat is safe: until a command has worked at
// a host, a roll sends it only queries, which may run twice.
func (s *sshShell) runCommand(ctx context.Context, c roll.Command) error {
	printsMarker, isKnown := s.printsMarker.Load(c.Host)
	if printsMarker == false {
		return runOverSSH(ctx, "", c)
	}
	refusal, err := runAfterMarker(ctx, c)
	if !errors.Is(err, roll.ErrUnreachable) {
		s.printsMarker.Store(c.Host, true)
		return err
	}

	if errors.Is(err, errNoMarker) && !isKnown {
		var out, errs bytes.Buffer
		bare := c
		bare.Stdout, bare.Stderr = io.MultiWriter(c.Stdout, &out), io.MultiWriter(c.Stderr, &errs)
		err = runOverSSH(ctx, "", bare)
		switch isSame := string(endOfGreeting(out.Bytes()))+string(endOfGreeting(errs.Bytes())) == refusal; {
		// Two different command lines gave the same output, so the ssh account ignores the command.
		case err == nil && isSame:
			err = errNoMarker
		case err == nil:
			s.printsMarker.Store(c.Host, false)
			return nil
		case out.Len() == 0: // the second attempt has already written the reason to c.Stderr
			return err
		}
	}
	fmt.Fprintln(c.Stderr, refusal)
	return err
}

// runAfterMarker runs a command over ssh after echoing a marker, and drops the output before the marker,
// such as a login banner. If the command did not start, the result "refusal" holds the output of ssh and
// the login.
func runAfterMarker(ctx context.Context, c roll.Command) (refusal string, err error) {
	out, errs := &afterMarker{to: c.Stdout}, &afterMarker{to: c.Stderr}
	c.Stdout, c.Stderr = out, errs
	// The echo runs in sh, because the login shell may be csh, which has no >&2.
	err = runOverSSH(ctx, fmt.Sprintf("sh -c 'echo %s; echo %[1]s >&2'; ", outputMarker), c)
	if out.found {
		return "", err
	}
	if !errors.Is(err, roll.ErrUnreachable) {
		err = errNoMarker
	}
	return string(out.greeting) + string(errs.greeting), err
}

// runOverSSH runs prefix and then c, with sudo, on c's host. It disables the terminal, which would echo
// the cluster file. It enables keepalives, so that a dead host does not hold up the roll for its whole
// time limit. The user's ssh configuration decides everything else.
func runOverSSH(ctx context.Context, prefix string, c roll.Command) error {
	line := prefix + "sudo"
	for _, word := range c.Args {
		line += " " + cli.ShellWord(word)
	}
	cmd := exec.CommandContext(ctx, "ssh", "-T", "-o", "ServerAliveInterval=15", c.Host, line)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = c.Stdin, c.Stdout, c.Stderr
	cmd.WaitDelay = time.Second // ssh's ControlMaster process outlives ssh, and can keep its output open
	if err := children.Start(cmd); err != nil {
		return fmt.Errorf("%w: %w", roll.ErrUnreachable, err)
	}

	switch err := children.Wait(cmd); {
	case ctx.Err() != nil:
		return fmt.Errorf("%w: %w", roll.ErrUnreachable, context.Cause(ctx))
	case cmd.ProcessState.ExitCode() == sshFailed:
		return roll.ErrUnreachable
	case errors.Is(err, exec.ErrWaitDelay):
		return nil
	default:
		return err
	}
}

// afterMarker is a writer that forwards only the bytes after the first outputMarker, and so drops an ssh
// login's banner.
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
		w.greeting = endOfGreeting(w.greeting)
	}
	_, err := w.to.Write(rest)
	return len(data), err
}

func endOfGreeting(text []byte) []byte { return text[max(0, len(text)-maxGreeting):] }
