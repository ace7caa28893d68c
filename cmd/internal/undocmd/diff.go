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

// Diff prints the unified diff from the files at or below a to the present ones at or below b, and
// reports whether there is one. then is the revision for a; nil: the same as for b.
func (cmd *Command) Diff(ctx context.Context, a, b string, then *int64) (differs bool, err error) {
	x, y := &undo.Goal{Root: a}, &undo.Goal{Root: b}
	if then != nil { // first, because it can wait for the future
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
	limited, err := hasRules(ctx, cmd.Client)
	if err != nil {
		return false, err
	}
	if limited && !x.IsFile() && !y.IsFile() {
		cmd.report(hiddenFilesNote)
	}

	differing, sessions := findDifferences(x, y)
	if len(sessions) > 0 {
		cmd.report("left out, as they belong to sessions: %s", listText(sessions, 3))
	}
	for _, inA := range differing {
		inB := undo.Rebase(inA, a, b)
		if _, err := io.WriteString(cmd.Out, cli.PrintableText(diffFiles(inA, inB, x.Is[inA], y.Is[inB]))); err != nil {
			return true, err
		}
	}
	return len(differing) > 0, nil
}

// checkComparable returns an error if one of two paths is probably mistyped. Compared with its own
// past, a path can be new, deleted, or of another kind.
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

// findDifferences returns the sorted paths in x whose value or lifetime differs in y. A difference
// that only sessions make in a directory is in sessions, because no copy or undo removes it.
func findDifferences(x, y *undo.Goal) (differing, sessions []string) {
	paths := slices.Collect(maps.Keys(x.Is))
	for path := range y.Is {
		if inX := undo.Rebase(path, y.Root, x.Root); !x.Is[inX].Exists() {
			paths = append(paths, inX)
		}
	}
	slices.Sort(paths)

	for _, inX := range paths {
		inY := undo.Rebase(inX, x.Root, y.Root)
		f, g := x.Is[inX], y.Is[inY]
		counts := inX == x.Root || f.Exists() && f.Session == "" || g.Exists() && g.Session == ""
		switch f.Session, g.Session = "", ""; {
		case f.Equals(g):
		case counts:
			differing = append(differing, inX)
		case f.Exists():
			sessions = append(sessions, inX)
		default:
			sessions = append(sessions, inY)
		}
	}
	return differing, sessions
}
