package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/rogpeppe/go-internal/diff"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/validate"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/ctl"
)

var undoVerb = verb{
	name: "undo", args: "<path>...", min: 1, max: -1, atRev: true, durable: true, formats: "json",
	rev:   "bring back the state of this `revision`",
	force: "do not ask",
	brief: "bring files back to what they were",
	help: `Brings each file or directory back to what it was before its last change, or at
the time of -at. Shows the difference, asks whether to write it, and does so at
one revision, which it prints.

    $ doozer undo /config/title
    --- /config/title, revision 24
    +++ /config/title, revision 17
    @@ -1,1 +1,1 @@
    -hello, wrold
    +hello, world
    Write 1 file? [y/N] y
    25
    $ doozer undo -f -at "yesterday 14:00" /config /message

- Files that did not exist then are deleted.
- If a file has changed since the question, nothing is written, and the exit
  status is 5.
- The change that undo makes can be undone, too.
- Without a terminal, -f is necessary.
- Files that belong to sessions, and those below /ctl, cannot be brought back.
- Exit status 1: you have not said yes. 4: no node knows that time any more.
`,
	run:      undoPaths,
	complete: func(c *completing, _ []string, word string) []string { return treePath(c, word) },
}

func undoPaths(ctx context.Context, inv *invocation, paths []string) error {
	if err := checkUndoPaths(paths); err != nil {
		return err
	}
	if !inv.force && !cli.IsTerminal(inv.in) {
		return usageError("standard input is no terminal, so undo cannot ask: -f writes without a question")
	}

	now, err := inv.client.Rev(ctx)
	if err != nil {
		return err
	}

	var u undoing
	for _, path := range paths {
		if err := inv.planUndo(ctx, &u, path, now); err != nil {
			return nameRequest("undo "+path, err)
		}
	}

	if len(u.changes) == 0 {
		inv.report("the files are as they were: nothing was written")
		return nil
	}
	if u.txn.Len() > client.MostSteps {
		return cli.Usagef("%s differ, which is too much for one transaction: undo smaller directories, one after the other",
			filesText(len(u.changes)))
	}

	for _, c := range u.changes {
		fmt.Fprint(inv.errs, cli.PrintableText(c.String()))
	}
	if !inv.force {
		if err := inv.confirm(ctx, u.question(), "nothing was written"); err != nil {
			return err
		}
	}

	rev, err := inv.writer().Commit(ctx, &u.txn)
	if errors.Is(err, client.ErrRevMismatch) {
		return errChangedMeanwhile
	}
	if err != nil {
		return nameRequest("undo", err)
	}
	return inv.printField("rev", rev)
}

// checkUndoPaths returns an error if undo cannot bring back one of the paths, or if one contains
// another.
func checkUndoPaths(paths []string) error {
	for i, path := range paths {
		switch err := validate.Path(path, true); {
		case err != nil:
			return err
		case path == "/":
			return usageError("the root cannot be brought back as a whole: name files or directories below it")
		case ctl.Contains(path):
			return usageError(path + ": the cluster keeps " + ctl.Dir + " for itself")
		}
		for _, other := range paths[:i] {
			if strings.HasPrefix(dirPrefix(path), dirPrefix(other)) ||
				strings.HasPrefix(dirPrefix(other), dirPrefix(path)) {
				return cli.Usagef("%s and %s have files in common: name one of them", other, path)
			}
		}
	}
	return nil
}

// undoing is the transaction of undo, and the changes in it.
type undoing struct {
	txn     client.Txn
	changes []fileChange
}

// fileChange is a file as it is, and as it is going to be. Without a file, the revision is
// client.Missing.
type fileChange struct {
	path    string
	is, was client.File
}

func (u *undoing) question() string {
	deleted := 0
	for _, c := range u.changes {
		if c.was.Rev == client.Missing {
			deleted++
		}
	}

	written := filesText(len(u.changes) - deleted)
	switch deleted {
	case 0:
		return "Write " + written + "?"
	case len(u.changes):
		return "Delete " + filesText(deleted) + "?"
	}
	return fmt.Sprintf("Write %s, and delete %d?", written, deleted)
}

// planUndo adds the changes that bring back a path. The transaction fails if any file of the path
// has changed after revision now.
func (inv *invocation) planUndo(ctx context.Context, u *undoing, path string, now int64) error {
	is, err := inv.readFilesAt(ctx, path, now)
	if err != nil {
		return err
	}
	then, err := inv.revToUndo(ctx, is)
	if err != nil {
		return err
	}
	was, err := inv.readFilesAt(ctx, path, then)
	if err != nil {
		return err
	}
	if swapped := findSwapped(is.files, was.files); swapped != "" {
		return cli.Usagef("%s has changed between a file and a directory, which takes two steps: "+
			`delete it, and then type "doozer undo -r %d %s"`, swapped, then, path)
	}

	u.addChecks(is, was)
	for _, c := range changesBetween(is.files, was.files) {
		for _, t := range []*subtree{is, was} {
			if owner := t.lives[c.path].session; owner != "" {
				return cli.Usagef("%s belongs to session %s, which alone decides about it: nothing was written",
					c.path, owner)
			}
		}
		u.addChange(c, is.lives[c.path], was.lives[c.path])
	}
	return nil
}

// readFilesAt reads a file, or all files below a directory, at a revision. There can be none.
func (inv *invocation) readFilesAt(ctx context.Context, path string, rev int64) (*subtree, error) {
	t := &subtree{path: path, rev: rev, at: []client.ReadOption{client.Past(rev)}}
	if _, err := t.readFiles(ctx, inv.client); err != nil {
		return nil, err
	}
	return t, inv.readLives(ctx, t)
}

// revToUndo returns the revision of -r or -at, or else the one before the last change of the files.
func (inv *invocation) revToUndo(ctx context.Context, is *subtree) (int64, error) {
	if inv.rev != nil {
		return *inv.rev, nil
	}
	if is.single {
		return is.files[0].Rev - 1, nil
	}

	last, err := inv.client.LastChange(ctx, is.path)
	switch {
	case errors.Is(err, client.ErrNoEnt):
		return 0, fmt.Errorf("%s: %w, and neither the history nor the journal of the node has its deletion",
			is.path, client.ErrNoEnt)
	case err == nil && last > is.rev:
		return 0, errChangedMeanwhile
	}
	return last - 1, err
}

var errChangedMeanwhile = mismatchf("the files have changed meanwhile: nothing was written")

// findSwapped returns a path that is a file in one list and a directory in the other, or "".
func findSwapped(is, was []client.File) string {
	isFile := make(map[string]bool)
	all := slices.Concat(is, was)
	for _, f := range all {
		isFile[f.Path] = true
	}

	for _, f := range all {
		for dir := range dirsAbove(f.Path) {
			if isFile[dir] {
				return dir
			}
		}
	}
	return ""
}

// addChecks makes the transaction fail if a file has changed since it was read.
func (u *undoing) addChecks(is, was *subtree) {
	if is.single {
		u.txn.Check(is.path, is.files[0].Rev)
	} else if !was.single {
		u.txn.CheckRange(client.Range{Dir: is.path}, is.rev, len(is.files))
	}
}

// addChange adds a change. The file gets the lifetime that it had, or none.
func (u *undoing) addChange(c fileChange, is, was life) {
	u.changes = append(u.changes, c)
	switch {
	case c.was.Rev == client.Missing:
		u.txn.Del(c.path, c.is.Rev)
	case was.lifetime > 0:
		u.txn.Set(c.path, c.is.Rev, c.was.Value).Set(ctl.Links+c.path, client.Clobber, ctl.FormatLifetime(was.lifetime))
	case is.lifetime > 0:
		u.txn.SetPersistent(c.path, c.is.Rev, c.was.Value)
	default:
		u.txn.Set(c.path, c.is.Rev, c.was.Value)
	}
}

// changesBetween returns the files that differ in their values, sorted by path.
func changesBetween(is, was []client.File) (changes []fileChange) {
	byPath := map[string]fileChange{}
	for _, f := range is {
		byPath[f.Path] = fileChange{path: f.Path, is: f}
	}
	for _, f := range was {
		byPath[f.Path] = fileChange{f.Path, byPath[f.Path].is, f}
	}

	for _, path := range slices.Sorted(maps.Keys(byPath)) {
		c := byPath[path]
		if c.is.Rev == client.Missing || c.was.Rev == client.Missing || !bytes.Equal(c.is.Value, c.was.Value) {
			changes = append(changes, c)
		}
	}
	return changes
}

// String returns the names of the two states, and the lines that differ, as "diff -u" does.
// Of a binary value it returns the length.
func (c fileChange) String() string {
	names := fmt.Sprintf("--- %s, %s\n+++ %s, %s\n", c.path, stateName(c.is), c.path, stateName(c.was))
	is, was := c.is.Value, c.was.Value
	if !utf8.Valid(is) || !utf8.Valid(was) {
		return names + fmt.Sprintf("binary: %d bytes, then %d\n", len(is), len(was))
	}
	if !bytes.HasSuffix(is, []byte("\n")) && !bytes.HasSuffix(was, []byte("\n")) {
		is, was = endLine(is), endLine(was) // otherwise the difference would say that both lack it
	}
	lines := diff.Diff("", is, "", was)
	if at := bytes.Index(lines, []byte("\n@@ ")); at >= 0 {
		return names + string(lines[at+1:])
	}
	return names
}

// endLine returns a copy of a text with a line feed, unless the text is empty.
func endLine(text []byte) []byte {
	if len(text) == 0 {
		return nil
	}
	return append(bytes.Clone(text), '\n')
}

func stateName(f client.File) string {
	if f.Rev == client.Missing {
		return "missing"
	}
	return fmt.Sprint("revision ", f.Rev)
}
