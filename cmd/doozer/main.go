// Doozer reads, writes and watches the files of a Doozer cluster, and administers the cluster. For its
// usage, run "doozer help".
package main

import (
	"os"

	"github.com/ha/doozer/cmd/doozer/internal/child"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/secrets"
	"github.com/ha/doozer/internal/sys/lookup"
	"github.com/ha/doozer/internal/sys/proc"
)

func main() { runProcess(subcmd.NewInvocation(os.Stdin, os.Stdout, os.Stderr)) }

// runProcess executes the command line of this process, and ends the process.
func runProcess(inv *subcmd.Invocation) {
	if os.Args[0] == child.WatcherName {
		os.Exit(subcmd.ReportError(os.Stderr, child.RunWatcher(os.Stdin)))
	}
	if err := secrets.FromFiles(); err != nil {
		os.Exit(subcmd.ReportError(os.Stderr, err))
	}
	inv.Life = lookup.With(inv.Life, lookup.New(inv.Life))
	inv.Runner.Starter = proc.Reap()
	stopWatcher := inv.Runner.UseWatcher(func(err error) { inv.Warn("%v", err) })
	status, by := runArgs(inv, os.Args[1:])
	stopWatcher()
	proc.Exit(status, by)
}

// runArgs executes a command line, or completes it for a shell. It returns the exit status, and the
// signal by which doozer has to end, if there is one.
func runArgs(inv *subcmd.Invocation, args []string) (status int, by os.Signal) {
	inv.Line = args
	p := program(inv)
	execute := p.Run
	if cli.IsCompletion(args) {
		execute = p.PrintCompletions
	}

	err := execute(args)
	if err != nil {
		err = addAdvice(p, args, err)
	}
	if flushErr := inv.Out.Flush(); err == nil {
		err = flushErr
	}

	status = inv.ReportError(inv.File.Explain(err, inv.Addr))
	if by = inv.EndedBy(err); by != nil {
		status = proc.Status(by)
	}
	return status, by
}
