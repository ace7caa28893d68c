package bulk

import (
	"cmp"
	"context"
	"flag"

	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/doozer/internal/validate"
	"github.com/ha/doozer/cmd/internal/undocmd"
	"github.com/ha/doozer/internal/undo"
)

// MvVerb is "doozer mv".
var MvVerb = subcmd.Verb{
	Name: "mv", Args: "<from> <to>", Min: 2, Max: 2,
	CleansUpOnSignal: true, Formats: "json", Durable: true, TakesLocks: true,
	Force: "overwrite existing files",
	Brief: "move or rename a file or directory",
	Help: `Moves a file or directory to <to>, and prints the new revision.

    $ doozer mv /config/db /config/sql
    doozer: to take this back: doozer undo -change 31 /config/db /config/sql
    doozer: 2 files moved
    31

` + targetHelp + `- Neither path may contain the other. Move by way of a third one.
- Up to 170 files and 2 MiB are one transaction: if one of them changes
  meanwhile, nothing moves. With TTLs or deep paths, fewer fit.
- A larger move says so first. Each file is still at exactly one of its paths,
  and stays if it changes meanwhile. Repeat the command to move the rest.
- Session files, and files that you cannot see, stay. A TTL starts again.
- Quotas and the rules of users stay at the old path. mv names those that you
  may see.
- Exit status 5: a target has another value, a file has changed meanwhile, or a
  file would leave a user's denial, also for a third path. 22: no such path.
`,
	Setup: func(flags *flag.FlagSet) subcmd.Action {
		isDryRun := flags.Bool("dry-run", false, "print the whole diff, and write nothing")
		expose := flags.Bool("expose", false, "move files even if that takes one out of a user's denial")
		return func(ctx context.Context, inv *subcmd.Invocation, args []string) error {
			return moveFiles(ctx, inv, args, *isDryRun, *expose)
		}
	},
	Complete: completeTransfer,
}

func moveFiles(ctx context.Context, inv *subcmd.Invocation, args []string, isDryRun, expose bool) error {
	from, err := subcmd.DirToChange(args[0], !isDryRun)
	if err := cmp.Or(err, checkBothPaths(from, args[1])); err != nil {
		return err
	}
	move := func(cmd *undocmd.Command) (int64, error) {
		t := &undo.Transfer{From: from, To: args[1], Move: true, Overwrite: inv.Force, Expose: expose}
		rev, err := cmd.Move(ctx, t, isDryRun)
		return rev, explainTransfer(err)
	}
	if isDryRun {
		_, err := move(newCommand(inv))
		return err
	}
	return writePlanned(ctx, inv, move)
}

// checkBothPaths returns an error if a path is invalid. The second can end with a slash.
func checkBothPaths(from, to string) error {
	return cmp.Or(validate.Path(from, true), validate.Path(subcmd.TrimSlash(to), true))
}
