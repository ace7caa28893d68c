package main

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"strings"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/putfiles"
	"github.com/ha/doozer/cmd/internal/undocmd"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/undo"
	"github.com/ha/doozer/store"
)

func importVerb() verb {
	return verb{
		name: "import", args: "-d DIR|-from SNAP",
		brief:   "write files into a running cluster",
		journal: true, moment: true,
		help: `Writes the files of a snapshot or journal, except /ctl, into a running cluster.

    $ doozer-backup import -from prod.snap -glob '/config/**' -to /old
    812 written, 0 there already, 0 conflicts, 0 failed

- A file with another value is a conflict, and is kept without -force. So is a
  file with a TTL or a session, if the saved one had none. An interrupted import
  can be repeated.
- If a path would be too long, nothing is written. TTLs start again.
- With -to, nothing is written if a copy would leave a user's denial, as in
  "doozer cp". See "doozer help doc/security-reference.md#move-denied-files".
- Exit status 5: there were conflicts, or a file would be exposed. 65: the
  snapshot is damaged, and its readable part was written. 66: the journal lacks
  that time. Otherwise that of the first failed write.
`,
		setup: func(fs *flag.FlagSet) action {
			var im importer
			im.addFlags(fs)
			fs.StringVar(&im.from, "from", "", "write the files of the snapshot `SNAP`")
			fs.StringVar(&im.pattern, "glob", all, "write only files that match the glob `G`")
			fs.StringVar(&im.to, "to", "/", "write them below the directory `path`")
			fs.BoolVar(&im.force, "force", false, "overwrite existing files")
			im.origin.AddFlags(fs)
			return withReason(fs, im.withCluster(im.run))
		},
	}
}

// importer holds the flags of the verb import.
type importer struct {
	target
	from, pattern, to string
	force             bool
	origin            undocmd.Copy
}

func (im *importer) run(ctx context.Context, e *env, _ []string) error {
	if err := im.checkFlags(e); err != nil {
		return err
	}
	find, err := e.openFiles(ctx)
	if err != nil {
		return err
	}

	var files []putfiles.File
	l := readLives(find)
	found, damaged := e.eachFile(ctx, e.withoutCtl(find(e.glob), l, false), func(f store.File) error {
		path := im.to + f.Path
		if err := store.CheckPath(path); err != nil {
			return cli.Usagef("nothing was written: with -to %s a path has %d bytes: %.80q: %v",
				im.to, len(path), path, err)
		}
		files = append(files, putfiles.File{Path: path, Value: f.Value, Lifetime: l.lifetimeOf(f.Path)})
		return nil
	})
	switch {
	case damaged != nil && damaged != errDamaged:
		return damaged
	case damaged == nil && !found:
		e.warn("there is no file that matches %s", im.pattern)
	}

	cfg := im.clientConfig()
	cfg.OneCluster, cfg.GiveUp = true, cli.GiveUp
	c, err := cfg.Dial(ctx, im.addr)
	if err != nil {
		return err
	}
	defer c.Close()
	return cmp.Or(im.writeFiles(ctx, e, c, files), damaged)
}

// checkFlags returns an error if the flags are invalid or contradict each other. Otherwise it stores the
// snapshot's path and the glob in e.
func (im *importer) checkFlags(e *env) error {
	if _, err := client.ParseURI(im.addr); err != nil {
		return usageError(err.Error())
	}
	if (im.from == "") == (e.dir == "") {
		return usageError("specify the source of the files: either -from SNAP or -d DIR")
	}
	im.to = strings.TrimRight(im.to, "/")
	if err := store.CheckPath(im.to); err != nil && im.to != "" {
		return cli.Usagef("-to %.80q: %v", im.to, err)
	}
	if ctl.Contains(im.to) {
		return usageError("-to " + im.to + ": this path is reserved for the cluster's own files; choose another directory")
	}
	if ctl.Contains(im.pattern) {
		return usageError("import writes no files below " + ctl.Dir + `: "doozer-backup undo" brings back users ` +
			"and groups with the path " + ctl.Users + ", and quotas with " + ctl.Quotas)
	}

	e.snapshot = im.from
	return e.takeGlob([]string{im.pattern})
}

// writeFiles writes files into the cluster, and prints how many had each outcome. It returns an
// error if the cluster does not have all of them.
func (im *importer) writeFiles(ctx context.Context, e *env, c *client.Client, files []putfiles.File) error {
	cmd := undocmd.Command{Client: c, Program: "doozer-backup", Errs: e.errs}
	paths := make([]string, len(files))
	for i := range files {
		paths[i] = files[i].Path
	}
	im.origin.From, im.origin.To = "/", cmp.Or(im.to, "/")
	if err := cmd.CheckCopy(ctx, im.origin, paths); err != nil {
		return fmt.Errorf("nothing was written: %w", err)
	}
	w, err := cmd.NewWriter(ctx, undo.NewMark(undo.Import), nil)
	if err != nil {
		return err
	}

	bar := e.startProgress("writing", int64(len(files)))
	count, untried := make(map[putfiles.Outcome]int), len(files)
	var failure error
	w.Force = im.force
	w.PutAll(ctx, files, func(i int, r putfiles.Result) bool {
		count[r.Outcome]++
		untried--
		if r.Outcome == putfiles.Conflict {
			e.warn("conflict: %s already exists with a different value, or would not last", files[i].Path)
		} else if r.Err != nil {
			e.warn("%v", r.Err) // the error already names the file
			failure = cmp.Or(failure, r.Err)
		}
		bar.add(1)
		// Continue after an error that concerns only this file, and stop after any other.
		return r.Err == nil || isAny(r.Err, client.ErrIsDir, client.ErrNotDir, client.ErrRevMismatch)
	})
	bar.done()

	line := fmt.Sprintf("%d written, %d there already, %s, %d failed", count[putfiles.Written], count[putfiles.Already],
		cli.Plural(count[putfiles.Conflict], "conflict", "conflicts"), count[putfiles.Failed]+count[putfiles.Unknown])
	if untried > 0 {
		line += fmt.Sprintf(", %d not tried", untried)
	}
	if id, _, err := c.Get(ctx, ctl.ID); err == nil && len(id) > 0 {
		line += fmt.Sprintf(", in cluster %s, by way of %s", id, c.Addr())
	}
	fmt.Fprintln(e.out, line)

	switch {
	case untried > 0 && ctx.Err() != nil:
		return cli.ErrInterrupted
	case failure != nil:
		return fmt.Errorf("not all files were imported: %w", failure)
	case count[putfiles.Conflict] > 0:
		return fmt.Errorf("not all files were imported: %w", client.ErrRevMismatch)
	}
	return nil
}
