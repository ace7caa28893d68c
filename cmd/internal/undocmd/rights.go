package undocmd

import (
	"context"
	"errors"
	"iter"
	"path"
	"slices"
	"sync"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/own"
	"github.com/ha/doozer/internal/undo"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// hasRules reports whether the client is logged in as a user whom rules restrict.
func hasRules(ctx context.Context, c *client.Client) (bool, error) {
	has, err := own.Rights(ctx, c)
	return has == proto.RightsRules, err
}

// NoteHiddenFiles reports whether the user's rules can hide a file below one of dirs, and prints a note
// if so. Only the rules decide that, so the note does not reveal whether a hidden file exists.
func (cmd *Command) NoteHiddenFiles(ctx context.Context, dirs ...string) (mayHide bool, err error) {
	if len(dirs) == 0 {
		return false, nil
	}
	limited, err := hasRules(ctx, cmd.Client)
	if err != nil || !limited {
		return false, err
	}
	for _, dir := range dirs {
		if all, _ := own.MayReadAll(ctx, cmd.Client, dir, client.Local()); !all { // an error also causes the note
			cmd.report("files that this user may not read are left out, if there are any")
			return true, nil
		}
	}
	return false, nil
}

// askedTogether is how many paths one permission check covers. That many fit into one transaction,
// however deep they are.
const askedTogether = store.MaxTxnNames/store.MaxNames - 1

// dropReadOnly moves the changes that the user may not make to p.ReadOnly. For a read-only client it
// does so only in a dry run, because the node refuses the real run anyway.
func dropReadOnly(ctx context.Context, c *client.Client, p *undo.Plan, isDryRun bool) error {
	has, err := own.Rights(ctx, c)
	if err != nil || has != proto.RightsRules {
		if has == proto.RightsReader && isDryRun {
			p.DropReadOnly(func(int) bool { return true })
		}
		return err
	}

	denied := make([]bool, len(p.Changes))
	lots := slices.Collect(slices.Chunk(p.Changes, askedTogether))
	err = undo.ForEach(len(lots), func(lot int) error {
		found, err := own.FindReadOnly(ctx, c, isDryRun, pathsOf(lots[lot])...)
		for _, i := range found {
			denied[lot*askedTogether+i] = true
		}
		return err
	})
	if errors.Is(err, client.ErrPermission) {
		p.DropReadOnly(func(int) bool { return true })
		return nil
	}
	p.DropReadOnly(func(i int) bool { return denied[i] })
	return err
}

// findDenied returns the first path in changes that the user may not write, or "". Like dropReadOnly, it
// detects a read-only client only in a dry run.
func findDenied(ctx context.Context, c *client.Client, changes []undo.Change, isDryRun bool) (string, error) {
	has, err := own.Rights(ctx, c)
	if err != nil || len(changes) == 0 || has != proto.RightsRules {
		if has == proto.RightsReader && isDryRun && len(changes) > 0 {
			return changes[0].Path, nil
		}
		return "", err
	}

	var paths []string
	for _, change := range changes {
		if change.MovesFrom != nil {
			paths = append(paths, change.MovesFrom.Path)
		}
		paths = append(paths, change.Path)
	}
	var mu sync.Mutex // guards the variable first
	first := len(paths)
	lots := slices.Collect(slices.Chunk(paths, askedTogether))
	err = undo.ForEach(len(lots), func(i int) error {
		allowed, err := own.CountWritable(ctx, c, isDryRun, lots[i]...)
		if err != nil || allowed == len(lots[i]) {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		first = min(first, i*askedTogether+allowed)
		return client.ErrPermission // ends the search
	})
	if first < len(paths) {
		return paths[first], nil
	}
	return "", err
}

func deniedError(path string) error {
	return refusalf(client.ErrPermission, "this user may not write %s", path)
}

// CheckExposure returns an error if a copy or a move would take a file out of a
// denial: see rights.FindExposure.
func (cmd *Command) CheckExposure(ctx context.Context, root string, files iter.Seq2[string, string]) error {
	found, err := findExposure(ctx, cmd.Client, root, files)
	if found != "" {
		return refusalf(client.ErrRevMismatch, "%s, or add -expose if that is meant", found)
	}
	return err
}

// checkMovesBack is CheckExposure for the files that an undo moves back. An undo that also restores users
// replaces the rules by which the check would go.
func (cmd *Command) checkMovesBack(ctx context.Context, p *undo.Plan) error {
	if cmd.expose || changesUsers(p) {
		return nil
	}
	for range p.MovesBack { // most undos move nothing, and need no request
		if err := cmd.CheckExposure(ctx, "/", p.MovesBack); err != nil {
			return nothingWritten(err)
		}
		break
	}
	return nil
}

func changesUsers(p *undo.Plan) bool {
	return slices.ContainsFunc(p.Changes, func(c undo.Change) bool { return undo.Contains(ctl.Users, c.Path) })
}

// findExposure describes an exposure, or returns "". An administrator reads the rules, which takes one request
// for any number of files. Other users cannot, and ask the node. A user that may not ask cannot write the copies
// either.
func findExposure(ctx context.Context, c *client.Client, root string, files iter.Seq2[string, string]) (string, error) {
	has, err := own.Rights(ctx, c)
	if err != nil {
		return "", err
	}
	if has != proto.RightsAdmin {
		found, err := c.FindExposure(ctx, root, files)
		if errors.Is(err, client.ErrPermission) {
			return "", nil
		}
		return found, err
	}

	users, err := readUsers(ctx, c)
	if found := rights.FindExposure(users, root, files); found != nil {
		return found.Error(), nil
	}
	return "", err
}

// readUsers returns the valid users and groups. The users have the rules of their groups.
func readUsers(ctx context.Context, c *client.Client) (users []*rights.User, err error) {
	byName := make(map[string]*rights.User)
	for f, err := range c.Walk(ctx, rights.FilePath("*")) {
		if err != nil {
			return nil, err
		}
		if u, err := rights.Parse(path.Base(f.Path), f.Value); err == nil {
			users, byName[u.Name] = append(users, u), u
		}
	}
	for _, u := range users {
		u.JoinGroups(func(group string) *rights.User { return byName[group] })
	}
	return users, nil
}
