// Doozer-backup backs up a Doozer cluster's data to disk, and restores it.
//
// A backup, like a node's data directory, is a journal: snapshots of the tree, and segments, which are
// files with the changes in between. The verb run starts the writer, which follows the cluster and
// appends to the journal. The other verbs take a single snapshot, or inspect and restore saved data.
package main

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"slices"
	"syscall"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/logqueue"
	"github.com/ha/doozer/cmd/internal/secrets"
	"github.com/ha/doozer/internal/journaling/child"
	"github.com/ha/doozer/internal/journaling/writer"
	"github.com/ha/doozer/internal/sys/lookup"
	"github.com/ha/doozer/internal/sys/proc"
	"github.com/ha/doozer/journal"
)

// env holds the streams and common flags with which a verb runs.
type env struct {
	in   io.Reader
	out  *cli.LineWriter // standard output; flushed when the verb ends
	errs io.Writer       // standard error, for warnings and progress bars
	tty  bool            // errs is a terminal
	seen bool            // out is a terminal
	bar  *progressBar    // the most recently started progress bar, or nil
	addr string          // the value of -a, if the verb connects to a cluster

	clientFile secrets.ClientFile // the credentials file, if the verb connects to a cluster

	// jsonLog, if not nil, receives the warnings and the final error in place of errs, so that they are
	// logged as JSON.
	jsonLog *slog.Logger

	source
	json   bool // set by the flag -o json
	values bool // set by the flag -values
}

func main() {
	proc.Reap()
	ctx, stop := proc.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	ctx, endLookups := lookup.Ensure(ctx)
	defer endLookups()
	proc.Exit(endBy(ctx, runProcess(ctx, os.Args[1:])))
}

// runProcess reads the secrets in the environment, and calls run with the streams of the process.
func runProcess(ctx context.Context, args []string) int {
	var errs io.Writer = os.Stderr
	// The verb run is a daemon, and must never block on standard error. So its output is queued from the
	// start, including warnings about the secrets.
	if new(env).program(ctx).VerbOf(args) == runVerb().name {
		queue := logqueue.New(errs)
		defer queue.Flush()
		errs = queue
	}
	if err := secrets.FromFiles(); err != nil {
		return reportError(errs, err)
	}
	return run(ctx, args, os.Stdin, os.Stdout, errs)
}

// endBy returns the exit status, and the signal by which the program must end, if one has
// interrupted it. SIGTERM is the usual way to stop the verb run, so its status stays 0 then.
func endBy(ctx context.Context, status int) (int, os.Signal) {
	var by proc.Interrupted
	if errors.As(context.Cause(ctx), &by) && (status == exitInterrupted || status == 0 && by.Signal == syscall.SIGINT) {
		return proc.Status(by.Signal), by.Signal
	}
	return status, nil
}

// run runs the whole program, and returns its exit status.
func run(ctx context.Context, args []string, in io.Reader, out, errs io.Writer) int {
	e := &env{in: in, out: cli.NewLineWriter(out), errs: errs, tty: cli.IsTerminal(errs), seen: cli.IsTerminal(out)}
	err := e.runLine(ctx, args)
	if flushed := e.out.Flush(); err == nil {
		err = flushed
	}
	if err != nil && e.jsonLog != nil {
		e.jsonLog.Error("doozer-backup ends", "why", err)
		return exitStatus(err)
	}
	if status := exitStatus(err); e.json && slices.Contains([]int{exitUsage, exitDamage, exitMissing}, status) {
		cli.ReportAsJSON(errs, err, status)
		return status
	}
	if !errors.Is(err, writer.ErrPartial) { // that error has its own advice, and the login may be right
		err = e.clientFile.Explain(err, e.addr)
	}
	return reportError(errs, err)
}

// runLine executes a command line. Besides the users' verbs it accepts child.AnswerCommand, with which a
// node starts this program to query its journal.
func (e *env) runLine(ctx context.Context, args []string) error {
	if len(args) == 1 && args[0] == child.AnswerCommand {
		return child.Answer(ctx, e.in, e.out)
	}
	return e.program(ctx).Run(args)
}

// noArgs returns an error if there are arguments.
func noArgs(args []string) error {
	if len(args) > 0 {
		return cli.Usagef("unexpected argument %q: pass the journal's directory with -d", args[0])
	}
	return nil
}

// These are the program's own exit statuses. If a node refuses a request, the exit status is the
// protocol's error code instead (1 to 22, and 127).
const (
	exitDeclined    = 1 // the user did not confirm the prompt
	exitUsage       = cli.ExitUsage
	exitDamage      = 65 // data is damaged or missing, or the backup is failing
	exitMissing     = 66 // the journal does not have the revision, or does not exist
	exitUnreachable = cli.ExitUnreachable
	exitIO          = cli.ExitIO
	exitLocked      = 75 // another process writes to the directory
	exitInterrupted = cli.ExitInterrupted
)

// usageError says what is wrong with the command line.
type usageError = cli.UsageError

// errDamaged is the error of a verb that has found and reported damage.
var errDamaged = errors.New("damage was found")

// reportError writes err as one line and returns the exit status that stands for it.
func reportError(errs io.Writer, err error) int {
	if err == nil {
		return 0
	}
	status := exitStatus(err)
	if status == exitInterrupted {
		err = cli.ErrInterrupted // report the interruption, not the error that it caused
	}
	cli.Report(errs, "doozer-backup", err)
	return status
}

func exitStatus(err error) int {
	var refused *client.Error
	switch {
	case errors.As(err, new(usageError)):
		return exitUsage
	case isAny(err, cli.ErrInterrupted, context.Canceled):
		return exitInterrupted
	case errors.Is(err, errDeclined):
		return exitDeclined
	case errors.Is(err, journal.ErrLocked):
		return exitLocked
	case isAny(err, errDamaged, errUnwell, journal.ErrNotWhole), errors.As(err, new(*journal.Damage)),
		errors.As(err, new(*journal.FormatError)):
		return exitDamage
	case isAny(err, journal.ErrMissing, journal.ErrNotJournal, journal.ErrSegment, errNoFolder):
		return exitMissing
	case isAny(err, client.ErrUnreachable, client.ErrLost):
		return exitUnreachable
	case errors.As(err, &refused):
		return int(refused.Code)
	}
	return exitIO
}

// isAny reports whether errors.Is matches err with any of the kinds.
func isAny(err error, kinds ...error) bool {
	return slices.ContainsFunc(kinds, func(kind error) bool { return errors.Is(err, kind) })
}
