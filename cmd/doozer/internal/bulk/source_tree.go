package bulk

import (
	"context"
	"slices"
	"strings"

	"github.com/ha/doozer/cmd/doozer/internal/foreign"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/undo"
)

// sourceTree is a subtree with its files, as a copy or an export needs them.
type sourceTree struct {
	*subcmd.Subtree
	files undo.Tree

	mayBePartial bool                // the user's rules can hide files
	exclusions   []foreign.Exclusion // the globs whose files an export has removed from files
}

// readToCopy reads a subtree for a copy or an export, with each file's TTL and session. The root omits
// /ctl.
func readToCopy(ctx context.Context, inv *subcmd.Invocation, path string) (*sourceTree, error) {
	found, err := inv.FindSubtree(ctx, path)
	if err != nil {
		return nil, err
	}
	t, cmd := &sourceTree{Subtree: found}, newCommand(inv)
	cmd.Client, cmd.IsLocal = inv.Client, inv.Local
	if t.Rev == 0 { // the tree is empty at revision 0
		return t, nil
	}
	if t.files, err = cmd.ReadTree(ctx, path, t.Rev); err != nil {
		return nil, subcmd.NameRequest(inv.Verb.Name+" "+path, err)
	}
	if !t.Single && !ctl.Contains(path) {
		t.mayBePartial, err = cmd.NoteHiddenFiles(ctx, path)
	}
	return t, err
}

// sortedPaths returns the paths of the files in the order of a walk, which has "/a/x" before "/a-b".
func (t *sourceTree) sortedPaths() []string {
	paths := make([]string, 0, len(t.files))
	for path := range t.files {
		paths = append(paths, strings.ReplaceAll(path, "/", "\x00"))
	}
	slices.Sort(paths)
	for i := range paths {
		paths[i] = strings.ReplaceAll(paths[i], "\x00", "/")
	}
	return paths
}

// relativePath returns a file's path relative to the subtree, such as "/a/b". If the subtree is a
// single file, it returns "".
func (t *sourceTree) relativePath(path string) string {
	return strings.TrimPrefix(path, strings.TrimSuffix(t.Path, "/"))
}
