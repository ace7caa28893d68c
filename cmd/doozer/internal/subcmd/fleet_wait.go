package subcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/meta/watchers"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/text/redact"
	"github.com/ha/doozer/proto"
)

// This file implements -wait. A verb with Verb.AwaitsFleet describes its change in Invocation.Change. After the
// verb has succeeded, runVerb waits until the programs that follow these files run that change.

const (
	fleetLimit    = time.Minute     // the limit of the wait, unless -t is given
	progressEvery = 5 * time.Second // the least time between two lines of progress in a log
)

// Change is what a verb has written.
type Change struct {
	// Paths can be any number of files or directories. Without any, as after a dry run, -wait does not wait.
	watchers.Change

	// Undo has the arguments of "doozer undo" that revert the change. It is empty if no file has changed.
	Undo string
	// IsRepeat, if not nil, reports whether the files already had their new values, so that Undo would not help.
	// It is called only if the wait fails.
	IsRepeat func(context.Context) bool

	isUndoDue bool // the undo command has to be printed at the end: see DeferUndo
}

// DeferUndo takes the arguments of "doozer undo" from a verb that would print that command after its writes. The
// command is printed once, at the end of the invocation, even if the verb fails or the wait succeeds.
func (c *Change) DeferUndo(args string) { c.Undo, c.isUndoDue = args, true }

// awaitChange waits for inv.Change. Each error says that the write has happened.
func (inv *Invocation) awaitChange() error {
	if err := inv.Out.Flush(); err != nil { // the revision must not wait
		return err
	}
	inv.Change.Paths, _ = watchers.Cover(inv.Change.Paths)
	f, err := inv.AwaitFleet(inv.Change.Change)
	if f != nil && inv.Format == InJSON {
		inv.PrintJSON(f.Summary(false, 0))
	}
	if err == nil {
		return nil
	}
	if f != nil {
		inv.reportUnconfirmed(f)
	}
	inv.offerWayBack()
	return fmt.Errorf("the files are written, but %w", err)
}

// AwaitFleet waits until the followers of a change run it, and prints the progress and a success. It returns
// their last state, which is nil if no node has answered. The error has the exit status of -wait.
func (inv *Invocation) AwaitFleet(change watchers.Change) (*watchers.Fleet, error) {
	limit := cmp.Or(inv.Limit, fleetLimit)
	ctx, cancel := context.WithTimeout(inv.Life, limit)
	defer cancel()

	progress := fleetProgress{w: inv.Errs, isTerminal: cli.IsTerminal(inv.Errs)}
	f, err := watchers.Await(ctx, inv.lookPatiently, change, progress.show)
	progress.end()
	switch {
	case err == nil && f.Outcome == watchers.Confirmed:
		inv.Report("%s", confirmedText(f))
		return f, nil
	case err == nil:
		return f, outcomeError(f, change.Paths)
	case inv.Life.Err() != nil:
		return f, fmt.Errorf("the wait was %w", cli.ErrInterrupted)
	case ctx.Err() != nil && f != nil:
		text := confirmedText(f)
		if f.Counts().Current > 0 && f.Counts().Mirrors() > 1 {
			text = "only " + text
		}
		return f, ExitError{ExitBehind, fmt.Errorf("%s after %v", text, limit)}
	case ctx.Err() != nil:
		return f, ExitError{ExitBehind, fmt.Errorf("no node has listed the watchers within %v", limit)}
	}
	return f, ExitError{ExitUnconfirmed, fmt.Errorf("doozer cannot wait: %w", ExplainWatchersError(err))}
}

// lookPatiently is Client.Watchers, but repeats the query during an outage.
func (inv *Invocation) lookPatiently(ctx context.Context, query *proto.WatchersQuery) (*proto.Watchers, error) {
	passing := []error{client.ErrUnreachable, client.ErrLost, client.ErrNoQuorum, client.ErrReadonly, client.ErrFull}
	for {
		list, err := inv.Client.Watchers(ctx, query)
		mayPass := slices.ContainsFunc(passing, func(kind error) bool { return errors.Is(err, kind) })
		if !mayPass || !wait.Sleep(ctx, Pause) {
			return list, err
		}
	}
}

// ExplainWatchersError adds the cause to a node's refusal to list watchers.
func ExplainWatchersError(err error) error {
	if errors.Is(err, client.ErrPermission) {
		return fmt.Errorf("%w: a user sees only the watchers of files that it may write", client.ErrPermission)
	}
	return err
}

// NobodyFollows says that some paths have no watchers.
func NobodyFollows(paths []string) string {
	if len(paths) == 1 {
		return "nobody follows " + paths[0]
	}
	return "nobody follows these paths"
}

// confirmedText returns a phrase such as "412 of 500 mirrors run revision 25".
func confirmedText(f *watchers.Fleet) string {
	return shareText(f, f.Counts().Current, "run")
}

// shareText says that n of a fleet's mirrors run or reject its revision.
func shareText(f *watchers.Fleet, n int, verb string) string {
	switch all := f.Counts().Mirrors(); {
	case all == 1 && n == 0:
		return fmt.Sprintf("the only mirror does not %s revision %d", verb, f.Rev)
	case all == 1:
		return fmt.Sprintf("the only mirror %ss revision %d", verb, f.Rev)
	case n == 1:
		return fmt.Sprintf("1 of %d mirrors %ss revision %d", all, verb, f.Rev)
	default:
		return fmt.Sprintf("%d of %d mirrors %s revision %d", n, all, verb, f.Rev)
	}
}

// outcomeError says why a fleet that is no longer pending has not confirmed its revision.
func outcomeError(f *watchers.Fleet, paths []string) error {
	c := f.Counts()
	switch {
	case f.Outcome == watchers.Rejected:
		return ExitError{ExitRejected, errors.New(shareText(f, c.Rejected, "reject"))}
	case f.Outcome == watchers.Nobody:
		return ExitError{ExitUnconfirmed, errors.New(NobodyFollows(paths))}
	}

	var causes []string
	add := func(n int, one, many string) {
		if n > 0 {
			causes = append(causes, cli.Plural(n, one, many))
		}
	}
	add(c.Gone, "mirror has vanished", "mirrors have vanished")
	add(c.Plain, "watch cannot confirm", "watches cannot confirm")
	add(len(f.Silent), "node has not answered", "nodes have not answered")
	text := strings.Join(causes, ", and ")
	if c.Mirrors() > 0 {
		text += " (" + confirmedText(f) + ")"
	}
	return ExitError{ExitUnconfirmed, errors.New(text)}
}

// reportUnconfirmed names the programs and the nodes that have not confirmed a change.
func (inv *Invocation) reportUnconfirmed(f *watchers.Fleet) {
	isCurrent := func(w *proto.Watcher) bool { return w.State == proto.Watcher_CURRENT }
	if rest := slices.DeleteFunc(slices.Clone(f.Watchers), isCurrent); len(rest) > 0 {
		fmt.Fprint(inv.Errs, FleetTable(&watchers.Fleet{Watchers: rest}, len(rest) <= screenRows))
	}
	inv.ReportSilentNodes(f)
}

// offerWayBack follows a failed wait. It makes the undo of inv.Change due, or says how to find the change to undo.
func (inv *Invocation) offerWayBack() {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(inv.Life), inv.Timeouts.Node)
	defer cancel()
	if c := &inv.Change; c.Undo == "" || c.IsRepeat != nil && c.IsRepeat(ctx) {
		inv.Report("this command has changed no value; to find the change to undo: doozer %slog -commands %s",
			inv.clusterFlags, watchers.CommonPath(c.Paths))
	} else {
		c.isUndoDue = true
	}
}

// reportDueUndo prints the command that undoes inv.Change, if the verb has deferred it or the wait has failed.
// Outside a terminal the command has -f, because it could not ask there.
func (inv *Invocation) reportDueUndo() {
	if !inv.Change.isUndoDue {
		return
	}
	flags := "-wait"
	if !cli.IsTerminal(inv.Errs) {
		flags = "-f -wait"
	}
	inv.Report("to take this back: doozer %sundo %s %s", inv.clusterFlags, flags, inv.Change.Undo)
}

// typedClusterFlags returns the flags of the command line that choose the cluster and the login, each followed by
// a space, for a command that the user can paste. It hides a secret. ChooseCluster overwrites these flags.
func (inv *Invocation) typedClusterFlags() (text string) {
	addr := ""
	if inv.Addrs > 0 {
		addr = redact.Address(inv.Addr)
	}
	for _, flag := range [][2]string{
		{"-a", addr}, {"-client-file", inv.File.Path},
		{"-tlsca", inv.TLS.CA}, {"-tlscert", inv.TLS.Cert}, {"-tlskey", inv.TLS.Key},
	} {
		if flag[1] != "" {
			text += flag[0] + " " + cli.ShellWord(flag[1]) + " "
		}
	}
	return text
}

// fleetProgress shows how many mirrors have confirmed a change. At a terminal it updates one line. A log gets a
// line if the numbers have changed, at most every progressEvery.
type fleetProgress struct {
	w          io.Writer
	isTerminal bool
	shown      string // the latest text, or "" before the first
	shownAt    time.Time
}

func (p *fleetProgress) show(f *watchers.Fleet) {
	switch text := "doozer: waiting: " + confirmedText(f); {
	case text == p.shown:
	case p.isTerminal:
		fmt.Fprintf(p.w, "\r%-*s", len(p.shown), text)
		p.shown = text
	case time.Since(p.shownAt) >= progressEvery:
		fmt.Fprintln(p.w, text)
		p.shown, p.shownAt = text, time.Now()
	}
}

// end finishes the line at a terminal.
func (p *fleetProgress) end() {
	if p.isTerminal && p.shown != "" {
		fmt.Fprintln(p.w)
	}
}
