package undocmd

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/rights/own"
	"github.com/ha/doozer/internal/undo"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// hasRules reports whether the client is a user with rules.
func hasRules(ctx context.Context, c *client.Client) (bool, error) {
	has, err := own.Rights(ctx, c)
	return has == proto.RightsRules, err
}

// NoteHiddenFiles reports whether the user's rules can hide a file below one of some directories, and
// then says so. The rules alone decide that, so the answer does not reveal whether there is one.
func (cmd *Command) NoteHiddenFiles(ctx context.Context, dirs ...string) (mayHide bool, err error) {
	if len(dirs) == 0 {
		return false, nil
	}
	limited, err := hasRules(ctx, cmd.Client)
	if err != nil || !limited {
		return false, err
	}
	for _, dir := range dirs {
		if all, _ := own.MayReadAll(ctx, cmd.Client, dir, client.Local()); !all { // also if a node cannot tell
			cmd.report("files that this user may not read are left out, if there are any")
			return true, nil
		}
	}
	return false, nil
}

// askedTogether is how many paths fit into one transaction, however deep they are.
const askedTogether = store.MaxTxnNames/store.MaxNames - 1

// dropReadOnly moves the changes that the user may not make to p.ReadOnly. The node itself refuses a
// client that may write nothing, so only a dry run looks for that.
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

// findDenied returns a file of some changes that the user may not write, or "". isDryRun is as for
// dropReadOnly.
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
	var mu sync.Mutex // for first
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

// ReportDenied says that the command of a dry run would fail, if the user may not write one of some files.
func (cmd *Command) ReportDenied(ctx context.Context, paths []string) error {
	changes := make([]undo.Change, len(paths))
	for i, path := range paths {
		changes[i].Path = path
	}
	denied, err := findDenied(ctx, cmd.Client, changes, true)
	if denied != "" {
		cmd.ReportFailure(deniedError(denied))
	}
	return err
}

func deniedError(path string) error {
	return refusalf(client.ErrPermission, "this user may not write %s", path)
}
