package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"time"

	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/version"
	"github.com/ha/doozer/internal/text/quantity"
)

// program returns the verbs and texts of doozer-backup. When ctx ends, the verb ends.
func (e *env) program(ctx context.Context) *cli.Program {
	return &cli.Program{
		Name:  "doozer-backup",
		Brief: "back up and restore a Doozer cluster",
		Usage: "<subcommand> [flags] [arguments]",
		About: about,
		Groups: []cli.Group{
			{Title: "Back up", Verbs: e.bindVerbs(ctx, runVerb(), statusVerb(), snapshotVerb())},
			{Title: "Restore", Verbs: e.bindVerbs(ctx, undoVerb(), restoreVerb(), importVerb(), exportVerb())},
			{
				Title: "Inspect",
				Verbs: e.bindVerbs(ctx, listVerb(), showVerb(), diffVerb(), logVerb(), verifyVerb(), versionVerb()),
			},
		},
		Flags:  cli.NewFlags(),
		Topics: helpTopics(),
		Others: otherVerbs,
		Out:    e.out,
		Errs:   e.errs,

		SwitchValues: true,
	}
}

func versionVerb() verb {
	return verb{
		name:  "version",
		brief: "print the version",
		help: `Prints the version of this program, as -v does.

    $ doozer-backup version
`,
		run: func(_ context.Context, e *env, _ []string) error {
			_, err := fmt.Fprintln(e.out, "doozer-backup", version.Long())
			return err
		},
	}
}

// verb describes a subcommand: its help, its flags and its action.
type verb struct {
	name  string
	args  string // the arguments as the usage line shows them
	most  int    // the maximum number of arguments; negative for no limit
	brief string
	help  string

	journal bool // the verb accepts -d
	moment  bool // the verb accepts -rev and -at
	json    bool // the verb accepts -o json
	values  bool // the verb accepts -values

	run action
	// setup, if not nil, defines the verb's own flags, and returns the action to use instead of run.
	setup func(fs *flag.FlagSet) action

	overridable string // see cli.Verb.Overridable
}

// action executes a verb. The arguments do not include flags.
type action func(ctx context.Context, e *env, args []string) error

// bindVerbs converts verbs to cli.Verbs whose actions run with ctx and e.
func (e *env) bindVerbs(ctx context.Context, verbs ...verb) (bound []*cli.Verb) {
	for _, v := range verbs {
		fs := new(flag.FlagSet)
		act := v.run
		if v.setup != nil {
			act = v.setup(fs)
		}
		v.addFlags(fs, e)
		bound = append(bound, &cli.Verb{
			Name: v.name, Args: v.args, Brief: v.brief, Help: v.help, Max: v.most, Flags: fs,
			Run: func(args, _ []string) error {
				if addr := fs.Lookup("a"); addr != nil {
					e.addr = addr.Value.String()
				}
				return act(ctx, e, args)
			},
			Overridable: v.overridable,
		})
	}
	return bound
}

// addFlags adds the flags that several verbs have in common.
func (v *verb) addFlags(fs *flag.FlagSet, e *env) {
	if v.journal {
		fs.StringVar(&e.dir, "d", "", "the journal's directory, `DIR`")
	}
	if v.moment {
		fs.Func("rev", "read the files of revision `N`, or \"latest\" for the last saved state", e.setRev)
		readTime := func(text string) (err error) {
			e.at, err = cli.ParsePast(text, time.Now())
			return err
		}
		fs.Func("at", "read the files of time `T`: "+quantity.PastForms, readTime)
		fs.Func("time", "alias of -at `T`", readTime)
	}

	if v.json {
		fs.Func("o", "the `format`: text, or json with one object per line, also for a refusal", func(format string) error {
			if format != "text" && format != "json" {
				return errors.New("the format is neither text nor json")
			}
			e.json = format == "json"
			return nil
		})
	}
	if v.values {
		fs.BoolVar(&e.values, "values", false, "also print the values")
	}
}

const about = `A backup, like a node's data directory, is a journal: snapshots, and a log of
the changes since each. Any saved revision can be restored. "doozerd join
-backup" installs a backup as a service.

Back up a cluster, and check the backup:

    doozer-backup run -a 10.0.0.1 -d /var/lib/doozer-backup
    doozer-backup status -d /var/lib/doozer-backup

Undo changes in a running cluster (point-in-time recovery):

    doozer-backup undo -a 10.0.0.1 -d /var/lib/doozer-backup -at 3d /

After the loss of all nodes, restore on one new machine before any node starts.
The steps are in "doozer help doc/recover.md#restore-from-a-backup".

    doozerd -config /etc/doozer/doozerd.conf \
        -restore-journal /var/lib/doozer-backup
`

const aboutDisk = `Restoring a revision needs an older snapshot and all changes since.

- "run" builds snapshots from its own files. That puts no load on the cluster,
  and takes as much memory as the tree.
- Old files are pruned once any -keep flag allows it. The newest snapshot and
  later changes always stay. Age counts only while "run" runs, so a wrong clock
  deletes nothing.
- On a full disk "run" retries every second, and buffers up to 64 MiB. Further
  changes wait in the cluster's history.
- After a crash or a failed fsync "run" fetches the missing changes, or a new
  snapshot if the history is too short.
- Damage loses the revisions up to the next snapshot. An older snapshot and its
  changes replace a damaged one. "run" verifies in the background, and repairs
  the newest tree from the cluster.
- A directory belongs to one cluster, even after a restore. "run" refuses
  others.
`

// otherVerbs maps other tools' names for verbs to those of doozer-backup.
func otherVerbs() map[string]string {
	return map[string]string{
		"save": "snapshot", "backup": "snapshot", "create": "snapshot", "dump": "export",
		"inspect": "verify", "check": "verify", "ls": "list", "snapshots": "list", "cat": "show", "get": "show",
	}
}

// helpTopics returns the topics of the help besides verbs and flags.
func helpTopics() []cli.Topic {
	return []cli.Topic{
		{Name: "disk", Title: "The disk", Text: aboutDisk},
		cli.ExitStatus(map[int]string{
			exitDamage:  "something is damaged, missing or failing",
			exitMissing: "the journal does not have it",
			exitLocked:  "another process writes to the directory",
		}, "A node's errors have the statuses of doozer (doozer help exit).\n"),
		cli.Environment("undo and import need permission to write the files. A complete backup, and\n" +
			"run -report, need an administrator or DOOZER_RWSECRET.\n"),
	}
}
