package bulk

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/undocmd"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// sourceTree is a subtree with its files, as a copy or an export needs them.
type sourceTree struct {
	*subcmd.Subtree
	files []client.File   // in order; their paths are whole
	lives map[string]life // of the files that are deleted at some time, by path: see readLives

	mayBePartial bool // the user's rules can hide files
}

// readToCopy reads a subtree for a copy: without /ctl, and with the lives of the files.
func readToCopy(ctx context.Context, inv *subcmd.Invocation, path string) (*sourceTree, error) {
	found, err := inv.FindSubtree(ctx, path)
	if err != nil {
		return nil, err
	}
	t := &sourceTree{Subtree: found}
	for f, err := range undocmd.MeterWalk(undocmd.IfTerminal(inv.Errs), t.Glob(), inv.Client.Walk(ctx, t.Glob(), t.At...)) {
		if err != nil {
			return nil, subcmd.NameRequest(inv.Verb.Name+" "+path, err)
		}
		t.files = append(t.files, f)
	}
	t.leaveCtl()
	return t, readLives(ctx, inv, t)
}

// relativePath returns a file's path relative to the subtree, such as "/a/b". If the subtree is a
// single file, it returns "".
func (t *sourceTree) relativePath(path string) string {
	return strings.TrimPrefix(path, strings.TrimSuffix(t.Path, "/"))
}

// leaveCtl removes the files below /ctl, unless the subtree is in /ctl itself.
func (t *sourceTree) leaveCtl() {
	if !ctl.Contains(t.Path) {
		t.files = slices.DeleteFunc(t.files, func(f client.File) bool { return ctl.Contains(f.Path) })
	}
}

// readLives finds out which files belong to sessions, or have a lifetime. It does nothing below
// /ctl.
func readLives(ctx context.Context, inv *subcmd.Invocation, t *sourceTree) error {
	if ctl.Contains(t.Path) || len(t.files) == 0 {
		return nil
	}
	live, err := inv.SessionsIn(ctx, ctl.Sessions, t.At)
	if err != nil {
		return err
	}
	ended, err := inv.SessionsIn(ctx, ctl.Ended, t.At) // their files are about to be deleted
	if err != nil {
		return err
	}
	t.mayBePartial = !t.Single && !live.Listed // which only users with rules may not
	if t.mayBePartial {
		inv.Report("files that this user may not read are left out, if there are any")
	}

	t.lives = make(map[string]life)
	noteOwner := func(path, session string) error {
		isOwned, err := live.Has(ctx, session)
		if err == nil && !isOwned {
			isOwned, err = ended.Has(ctx, session)
		}
		if isOwned {
			t.lives[path] = life{session: session}
		}
		return err
	}

	glob := ctl.Links + t.Glob()
	if _, err := store.CompileGlob(glob); err == nil { // otherwise the path is too long for a link
		for f, err := range inv.Client.Walk(ctx, glob, t.At...) {
			if errors.Is(err, client.ErrPermission) {
				break // the user sees no links there
			}
			if err != nil {
				return subcmd.NameRequest(glob, err)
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
