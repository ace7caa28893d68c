package admin

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/proto"
)

// LogVerb is "doozer log".
var LogVerb = subcmd.Verb{
	Name: "log", Args: "[path or glob]", Max: 1, AtNode: true, Formats: "json", TakesDir: true,
	Brief: "audit who changed which files, and when",
	Help: `Prints past changes, newest first: revision, time, "set" or "del", path, new
length, and author.

    $ doozer log -since 2h /config
    49105 2026-10-01T12:00:03Z del /config/db/port 0 ann@10.0.3.7
    49102 2026-10-01T12:00:00Z set /config/db/host 8 deploy@10.0.3.9
    $ doozer log -user ann -limit 10

- A path includes the files below it. You see only files that you may read now.
- The author is "-" for nodes, and an address for a client without a user.
- From /ctl, the log shows users, quotas, members and settings. Name a path in
  /ctl to see more.
- The log reaches as far back as any node's journal. For older changes, use
  "doozer-backup log".
- Exit status 4: the history has a gap that no reachable node fills.
`,
	Setup: func(fs *flag.FlagSet) subcmd.Action {
		var l changeLog
		cli.AddLogFlags(fs, &l.filter)
		fs.UintVar(&l.limit, "limit", 0, "print at most `N` changes (default: all)")
		return l.run
	},
}

// changeLog has the flags of the verb log.
type changeLog struct {
	filter proto.LogFilter
	limit  uint
}

func (l *changeLog) run(ctx context.Context, inv *subcmd.Invocation, args []string) error {
	path := cmp.Or(subcmd.GlobArg(args), "/")
	l.filter.Clients = !ctl.Contains(path)
	err := cli.CheckLogFilter(l.filter)
	if err == nil {
		err = l.narrowRevisions(ctx, inv)
	}
	if err == nil {
		err = l.printPages(ctx, inv, path)
	}
	if errors.Is(err, client.ErrUnknownVerb) {
		return fmt.Errorf(`%w: the node is of an older release; "doozer-backup log" reads its journal`, err)
	}
	return err
}

// narrowRevisions turns -since into a bound of revisions, which spares the node the older part of
// its journal.
func (l *changeLog) narrowRevisions(ctx context.Context, inv *subcmd.Invocation) error {
	if l.filter.Since.IsZero() {
		return nil
	}
	from, err := inv.FirstRevSince(ctx, l.filter.Since)
	l.filter.From = max(l.filter.From, from)
	return err
}

func (l *changeLog) printPages(ctx context.Context, inv *subcmd.Invocation, path string) error {
	var missing []string
	printed := uint(0)
	nodes := logNodes{inv: inv}
	defer nodes.close()
	for more := true; more; {
		page, err := nodes.readPage(ctx, path, l.filter)
		if err != nil {
			return err
		}
		exhausted := isExhausted(page, l.filter)
		more, missing, l.filter = page.More, append(missing, page.Missing...), l.filter.After(page)
		for _, c := range page.Changes {
			inv.PrintLine(c, "%d %s %s %s %d %s", c.Rev, logTime(c.Time), c.Op, inv.Paint(subcmd.PathColor, c.Path),
				c.Len,
				subcmd.QuotedWord(cmp.Or(c.By, "-")))
			printed++
			if printed == l.limit {
				more, page.First = false, 0
				break
			}
		}
		err = inv.Out.Flush()
		if err != nil {
			return err
		}
		switch {
		case !l.mayHaveOlder(ctx, inv, page):
		case exhausted:
			reportBeginning(inv, page)
		default:
			more, l.filter.To, l.filter.Skip = true, page.First-1, 0
		}
	}

	if missing != nil {
		slices.Sort(missing)
		return subcmd.ExitError{Status: subcmd.ExitStatus(client.ErrTooLate),
			Err: fmt.Errorf("the list can be incomplete: %s", strings.Join(slices.Compact(missing), "; "))}
	}
	if printed == 0 {
		inv.Report("no change was found")
	}
	return nil
}

// mayHaveOlder reports whether a page ends with the history of its node, although the filter asks
// for older changes, and the cluster is older.
func (l *changeLog) mayHaveOlder(ctx context.Context, inv *subcmd.Invocation, page *proto.LogPage) bool {
	if page.First <= 1 || !page.Begins.IsZero() && !page.Begins.After(l.filter.Since) {
		return false
	}
	// A cluster gets its name when it is founded or restored.
	_, founded, err := inv.Client.Get(ctx, ctl.Name, client.Local())
	if err != nil || page.First > founded+1 {
		return true
	}
	_, restored, err := inv.Client.Get(ctx, ctl.Restored, client.Local())
	return err != nil || restored > 0
}

// reportBeginning says where the changes of the node with the oldest ones begin.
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
