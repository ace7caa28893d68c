package peer

import (
	"context"
	"errors"

	"github.com/ha/doozer/peer/internal/bootstrap"
	"github.com/ha/doozer/proto"
)

// ErrDeclined reports that the operator has not confirmed the plan of Follow, Force or
// RaiseRevisions.
var ErrDeclined = bootstrap.ErrDeclined

// Follow makes a running node give up its data, and join the cluster with an id. The journal keeps
// the old tree as a snapshot. A node with quorum refuses, unless the two clusters are the sides of
// a split brain.
//
// cfg is the node's configuration, and the caller has to run on the node's machine. confirm gets a
// description of the plan, before anything changes. Follow returns when the node serves.
func Follow(ctx context.Context, cfg Config, cluster string, confirm func(plan string) (bool, error)) error {
	op, err := cfg.newOperator(confirm)
	if err != nil {
		return err
	}
	return op.Follow(ctx, cluster)
}

// RaiseRevisions makes later revisions and fencing tokens higher than those of both sides of a split
// brain that is settled. If they are not higher yet, the members recover their cluster, without a loss.
// Clients give up their locks if that takes about half a session lease. The arguments are as for Follow.
func RaiseRevisions(ctx context.Context, cfg Config, confirm func(plan string) (bool, error)) error {
	op, err := cfg.newOperator(confirm)
	if err != nil {
		return err
	}
	return op.RaiseRevisions(ctx)
}

// Force continues a cluster that has lost a majority of its journals. A running node and all survivors
// that it reaches become the only members, with the newest state among them. Writes that only the other
// members had are lost. Run refuses while a majority of the journals answers.
type Force struct {
	Confirm func(plan string) (bool, error) // gets the plan before anything changes, and may decline it

	// Supersede declares that the forced cluster supersedes the lost members. They stop serving when they
	// meet it, and keep their data. After a split brain it makes this node's side win, with or without
	// quorum.
	Supersede bool

	// Reverse has to be the id of the cluster that supersedes the node's own, if one does.
	Reverse string

	// Declare, if not nil, asks the operator whether to supersede the lost members. It is called after a
	// plan without Supersede was confirmed, except in a drill, or if a survivor's release lacks
	// -supersede.
	Declare func() (bool, error)

	// Backup is the directory of a backup, or a snapshot. The plan lists its writes that the survivors
	// lack. It is an error if it cannot be read, or is of another cluster.
	Backup string

	// UsualBackup takes the place of an empty Backup. If it is missing or unusable, the plan says so.
	UsualBackup string
}

// Run forces the quorum at the node that cfg describes, and returns when that node serves.
func (f Force) Run(ctx context.Context, cfg Config) error {
	op, err := cfg.newOperator(f.Confirm)
	if err != nil {
		return err
	}
	op.Declare, op.Reverse, op.Backup, op.UsualBackup = f.Declare, f.Reverse, f.Backup, f.UsualBackup
	return op.ForceQuorum(ctx, f.Supersede)
}

func (cfg Config) newOperator(confirm func(plan string) (bool, error)) (bootstrap.Operator, error) {
	if cfg.Recover == "" {
		return bootstrap.Operator{}, errors.New("no data directory is set: run this command with the node's settings")
	}
	cfg.setDefaults()
	me := cfg.newIdentity("this command")
	me.Stage = proto.Stage_TAKING // This stage keeps nodes from founding a cluster with the command, or from dialing it.
	return bootstrap.Operator{Config: cfg.bootstrap(), Me: me, Confirm: confirm}, cfg.validate()
}
