package undocmd

import (
	"cmp"
	"context"
	"io"
	"maps"
	"slices"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/undo"
)

// Diff prints the unified diff from the files at or below a to the present files at or below b, and
// reports whether they differ. a is read at revision *then, or at the present revision if then is nil.
// asPatch selects the format for patch and git apply. excludes selects, by their paths in b, the files to
// leave out on both sides.
func (cmd *Command) Diff(
	ctx context.Context, a, b string, then *int64, asPatch bool, excludes func(path string) bool,
) (differs bool, err error) {
	x, y := &undo.Goal{Root: a}, &undo.Goal{Root: b}
	if then != nil { // read a before b, because this read waits if *then is a future revision
		err = x.ReadPresent(ctx, cmd.meteredSource(), *then)
	}
	if err == nil {
		err = cmd.readNow(ctx, y)
	}
	if err == nil && then == nil {
		err = x.ReadPresent(ctx, cmd.meteredSource(), y.Now)
	}
	if err := cmp.Or(err, checkComparable(x, y)); err != nil {
		return false, err
	}
	if !x.IsFile() && !y.IsFile() {
		if _, err := cmd.NoteHiddenFiles(ctx, a, b); err != nil {
			return false, err
		}
	}

	maps.DeleteFunc(x.Is, func(path string, _ undo.File) bool { return excludes(undo.Rebase(path, a, b)) })
	maps.DeleteFunc(y.Is, func(path string, _ undo.File) bool { return excludes(path) })
	p, err := planDiff(x, y)
	if err != nil {
		return false, err
	}
	if len(p.Sessions) > 0 {
		cmd.report("left out, as they belong to sessions: %s", listText(p.Sessions, 3))
	}
	if asPatch {
		return len(p.Changes) > 0, cmd.printPatch(a, p.Changes)
	}
	for _, c := range p.Changes {
		text := diffFiles(c.Path, undo.Rebase(c.Path, a, b), c.Is, c.Want)
		if _, err := io.WriteString(cmd.Out, cli.PrintableText(text)); err != nil {
			return true, err
		}
	}
	return len(p.Changes) > 0, nil
}

// checkComparable returns an error if a root is missing, or if one is a file and the other a directory.
// A path that is compared with its own past only has to exist on one side.
func checkComparable(x, y *undo.Goal) error {
	if x.Root == y.Root && len(x.Is)+len(y.Is) > 0 {
		return nil
	}
	for _, g := range []*undo.Goal{x, y} {
		if len(g.Is) == 0 && g.Root != "/" {
			return refusalf(client.ErrNoEnt, "%s: %v as of revision %d", g.Root, client.ErrNoEnt, g.Now)
		}
	}
	if y.IsFile() {
		x, y = y, x
	}
	if x.IsFile() && !y.IsFile() {
		return refusalf(client.ErrIsDir, "%s is a file, and %s is a directory", x.Root, y.Root)
	}
	return nil
}

// planDiff returns the plan that makes x equal to y. Plan.Sessions lists each file by its path in x, or
// by its path in y if x lacks the file.
func planDiff(x, y *undo.Goal) (undo.Plan, error) {
	m := undo.Merge{Root: x.Root, Files: make(undo.Tree, len(y.Is)), Delete: true, Overwrite: true}
	for path, f := range y.Is {
		m.Files[undo.Rebase(path, y.Root, x.Root)] = f
	}
	m.Sessions = undo.ShowSessions

	p, err := m.Plan(x.Is)
	for i, path := range p.Sessions {
		if !x.Is[path].Exists() {
			p.Sessions[i] = undo.Rebase(path, x.Root, y.Root)
		}
	}
	if i := slices.Index(p.Sessions, x.Root); i >= 0 { // show a session's file if the user has named it
		p.Sessions = slices.Delete(p.Sessions, i, i+1)
		p.Changes = slices.Insert(p.Changes, 0, undo.Change{Path: x.Root, Is: x.Is[x.Root], Want: m.Files[x.Root]})
	}
	return p, err
}
