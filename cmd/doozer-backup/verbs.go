package main

import (
	"context"
	"errors"
	"flag"
	"time"

	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/text/quantity"
)

// program returns the verbs and texts of doozer-backup. When ctx ends, the verb ends.
func (e *env) program(ctx context.Context) *cli.Program {
	return &cli.Program{
		Name:  "doozer-backup",
		Brief: "keep the data of a Doozer cluster on disk, and get it back",
		Usage: "<verb> [flags] [arguments]",
		About: about,
		Groups: []cli.Group{
			{Title: "Save", Verbs: e.bindVerbs(ctx, runVerb(), statusVerb(), snapshotVerb())},
			{Title: "Restore", Verbs: e.bindVerbs(ctx, undoVerb(), restoreVerb(), importVerb(), exportVerb())},
			{
				Title: "Look into a journal",
				Verbs: e.bindVerbs(ctx, listVerb(), showVerb(), diffVerb(), logVerb(), verifyVerb()),
			},
		},
		Flags:  cli.NewFlags(),
		Topics: helpTopics(),
		Out:    e.out,
		Errs:   e.errs,

		SwitchValues: true,
	}
}

// verb describes a verb.
type verb struct {
	name  string
	args  string // in the usage line
	most  int    // number of arguments; below 0: any
	brief string
	help  string

	journal bool // it takes -d
	moment  bool // it takes -rev and -at
	json    bool // it takes -o json
	values  bool // it takes -values

	run   action
	setup func(fs *flag.FlagSet) action // in place of run, for a verb with flags of its own
}

// action executes a verb. The arguments do not include flags.
type action func(ctx context.Context, e *env, args []string) error

// bindVerbs returns the verbs for package cli.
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
		})
	}
	return bound
}

// addFlags adds the flags that several verbs have in common.
func (v *verb) addFlags(fs *flag.FlagSet, e *env) {
	if v.journal {
		fs.StringVar(&e.dir, "d", "", "the journal is in the folder `DIR`")
	}
	if v.moment {
		fs.Func("rev", "read the files of revision `N` (default: the latest)", cli.RevInto(&e.rev))
		readTime := func(text string) (err error) {
			e.at, err = cli.ParsePast(text, time.Now())
			return err
		}
		fs.Func("at", "read the files of time `T`: "+quantity.PastForms, readTime)
		fs.Func("time", "the same as -at `T`", readTime)
	}

	if v.json {
		fs.Func("o", "the `format`: text; or json, an object a line", func(format string) error {
			if format != "text" && format != "json" {
				return errors.New("neither text nor json")
			}
			e.json = format == "json"
			return nil
		})
	}
	if v.values {
		fs.BoolVar(&e.values, "values", false, "print the values, too, each with a line feed")
	}
}

const about = `The nodes of a Doozer cluster keep all data in memory. "doozer-backup run"
follows a cluster, and writes every change to a journal. This is a folder with
snapshots, and the changes since each of them. The other verbs read a journal.
From any of its revisions they make the snapshot that a new cluster begins with.

Follow a cluster, and see how well that works:

    doozer-backup run -a 10.0.0.1 -d /var/lib/doozer-backup
    doozer-backup status -d /var/lib/doozer-backup

Bring a running cluster back to an earlier time:

    doozer-backup undo -a 10.0.0.1 -d /var/lib/doozer-backup -at 3d /

After all nodes have died, begin a new cluster with the saved data:

    doozer-backup restore -d /var/lib/doozer-backup -o saved.snapshot
    doozerd -data-dir data -restore-journal saved.snapshot
    doozerd -data-dir data
`

const aboutDisk = `To show a revision, a journal needs an older snapshot and all changes since.

- "run" makes snapshots from its own files. That costs the cluster nothing, and
  takes as much memory as the tree.
- Old files are deleted as soon as one of the -keep flags allows it. The newest
  snapshot and the changes after it always stay. Age counts only while "run" is
  running, so a wrong clock deletes nothing.
- If the disk is full, it tries again every second. Up to 64 MiB of changes wait
  in memory, and the rest in the history of the cluster.
- After a crash or a failed sync it asks the cluster for the missing changes. If
  the history no longer has them, it continues with a new snapshot.
- Damage costs the revisions up to the next snapshot. An older snapshot and the
  changes since replace a damaged one. "verify" finds damage. So does "run", in
  the background, and repairs the newest tree with a snapshot of the cluster.
- A folder belongs to one cluster, also after a restore. "run" refuses others.
`

// helpTopics returns the topics of the help besides verbs and flags.
func helpTopics() []cli.Topic {
	return []cli.Topic{
		{Name: "disk", Title: "The disk", Text: aboutDisk},
		cli.ExitStatus(map[int]string{
			exitDamage:  "something is damaged or missing, or does not work",
			exitMissing: "the journal does not have it",
			exitLocked:  "another process writes to the folder",
		}, "The errors of a node have the same statuses as with doozer (doozer help exit).\n"),
		cli.Environment("To write to the cluster, undo, import and run -report need DOOZER_RWSECRET.\n"),
	}
}
