package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/undocmd"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/lineage"
	"github.com/ha/doozer/internal/undo"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/store"
)

func undoVerb() verb {
	return verb{
		name: "undo", args: "-d DIR|-from SNAP <path>...", most: -1,
		brief:   "undo changes in a running cluster",
		journal: true, moment: true,
		help: `Returns files of a running cluster to a time in a backup, or to a snapshot.
The rules and exit statuses are those of "doozer undo": see
"doozer help doc/commands/doozer.md#doozer-undo".

    $ doozer-backup undo -d /var/lib/doozer-backup -at "2026-10-01 14:00" /
    $ doozer-backup undo -from prod.snap /config

- A backup made with -partial lacks the files that its user may not read. undo
  can mistake such a file for a new one, so check the deletions in the diff.
- Exit status 65: the snapshot is damaged. 66: the backup has a gap at that
  time, or has stopped before it. Nothing was written.
`,
		setup: func(fs *flag.FlagSet) action {
			var u undoer
			u.target.addFlags(fs)
			u.Options.AddFlags(fs)
			fs.StringVar(&u.from, "from", "", "return the files to the snapshot `SNAP`")
			fs.BoolVar(&u.force, "f", false, "do not ask")
			fs.BoolVar(&u.foreign, "foreign", false, "accept files that were saved from another cluster")
			return withReason(fs, u.withCluster(u.run))
		},
	}
}

// undoer holds the flags of the verb undo.
type undoer struct {
	target
	undocmd.Options
	from           string
	force, foreign bool
}

// errDeclined is returned if the user does not confirm the prompt.
var errDeclined = errors.New("nothing was written")

func (u *undoer) run(ctx context.Context, e *env, paths []string) error {
	if err := u.checkArgs(e, paths); err != nil {
		return err
	}
	cmd := undocmd.Command{Options: u.Options, Program: "doozer-backup", Out: e.out, Errs: e.errs}
	if !u.force && u.Writes() {
		if !cli.IsTerminal(e.in) {
			return usageError("standard input is not a terminal, so undo cannot ask for confirmation: use -f to skip it")
		}
		cmd.Confirm = func(ctx context.Context, question string) error {
			if yes, err := cli.Confirm(ctx, e.in, e.errs, question); yes || err != nil {
				return err
			}
			return errDeclined
		}
	}

	// Connect first, so that a connection error appears before the slow reading of the backup.
	cfg := u.clientConfig()
	cfg.OneCluster, cfg.GiveUp = true, cli.GiveUp
	c, err := cfg.Dial(ctx, u.addr)
	if err != nil {
		return err
	}
	defer c.Close()
	cluster, err := readRunningCluster(ctx, c)
	if err != nil {
		return err
	}

	saved, err := u.readSaved(ctx, e, u.Roots(paths))
	if err != nil {
		return err
	}
	cmd.Moment = momentText(e.at, saved.Head, time.Now())
	cmd.Client, cmd.Again = c, "the same command"
	if !e.at.IsZero() { // a relative -at, such as 2h, would select another time in a rerun
		cmd.Again += fmt.Sprintf(", but -rev %d in place of -at", saved.Head.Rev)
	} else if e.rev == latestRev {
		cmd.Again += fmt.Sprintf(", but with -rev %d", saved.Head.Rev)
	}
	l := readLives(saved.Match)
	rev, err := cmd.BackToSaved(ctx, paths, saved.Head.Rev, func(root string, is undo.Tree) (undo.Tree, error) {
		return savedFiles(saved, l, root), u.checkSaved(saved, cluster, root, is)
	})
	if err == nil && rev > 0 {
		_, err = fmt.Fprintln(e.out, rev)
	}
	return cli.WithoutStep(err)
}

// momentText describes the saved revision to which undo returns, and the time requested with -at, if
// any.
func momentText(asked time.Time, h *journal.Head, now time.Time) string {
	text := fmt.Sprint("the saved revision ", h.Rev)
	if t := recordTime(h.ChangeTime()); !t.IsZero() {
		text += ", of " + undocmd.TimeText(t, now)
	}
	if asked.IsZero() {
		return text
	}
	return undocmd.TimeText(asked, now) + ", which is " + text
}

// checkArgs returns an error unless the command line names a cluster, one saved state, and paths.
func (u *undoer) checkArgs(e *env, paths []string) error {
	if _, err := client.ParseURI(u.addr); err != nil {
		return usageError(err.Error())
	}
	switch hasMoment := e.rev != 0 || !e.at.IsZero(); {
	case (u.from == "") == (e.dir == ""):
		return usageError("specify the state to return to: either -d DIR -at T, or -from SNAP")
	case u.from != "" && hasMoment:
		return usageError("-rev and -at are for a journal (-d DIR): a snapshot holds only one revision")
	case u.from == "" && !hasMoment:
		return usageError("missing -at T or -rev N: choose a point before the changes that you want to undo")
	case len(paths) == 0:
		return usageError("which files? (a path such as /config, or / for all)")
	}

	for _, path := range paths {
		err := store.CheckPath(path)
		if undo.IsGlob(path) {
			_, err = store.CompileGlob(path)
		}
		if err != nil && path != "/" {
			return cli.Usagef("invalid path %.80q: name a file or directory, such as /config", path)
		}
	}
	return u.CheckPaths(paths, true)
}

// readSaved reads the backed-up tree, with at least the files at or below roots and below /ctl. Damage
// is an error, because undo would delete the files that cannot be read.
func (u *undoer) readSaved(ctx context.Context, e *env, roots []string) (*journal.Tree, error) {
	if u.from != "" {
		return journal.LoadSnapshot(u.from)
	}
	a, err := e.openArchive()
	if err != nil {
		return nil, err
	}
	var selectors []func(string) bool
	for _, root := range roots {
		selectors = append(selectors, undo.MatcherOf(root))
	}
	return e.readTree(ctx, a, func(path string) bool {
		return ctl.Contains(path) ||
			slices.ContainsFunc(selectors, func(selects func(string) bool) bool { return selects(path) })
	})
}

// savedFiles returns the files of a saved tree at or below a path.
func savedFiles(saved *journal.Tree, l *lives, root string) undo.Tree {
	t, selects := make(undo.Tree), undo.MatcherOf(root)
	for path, f := range saved.Files {
		if !selects(path) {
			continue
		}
		was := undo.File{Value: f.Value, Rev: f.Rev, Lifetime: l.lifetimeOf(path)}
		// Prefer the file's entry below ctl.Links, which names its session. A restricted user's backup has
		// those entries, but not the sessions themselves.
		if was.Lifetime == 0 {
			was.Session = cmp.Or(l.links[path], l.sessionOf(&f))
		}
		t[path] = was
	}
	return t
}

// checkSaved returns an error if it is unsafe to replace the current files at root with the saved tree.
// The parameter "is" holds those current files. The replacement is unsafe if the tree comes from an
// unrelated cluster (unless -foreign is set), lacks files that existed when it was saved, or lacks all
// users or all quotas.
func (u *undoer) checkSaved(saved *journal.Tree, cluster runningCluster, root string, is undo.Tree) error {
	if len(is) == 0 {
		return nil // root has no files now, so undo cannot destroy any
	}

	old := lineage.Parse(func(path string) ([]byte, int64) { return saved.Files[path].Value, saved.Files[path].Rev })
	place := lineage.Place{ID: saved.Head.Id, Earlier: []string{old.Root}}
	if !u.foreign && place.ID != "" && cluster.ID != "" && place.ID != cluster.ID && !cluster.Descends(place) {
		return cli.Usagef("the files were saved from cluster %s, and this is cluster %s: "+
			"check the address, or accept them with -foreign. Nothing was written", place.ID, cluster.ID)
	}

	hasAny := func(dir string) bool {
		for range saved.Match(store.MustCompileGlob(dir + "/**")) {
			return true
		}
		return false
	}
	switch {
	case undo.Contains(ctl.Users, root) && !hasAny(ctl.Users):
		return usageError("the saved state has no users, perhaps because it was saved without permission to read them. " +
			`Undo would delete all users, so nothing was written. To delete a user, run "doozer user remove"`)
	case undo.Contains(ctl.Quotas, root) && !hasAny(ctl.Quotas) && old.ID == "":
		return usageError("the snapshot was made without quotas. Undo would delete all quotas, so nothing was written")
	}

	// hiddenFiles compares saved revisions with current ones. That is meaningful only if the running
	// cluster is the saved cluster, or descends from it.
	isSame := place.ID != "" && place.ID == cluster.ID
	if isSame || !u.foreign && place.ID != "" && cluster.ID != "" {
		if hidden := cluster.hiddenFiles(saved, is); len(hidden) > 0 {
			return cli.Usagef("the saved state lacks %s that existed then, such as %s, "+
				"perhaps because its user may read only a part of the tree. "+
				"Undo would delete such files, so nothing was written: name only paths that were saved",
				cli.Plural(len(hidden), "file", "files"), slices.Min(hidden))
		}
	}
	return nil
}
