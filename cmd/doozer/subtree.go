package main

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/client"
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

// findSubtree returns the subtree at path without its files, at the revision of -r or else the
// current one. It returns an error if there are none, except for the root.
func (inv *invocation) findSubtree(ctx context.Context, path string) (t *subtree, err error) {
	t = &subtree{path: path}
	if t.rev, t.at, err = inv.pinRevision(ctx); err != nil {
		return nil, err
	}

	switch _, rev, err := inv.client.Stat(ctx, path, t.at...); {
	case err != nil:
		return nil, nameRequest(inv.verb.name+" "+path, err)
	case rev != client.Missing || path == "/":
		t.single = rev > 0
		return t, nil
	case inv.rev != nil:
		return nil, fmt.Errorf("%s %s: %w as of revision %d", inv.verb.name, path, client.ErrNoEnt, t.rev)
	}
	return nil, fmt.Errorf("%s %s: %w", inv.verb.name, path, client.ErrNoEnt)
}

// pinRevision returns the revision of -r or else the current one, and the options to read at it.
func (inv *invocation) pinRevision(ctx context.Context) (rev int64, at []client.ReadOption, err error) {
	at = inv.readOptions()
	if inv.rev != nil {
		return *inv.rev, at, nil
	}
	if rev, err = inv.client.Rev(ctx, at...); rev > 0 {
		at = append(at, client.At(rev))
	}
	return rev, at, err
}

// readToCopy reads a subtree for a copy: without /ctl, and with the lives of the files.
func (inv *invocation) readToCopy(ctx context.Context, path string) (*subtree, error) {
	t, err := inv.findSubtree(ctx, path)
	if err != nil {
		return nil, err
	}
	for f, err := range inv.client.Walk(ctx, t.glob(), t.at...) {
		if err != nil {
			return nil, nameRequest(inv.verb.name+" "+path, err)
		}
		t.files = append(t.files, f)
	}
	t.leaveCtl()
	return t, inv.readLives(ctx, t)
}

func (t *subtree) glob() string {
	if t.single {
		return t.path
	}
	return dirPrefix(t.path) + "**"
}

// relativePath returns a file's path relative to the subtree, such as "/a/b". If the subtree is a
// single file, it returns "".
func (t *subtree) relativePath(path string) string {
	return strings.TrimPrefix(path, strings.TrimSuffix(t.path, "/"))
}

// leaveCtl removes the files below /ctl, unless the subtree is in /ctl itself.
func (t *subtree) leaveCtl() {
	if !ctl.Contains(t.path) {
		t.files = slices.DeleteFunc(t.files, func(f client.File) bool { return ctl.Contains(f.Path) })
	}
}

// readLives finds out which files belong to sessions, or have a lifetime. It does nothing below
// /ctl.
func (inv *invocation) readLives(ctx context.Context, t *subtree) error {
	if ctl.Contains(t.path) || len(t.files) == 0 {
		return nil
	}
	live, err := inv.sessionsIn(ctx, ctl.Sessions, t.at)
	if err != nil {
		return err
	}
	ended, err := inv.sessionsIn(ctx, ctl.Ended, t.at) // their files are about to be deleted
	if err != nil {
		return err
	}
	if !t.single && !live.listed { // which only users with rules may not
		inv.report("files that this user may not read are left out, if there are any")
	}

	t.lives = make(map[string]life)
	noteOwner := func(path, session string) error {
		isOwned, err := live.has(ctx, session)
		if err == nil && !isOwned {
			isOwned, err = ended.has(ctx, session)
		}
		if isOwned {
			t.lives[path] = life{session: session}
		}
		return err
	}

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
			} else if err := noteOwner(path, link); err != nil {
				return err
			}
		}
	}

	for _, f := range t.files {
		if mayBeOldLock(f.Path) && t.lives[f.Path] == (life{}) {
			if err := noteOwner(f.Path, string(f.Value)); err != nil {
				return err
			}
		}
	}
	return nil
}

// life says when the cluster deletes a file by itself. The zero value stands for never.
type life struct {
	session  string        // with this session
	lifetime time.Duration // when it has not been written for this time
}

// dirPrefix returns the common prefix of all paths in a directory.
func dirPrefix(dir string) string { return strings.TrimSuffix(dir, "/") + "/" }

// dirsAbove yields the directories that contain a path, from the lowest one up. The root is "".
func dirsAbove(path string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for dir := path; dir != ""; {
			if dir = dir[:strings.LastIndex(dir, "/")]; !yield(dir) {
				return
			}
		}
	}
}
