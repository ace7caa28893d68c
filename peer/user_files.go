package peer

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/store"
)

// This file looks after the users' files of format 2: see rights.FileFormat.

// checkUserFormat returns an error if a registered node could not read a new version of a user's file.
func checkUserFormat(v store.View, file string, text []byte) error {
	if !rights.HasNewFormat(path.Base(file), text) {
		return nil
	}
	for id := range registry.Nodes(v) {
		// A recovery registers the members that have not returned yet, without a version.
		if release := registry.Entry(v, id, ctl.Version); release != "" && registry.Entry(v, id, ctl.UserFormat) == "" {
			return fmt.Errorf("the node %.100s runs %.30s, which cannot read these permissions: upgrade or remove that node first",
				registry.Addr(v, id), release)
		}
	}
	return nil
}

const (
	// endsAtOnce is how many users one transaction rewrites.
	endsAtOnce = 32
	// endStandby is how long a member leaves an ended membership to each healthy member before it.
	endStandby = time.Second
	// endCheck is the longest wait for the end of a membership, during which the cluster's time can jump.
	endCheck = 10 * time.Second
)

// endMemberships removes users from groups when their memberships' TTLs have passed, until ctx ends.
func (n *node) endMemberships(ctx context.Context) {
	wait.Loop(ctx, n.cfg.Log, n.st, rights.FilePath("*"), func() time.Duration {
		now := n.Now()
		steps, first := planEnds(n.users.WithEnds(), now)
		switch {
		case first.IsZero():
			return 0
		case len(steps) == 0:
			return min(first.Sub(now), endCheck)
		}
		if at, ok := n.Turn(ctx); !ok || now.Sub(first) < time.Duration(at.Before)*endStandby {
			return endStandby / 4
		}

		for lot := range slices.Chunk(steps, endsAtOnce) {
			n.wall.AddTime(n.st.View(), lot)
			mutation, err := store.EncodeTxn(lot)
			if err == nil {
				_, err = n.WriteChecked(ctx, mutation)
			}
			if err != nil && ctx.Err() == nil && !errors.Is(err, store.ErrRevMismatch) {
				n.cfg.Log.Warn("cannot end a membership in a group; trying again", "err", err)
				break
			}
		}
		return endStandby // each write also ends this wait
	})
}

// planEnds returns the steps that remove the memberships which have ended by now, and the earliest end of any
// membership. Each of the users has an end. A step fails if its file has changed, as when an administrator has just
// extended the TTL.
func planEnds(users []*rights.User, now time.Time) (steps []store.Step, first time.Time) {
	for _, u := range users {
		end, _ := u.NextEnd()
		if first.IsZero() || end.Before(first) {
			first = end
		}
		if !end.After(now) {
			steps = append(steps, store.Step{Kind: store.Set, Path: rights.FilePath(u.Name), Value: u.At(now).Text(), Rev: u.Rev})
		}
	}
	return steps, first
}
