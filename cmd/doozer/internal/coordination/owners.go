package coordination

import (
	"context"
	"errors"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/internal/meta/owners"
	"github.com/ha/doozer/internal/rights/own"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// remoteTree implements owners.Tree with requests to a node.
type remoteTree struct {
	ctx          context.Context
	c            *client.Client
	at           []client.ReadOption
	isRestricted bool
}

// readOwners reads the sessions and their files, as of one revision. isComplete is false if the user sees only
// the sessions of files that it may read.
func readOwners(ctx context.Context, inv *subcmd.Invocation) (_ *owners.Set, isComplete bool, _ error) {
	at := inv.ReadOptions()
	if len(at) == 0 {
		rev, err := inv.PresentRev(ctx)
		if err != nil {
			return nil, false, err
		}
		at = append(at, client.At(rev))
	}
	has, err := own.Rights(ctx, inv.Client)
	if err != nil {
		return nil, false, err
	}
	tree := remoteTree{ctx, inv.Client, at, has == proto.RightsRules}
	set, err := owners.Read(tree)
	return set, tree.ListsSessions(), err
}

// ListsSessions implements owners.Tree.
func (t remoteTree) ListsSessions() bool { return !t.isRestricted }

// Walk implements owners.Tree.
func (t remoteTree) Walk(glob string, fn func(*store.File)) error {
	for f, err := range t.c.Walk(t.ctx, glob, t.at...) {
		if err != nil {
			return err
		}
		fn(&store.File{Path: f.Path, Value: f.Value, Rev: f.Rev, Fields: f.Fields})
	}
	return nil
}

// Get implements owners.Tree.
func (t remoteTree) Get(path string) (value []byte, ok bool, _ error) {
	value, rev, err := t.c.Get(t.ctx, path, t.at...)
	if errors.Is(err, client.ErrPermission) || errors.Is(err, client.ErrIsDir) {
		return nil, false, nil
	}
	return value, rev > 0, err
}
