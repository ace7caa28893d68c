package files

import (
	"context"
	"flag"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/doozer/internal/validate"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/meta/watchers"
	"github.com/ha/doozer/internal/undo"
	"github.com/ha/doozer/proto"
)

// WatchersVerb is "doozer watchers".
var WatchersVerb = subcmd.Verb{
	Name: "watchers", Args: "<path>...", Min: 1, Max: -1, Formats: "json", CleansUpOnSignal: true,
	Brief: "list the programs that follow a path, and what they run",
	Help: `Lists the watches and mirrors of a file or directory, on all nodes and ports.
You see the watchers of the files that you may write.

    $ doozer watchers /config
    COUNT  PROGRAM   HOSTS     USER  GLOB        PORT  STATE     REV  SINCE  ...
    1      mail[31]  m1        app   /config/**  http  rejected  17   4m2s   ...
    42     shop      a,b,c,+9  app   /config/**  tcp   current   25   4m2s   -

- PORT: the protocol by which the program is connected: tcp, http or etcd.
- STATE: a current mirror runs the latest files, or those of -r. One that is
  behind has not confirmed them within a second. A rejected one keeps older
  files, and MESSAGE has the error of its check, if you may read its whole glob.
  A plain watch, or a mirror of an older library, has no state. -wait lists a
  mirror as gone if it has left, and has not returned within 3 s.
- REV: the revision that the mirror runs. SINCE: how long it has had its state.
- Equal rows are summed up, with the lowest revision that one of them runs, and
  the longest time. Beyond 20 rows, "(others)" replaces the rare values.
- -o json prints one object, with all rows and the "outcome".
- A node that does not answer is named on standard error. Without -wait, the
  exit status stays 0.

With -wait, put, set, edit, import, cp and undo end when all programs that
follow the changed files run them. "watchers -wait" does that for any revision.

    $ doozer put -wait /config/rate 100
    26
    doozer: 43 of 43 mirrors run revision 26
    $ doozer watchers -wait -r 26 /config

- The wait ends after a minute, or after the time of -t, counted from the write.
- A failed wait names the programs. After a write, it also prints the command
  that undoes the write. It undoes nothing by itself.
- A command that changes nothing waits for the present files.
- With -o json, the object of "watchers" follows the command's own output.
- The wait can miss a program that has lost its connection before the write, or
  before "watchers -wait" has started: see "doozer help doc/watchers.md".
- Exit status 78: a mirror rejects the files. 79: the time is up. 80: nobody
  follows the files, a mirror has vanished, a watch has no state, or a node
  gives no list. After each of these, the write has happened.
`,
	Setup: func(flags *flag.FlagSet) subcmd.Action {
		var l watcherList
		flags.BoolVar(&l.each, "each", false, "print a row for each watch, with its whole message")
		flags.BoolVar(&l.waits, "wait", false, "wait until all these programs run the revision")
		flags.Func("r", "ask whether the mirrors run this `revision`, or a later one (default: the latest)",
			cli.RevInto(&l.rev))
		return l.run
	},
	Complete: func(c *subcmd.Completing, _ []string, word string) []string { return subcmd.TreePath(c, word) },
}

// watcherList has the flags of "doozer watchers".
type watcherList struct {
	each, waits bool
	rev         int64 // 0: the latest
}

func (l *watcherList) run(ctx context.Context, inv *subcmd.Invocation, paths []string) error {
	if err := checkFollowedPaths(paths); err != nil {
		return err
	}
	if l.rev > 0 { // no mirror could ever confirm a mistyped revision
		if latest, err := inv.Client.Rev(ctx); err != nil {
			return err
		} else if l.rev > latest {
			return cli.Usagef("-r %d: this cluster is only at revision %d", l.rev, latest)
		}
	}

	if l.waits {
		f, err := inv.AwaitFleet(watchers.Change{Paths: paths, Rev: l.rev, Begun: time.Now()})
		if f != nil {
			l.print(inv, f)
		}
		return err
	}
	f, err := watchers.List(ctx, inv.Client.Watchers, paths, l.rev)
	if err != nil {
		return subcmd.ExplainWatchersError(inv.OrInterrupted(err))
	}
	if l.print(inv, f); f.Outcome == watchers.Nobody && inv.Format != subcmd.InJSON {
		inv.Report("%s", subcmd.NobodyFollows(paths))
	}
	return nil
}

// checkFollowedPaths removes the final slashes of the arguments, and returns an error unless all are paths.
func checkFollowedPaths(paths []string) error {
	if len(paths) > proto.MaxWatchersPaths {
		return cli.Usagef("more than %d paths: name their directories", proto.MaxWatchersPaths)
	}
	for i, path := range paths {
		if _, err := validate.Glob(path); err == nil && undo.IsGlob(path) {
			return subcmd.ErrorLike(client.ErrBadPath, "%s is a glob: name a file or a directory, such as %s",
				path, undo.PathOf(path))
		}
		paths[i] = subcmd.TrimSlash(path)
		if err := validate.Path(paths[i], true); err != nil {
			return err
		}
	}
	return nil
}

func (l *watcherList) print(inv *subcmd.Invocation, f *watchers.Fleet) {
	switch {
	case inv.Format == subcmd.InJSON:
		inv.PrintJSON(f.Summary(l.each, 0))
	case len(f.Watchers) > 0:
		inv.Printf("%s", subcmd.FleetTable(f, l.each))
	}
	inv.Out.Flush() // the table comes before the notes; the error is sticky
	inv.ReportSilentNodes(f)
}
