package bulk

import (
	"context"
	"errors"
	"flag"

	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
)

// DiffVerb is "doozer diff".
var DiffVerb = subcmd.Verb{
	Name: "diff", Args: "<path> [other]", Min: 1, Max: 2, TakesDir: true, AtRev: true,
	Rev:   "read <path> at this `revision`",
	Brief: "compare files or directories",
	Help: `Prints a unified diff of two files or directories. -at and -r apply to the first
path. With one of them, a single path is compared with its present state.

    $ doozer diff /prod /staging
    --- /prod/rate, revision 17
    +++ /staging/rate, revision 24
    @@ -1,1 +1,1 @@
    -5
    +7
    $ doozer diff -at "yesterday 14:00" /prod
    $ doozer diff -patch -r 17 /config | patch -p1 -d config

- Values and TTLs count. Revisions and authors do not.
- In a directory, session files are left out, as are files that you cannot see.
  The root omits /ctl.
- -exclude leaves files out on both sides, as in "doozer cp".
- Control characters are escaped, and a binary value shows only its length.
- With -patch, values are exact, names are relative to the paths, and TTLs are
  left out.
- Exit status 1, with -exit-code: there is a difference. 4: that time is no
  longer kept. 21: only one path is a directory. 22: no such path.
`,
	Setup: func(flags *flag.FlagSet) subcmd.Action {
		setsStatus := flags.Bool("exit-code", false, "exit with status 1 if there is a difference")
		asPatch := flags.Bool("patch", false, "print the exact form for patch -p1 and git apply")
		var exclude excluder
		exclude.addFlag(flags)
		return func(ctx context.Context, inv *subcmd.Invocation, args []string) error {
			return printDiff(ctx, inv, args, &exclude, *setsStatus, *asPatch)
		}
	},
	Complete: subcmd.ByPosition(subcmd.TreePath, subcmd.TreePath),
}

func printDiff(ctx context.Context, inv *subcmd.Invocation, args []string, exclude *excluder, setsStatus, asPatch bool) error {
	a, b := args[0], args[len(args)-1]
	if err := checkBothPaths(a, b); err != nil {
		return err
	}
	if len(args) == 1 && inv.Rev == nil {
		return subcmd.UsageError("name a second path, or a time, as in: diff -at 1h " + a)
	}
	b = subcmd.TrimSlash(b)
	if err := exclude.bindPaths(a, b); err != nil {
		return err
	}

	differs, err := newCommand(inv).Diff(ctx, a, b, inv.Rev, asPatch, exclude.excludes)
	if err == nil {
		exclude.reportUnmatched(inv)
		err = inv.Out.Flush() // report a write error instead of the exit status for a difference
	}
	if err == nil && differs && setsStatus {
		return subcmd.ExitError{Status: 1, Err: errors.New("")}
	}
	return err
}
