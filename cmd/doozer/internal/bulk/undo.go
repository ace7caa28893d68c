package bulk

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"strconv"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/doozer/internal/validate"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/undocmd"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/undo"
)

// UndoVerb is "doozer undo".
var UndoVerb = subcmd.Verb{
	Name: "undo", Args: "[<path>...]", Min: 0, Max: -1, AtRev: true, Durable: true, Formats: "json",
	TakesLocks:       true,
	CleansUpOnSignal: true,
	AsksAllNodes:     true,
	AwaitsFleet:      true,
	Rev:              "return the files to this `revision`",
	Force:            "do not ask",
	Brief:            "undo changes to files",
	Help: `Undoes the last command at each file, directory or glob. Shows a diff, asks, and
prints the new revision. Without a terminal, add -f: a log then gets the paths,
and no values.

    $ doozer undo /config/title
    --- /config/title, revision 24
    +++ /config/title, revision 17
    @@ -1,1 +1,1 @@
    -hello, wrold
    +hello, world
    doozer: this takes back changes by ann@10.0.0.7 (1 file)
    Write 1 file? [y/N] y
    doozer: to take this back: doozer undo -change 25 /config/title
    25
    $ doozer undo -change 49105
    $ doozer undo -user ann -since 2h /config
    $ doozer undo -at "yesterday 14:00" -users -quotas /

- A whole deldir, import, cp, mv or undo is one command. -change takes any of
  its revisions, and needs no path. -dry-run prints that line for a path,
  unless the undo would finish an interrupted "undo -at".
- A file that is as the command left it gets its earlier value and TTL. One
  that has changed since is skipped and listed. A moved file goes only if its
  old path comes back. Session files are left alone.
- A deleted file stays deleted if its TTL would have ended by now. To restore
  an expired file, name it. If a change had given the TTL to a persistent file,
  undo also prints the line that reverts that change.
- -at and -r are a rollback (point-in-time recovery): they undo all later
  changes, and delete the files that did not exist then.
- Up to 512 files and 2 MiB are one transaction. A larger undo says so first.
- Undo reaches as far back as "doozer log". Beyond, use "doozer-backup undo".
- Exit status 1: you declined. 4: that time is no longer kept. 5: files have
  changed since or meanwhile. 22: no such path or change. 64: the paths have
  only the target of a move, or the command is a drain. 127: permission denied
  for some.
`,
	Setup: func(flags *flag.FlagSet) subcmd.Action {
		var options undocmd.Options
		var only selectorFlags
		options.AddFlags(flags)
		only.add(flags)
		return func(ctx context.Context, inv *subcmd.Invocation, paths []string) error {
			return undoPaths(ctx, inv, options, only, paths)
		}
	},
	Complete: func(c *subcmd.Completing, _ []string, word string) []string { return subcmd.BarePath(c, word) },
}

// selectorFlags select the changes that undo takes back.
type selectorFlags struct {
	undo.Selector
	sinceText string // the value of -since as the user typed it
}

func (sel *selectorFlags) add(flags *flag.FlagSet) {
	flags.Func("change", "undo only the command with this `revision`", cli.RevInto(&sel.Rev))
	flags.StringVar(&sel.Author, "user", "",
		"undo only the changes by this `author`: a user, an IP address, or user@address")
	flags.Func("since", "with -user: from this `time` on", func(text string) (err error) {
		sel.Since, err = cli.ParsePast(text, time.Now())
		sel.sinceText = text
		return err
	})
}

func (sel *selectorFlags) isSet() bool { return sel.Rev > 0 || sel.Author != "" }

// check returns an error if the flags conflict. hasMoment says whether -at or -r was given.
func (sel *selectorFlags) check(hasMoment bool) error {
	switch {
	case (sel.Author == "") != (sel.sinceText == ""):
		return subcmd.UsageError("-user and -since go together, as in: undo -user ann -since 2h /config")
	case sel.Rev > 0 && sel.Author != "", sel.isSet() && hasMoment:
		return subcmd.UsageError("give only one of -change, -user, -at and -r")
	}
	return nil
}

// undoSelected takes back the changes that the flags select.
func undoSelected(
	ctx context.Context, inv *subcmd.Invocation, cmd *undocmd.Command, sel selectorFlags, paths []string,
) (int64, error) {
	if sel.Author != "" {
		sel.Since = inv.CountAgeFromCluster(ctx, sel.sinceText, sel.Since)
		from, err := inv.FirstRevSince(ctx, sel.Since)
		if err != nil {
			return 0, err
		}
		sel.From = from
		cmd.Moment = "before the changes by " + subcmd.QuotedWord(sel.Author) + " since " + undocmd.TimeText(sel.Since,
			time.Now())
		cmd.Again = "the same command, but -since " + sel.Since.UTC().Format(time.RFC3339Nano)
	}
	return cmd.TakeBackSelected(ctx, paths, sel.Selector)
}

func undoPaths(
	ctx context.Context, inv *subcmd.Invocation, options undocmd.Options, only selectorFlags, paths []string,
) error {
	for i := range paths {
		if rev, err := strconv.ParseInt(paths[i], 10, 64); err == nil && rev > 0 {
			return subcmd.ErrorLike(client.ErrBadPath,
				"%d is not a path; to undo the command with that revision: doozer undo -change %[1]d", rev)
		}
		path, err := subcmd.DirToChange(paths[i], inv.Force && options.Writes())
		paths[i], err = path, cmp.Or(err, validate.Path(path, true))
		if undo.IsGlob(path) {
			_, err = validate.Glob(path)
		}
		if err != nil {
			return err
		}
	}
	if len(paths) == 0 && only.Rev == 0 {
		return subcmd.UsageError("name a path, or a command, as in: undo /config, or undo -change 49105")
	}
	hasMoment := inv.Rev != nil
	if err := cmp.Or(only.check(hasMoment), options.CheckPaths(paths, hasMoment || only.isSet())); err != nil {
		return err
	}

	cmd := newCommand(inv)
	cmd.Options, cmd.History = options, inv.OpenHistory()
	defer cmd.History.Close()
	if !inv.Force && options.Writes() {
		if !cli.IsTerminal(inv.In) {
			return subcmd.UsageError("standard input is not a terminal, so undo cannot ask: -f writes without confirmation")
		}
		cmd.Confirm = func(ctx context.Context, question string) error {
			return inv.Confirm(ctx, question, "nothing was written")
		}
	}
	if !inv.At.IsZero() {
		cmd.Moment = fmt.Sprintf("%s, which is revision %d", undocmd.TimeText(inv.At, time.Now()), *inv.Rev)
	}

	disks, err := inv.BeginDiskWait(ctx)
	if err != nil {
		return err
	}
	var rev int64
	switch {
	case only.isSet():
		rev, err = undoSelected(ctx, inv, cmd, only, paths)
	case inv.Rev != nil:
		rev, err = cmd.BackToRev(ctx, paths, *inv.Rev)
	default:
		rev, err = cmd.TakeBackLastChange(ctx, paths)
	}
	if errors.Is(err, client.ErrTooLate) || errors.Is(err, client.ErrNoEnt) {
		reportRestore(ctx, inv)
	}
	mayBePartial := errors.Is(err, client.ErrRevMismatch) || errors.Is(err, client.ErrPermission)
	if options.Writes() && (err == nil || mayBePartial) {
		err = cmp.Or(disks.AwaitSaved(ctx), err)
	}
	if options.Writes() {
		noteChange(inv, cmd, rev)
	}
	if err != nil || rev == 0 {
		return err
	}
	return inv.PrintField("rev", rev)
}

// reportRestore suggests doozer-backup undo if the cluster was restored from a backup, and so lacks its
// earlier history.
func reportRestore(ctx context.Context, inv *subcmd.Invocation) {
	has := func(path string) bool {
		_, rev, _ := inv.Client.Get(ctx, path)
		return rev > 0
	}
	// Without journals, a restore writes only ctl.Origin. A recovery writes both ctl.Origin and ctl.Lost.
	if has(ctl.Restored) || has(ctl.Origin) && !has(ctl.Lost) {
		inv.Report("if the change is from before this cluster's restore, use doozer-backup undo -d DIR -at TIME PATH")
	}
}
