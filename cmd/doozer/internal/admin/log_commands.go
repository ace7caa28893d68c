package admin

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/history"
	"github.com/ha/doozer/internal/undo"
	"github.com/ha/doozer/proto"
)

// printCommands prints a line for each command, and returns their number. A terminal also gets a header.
func (l *changeLog) printCommands(ctx context.Context, inv *subcmd.Invocation, path string) (printed uint, _ error) {
	pages := func(f proto.LogFilter) iter.Seq2[*proto.LogPage, error] {
		return func(yield func(*proto.LogPage, error) bool) {
			for page, err := range l.readPages(ctx, inv, path, f) {
				if err == nil {
					page = l.selectChanges(page)
				}
				if !yield(page, err) {
					return
				}
			}
		}
	}
	for c, err := range history.Commands(pages, l.filter, l.limit) {
		if err != nil {
			return printed, err
		}
		rev, when, author := fmt.Sprint(c.Rev), logTime(c.Time), subcmd.QuotedWord(cmp.Or(c.By, "-"))
		if printed == 0 && inv.Terminal && inv.Format != subcmd.InJSON {
			// Lines are printed as they arrive, so the titles can be aligned only with the first one.
			inv.Printf("%-*s %-*s %-*s KIND FILES REASON\n", len(rev), "REV", len(when), "TIME", len(author), "AUTHOR")
		}
		printed++
		inv.PrintLine(c, "%s %s %s %s %d%s", rev, when, author, c.Kind, c.Files, cli.ReasonColumn(c.Reason))
	}
	return printed, nil
}

// findCommand looks up the command of -change, and narrows the filter to the revisions that it can
// have.
func (l *changeLog) findCommand(ctx context.Context) error {
	f := proto.LogFilter{From: l.change, To: l.change, Detail: 1, Clients: l.filter.Clients}
	page, err := l.nodes.Log(ctx, "/", f)
	switch {
	case err != nil:
		return err
	case len(page.Changes) == 0 && (page.First > 0 || page.Missing != nil):
		return subcmd.ExitError{Status: subcmd.ExitStatus(client.ErrTooLate),
			Err: fmt.Errorf("no reachable node has the changes of revision %d", l.change)}
	case len(page.Changes) == 0:
		return subcmd.ExitError{Status: subcmd.ExitStatus(client.ErrNoEnt),
			Err: fmt.Errorf("revision %d has changed no file that you may read", l.change)}
	}

	var c undo.Command
	for _, e := range page.Changes {
		if c = history.CommandOf(e); c.Kind != 0 {
			break
		}
	}
	l.command, l.filter.Detail = c, max(l.filter.Detail, 1)
	if c.Begun > 0 {
		l.filter.From = max(l.filter.From, c.Begun+1)
	} else {
		l.filter.From, l.filter.To = max(l.filter.From, c.Rev), min(cmp.Or(l.filter.To, c.Rev), c.Rev)
	}
	return nil
}

// selectChanges returns a page with only the changes of the command that -change selects. Without that
// flag it returns the page unchanged.
func (l *changeLog) selectChanges(page *proto.LogPage) *proto.LogPage {
	if l.change == 0 {
		return page
	}
	isOwn := map[int64]bool{l.latestOwn: true} // a revision can continue on the next page
	for _, e := range page.Changes {
		if !isOwn[e.Rev] && l.command.Is(history.CommandOf(e)) {
			isOwn[e.Rev], l.latestOwn = true, e.Rev
		}
	}
	own := *page
	own.Changes = slices.DeleteFunc(slices.Clone(page.Changes), func(e proto.LogEntry) bool { return !isOwn[e.Rev] })
	return &own
}
