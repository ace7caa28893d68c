package membership

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/store"
)

// A node is registered by its files below ctl.Nodes. They change as a unit:
//
//   - One transaction writes the files of the registration. One transaction deletes all files of the
//     node, and frees or reassigns its slot.
//   - A node takes a slot in a transaction that checks its registration. A node that was paused may
//     still see a registration that the others have deleted.
//   - A node writes its pulse, and that it takes writes, only while it is registered.

// registration returns the files by which this node registers.
func (k *Keeper) registration() []store.File {
	files := append(registry.NewFiles(k.Me), registry.NewFile(k.Me.ID, ctl.MaxBytes, fmt.Sprint(k.MaxBytes)),
		registry.NewFile(k.Me.ID, ctl.Timing, k.ownTiming()))
	if k.TreeRoom > 0 {
		files = append(files, registry.NewFile(k.Me.ID, ctl.Room, fmt.Sprint(k.TreeRoom)))
	}
	return files
}

// isRegistered reports whether a tree has the whole registration of this node.
func (k *Keeper) isRegistered(v store.View) bool {
	for _, f := range k.registration() {
		if value, rev := v.Get(f.Path); rev <= 0 || !bytes.Equal(value, f.Value) {
			return false
		}
	}
	return true
}

// registerSelf writes this node's registration if v does not have it. The first tree of a cluster has
// only a part of it.
func (k *Keeper) registerSelf(ctx context.Context, v store.View) error {
	if k.isRegistered(v) {
		return nil
	}
	var steps []store.Step
	for _, f := range k.registration() {
		steps = append(steps, store.Step{Kind: store.Set, Path: f.Path, Value: f.Value, Rev: store.Clobber})
	}
	if k.MaxBytes > k.givenMaxBytes {
		limit := fmt.Append(nil, k.MaxBytes)
		steps = append(steps, store.Step{Kind: store.Set, Path: ctl.RaisedMaxBytes, Value: limit, Rev: store.Clobber})
	}
	expected := k.expectedJournal(v)
	if expected != "" {
		steps = append(steps, k.newJournalSteps(v, expected)...)
	}
	if err := k.writeSteps(ctx, steps); err != nil {
		return err
	}

	k.Log.Info("registered", "node", k.Me.ID, "addr", k.Me.Addr)
	if expected != "" {
		k.Log.Warn("this member has a new journal: check that its data disk is mounted, and run doozer status",
			"journal", k.Me.Journal, "expected", expected)
	}
	return nil
}

// checkSelf returns the step which checks that this node's registration has the revision rev. With
// store.Clobber, any revision passes.
func (k *Keeper) checkSelf(rev int64) store.Step {
	return store.Step{Kind: store.Check, Path: ctl.NodeFile(k.Me.ID, ctl.Addr), Rev: rev}
}

// stepsIntoSlot returns the steps by which this node takes a slot, and replaces the node in it.
// There are none if v does not show that this node is registered.
func (k *Keeper) stepsIntoSlot(v store.View, slot registry.Slot) []store.Step {
	if !k.isRegistered(v) {
		return nil
	}
	_, registered := v.Get(ctl.NodeFile(k.Me.ID, ctl.Addr))
	steps := []store.Step{
		{Kind: store.Set, Path: slot.Path, Value: []byte(k.Me.ID), Rev: slot.Rev},
		k.checkSelf(registered),
	}
	return append(steps, deletionOf(v, slot.ID)...)
}

// deletionOf returns the steps that delete the registration of a node, if it is as in v.
func deletionOf(v store.View, id consensus.ID) (steps []store.Step) {
	if id == "" {
		return nil
	}
	for _, f := range registry.FilesOf(v, id) {
		steps = append(steps, store.Step{Kind: store.Del, Path: f.Path, Rev: f.Rev})
	}
	return steps
}

// removeNode frees the slots of a node, and deletes its registration, if they are as in v.
// Otherwise it returns store.ErrRevMismatch: the node has given a sign of life, or another member
// was faster.
func (k *Keeper) removeNode(ctx context.Context, v store.View, id consensus.ID) error {
	steps := deletionOf(v, id)
	for _, slot := range registry.Slots(v) {
		if slot.ID == id {
			steps = append(steps, store.Step{Kind: store.Set, Path: slot.Path, Rev: slot.Rev})
		}
	}
	if len(steps) == 0 {
		return nil
	}
	return k.writeSteps(ctx, steps)
}

// setOwnEntry writes one of this node's files in /ctl/node while the node is registered.
func (k *Keeper) setOwnEntry(ctx context.Context, entry string, value []byte) error {
	set := store.Step{Kind: store.Set, Path: ctl.NodeFile(k.Me.ID, entry), Value: value, Rev: store.Clobber}
	return ignoreRace(k.writeSteps(ctx, []store.Step{k.checkSelf(store.Clobber), set}))
}

// writeSteps writes a transaction, and waits until it is applied here.
func (k *Keeper) writeSteps(ctx context.Context, steps []store.Step) error {
	mutation, err := k.encodeSteps(steps)
	if err != nil {
		return err
	}
	_, err = k.Node.Write(ctx, mutation)
	return err
}

// encodeSteps returns a transaction. Its changes have a time, as those of clients do. With the
// pulses, the time of each revision is known, even if no client writes.
func (k *Keeper) encodeSteps(steps []store.Step) ([]byte, error) {
	k.Wall.AddTime(k.Store.View(), steps)
	return store.EncodeTxn(steps)
}

// ignoreRace returns err, or nil if the transaction failed only because another write changed a file
// first.
func ignoreRace(err error) error {
	if errors.Is(err, store.ErrRevMismatch) {
		return nil
	}
	return err
}

// The tree has to fit into the memory of each member. So each member announces its limit in the
// tree, and all nodes refuse writes by the smallest one.

// updateLimit sets the limit of the tree to the smallest one of all members. This node announces
// its own when it registers.
func (k *Keeper) updateLimit() {
	v := k.Store.View()
	least, _ := registry.SmallestLimit(v, k.Me.ID)
	if least == store.NoBound || slices.Contains(registry.Members(v), k.Me.ID) {
		least = min(least, cmp.Or(k.MaxBytes, store.NoBound))
	}
	k.Store.SetMaxBytes(least)
}

// raiseLimitToFit raises a default limit that leaves the tree less room than an eighth of its size,
// as a tree can that was stored without a limit, or by a machine with more memory. Otherwise the cluster
// would refuse writes. The limit never rises above the cluster's last one, so it does not grow from
// restart to restart. An earlier raised limit counts too, since the cluster's limit rises while its
// smallest node is away.
func (k *Keeper) raiseLimitToFit() {
	v, used := k.Store.View(), k.Store.Sizes().Bytes
	raised := used + used/8
	if last, isCertain := registry.LastLimit(v); isCertain {
		raised = min(raised, last, registry.RaisedLimit(v, used))
	}
	if !k.MaxBytesFits || raised <= k.MaxBytes {
		return
	}

	k.MaxBytes = raised
	k.Store.SetMaxBytes(raised)
	k.Log.Warn("the tree needs more room than this node's memory has for it: give the machine more memory, or delete files",
		"bytes", used, "fits", k.givenMaxBytes, "max_bytes", strconv.FormatInt(raised, 10))
}
