package peer

import (
	"context"
	"slices"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/store"
)

// This file maintains ctl.HadUsers, so that the removal of the last user does not open reads. The file is
// written by an ordinary step, so all nodes build the same tree, whether they know its meaning or not.

// hadUsersStep writes ctl.HadUsers.
var hadUsersStep = store.Step{Kind: store.Set, Path: ctl.HadUsers, Rev: store.Clobber}

// addHadUsers appends hadUsersStep to a write that sets or deletes a user, if the tree v lacks that file. So no
// revision lies between the two changes, and a write that fails records nothing.
func addHadUsers(v store.View, p *api.Proposal) error {
	if !store.MayChange(p.Mutation, ctl.Users) {
		return nil
	}
	steps, err := store.DecodeSteps(p.Mutation)
	if _, rev := v.Stat(ctl.HadUsers); rev > 0 || err != nil || rights.IsDryRun(steps) {
		return nil // the store refuses a malformed mutation
	}
	i := slices.IndexFunc(steps, func(s store.Step) bool {
		_, rev := v.Stat(s.Path)
		return rights.IsFileOfUser(s.Path) && (s.Kind == store.Set || s.Kind == store.Del && rev > 0)
	})
	if i < 0 || store.MayChangeAny(p.Mutation, func(path string) bool { return path == ctl.HadUsers }) {
		return nil
	}

	step, from := hadUsersStep, origin.Of(steps[i].Fields)
	if !from.Time.IsZero() { // all steps of a revision share one timestamp
		step.Fields = from.AppendFields(nil)
	}
	// Unlike EncodeTxn, this has room for a step beyond those of a full transaction.
	mutation, err := store.EncodeIdentifiedTxn(append(steps, step), new(store.WriteID))
	if err == nil {
		p.Mutation = mutation
	}
	return err
}

// recordUsers writes ctl.HadUsers whenever the tree has users without that file, until ctx ends. Such users
// come from stored data, or from a node that does not write the file. That node could also remove them.
func (n *node) recordUsers(ctx context.Context) {
	wait.Loop(ctx, n.cfg.Log, n.st, rights.FilePath("*"), func() time.Duration {
		v := n.st.View()
		if _, rev := v.Stat(ctl.HadUsers); rev > 0 || !rights.ClosesReads(v) {
			return 0
		}
		steps := []store.Step{hadUsersStep}
		n.wall.AddTime(v, steps)
		mutation, err := store.EncodeStep(&steps[0])
		if err == nil {
			_, err = n.WriteChecked(ctx, mutation)
		}
		if err != nil {
			return time.Second
		}
		return 0
	})
}
