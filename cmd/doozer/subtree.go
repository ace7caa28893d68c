package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// subtree is one file, or all files below a directory, at one revision.
type subtree struct {
	path   string
	rev    int64
	single bool          // path is a file
	files  []client.File // in order; their paths are whole
	at     []client.ReadOption
	lives  map[string]life // of the files that are deleted at some time, by path: see readLives
}

// readSubtree reads the files at path, at the revision of -r or else the current one. It returns an error if there are
// none, except for the root.
func (inv *invocation) readSubtree(ctx context.Context, path string) (*subtree, error) {
	t := &subtree{path: path}
	at, err := inv.revToRead(ctx)
	if err != nil {
		return nil, nameRequest(path, err)
	}
	t.rev = at
	opts := inv.readOptions()
	if inv.rev == nil && at > 0 {
		opts = append(opts, client.At(at))
	}
	_, rev, err := inv.client.Stat(ctx, path, opts...)
	switch {
	case err != nil:
		return nil, nameRequest(path, err)
	case rev == client.Missing && path != "/" && inv.rev != nil:
		return nil, fmt.Errorf("%s: %w as of revision %d", path, client.ErrNoEnt, at)
	case rev == client.Missing && path != "/":
		return nil, fmt.Errorf("%s: %w", path, client.ErrNoEnt)
	}
	t.single, t.at = rev > 0, opts
	for f, err := range inv.client.Walk(ctx, t.glob(), opts...) {
		if err != nil {
			return nil, nameRequest(path, err)
		}
		t.files = append(t.files, f)
	}
	return t, nil
}

// revToRead returns the revision at which a verb reads.
func (inv *invocation) revToRead(ctx context.Context) (int64, error) {
	if inv.rev != nil {
		return *inv.rev, nil
	}
	return inv.client.Rev(ctx, inv.readOptions()...)
}

func (t *subtree) glob() string {
	if t.single {
		return t.path
	}
	return dirPrefix(t.path) + "**"
}

// relativePath returns a file's path relative to the subtree, such as "/a/b". If the subtree is a single file, it
// returns "".
func (t *subtree) relativePath(path string) string {
	return strings.TrimPrefix(path, strings.TrimSuffix(t.path, "/"))
}

// leaveCtl removes the files below /ctl, unless the subtree is in /ctl itself.
func (t *subtree) leaveCtl() {
	if ctl.Contains(t.path) {
		return
	}
	var others []client.File
	for _, f := range t.files {
		if !ctl.Contains(f.Path) {
			others = append(others, f)
		}
	}
	t.files = others
}

// readLives finds out which files belong to sessions, or have a lifetime. It does nothing below /ctl.
func (inv *invocation) readLives(ctx context.Context, t *subtree) error {
	if ctl.Contains(t.path) || len(t.files) == 0 {
		return nil
	}
	owners, err := inv.readFileOwners(ctx, t.at)
	if err != nil {
		return err
	}
	if !t.single && !owners.live.listed { // which only users with rules may not
		fmt.Fprintln(inv.errs, "doozer: files that this user may not read are left out, if there are any")
	}
	t.lives = make(map[string]life)
	glob := ctl.Links + t.glob()
	if _, err := store.CompileGlob(glob); err == nil { // otherwise the path is too long for a link
		for f, err := range inv.client.Walk(ctx, glob, t.at...) {
			if errors.Is(err, client.ErrPermission) {
				break // the user sees no links there
			}
			if err != nil {
				return nameRequest(glob, err)
			}
			path, link := strings.TrimPrefix(f.Path, ctl.Links), string(f.Value)
			if lifetime, ok := ctl.ParseLifetime(link); ok {
				t.lives[path] = life{lifetime: lifetime}
			} else if isOwned, err := owners.has(ctx, link); err != nil {
				return err
			} else if isOwned {
				t.lives[path] = life{session: link}
			}
		}
	}
	for _, f := range t.files {
		if strings.HasPrefix(f.Path, store.OldLockDir+"/") && t.lives[f.Path] == (life{}) {
			if isOwned, err := owners.has(ctx, string(f.Value)); err != nil {
				return err
			} else if isOwned {
				t.lives[f.Path] = life{session: string(f.Value)}
			}
		}
	}
	return nil
}

// fileOwners knows the sessions whose files are deleted: with the session, or because it has ended.
type fileOwners struct{ live, ended *sessionSet }

func (inv *invocation) readFileOwners(ctx context.Context, at []client.ReadOption) (o fileOwners, err error) {
	if o.live, err = inv.sessionsIn(ctx, ctl.Sessions, at); err == nil {
		o.ended, err = inv.sessionsIn(ctx, ctl.Ended, at)
	}
	return o, err
}

func (o *fileOwners) has(ctx context.Context, session string) (bool, error) {
	lives, err := o.live.has(ctx, session)
	if lives || err != nil {
		return lives, err
	}
	return o.ended.has(ctx, session)
}

// life says when the cluster deletes a file by itself. The zero value stands for never.
type life struct {
	session  string        // with this session
	lifetime time.Duration // when it has not been written for this time
}

// countLasting returns how many of the files are never deleted by the cluster itself.
func (t *subtree) countLasting() (n int) {
	for _, f := range t.files {
		if t.lives[f.Path] == (life{}) {
			n++
		}
	}
	return n
}

// dropSessionFiles removes the files that belong to sessions, such as held locks and registered servers, and prints how many there are.
func (inv *invocation) dropSessionFiles(t *subtree) {
	all := len(t.files)
	t.files = slices.DeleteFunc(t.files, func(f client.File) bool { return t.lives[f.Path].session != "" })
	if n := all - len(t.files); n > 0 {
		fmt.Fprintf(inv.errs, "doozer: left out, as they belong to sessions: %s\n", cli.Plural(n, "file", "files"))
	}
}

// dirPrefix returns the common prefix of all paths in a directory.
func dirPrefix(dir string) string { return strings.TrimSuffix(dir, "/") + "/" }

// checkPath returns an error if a path is invalid. The root is valid only if root is set.
func checkPath(path string, root bool) error {
	if path == "/" && root {
		return nil
	}
	if path == "/" || store.CheckPath(path) != nil {
		return fmt.Errorf("%.100q: %w", path, client.ErrBadPath)
	}
	return nil
}
