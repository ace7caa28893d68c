package admin

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/history"
	"github.com/ha/doozer/cmd/internal/undocmd"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/undo"
	"github.com/ha/doozer/proto"
)

// LogVerb is "doozer log".
var LogVerb = subcmd.Verb{
	Name: "log", Args: "[path or glob]", Max: 1, AtNode: true, Formats: "json", TakesDir: true,
	Brief: "audit who changed which files, and when",
	Help: `Prints past changes, newest first: revision, time, "set", "del", "drain" or
"undrain", path, new length, and author. -p adds a unified diff.

    $ doozer log -since 2h /config
    49105 2026-10-01T12:00:03Z del /config/db/port 0 ann@10.0.3.7
    49102 2026-10-01T12:00:00Z set /config/db/host 8 deploy@10.0.3.9
    $ doozer log -user ann -limit 10
    $ doozer log -p -since 7d /config/db

-commands prints a line for each command: its newest revision, time, author,
kind, number of changed files, and reason. A terminal also gets a header.
-change shows one command.

    $ doozer log -commands -limit 1 /config
    49098 2026-10-01T11:58:40Z deploy@10.0.3.9 import 14 "9f3c1e7 raise the pool"
    $ doozer log -p -change 49098

- A path includes the files below it. You see only files that you may read now.
- The author is "-" for nodes, and an address for a client without a user.
- From /ctl, the log shows users, quotas, members and settings, and drain marks
  as "drain" and "undrain". Name a path in /ctl to see all its files, with "set"
  and "del".
- The log reaches as far back as any node's journal, by default up to a week.
  For older changes, use "doozer-backup log".
- A command counts only the changes that pass the path and the filters.
- Exit status 4: the history has a gap that no reachable node fills. 22: the
  revision of -change has changed no file that you may read.
`,
	Setup: func(fs *flag.FlagSet) subcmd.Action {
		var l changeLog
		cli.AddLogFlags(fs, &l.filter)
		fs.UintVar(&l.limit, "limit", 0, "print at most `N` changes or commands (default: all)")
		fs.BoolVar(&l.patch, "p", false, "print the diff of each change")
		fs.BoolVar(&l.commands, "commands", false, "print one line for each command")
		fs.Func("change", "only the changes of the command that has revision `N`", cli.RevInto(&l.change))
		cli.AddReasonsFlag(fs, &l.reasons)
		return l.run
	},
}

// changeLog has the flags of the verb log, and the state of its search.
type changeLog struct {
	filter   proto.LogFilter
	limit    uint
	patch    bool
	reasons  bool
	commands bool
	change   int64 // the revision given to -change, or 0

	nodes     *history.Nodes
	command   undo.Command   // the command that -change selects
	latestOwn int64          // the most recently read revision of the selected command
	missing   []string       // describes gaps in the history: see proto.LogPage
	last      *proto.LogPage // the latest page that was processed completely
	unknown   int            // the number of changes whose diff is missing
}

func (l *changeLog) run(ctx context.Context, inv *subcmd.Invocation, args []string) error {
	if l.commands && l.patch {
		return subcmd.UsageError("-commands and -p do not go together: -p -change <revision> shows one command")
	}
	path := cmp.Or(subcmd.GlobArg(args), "/")
	l.filter.Clients = !ctl.Contains(path)
	if l.patch {
		l.filter.Detail = proto.MaxLogDetail
	} else if path == "/" || path == "/**" || ctl.Contains(path) {
		l.filter.Detail = 1 // the note of a drain mark tells a drain from an undrain
	}
	l.nodes = inv.OpenHistory()
	defer l.nodes.Close()

	err := cli.CheckLogFilter(l.filter)
	if err == nil {
		err = l.narrowRevisions(ctx, inv)
	}
	if err == nil && l.change > 0 {
		err = l.findCommand(ctx)
	}
	if err == nil {
		err = l.printLog(ctx, inv, path)
	}
	if err == nil && len(args) == 0 && l.change == 0 {
		reportSessionFlood(ctx, inv)
	}
	return err
}

// narrowRevisions converts -since into a lowest revision, so that the node need not read the older part
// of its journal.
func (l *changeLog) narrowRevisions(ctx context.Context, inv *subcmd.Invocation) error {
	if l.filter.Since.IsZero() {
		return nil
	}
	from, err := inv.FirstRevSince(ctx, l.filter.Since)
	l.filter.From = max(l.filter.From, from)
	return err
}

// printLog prints the changes or the commands, and then reports any gaps in the history.
func (l *changeLog) printLog(ctx context.Context, inv *subcmd.Invocation, path string) error {
	printLines := l.printChanges
	if l.commands {
		printLines = l.printCommands
	}
	printed, err := printLines(ctx, inv, path)
	if err := cmp.Or(err, inv.Out.Flush()); err != nil {
		return err
	}
	if l.last != nil && l.last.First > 0 && (inv.Local || !undocmd.LogIsWhole(ctx, l.nodes, path, l.last)) {
		reportBeginning(inv, l.last)
	}

	if l.unknown > 0 {
		l.missing = append(l.missing, "no node has the values for "+cli.Plural(l.unknown, "diff", "diffs"))
	}
	if l.missing != nil {
		slices.Sort(l.missing)
		return subcmd.ExitError{Status: subcmd.ExitStatus(client.ErrTooLate),
			Err: fmt.Errorf("the list can be incomplete: %s", strings.Join(slices.Compact(l.missing), "; "))}
	}
	if printed == 0 {
		inv.Report("no change was found")
	}
	return nil
}

// readPages yields the pages of the log. It flushes the output before it waits for the next one.
func (l *changeLog) readPages(
	ctx context.Context, inv *subcmd.Invocation, path string, f proto.LogFilter,
) iter.Seq2[*proto.LogPage, error] {
	return func(yield func(*proto.LogPage, error) bool) {
		for more := true; more; {
			page, err := l.nodes.Log(ctx, path, f)
			if err != nil {
				yield(nil, err)
				return
			}
			more, f, l.missing = page.More, f.After(page), append(l.missing, page.Missing...)
			if !yield(page, nil) {
				return
			}
			if err := inv.Out.Flush(); err != nil {
				yield(nil, err)
				return
			}
			if l.last = page; more && len(page.Changes) == 0 && cli.IsTerminal(inv.Errs) {
				inv.Report("searched back to %s so far", logTime(page.Begins))
			}
		}
	}
}

// printChanges prints a line for each change, and returns their number.
func (l *changeLog) printChanges(ctx context.Context, inv *subcmd.Invocation, path string) (printed uint, _ error) {
	for page, err := range l.readPages(ctx, inv, path, l.filter) {
		if err != nil {
			return printed, err
		}
		wanted := l.selectChanges(page).Changes
		if l.limit > 0 {
			wanted = wanted[:min(uint(len(wanted)), l.limit-printed)]
		}
		printed += uint(len(wanted))

		if l.patch {
			err = l.printPatches(ctx, inv, page, wanted)
		} else {
			for _, e := range wanted {
				l.printEntry(inv, logLine{LogEntry: e, Reason: page.Reasons[e.Rev]})
			}
		}
		if err != nil || l.limit > 0 && printed == l.limit {
			return printed, err
		}
	}
	return printed, nil
}

// printPatches prints some changes of a page, each with its diff.
func (l *changeLog) printPatches(
	ctx context.Context, inv *subcmd.Invocation, page *proto.LogPage, wanted []proto.LogEntry,
) error {
	for p, err := range l.nodes.Patches(ctx, page, l.filter, wanted) {
		line := logLine{LogEntry: p.Entry, Reason: page.Reasons[p.Entry.Rev]}
		switch {
		case errors.Is(err, client.ErrTooLate):
			l.unknown++
		case err != nil:
			return err
		default:
			line.Diff = undocmd.DiffText(undo.Change{Path: p.Entry.Path, Is: p.Before, Want: p.After})
		}
		l.printEntry(inv, line)
		if err := inv.Out.Flush(); err != nil { // the next diff may take long, if a node has to read its journal
			return err
		}
	}
	return nil
}

// logLine is the output for one change.
type logLine struct {
	proto.LogEntry
	Kind   string `json:"kind,omitempty"` // "drain" or "undrain"
	Reason string `json:"reason,omitempty"`
	Diff   string `json:"diff,omitempty"`
}

// printEntry prints a change. The next Flush reports a failure.
func (l *changeLog) printEntry(inv *subcmd.Invocation, c logLine) {
	c.Detail, c.Kind = nil, history.DrainVerbOf(c.LogEntry)
	op, rest := c.Op, ""
	if c.Kind != "" && l.filter.Clients { // a log of a path in /ctl shows plain "set" and "del"
		op = c.Kind
	}
	if l.reasons || inv.Terminal || l.change > 0 {
		rest = cli.ReasonColumn(c.Reason)
	}
	if c.Diff != "" {
		rest += "\n" + cli.PrintableText(c.Diff)
	}
	inv.PrintLine(c, "%d %s %s %s %d %s%s", c.Rev, logTime(c.Time), op, inv.Paint(subcmd.PathColor, c.Path),
		c.Len, subcmd.QuotedWord(cmp.Or(c.By, "-")), rest)
}

// reportBeginning tells the user the revision and time at which the available history begins.
func reportBeginning(inv *subcmd.Invocation, page *proto.LogPage) {
	if page.Begins.IsZero() {
		inv.Report("the node has no changes before revision %d", page.First)
		return
	}
	inv.Report("the node has no changes before revision %d, at %s", page.First, logTime(page.Begins))
}

func logTime(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return t.UTC().Format(time.RFC3339)
}
