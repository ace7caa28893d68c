package bulk

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"slices"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/doozer/internal/validate"
	"github.com/ha/doozer/cmd/internal/undocmd"
	"github.com/ha/doozer/internal/rights/own"
	"github.com/ha/doozer/internal/undo"
)

// CpVerb is "doozer cp".
var CpVerb = subcmd.Verb{
	Name: "cp", Args: "<from> <to>", Min: 2, Max: 2,
	AtRev: true, CleansUpOnSignal: true, Formats: "json", Durable: true, TakesLocks: true,
	AwaitsFleet: true,
	Force:       "overwrite existing files",
	Brief:       "copy a file or directory",
	Help: `Copies a file or directory to <to>. Add -at or -r to copy a past state.

    $ doozer cp -at "yesterday 14:00" /config /config-yesterday
    3 files written, 0 there already, 0 skipped

` + targetHelp + `- Existing files, failed writes and -dry-run are as in "doozer import".
- A copy has the TTL of the original. A copy of the root omits /ctl.
- In a directory, cp skips locks and elections. It does copy service
  registrations, so callers of the new path reach the same servers. Each copy
  disappears when its server stops. Copies of other session files also end with
  the original's session, and cp names them.

-delete promotes a directory: it makes <to> equal to <from>, as -delete does in
"doozer import". It lists the changes, and prints the new revision. To write
exactly what the preview has shown, give its revision to -r and
-unchanged-since:

    $ doozer cp -delete -f -dry-run /staging /prod
    doozer: 2 files to write, 1 to delete, as of revision 23
    $ doozer cp -delete -r 23 -unchanged-since 23 /staging /prod
    doozer: to take this back: doozer undo -change 24 /prod
    24

- -unchanged-since also works without -delete. If files of <to> have changed
  since, cp names them, writes nothing, and exits with 5.
- With either flag, session files are neither copied nor deleted.
- Neither path may contain the other.
- Nothing is written if you may not read the original of a file to delete.

-exclude leaves files out on both sides: they are not shown, copied or deleted.

    $ doozer cp -delete -f -exclude secrets -exclude '*.key' /staging /prod

- A glob matches at any depth below the two directories, so db/password also
  excludes /prod/eu/db/password. If it matches a directory, it excludes all
  files below it.
- A glob that begins with a slash is a whole path on either side. So
  /staging/secrets also excludes /prod/secrets, but not /prod/eu/secrets.
`,
	Setup: func(flags *flag.FlagSet) subcmd.Action {
		var c copier
		flags.BoolVar(&c.skip, "n", false, "keep existing files")
		c.origin.AddFlags(flags)
		c.exclude.addFlag(flags)
		c.pushFlags.add(flags, "delete the files below <to> that <from> lacks", "a revision, such as that of the preview")
		return c.copySubtree
	},
	Complete: completeTransfer,
}

const targetHelp = `- <to> is the new path, and a directory merges with an existing one. For a file,
  a final slash means "into". For a directory, it is refused as ambiguous.
`

// completeTransfer completes the source and target of cp and mv. It appends a slash to a target
// directory only if the source is a file, because these verbs otherwise refuse the slash.
func completeTransfer(c *subcmd.Completing, args []string, word string) []string {
	target := subcmd.BarePath
	if len(args) == 1 {
		c.AskCluster(func(ctx context.Context, cl *client.Client) {
			if _, rev, err := cl.Stat(ctx, args[0], client.Local()); err == nil && rev > 0 {
				target = subcmd.TreePath
			}
		})
	}
	return subcmd.ByPosition(subcmd.BarePath, target)(c, args, word)
}

// copier is one run of cp.
type copier struct {
	bulkWrite
	source *sourceTree
}

func (c *copier) copySubtree(ctx context.Context, inv *subcmd.Invocation, args []string) error {
	from, err := subcmd.DirToChange(args[0], c.deletes && !c.isDryRun)
	if err := cmp.Or(err, checkBothPaths(from, args[1])); err != nil {
		return err
	}
	t, err := readToCopy(ctx, inv, from)
	if err != nil {
		return err
	}
	c.Invocation, c.source, c.progress = inv, t, undocmd.IfTerminal(inv.Errs)
	if c.dir, err = undo.TargetOf(t.Path, args[1], t.Single); err != nil {
		return explainTransfer(err)
	}
	if err := c.exclude.bindPaths(t.Path, c.dir); err != nil {
		return err
	}

	c.files = slices.Grow(c.files, len(t.files))
	for _, path := range t.sortedPaths() {
		f := t.files[path]
		if t.Single {
			f.Session = "" // the copy of a single file outlives the original's session
		}
		if to := undo.Rebase(path, t.Path, c.dir); !c.exclude.excludes(to) {
			c.addFile(to, path, f.Value, f.Session, f.Lifetime)
		}
	}

	c.origin.From, c.origin.To = t.Path, c.dir
	c.mark = undo.NewMark(undo.Copy, t.Path, c.dir)
	if err := c.writeCopies(ctx); err != nil {
		return err
	}
	c.exclude.reportUnmatched(inv)
	return nil
}

func (c *copier) writeCopies(ctx context.Context) error {
	if !c.isPush() {
		return c.writeFiles(ctx)
	}
	if err := cmp.Or(c.checkPromotion(), c.checkFiles()); err != nil {
		return nothingWritten(err)
	}
	return c.pushFiles(ctx, c.checkDeletions)
}

// checkPromotion returns an error if -delete would delete the source, or all of the target.
func (c *copier) checkPromotion() error {
	switch from := c.source.Path; {
	case !c.deletes:
		return nil
	case c.source.Single:
		return fmt.Errorf("-delete is for directories: %s: %w", from, client.ErrNotDir)
	case len(c.files) == 0 && len(c.source.files) > 0:
		return validate.Errorf("all files of %s are excluded, so -delete would delete the rest of %s", from, c.dir)
	case !slices.ContainsFunc(c.files, func(f *plannedFile) bool { return !hasSession(f) }):
		return validate.Errorf("%s has only session files, so -delete would delete all of %s", from, c.dir)
	default:
		return explainTransfer(undo.CheckApart(from, c.dir))
	}
}

// checkDeletions refuses to delete a target file if the user may not read its path in the source, where
// it may exist unseen. Only the access rules decide, so the error does not reveal whether it exists.
func (c *copier) checkDeletions(ctx context.Context, paths []string) error {
	if !c.source.mayBePartial {
		return nil
	}
	return undo.ForEach(len(paths), func(i int) error {
		original := undo.Rebase(paths[i], c.dir, c.source.Path)
		may, err := own.MayRead(ctx, c.Client, original)
		if err == nil && !may {
			return subcmd.ErrorLike(client.ErrPermission,
				"-delete would delete %s, but this user may not see whether %s exists", paths[i], original)
		}
		return err
	})
}
