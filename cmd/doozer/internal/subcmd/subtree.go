package subcmd

import (
	"context"
	"fmt"
	"strings"

	"github.com/ha/doozer/client"
)

// Subtree is one file, or all files below a directory, at one revision.
type Subtree struct {
	Path   string
	Rev    int64
	Single bool // Path names a file, not a directory
	At     []client.ReadOption
}

// FindSubtree returns the subtree at path, at the revision of -r or else the current one. It returns an
// error if the path does not exist, except for the root.
func (inv *Invocation) FindSubtree(ctx context.Context, path string) (t *Subtree, err error) {
	t = &Subtree{Path: path}
	if t.Rev, t.At, err = inv.PinRevision(ctx); err != nil {
		return nil, err
	}

	switch _, rev, err := inv.Client.Stat(ctx, path, t.At...); {
	case err != nil:
		return nil, NameRequest(inv.Verb.Name+" "+path, err)
	case rev != client.Missing || path == "/":
		t.Single = rev > 0
		return t, nil
	case inv.Rev != nil:
		return nil, fmt.Errorf("%s %s: %w as of revision %d", inv.Verb.Name, path, client.ErrNoEnt, t.Rev)
	}
	return nil, fmt.Errorf("%s %s: %w", inv.Verb.Name, path, client.ErrNoEnt)
}

// Glob returns the glob that matches the files.
func (t *Subtree) Glob() string {
	if t.Single {
		return t.Path
	}
	return DirPrefix(t.Path) + "**"
}

// DirPrefix returns the common prefix of all paths in a directory.
func DirPrefix(dir string) string { return strings.TrimSuffix(dir, "/") + "/" }
