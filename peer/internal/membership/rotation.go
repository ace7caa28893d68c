package membership

import (
	"context"
	"encoding/json"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// A node writes an unfinished rotation of secrets or certificates to the tree. Otherwise only its own
// status would show that it still accepts an old secret.

// maxRotationEntry limits the size of a node's entry ctl.Rotation. A longer entry is ignored.
const maxRotationEntry = 1 << 10

func (k *Keeper) ownRotation() proto.Rotation {
	r := k.Keys.Rotation()
	r.OldSecrets = k.OldSecrets
	return r
}

// readRotation returns the state of the rotation of secrets or certificates that a node has reported.
func readRotation(v store.View, id string) (r proto.Rotation) {
	if text, _ := v.Get(ctl.NodeFile(id, ctl.Rotation)); len(text) > 0 && len(text) <= maxRotationEntry {
		_ = json.Unmarshal(text, &r) // invalid JSON counts as no rotation
	}
	return r
}

// reportRotation writes this node's progress in a rotation of secrets or certificates, unless v already
// shows it.
func (k *Keeper) reportRotation(ctx context.Context, v store.View) error {
	own := k.ownRotation()
	if own == readRotation(v, k.Me.ID) {
		return nil
	}
	text, err := json.Marshal(own)
	if err != nil {
		return err
	}
	return k.setOwnEntry(ctx, ctl.Rotation, text)
}

// Rotations returns the nodes that have not finished a rotation, by their addresses, or nil.
func (k *Keeper) Rotations() map[string]proto.Rotation {
	v, all := k.Store.View(), make(map[string]proto.Rotation)
	for id := range registry.Nodes(v) {
		if r := readRotation(v, id); r != (proto.Rotation{}) {
			all[registry.Addr(v, id)] = r
		}
	}
	if all[k.Me.Addr] = k.ownRotation(); all[k.Me.Addr] == (proto.Rotation{}) {
		delete(all, k.Me.Addr)
	}
	if len(all) == 0 {
		return nil
	}
	return all
}
