package main

import (
	"context"
	"flag"
	"os"
	"path/filepath"
	"slices"

	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/journaling/writer"
	"github.com/ha/doozer/internal/meta/lineage"
	"github.com/ha/doozer/internal/sys/fsenv"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/store"
)

func restoreVerb() verb {
	return verb{
		name: "restore", args: "-d DIR -o SNAP",
		brief:   "extract a snapshot, at any point in time",
		journal: true, moment: true,
		help: `Extracts a snapshot from a backup, for an off-site copy or a point-in-time
restore. "doozerd -restore-journal" bootstraps a new cluster from it. For the
latest state, give that command DIR itself.

    $ doozer-backup restore -d /var/lib/doozer -o prod.snap
    revision 49541 of 2026-10-01T12:00:00Z: 812 files, 9034 bytes
    also: 3 users, 1 group, 2 quotas, /ctl/lease
    left out: members, sessions and their locks, the mode of writes
    next: doozerd -restore-journal prod.snap, with the node's -config or flags

- The new cluster starts above every revision that the old one can have used.
  Each file gets a new revision, so writes with a stale one fail.
- Damage is an error, unless older files make up for it. -salvage takes the
  newest readable version of each file, and prints what is missing.
`,
		setup: func(fs *flag.FlagSet) action {
			var to destination
			to.addFlags(fs)
			var src restoreSource
			fs.BoolVar(&src.salvage, "salvage", false, "restore the readable part of a damaged backup")
			fs.StringVar(&src.from, "from", "",
				"take the files of the snapshot in `FILE`. With -d, the new cluster starts above DIR's last revision")
			return func(ctx context.Context, e *env, _ []string) error { return e.restoreTree(ctx, src, &to) }
		},
	}
}

// restoreTree writes the snapshot for a new cluster. Its files come from the journal, or from
// another snapshot.
func (e *env) restoreTree(ctx context.Context, src restoreSource, to *destination) (err error) {
	var a *journal.Archive
	if e.dir != "" || src.from == "" {
		a, err = e.openArchive()
	}
	if err != nil {
		return err
	}
	if to.path != "" && to.path != "-" && isSameFile(filepath.Dir(to.path), e.dir) {
		return usageError(to.path + " would be mistaken for a part of the journal: write it to another directory")
	}
	if err := e.checkOutput(to); err != nil {
		return err
	}

	t, err := e.readToRestore(ctx, a, src)
	if err != nil {
		return err
	}
	h := t.Head
	h.Partial = h.Partial || src.from == "" && writer.IsPartial(fsenv.OS{}, e.dir)
	end, at := max(h.Last, h.Rev), recordTime(max(h.LastTime, h.Time))
	if a != nil {
		end, at, err = a.End()
	}
	if err != nil {
		return err
	}
	if h.Last = max(h.Last, end); h.Last == end && !at.IsZero() {
		h.LastTime = at.UnixNano()
	}

	l := readLives(t.Match)
	fs := e.withoutCtl(e.withProgress("writing", int64(len(t.Files)), t.Match(store.MustCompileGlob(all))), l, false)
	count, size := 0, 0
	fs = keepFiles(fs, func(f store.File) bool {
		count, size = count+1, size+len(f.Value)
		return true
	})
	if err := e.saveSnapshot(to, h, writer.FilesUntil(ctx, inheritedFiles(t, l, fs))); err != nil {
		return err
	}

	e.printMessage("revision %d of %s: %s, %d bytes",
		h.Rev, showTime(recordTime(h.ChangeTime())), cli.Plural(count, "file", "files"), size)
	e.reportSettings(t)
	if at.IsZero() {
		e.warn("the time of the cluster's last known revision, %d, is unknown: the new cluster starts far above that revision, to be safe",
			h.Last)
	} else if h.Last > h.Rev {
		e.printMessage("the cluster got to revision %d, at %s", h.Last, showTime(at))
	}
	if to.path != "-" {
		e.printMessage("next: doozerd -restore-journal %s, with the node's -config or flags", to.path)
	}
	return nil
}

// reportSettings prints which users, quotas and other settings below /ctl a cluster gets if it is
// restored from t.
func (e *env) reportSettings(t *journal.Tree) {
	var c cli.RestoredCounts
	for f := range t.Match(store.MustCompileGlob(ctl.Dir + "/**")) {
		c.AddFile(f.Path, f.Value)
	}
	for _, line := range cli.RestoredSettings(c) {
		e.printMessage("%s", line)
	}
	if c.Users > 0 {
		e.warn("%s", ctl.OldUsersWarning)
	}
}

// inheritedFiles yields fs, merged with the files below /ctl that a restored cluster needs. It keeps the
// paths in tree-walk order, which -salvage relies on to tell which paths were in a damaged part of a
// snapshot.
func inheritedFiles(t *journal.Tree, l *lives, fs files) files {
	var own []store.File
	for f := range t.Match(store.MustCompileGlob(ctl.Dir + "/**")) {
		// The files that record the cluster's ancestry are useful only if the tree has a cluster ID.
		isHistory := t.Files[ctl.ID].Rev > 0 && slices.Contains(lineage.HistoryFiles, f.Path)
		if isHistory || l.isInherited(f.Path) {
			own = append(own, f)
		}
	}
	return func(yield func(store.File, error) bool) {
		rest := own
		for f, err := range fs {
			for ; len(rest) > 0 && journal.ComparePaths(rest[0].Path, f.Path) < 0; rest = rest[1:] {
				if !yield(rest[0], nil) {
					return
				}
			}
			if !yield(f, err) {
				return
			}
		}
		for _, f := range rest {
			if !yield(f, nil) {
				return
			}
		}
	}
}

// isInherited reports whether a restored cluster needs the file at path, below /ctl: the founding record,
// which names the first ancestor cluster, and the files of ctl.IsRestored, except for links to sessions.
func (l *lives) isInherited(path string) bool {
	file := ctl.Linked(path)
	return path == ctl.Begun || ctl.IsRestored(path) && (file == path || l.lifetimeOf(file) > 0)
}

// isSameFile reports whether two paths lead to the same file or directory.
func isSameFile(a, b string) bool {
	i, err := os.Stat(a)
	if err != nil {
		return false
	}
	j, err := os.Stat(b)
	return err == nil && os.SameFile(i, j)
}
