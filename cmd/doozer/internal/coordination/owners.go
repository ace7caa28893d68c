package coordination

import (
	"context"
	"errors"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/internal/ctl"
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

// labelOfEnded returns the label of a stopping place's session, or "" if the history no longer has it.
func labelOfEnded(ctx context.Context, inv *subcmd.Invocation, p *owners.Place) string {
	// The file got its TTL at or after the session's end. Until then, a file in ctl.Ended has the revision of that end.
	_, rev, err := inv.Client.Get(ctx, ctl.Links+p.Path, inv.ReadOptions()...)
	if err != nil || rev <= 1 {
		return ""
	}
	if _, endRev, err := inv.Client.Get(ctx, ctl.Ended+"/"+p.Session, client.At(rev-1)); err == nil && endRev > 1 {
		rev = endRev
	}
	text, _, err := inv.Client.Get(ctx, ctl.Sessions+"/"+p.Session, client.At(rev-1))
	if err != nil {
		return ""
	}
	return ctl.ParseSession(string(text)).Label
}

// describeStop says when the file of a stopping holder gives way, in the words of the web UI.
func describeStop(ctx context.Context, inv *subcmd.Invocation, file string) string {
	when := "when its program has had time to stop"
	if left, lifetime, err := inv.Client.TimeLeft(ctx, file, inv.ReadOptions()...); err == nil && lifetime > 0 {
		when = "in " + max(left.Round(time.Second), time.Second).String()
	}
	return "its session has ended, and the lock passes on " + when
}
